//! Reads the groups of a user from the provider's claims, and explains why they give no role.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Map, Value};

const MAX_LOGGED_GROUPS: usize = 20;
const MAX_LOGGED_CHARS: usize = 100;

/// What the provider says about the groups of a user.
#[derive(Debug)]
pub enum Groups {
    Listed(BTreeSet<String>),
    Missing {
        claim: String,
    },
    /// The token only says where to fetch the groups. Entra ID does that for a user with more than
    /// 200 groups.
    LeftOut,
    /// The ID token lacks the claim, and the request to the UserInfo endpoint has failed with this
    /// error.
    Unavailable(String),
}

impl Groups {
    pub(super) fn read(claims: &Map<String, Value>, claim: &str) -> Self {
        let is_left_out = claims
            .get("_claim_names")
            .is_some_and(|names| names.get(claim).is_some());

        Self::Listed(match claims.get(claim) {
            Some(Value::Array(groups)) => groups
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
            Some(Value::String(group)) => BTreeSet::from([group.clone()]),
            Some(Value::Object(roles)) => granted_roles(roles),
            None if is_left_out => return Self::LeftOut,
            _ => {
                let claim = claim.to_owned();
                return Self::Missing { claim };
            }
        })
    }

    pub(super) fn names(&self) -> &BTreeSet<String> {
        static NONE: BTreeSet<String> = BTreeSet::new();

        match self {
            Self::Listed(names) => names,
            Self::Missing { .. } | Self::LeftOut | Self::Unavailable(_) => &NONE,
        }
    }
}

/// Returns Zitadel's roles as `ROLE@ORGANISATION_ID`. Zitadel maps each role to the organisations
/// that have granted it. Any organisation with which the project is shared can grant its roles, so
/// the name of a role alone proves nothing.
fn granted_roles(roles: &Map<String, Value>) -> BTreeSet<String> {
    let mut granted = BTreeSet::new();
    for (role, grants) in roles {
        let organisations = grants.as_object().into_iter().flat_map(Map::keys);
        granted.extend(organisations.map(|organisation| format!("{role}@{organisation}")));
    }
    granted
}

/// Says why these groups give a user no role.
impl fmt::Display for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listed(names) => {
                let logged = names.iter().take(MAX_LOGGED_GROUPS);
                let logged: Vec<String> = logged
                    .map(|name| name.chars().take(MAX_LOGGED_CHARS).collect())
                    .collect();

                write!(f, "`auth.oidc.roles` has none of the groups {logged:?}")?;
                match names.len() - logged.len() {
                    0 => Ok(()),
                    others => write!(f, " and {others} more"),
                }
            }
            Self::Missing { claim } => write!(
                f,
                "neither the ID token nor UserInfo has the claim `{claim}`; check `groups_claim` and `scopes` in `[auth.oidc]`"
            ),
            Self::LeftOut => f.write_str(
                "the ID token has `_claim_names` instead of the groups, because the user is in too many; make the provider send \
                 only the groups that are assigned to this application",
            ),
            Self::Unavailable(error) => {
                write!(f, "the ID token has no groups, and UserInfo has failed: {error}")
            }
        }
    }
}
