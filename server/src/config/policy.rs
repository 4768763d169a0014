//! Reads `[[policy]]` and `[[mask]]`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use strum::IntoEnumIterator as _;
use zooscope_protocol::access::auth::{AuthMode, Role};
use zooscope_protocol::without_trailing_slash;
use zooscope_protocol::zookeeper::path_pattern::glob_matches;

use super::{Cluster, Error, invalid, parse_duration, parse_pattern};
use crate::access::permission::Permission;
use crate::access::policy::{Mask, Policy, RateLimit, Requirements, Rule};

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PolicyTable {
    #[serde(default = "any_cluster")]
    cluster: String,
    path: String,
    actions: Option<Vec<String>>,
    allow: Option<BTreeMap<Role, Vec<String>>>,
    #[serde(default)]
    deny: BTreeMap<Role, Vec<String>>,
    require: Option<RequireTable>,
    rate: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RequireTable {
    reason: bool,
    ticket: Option<String>,
    approvals: u8,
    typed: bool,
    step_up: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MaskTable {
    #[serde(default = "any_cluster")]
    cluster: String,
    path: String,
    unless: Option<Role>,
}

fn any_cluster() -> String {
    "*".to_owned()
}

pub(super) fn parse_policy(
    rules: Vec<PolicyTable>,
    masks: Vec<MaskTable>,
    mode: AuthMode,
) -> Result<Policy, Error> {
    let parse_mask = |MaskTable {
                          cluster,
                          path,
                          unless,
                      }| {
        let path = parse_pattern("mask.path", without_trailing_slash(&path))?.with_descendants();
        Ok(Mask {
            cluster,
            path,
            min_role: unless.unwrap_or(Role::Admin),
        })
    };

    Ok(Policy {
        rules: rules
            .into_iter()
            .map(|rule| parse_rule(rule, mode))
            .collect::<Result<_, _>>()?,
        masks: masks
            .into_iter()
            .map(parse_mask)
            .collect::<Result<_, Error>>()?,
        ..Policy::default()
    })
}

/// Refuses a rule or mask that applies to none of these clusters, because it would protect nothing.
/// If `keeps_saved` is set, rules that have only `allow` are exempt, because they may be meant for
/// a cluster that was saved in the browser.
pub(super) fn check_clusters(
    policy: &Policy,
    clusters: &[Cluster],
    keeps_saved: bool,
) -> Result<(), Error> {
    let names: Vec<&str> = clusters
        .iter()
        .map(|cluster| cluster.name.as_str())
        .collect();
    let rules = policy
        .rules
        .iter()
        .filter(|rule| !(keeps_saved && rule.deny.is_empty() && rule.require.is_none()))
        .map(|rule| ("policy", &rule.cluster, &rule.path));

    let masks = policy
        .masks
        .iter()
        .map(|mask| ("mask", &mask.cluster, &mask.path));

    for (table, pattern, path) in rules.chain(masks) {
        if !names.iter().any(|name| glob_matches(pattern, name)) {
            let why = format!(
                "`{pattern}` matches none of the clusters ({}); correct it, or name the cluster as in --zookeeper NAME=HOST:PORT if \
                 that flag or ZOOSCOPE_ZOOKEEPER replaces [[cluster]]",
                names.join(", ")
            );
            return invalid(format!("{table}.cluster of `{path}`"), why);
        }
    }

    Ok(())
}

fn parse_rule(table: PolicyTable, mode: AuthMode) -> Result<Rule, Error> {
    let path = parse_pattern("policy.path", &table.path)?;
    let key = |name: &str| format!("policy.{name} of `{path}`");
    let by_role = |name: &str, table: BTreeMap<Role, Vec<String>>| {
        let parse =
            |(role, names): (Role, Vec<String>)| Ok((role, parse_permissions(&key(name), &names)?));
        table
            .into_iter()
            .map(parse)
            .collect::<Result<Vec<_>, Error>>()
    };

    for (role, names) in table.allow.iter().flatten() {
        if *role == Role::Viewer {
            return invalid(
                key("allow"),
                "viewers can never change anything; write operator or admin",
            );
        }

        let is_read_only = |name: &&String| {
            name.parse::<Permission>()
                .is_ok_and(|named| !named.writes())
        };
        if let Some(name) = names.iter().find(is_read_only) {
            return invalid(
                key("allow"),
                format!("`{name}` is always allowed; use `deny` to forbid it"),
            );
        }
    }

    let allow = table
        .allow
        .map(|allow| by_role("allow", allow))
        .transpose()?;
    let deny = by_role("deny", table.deny)?;
    let applies_to = match table.actions {
        None => Permission::iter().collect(),
        Some(names) => parse_permissions(&key("actions"), &names)?,
    };

    let require = table
        .require
        .map(|require| parse_requirements(&key("require"), require, mode));
    let mut require = require.transpose()?;
    if let Some(text) = table.rate {
        let (max_actions, period) = parse_rate(&text).ok_or_else(|| {
            Error::value(
                key("rate"),
                format!("`{text}` is not valid; write a rate such as 3/10m/user"),
            )
        })?;

        let rate = RateLimit {
            max_actions,
            period,
            rule: format!("{}{path}", table.cluster),
        };
        require.get_or_insert_default().rates.insert(rate);
    }

    if allow.is_none() && deny.is_empty() && require.is_none() {
        let why = "has no effect; write allow, deny, require or rate";
        return invalid(format!("policy of `{path}`"), why);
    }

    Ok(Rule {
        cluster: table.cluster,
        path,
        allow,
        deny,
        require,
        applies_to,
    })
}

fn parse_permissions(key: &str, names: &[String]) -> Result<BTreeSet<Permission>, Error> {
    if names.iter().any(|name| name == "*") {
        return Ok(Permission::iter().collect());
    }

    let parse = |name: &String| {
        name.parse::<Permission>().map_err(|_| {
            let known: Vec<_> = Permission::iter().map(|known| known.to_string()).collect();
            Error::value(
                key,
                format!("`{name}` is not valid; write {}", known.join(", ")),
            )
        })
    };
    names.iter().map(parse).collect()
}

fn parse_requirements(
    key: &str,
    require: RequireTable,
    mode: AuthMode,
) -> Result<Requirements, Error> {
    if require.approvals > 1 {
        return invalid(key, "`approvals` must be 0 or 1");
    }
    if require.approvals > 0 && mode == AuthMode::None {
        let why =
            "`approvals` is impossible if `auth.mode` is none, because there are no other users";
        return invalid(key, why);
    }

    let parse_step_up = |text: String| {
        let time = parse_duration(&text).filter(|time| *time >= Duration::from_secs(3));
        time.ok_or_else(|| {
            Error::value(
                key,
                format!("`step_up` must be a time of at least 3s, such as 5m, not `{text}`"),
            )
        })
    };

    let step_up = require.step_up.map(parse_step_up).transpose()?;
    if step_up.is_some() && matches!(mode, AuthMode::None | AuthMode::Proxy) {
        let why = format!(
            "`step_up` is impossible if `auth.mode` is {mode}, because users cannot sign in again"
        );
        return invalid(key, why);
    }
    if require
        .ticket
        .as_ref()
        .is_some_and(|ticket| ticket.is_empty() || ticket.len() > 100)
    {
        return invalid(key, "`ticket` must be a pattern such as INC-*");
    }

    Ok(Requirements {
        reason: require.reason,
        tickets: require.ticket.into_iter().collect(),
        approvals: require.approvals,
        typed_confirmation: require.typed,
        step_up,
        rates: BTreeSet::new(),
    })
}

/// Parses a rate such as `3/10m/user`.
fn parse_rate(text: &str) -> Option<(u32, Duration)> {
    let [max_actions, period, "user"] = text.split('/').collect::<Vec<_>>()[..] else {
        return None;
    };
    let max_actions = max_actions
        .parse()
        .ok()
        .filter(|max| (1..=10_000).contains(max))?;
    Some((max_actions, parse_duration(period)?))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Tables {
        #[serde(default)]
        policy: Vec<PolicyTable>,
        #[serde(default)]
        mask: Vec<MaskTable>,
    }

    pub(crate) fn policy(toml: &str) -> Policy {
        read(toml).unwrap()
    }

    fn read(toml: &str) -> Result<Policy, String> {
        let tables: Tables = toml::from_str(toml).map_err(|error| error.to_string())?;
        super::parse_policy(tables.policy, tables.mask, AuthMode::Static)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_key() {
        for (toml, expected) in [
            (
                "[[policy]]\npath = 'a'\ndeny = { viewer = ['view'] }",
                "policy.path",
            ),
            ("[[policy]]\npath = '/a'", "has no effect"),
            (
                "[[policy]]\npath = '/a'\ndeny = { viewer = ['look'] }",
                "policy.deny of `/a`",
            ),
            (
                "[[policy]]\npath = '/a'\ndeny = { king = ['view'] }",
                "king",
            ),
            (
                "[[policy]]\npath = '/a'\nallow = { viewer = ['release'] }",
                "policy.allow of `/a`",
            ),
            (
                "[[policy]]\npath = '/a'\nallow = { operator = ['view'] }",
                "`view` is always allowed",
            ),
            (
                "[[policy]]\npath = '/a'\nrequire = { approvals = 2 }",
                "approvals",
            ),
            (
                "[[policy]]\npath = '/a'\nrequire = { step_up = '5' }",
                "step_up",
            ),
            (
                "[[policy]]\npath = '/a'\nrequire = { tikcet = 'x' }",
                "tikcet",
            ),
            ("[[policy]]\npath = '/a'\nrate = 'often'", "policy.rate"),
            ("[[mask]]\npath = '/a//b'", "mask.path"),
        ] {
            let error = read(toml).expect_err(toml);
            assert!(error.contains(expected), "{toml}: {error}");
        }
    }

    #[test]
    fn requirements_must_be_possible_in_the_auth_mode() {
        for require in ["approvals = 1", "step_up = '5m'"] {
            let toml = format!("[[policy]]\npath = '/a'\nrequire = {{ {require} }}");
            let tables: Tables = toml::from_str(&toml).unwrap();
            let error = parse_policy(tables.policy, tables.mask, AuthMode::None)
                .unwrap_err()
                .to_string();

            assert!(
                error.contains("policy.require of `/a`") && error.contains("is impossible"),
                "{error}"
            );
        }
    }

    #[test]
    fn durations_and_rates_are_parsed() {
        assert_eq!(parse_duration("90s"), Some(Duration::from_secs(90)));
        assert_eq!(parse_duration("2h"), Some(Duration::from_secs(7_200)));
        for invalid in [
            "",
            "m",
            "0m",
            "5",
            "-5m",
            "25h",
            "99999999999999999999h",
            "5µ",
        ] {
            assert_eq!(parse_duration(invalid), None, "{invalid}");
        }

        assert_eq!(
            parse_rate("3/10m/user"),
            Some((3, Duration::from_secs(600)))
        );

        for invalid in [
            "3/10m",
            "0/10m/user",
            "3/10m/user/x",
            "/10m/user",
            "3//user",
            "3/10m/all",
        ] {
            assert_eq!(parse_rate(invalid), None, "{invalid}");
        }
    }
}
