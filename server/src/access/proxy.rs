//! Authentication by a trusted reverse proxy. Requests that may have bypassed it are refused.

use std::collections::BTreeSet;
use std::net::IpAddr;

use axum::http::HeaderMap;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::AuthMode;
use zooscope_protocol::action::refusal::{OriginRefusal, SignInRefusal};

use super::settings::{Proxy, contains_address};
use super::{Principal, single_header};

const MAX_USER_BYTES: usize = 200;

pub(super) fn authenticate(
    config: &Proxy,
    headers: &HeaderMap,
    peer: IpAddr,
    address: IpAddr,
) -> Result<Principal, Refusal> {
    let names = [
        Some(&config.user_header),
        config.groups_header.as_ref(),
        Some(&config.secret_header),
    ];
    if !contains_address(&config.from, peer) {
        return Err(OriginRefusal::ProxyBypassed.into());
    }

    // Some proxies treat `X_User` and `X-User` as the same header, but only remove one of them from
    // client requests.
    let has_lookalike = |name: &String| {
        headers
            .keys()
            .any(|other| other != name.as_str() && other.as_str().replace('_', "-") == *name)
    };

    if names.into_iter().flatten().any(has_lookalike) {
        return Err(OriginRefusal::ProxyHeaderLookalike.into());
    }

    let read = |name: &String| single_header(headers, name).map(str::trim);
    if !read(&config.secret_header).is_some_and(|secret| config.secret.matches(secret)) {
        return Err(OriginRefusal::ProxySecretMissing.into());
    }
    let Some(user) = read(&config.user_header).filter(|user| !user.is_empty()) else {
        return Err(OriginRefusal::ProxyUserMissing.into());
    };
    if user.len() > MAX_USER_BYTES || user.contains(',') || user.chars().any(char::is_control) {
        return Err(OriginRefusal::ProxyUserInvalid.into());
    }

    let groups: BTreeSet<String> = match &config.groups_header {
        Some(name) if headers.contains_key(name.as_str()) => {
            let Some(line) = read(name) else {
                return Err(OriginRefusal::ProxyGroupsAmbiguous.into());
            };
            line.split(',')
                .map(|group| group.trim().to_owned())
                .filter(|group| !group.is_empty())
                .collect()
        }
        _ => BTreeSet::new(),
    };
    let Some((role, approver)) = config.roles.highest_role(user, &groups) else {
        return Err(SignInRefusal::NoProxyRole.into());
    };

    let principal = Principal::new(
        AuthMode::Proxy,
        format!("proxy:{user}"),
        user,
        role,
        address,
    );

    Ok(Principal {
        approver,
        ..principal
    })
}

#[cfg(test)]
pub(super) mod tests {

    use zooscope_protocol::Role;

    use super::*;
    use crate::access::tests::headers;
    use crate::config::auth::tests::check;
    use crate::testing::secret_file;

    pub(in crate::access) fn config() -> Proxy {
        let secret = secret_file("0123456789abcdef");
        let toml = format!(
            "mode = 'proxy'\n[proxy]\nfrom = ['10.0.0.0/8', '2001:db8::1/128']\nuser_header = 'X-Forwarded-User'\n\
             groups_header = 'X-Forwarded-Groups'\nsecret_header = 'X-Proxy-Secret'\nsecret_file = '{}'\n\
             roles = {{ admin = ['zk'], viewer = ['user:bob'] }}",
            secret.path().display()
        );
        check(&toml).unwrap().proxy.unwrap()
    }

    /// A test case: the peer's address, its headers, and the expected role.
    type Case<'a> = (&'a str, &'a [(&'a str, &'a str)], Option<Role>);

    #[test]
    fn ambiguous_or_foreign_proxy_headers_are_rejected() {
        let config = config();
        let secret = ("x-proxy-secret", "0123456789abcdef");
        let ann = ("x-forwarded-user", "ann");
        let bob = ("x-forwarded-user", "bob");
        let zk = ("x-forwarded-groups", "a, zk");
        let proxy = "10.0.0.1";
        let cases: &[Case] = &[
            (proxy, &[secret, ann, zk], Some(Role::Admin)),
            (proxy, &[secret, bob], Some(Role::Viewer)),
            ("::ffff:10.0.0.1", &[secret, bob], Some(Role::Viewer)),
            ("2001:db8::1", &[secret, bob], Some(Role::Viewer)),
            ("2001:db8::2", &[secret, bob], None),
            ("11.0.0.1", &[secret, ann, zk], None),
            ("127.0.0.1", &[secret, ann, zk], None),
            ("::1", &[secret, ann, zk], None),
            (proxy, &[ann, zk], None),
            (
                proxy,
                &[("x-proxy-secret", "0123456789abcdeg"), ann, zk],
                None,
            ),
            (proxy, &[("x-proxy-secret", ""), ann, zk], None),
            (proxy, &[secret, secret, ann, zk], None),
            (proxy, &[secret, ann], None),
            (proxy, &[secret, zk], None),
            (proxy, &[secret, ann, bob, zk], None),
            (proxy, &[secret, ann, zk, zk], None),
            (proxy, &[secret, ("x-forwarded-user", "ann, bob"), zk], None),
            (proxy, &[secret, ("x-forwarded-user", ""), zk], None),
            (
                proxy,
                &[secret, ann, zk, ("x_forwarded_user", "root")],
                None,
            ),
            (
                proxy,
                &[secret, ann, zk, ("x-forwarded_user", "root")],
                None,
            ),
            (
                proxy,
                &[secret, ann, zk, ("x_forwarded_groups", "zk")],
                None,
            ),
            (proxy, &[secret, ann, ("x-forwarded-groups", "ZK")], None),
            (proxy, &[secret, ann, ("x-forwarded-groups", "zk2")], None),
            (proxy, &[secret, ("x-forwarded-user", "user:bob")], None),
            (proxy, &[secret, ("x-remote-user", "ann"), zk], None),
            (proxy, &[("user-agent", "GoogleHC/1.0"), ann, zk], None),
        ];

        for (peer, pairs, role) in cases {
            let peer: IpAddr = peer.parse().unwrap();
            let found = authenticate(&config, &headers(pairs), peer, peer)
                .ok()
                .map(|principal| principal.role);
            assert_eq!(found, *role, "{peer} {pairs:?}");
        }
    }
}
