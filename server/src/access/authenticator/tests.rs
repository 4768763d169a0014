use std::collections::BTreeMap;

use zooscope_protocol::{RefusalCode, Role, Timestamp};

use super::*;
use crate::access::password::Phc;
use crate::access::settings::{Token, User};
use crate::access::tests::{LOCALHOST, headers};

fn settings(mode: AuthMode) -> Auth {
    let user = |password, role| User {
        password: Phc::hash(password).unwrap(),
        role,
        approver: false,
        idle: None,
    };

    let users = BTreeMap::from([("ann".to_owned(), user("correct horse", Role::Operator))]);
    let expires = Timestamp(clock::now().0 + 60_000);
    let token = |name: &str, expires| Token {
        name: name.into(),
        role: Role::Viewer,
        expires,
    };

    let tokens = BTreeMap::from([
        (sha256(b"t0ken"), token("ci", expires)),
        (sha256(b"old"), token("old", Timestamp(1))),
    ]);

    Auth {
        mode,
        loopback_role: Role::Admin,
        trust_local_users: false,
        print_links: None,
        users: if mode == AuthMode::Static {
            users
        } else {
            BTreeMap::new()
        },
        tokens,
        proxy: None,
        oidc: None,
        idle: Duration::from_secs(60),
        absolute: Duration::from_secs(60),
    }
}

fn new_authenticator(auth: Auth) -> Authenticator {
    let folder = tempfile::tempdir().unwrap();
    Authenticator::new(
        auth,
        Cookies::default(),
        vec!["10.0.0.0/8".parse().unwrap()],
        folder.path(),
    )
    .unwrap()
}

async fn sign_in(
    authenticator: &Authenticator,
    name: &str,
    password: &str,
) -> Result<Principal, Refusal> {
    authenticator
        .sign_in(name, Zeroizing::new(password.to_owned()), LOCALHOST)
        .await
}

#[tokio::test]
async fn password_login_starts_session() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    let sign_in = |name, password| sign_in(&authenticator, name, password);
    let known_name = sign_in("ann", "wrong").await.unwrap_err();
    assert_eq!(
        known_name,
        sign_in("bob", "wrong").await.unwrap_err(),
        "the error reveals which names exist"
    );

    let ann = sign_in("ann", "correct horse").await.unwrap();
    assert_eq!(
        (ann.subject.as_str(), ann.role),
        ("local:ann", Role::Operator)
    );

    let id = authenticator.start_session(ann, "a browser").unwrap();
    let authenticate =
        |pairs: &[(&str, &str)]| authenticator.authenticate(&headers(pairs), LOCALHOST, false);
    let name = authenticator.cookies.session_name();
    let cookie = format!("other=1; city=München; {name}={id}");
    let ann = authenticate(&[("cookie", &cookie)]).unwrap().unwrap();
    assert!(authenticator.is_valid(&ann));

    for invalid in [
        format!("{name}={id}0"),
        format!("__Host-{name}={id}"),
        format!("{name}={id}; {name}=x"),
    ] {
        assert_eq!(authenticate(&[("cookie", &invalid)]), Ok(None), "{invalid}");
    }

    assert_eq!(authenticate(&[]), Ok(None));
    assert!(
        authenticate(&[("cookie", &cookie), ("authorization", "Bearer t0ken")]).is_err(),
        "two credentials"
    );
    authenticator.sessions.end(&ann.session.unwrap());
    assert!(!authenticator.is_valid(&ann));
}

#[tokio::test]
async fn unknown_name_costs_the_same_hash_as_a_known_one() {
    const MEMORY_KIB: u32 = 20_000;
    const PASSES: u32 = 3;

    // This hash costs more than the default, so the dummy hash must follow it.
    let mut auth = settings(AuthMode::Static);
    auth.users.get_mut("ann").unwrap().password =
        Phc::hash_with("correct horse", MEMORY_KIB, PASSES).unwrap();
    let authenticator = new_authenticator(auth);
    let costs = &authenticator.verifier.as_ref().unwrap().verified_costs;

    for name in ["ann", "nobody"] {
        sign_in(&authenticator, name, "wrong wrong")
            .await
            .unwrap_err();
        assert_eq!(
            std::mem::take(&mut *costs.lock()),
            [(MEMORY_KIB, PASSES)],
            "{name}"
        );
    }
}

#[tokio::test]
async fn role_change_ends_session() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    let sign_in = || sign_in(&authenticator, "ann", "correct horse");
    let ann = sign_in().await.unwrap();
    let id = authenticator.start_session(ann, "a browser").unwrap();
    let ann = authenticator.sessions.find(&id, LOCALHOST).unwrap();
    let bearer = headers(&[("authorization", "Bearer t0ken")]);
    let program = authenticator
        .authenticate(&bearer, LOCALHOST, false)
        .unwrap()
        .unwrap();

    let mut auth = Auth::clone(&authenticator.auth());
    assert_eq!(authenticator.reload(&auth), Ok(0));
    assert!(
        authenticator.is_valid(&ann) && authenticator.is_valid(&program),
        "nothing changed"
    );

    auth.users.get_mut("ann").unwrap().role = Role::Viewer;
    auth.tokens
        .values_mut()
        .for_each(|token| token.role = Role::Operator);
    assert!(authenticator.has_current_role(&ann) && authenticator.has_current_role(&program));
    assert_eq!(authenticator.reload(&auth), Ok(1));
    assert!(!authenticator.is_valid(&ann) && !authenticator.is_valid(&program));
    assert!(!authenticator.has_current_role(&ann) && !authenticator.has_current_role(&program));

    let ann = sign_in().await.unwrap();
    assert_eq!(ann.role, Role::Viewer);
    auth.users.clear();
    authenticator.reload(&auth).unwrap();
    assert!(sign_in().await.is_err());

    auth.mode = AuthMode::None;
    assert!(
        authenticator.reload(&auth).is_err(),
        "the mode needs a restart"
    );
}

