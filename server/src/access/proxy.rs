//! Authentication by a trusted reverse proxy. Requests that may have bypassed it are refused.

use std::collections::BTreeSet;
use std::net::IpAddr;

use axum::http::HeaderMap;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::AuthMode;
use zooscope_protocol::action::refusal::{OriginRefusal, SignInRefusal};

use super::settings::{Proxy, contains_address};
use super::{Principal, header_text};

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

    // Only ASCII white space is trimmed, so that a name with a trailing no-break space does not
    // become another user's name.
    let read = |name: &String| {
        let mut values = headers.get_all(name).iter();
        let value = values.next().filter(|_| values.next().is_none())?;
        Some(header_text(value).trim_ascii().to_owned())
    };
    if !read(&config.secret_header).is_some_and(|secret| config.secret.matches(&secret)) {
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
                .map(|group| group.trim_ascii().to_owned())
                .filter(|group| !group.is_empty())
                .collect()
        }
        _ => BTreeSet::new(),
    };
    let Some((role, approver)) = config.roles.highest_role(&user, &groups) else {
        return Err(SignInRefusal::NoProxyRole.into());
    };

    let principal = Principal::new(
        AuthMode::Proxy,
        format!("proxy:{user}"),
        &user,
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

    use axum::http::HeaderValue;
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
             roles = {{ admin = ['zk'], operator = ['Büro München'], viewer = ['user:bob'] }}",
            secret.path().display()
        );
        check(&toml).unwrap().proxy.unwrap()
    }

    #[test]
    fn names_are_read_as_utf_8_or_latin_1() {
        let config = config();
        let peer = IpAddr::from([10, 0, 0, 1]);
        let sign_in = |user: &[u8], groups: &[u8]| {
            let mut headers = headers(&[("x-proxy-secret", "0123456789abcdef")]);
            headers.insert("x-forwarded-user", HeaderValue::from_bytes(user).unwrap());
            headers.insert(
                "x-forwarded-groups",
                HeaderValue::from_bytes(groups).unwrap(),
            );
            let principal = authenticate(&config, &headers, peer, peer).ok()?;
            Some((principal.subject, principal.role))
        };

        let jose = Some(("proxy:josé".to_owned(), Role::Operator));
        assert_eq!(
            sign_in("josé".as_bytes(), "a, Büro München".as_bytes()),
            jose
        );
        assert_eq!(sign_in(b"jos\xe9", b"a, B\xfcro M\xfcnchen"), jose);
        assert_eq!(
            sign_in("李".as_bytes(), "運用,zk".as_bytes()),
            Some(("proxy:李".to_owned(), Role::Admin))
        );

        // Neither `bob` nor `zk` matches a name that ends with a no-break space.
        assert_eq!(sign_in("bob\u{a0}".as_bytes(), "zk\u{a0}".as_bytes()), None);
        assert_eq!(
            sign_in("ann\u{85}".as_bytes(), b"zk"),
            None,
            "a control character"
        );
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
