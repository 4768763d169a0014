//! The settings of the table `[auth]`. The module `config` parses them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use ipnet::IpNet;
use zooscope_host::secret::Secret;
use zooscope_protocol::Timestamp;
use zooscope_protocol::access::auth::{AuthMode, Role};

use super::password::Phc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Auth {
    pub mode: AuthMode,
    /// The role that callers get in the authentication mode `none`.
    pub loopback_role: Role,
    /// Whether the other users of the machine need no key in the mode `none`.
    pub trust_local_users: bool,
    /// Whether the console prints sign-in links in the mode `key`. By default, it prints them only
    /// to a terminal.
    pub print_links: Option<bool>,
    /// Local users by name.
    pub users: BTreeMap<String, User>,
    /// API tokens by their SHA-256.
    pub tokens: BTreeMap<[u8; 32], Token>,
    pub proxy: Option<Proxy>,
    pub oidc: Option<Oidc>,
    /// The idle time after which a session ends, unless its user has a limit of their own.
    pub idle: Duration,
    /// The maximum lifetime of a session.
    pub absolute: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub password: Phc,
    pub role: Role,
    /// Whether the user can approve requests of others. Administrators always can.
    pub approver: bool,
    pub idle: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    pub name: String,
    pub role: Role,
    pub expires: Timestamp,
}

/// A reverse proxy that authenticates users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proxy {
    /// The networks of the proxy.
    pub from: Vec<IpNet>,
    /// The name of the header with the user's name. All header names here are in lower case.
    pub user_header: String,
    /// The header with the groups, separated by commas.
    pub groups_header: Option<String>,
    pub secret_header: String,
    pub secret: Secret,
    pub roles: Roles,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Oidc {
    pub issuer: String,
    pub client_id: String,
    /// The client secret, or `None` for a public client.
    pub client_secret: Option<Secret>,
    /// The address of this console's `/oidc/callback`.
    pub redirect_url: String,
    pub groups_claim: String,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    pub roles: Roles,
}

impl Auth {
    /// Whether the console has an access key, for the callers that it does not trust by their
    /// connection.
    pub fn has_access_key(&self) -> bool {
        self.mode == AuthMode::None
    }

    /// Returns a copy without users, tokens and roles. What remains are the settings that cannot be
    /// reloaded.
    pub fn without_roles(&self) -> Self {
        let mut fixed = Self {
            users: BTreeMap::new(),
            tokens: BTreeMap::new(),
            ..self.clone()
        };
        let proxy = fixed.proxy.iter_mut().map(|proxy| &mut proxy.roles);
        let roles = proxy.chain(fixed.oidc.iter_mut().map(|oidc| &mut oidc.roles));
        roles.for_each(|roles| *roles = Roles::default());
        fixed
    }
}

/// Which groups and users have which role. Users have the prefix `user:`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Roles {
    pub by_role: BTreeMap<Role, BTreeSet<String>>,
    pub approvers: BTreeSet<String>,
}

impl Roles {
    /// The highest role of a user, and whether the user is an approver. `None` if the user has no
    /// role.
    pub fn highest_role(&self, user: &str, groups: &BTreeSet<String>) -> Option<(Role, bool)> {
        let user = format!("user:{user}");
        // Groups whose name starts with `user:` are ignored, so that a group cannot impersonate a
        // user.
        let is_group = |group: &&String| !group.starts_with("user:");

        let matches = |names: &BTreeSet<String>| {
            names.contains(&user)
                || groups
                    .iter()
                    .filter(is_group)
                    .any(|group| names.contains(group))
        };

        let role = self
            .by_role
            .iter()
            .rev()
            .find(|(_, names)| matches(names))
            .map(|(role, _)| *role)?;
        Some((role, matches(&self.approvers)))
    }
}

/// Returns whether one of the networks contains an address. An IPv4 address may be given in its
/// IPv6-mapped form.
pub fn contains_address(networks: &[IpNet], address: IpAddr) -> bool {
    let address = address.to_canonical();
    networks.iter().any(|network| network.contains(&address))
}

/// Returns the address of an IPv4 client, or the /64 network of an IPv6 client, because such a
/// client can choose any address in that network.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_matching_role_wins() {
        let names = |names: &[&str]| {
            names
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<BTreeSet<_>>()
        };

        let roles = Roles {
            by_role: BTreeMap::from([
                (Role::Viewer, names(&["all"])),
                (Role::Admin, names(&["zk", "user:ann"])),
            ]),
            approvers: names(&["zk"]),
        };
        assert_eq!(
            roles.highest_role("bob", &names(&["all", "zk"])),
            Some((Role::Admin, true))
        );
        assert_eq!(
            roles.highest_role("bob", &names(&["all"])),
            Some((Role::Viewer, false))
        );
        assert_eq!(
            roles.highest_role("ann", &names(&[])),
            Some((Role::Admin, false))
        );

        assert_eq!(
            roles.highest_role("bob", &names(&["ALL", "user:ann2", "zk ", "user:ann"])),
            None
        );
    }
}