#[tokio::test]
async fn reload_during_login_requires_new_login() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    let sign_in = || sign_in(&authenticator, "ann", "correct horse");
    let ann = sign_in().await.unwrap();
    let mut auth = Auth::clone(&authenticator.auth());
    auth.users.get_mut("ann").unwrap().role = Role::Viewer;
    assert_eq!(
        authenticator.reload(&auth),
        Ok(0),
        "the session does not exist yet"
    );
    assert_eq!(authenticator.start_session(ann, "a browser"), None);

    let ann = sign_in().await.unwrap();
    assert_eq!(authenticator.sessions.list_for(&ann), []);
    assert!(authenticator.start_session(ann, "a browser").is_some());
}

#[test]
fn tokens_are_identified_by_hash_not_name() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    let bearer = |text: &str| headers(&[("authorization", &format!("Bearer {text}"))]);
    let identify = |text: &str| {
        authenticator
            .authenticate(&bearer(text), LOCALHOST, false)
            .unwrap()
            .unwrap()
    };

    let mut auth = Auth::clone(&authenticator.auth());
    let token = auth.tokens[&sha256(b"t0ken")].clone();
    auth.tokens.insert(
        sha256(b"n3w"),
        Token {
            role: Role::Operator,
            ..token.clone()
        },
    );
    authenticator.reload(&auth).unwrap();

    let old = identify("t0ken");
    let new = identify("n3w");
    assert_eq!((old.role, new.role), (Role::Viewer, Role::Operator));
    assert!(authenticator.is_valid(&old) && authenticator.is_valid(&new));

    auth.tokens.remove(&sha256(b"t0ken"));
    auth.tokens.insert(sha256(b"n3wer"), token);
    authenticator.reload(&auth).unwrap();
    assert!(
        !authenticator.is_valid(&old) && authenticator.is_valid(&new),
        "a replaced token is invalid"
    );
}

#[test]
fn proxy_principal_expires_and_ends_on_role_change() {
    let mut auth = settings(AuthMode::None);
    auth.mode = AuthMode::Proxy;
    auth.proxy = Some(proxy::tests::config());

    let authenticator = new_authenticator(auth.clone());
    let ann = Principal {
        mode: AuthMode::Proxy,
        ..Principal::loopback(LOCALHOST, Role::Admin)
    };
    let long_ago = Instant::now()
        .checked_sub(Authenticator::PROXY_STREAM_LIFETIME)
        .unwrap();
    authenticator.config.write().external_roles_changed_at = long_ago;
    assert!(authenticator.is_valid(&ann));
    assert!(!authenticator.is_valid(&Principal {
        role_checked_at: long_ago,
        ..ann.clone()
    }));

    auth.proxy.as_mut().unwrap().roles = Default::default();
    assert_eq!(
        authenticator.reload(&auth),
        Ok(0),
        "proxy users have no session"
    );
    assert!(!authenticator.is_valid(&ann));

    assert!(authenticator.is_valid(&Principal {
        role_checked_at: Instant::now(),
        ..ann.clone()
    }));
}

#[test]
fn token_is_valid_until_it_expires() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    let authenticate = |value: &str| {
        authenticator.authenticate(&headers(&[("authorization", value)]), LOCALHOST, false)
    };
    assert_eq!(
        authenticate("Bearer t0ken").unwrap().unwrap().subject,
        "token:ci"
    );

    for wrong in [
        "Bearer old",
        "Bearer t0ken2",
        "t0ken",
        "Basic dDBrZW4=",
        "Bearer ",
    ] {
        assert_eq!(
            authenticate(wrong).unwrap_err().code,
            RefusalCode::NotSignedIn,
            "{wrong}"
        );
    }
}

#[test]
fn forwarded_for_is_read_from_trusted_proxies_only() {
    let authenticator = new_authenticator(settings(AuthMode::Static));
    for (peer, forwarded, expected) in [
        ("192.0.2.1", "203.0.113.9", "192.0.2.1"),
        ("10.0.0.1", "203.0.113.9", "203.0.113.9"),
        ("::ffff:10.0.0.1", "203.0.113.9", "203.0.113.9"),
        ("10.0.0.1", "6.6.6.6, 203.0.113.9, 10.0.0.2", "203.0.113.9"),
        ("10.0.0.1", "6.6.6.6, nonsense", "10.0.0.1"),
        ("10.0.0.1", "", "10.0.0.1"),
        ("10.0.0.1", "192.0.2.7:51234", "192.0.2.7"),
        ("10.0.0.1", "192.0.2.7:51234, 10.0.0.2:443", "192.0.2.7"),
        ("10.0.0.1", "2001:db8::7", "2001:db8::7"),
        ("10.0.0.1", "[2001:db8::7]", "2001:db8::7"),
        ("10.0.0.1", "[2001:db8::7]:51234", "2001:db8::7"),
        ("10.0.0.1", "é, 192.0.2.7", "192.0.2.7"),
    ] {
        let headers = headers(&[("x-forwarded-for", forwarded)]);
        let address = authenticator.client_address(&headers, peer.parse().unwrap());
        assert_eq!(address.to_string(), expected, "{peer} {forwarded}");
    }
}
