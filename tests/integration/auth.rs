//! Authentication and sessions.

use std::time::Duration;

use harness::Console;
use harness::console::NO_ZOOKEEPER;
use harness::user::{PASSWORD, USERS, session_cookie, token_config, users_config};
use serde_json::json;
use zooscope_protocol::api::{LoginMethod, SignInSession, UserBody};
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{AuthMode, RefusalCode, Role, View};

pub(crate) async fn start_without_zookeeper(config: &str) -> Console {
    Console::start_with_config(NO_ZOOKEEPER, &(users_config(&USERS) + config)).await
}

#[tokio::test]
async fn sign_out_ends_session_and_stream() {
    let console = start_without_zookeeper("").await;
    let method: LoginMethod = console.get_json("/login").await;
    assert_eq!((method.mode, method.start), (AuthMode::Static, None));
    assert_eq!(
        console.get("/session").await.error_response().code,
        RefusalCode::NotSignedIn
    );

    // Wrong passwords and unknown names get the same reply.
    let wrong = console.try_sign_in("ann", "wrong").await.unwrap_err();
    let nobody = console.try_sign_in("nobody", "wrong").await.unwrap_err();
    assert_eq!(
        (wrong.status, wrong.error_response().code),
        (401, RefusalCode::BadLogin)
    );
    assert_eq!((wrong.text, wrong.status), (nobody.text, nobody.status));
    assert!(session_cookie(&console.try_sign_in("ann", "").await.unwrap_err()).is_none());

    let (ann, reply) = console.try_sign_in("ann", PASSWORD).await.unwrap();
    let cookie = reply.headers["set-cookie"].to_str().unwrap();
    for part in ["HttpOnly", "SameSite=Strict", "Path=/"] {
        assert!(cookie.contains(part), "{cookie}");
    }

    assert!(
        !cookie.contains("Domain") && cookie.starts_with("zooscope-"),
        "{cookie}"
    );

    let session: UserBody = reply.json();
    assert_eq!(
        (session.name.as_str(), session.subject.as_str()),
        ("ann", "local:ann")
    );
    assert_eq!(
        (session.role, session.mode, session.approver),
        (Role::Operator, AuthMode::Static, false)
    );
    assert!(
        ann.get_json::<UserBody>("/session")
            .await
            .proved_ms
            .is_some()
    );

    // Signing in replaces the old session.
    let again = ann
        .post("/login", &json!({"user": "ann", "password": PASSWORD}))
        .await;
    let new_cookie = session_cookie(&again).unwrap().to_owned();
    assert_ne!(new_cookie, ann.cookie());
    assert_eq!(ann.get("/session").await.status, 401);

    let ann = console.with_cookie(&new_cookie);

    let mut stream = ann.stream(Codec::Json).await;
    stream.load(View::Overview).await;
    assert_eq!(ann.post("/logout", &json!({})).await.status, 204);

    let (reason, _) = stream.wait_until_closed(Duration::from_secs(5)).await;
    assert!(reason.unwrap_or_default().contains("sign in again"));
    let code = ann.get("/session").await.error_response().code;
    assert_eq!(
        code,
        RefusalCode::NotSignedIn,
        "the old session id is invalid"
    );
    assert!(
        ann.try_stream(Codec::Json, Some(&console.url("")))
            .await
            .is_err()
    );

    assert!(
        !console.log().contains(PASSWORD) && !console.log().contains(&new_cookie[10..]),
        "no secret is logged"
    );
}

#[tokio::test]
async fn step_up_replaces_session() {
    let console = start_without_zookeeper("").await;
    let ann = console.sign_in("ann").await;
    let wrong = ann
        .post("/session/step-up", &json!({"password": "wrong"}))
        .await;
    assert_eq!(
        (wrong.status, wrong.error_response().code),
        (401, RefusalCode::BadLogin)
    );

    let reply = ann
        .post("/session/step-up", &json!({"password": PASSWORD}))
        .await;
    assert_eq!(reply.status, 200, "{}", reply.text);

    let new_cookie = session_cookie(&reply).unwrap();
    assert_ne!(new_cookie, ann.cookie());
    assert_eq!(
        ann.get("/session").await.status,
        401,
        "the old session id is invalid"
    );
    let session: UserBody = console.with_cookie(new_cookie).get_json("/session").await;
    assert!(session.proved_ms.unwrap() < 5_000 && session.subject == "local:ann");
}

#[tokio::test]
async fn failed_sign_ins_are_throttled_alike_for_all_names() {
    let console = start_without_zookeeper("").await;
    let mut sequences = Vec::new();
    for name in ["vic", "nobody"] {
        let mut statuses = Vec::new();
        for _ in 0..8 {
            statuses.push(console.try_sign_in(name, "wrong").await.unwrap_err().status);
        }

        // Even the right password is refused while the throttle is active.
        statuses.push(
            console
                .try_sign_in(name, PASSWORD)
                .await
                .unwrap_err()
                .status,
        );
        sequences.push(statuses);
    }

    // An existing and an unknown name get the same statuses: first 401, and in the end 429. The two
    // attempts around the start of the throttle are not checked.
    assert_eq!(sequences[0], sequences[1]);
    assert_eq!(sequences[0][..5], [401; 5]);
    assert_eq!(sequences[0][7..], [429; 2]);

    // Other users are not affected.
    console.sign_in("ann").await;

    // The same user is not throttled at another address either.
    let elsewhere = harness::http_builder()
        .local_address(Some([127, 0, 0, 2].into()))
        .build()
        .unwrap();
    let request = elsewhere
        .post(console.url("/api/v1/login"))
        .headers(console.frontend_headers());
    let reply = request
        .json(&json!({"user": "vic", "password": PASSWORD}))
        .send()
        .await
        .unwrap();
    assert_eq!(reply.status(), 200);
}

#[tokio::test]
async fn token_with_cookie_is_refused() {
    let token = "zst-0123456789abcdef0123456789abcdef";
    let console = start_without_zookeeper(&token_config(token)).await;
    let bearer = format!("Bearer {token}");
    let ci = console.with_headers(&[("authorization", &bearer)]);
    let session: UserBody = ci.get_json("/session").await;
    assert_eq!(
        (session.subject.as_str(), session.role, session.mode),
        ("token:ci", Role::Viewer, AuthMode::Token)
    );
    assert_eq!(ci.get("/clusters").await.status, 200);

    let ann = console.sign_in("ann").await;
    let both = console.with_headers(&[("authorization", &bearer), ("cookie", ann.cookie())]);
    assert_eq!(both.get("/session").await.status, 401);

    for wrong in [
        "Bearer ",
        "Bearer zst-0123456789abcdef0123456789abcdeg",
        "Basic YW5uOng=",
        token,
    ] {
        let wrong = console.with_headers(&[("authorization", wrong)]);
        assert_eq!(wrong.get("/session").await.status, 401);
    }

    // Programs may connect without an Origin.
    assert!(ci.try_stream(Codec::Json, None).await.is_ok());
    let frozen = ci
        .post("/freeze", &json!({"on": true, "reason": "a test"}))
        .await;
    assert_eq!(
        (frozen.status, frozen.error_response().code),
        (403, RefusalCode::Forbidden)
    );
    assert!(!console.log().contains(token), "no secret is logged");
}

#[tokio::test]
async fn request_through_a_proxy_needs_the_key_in_mode_none() {
    for config in ["", "auth.trust_local_users = true"] {
        let console = Console::start_with_config(NO_ZOOKEEPER, config).await;
        let key = std::fs::read_to_string(console.data_dir().join("access-key")).unwrap();
        let token = format!("Bearer {}", key.trim());
        assert_eq!(console.get("/session").await.status, 200);

        for header in [
            ("forwarded", "for=192.0.2.7"),
            ("via", "1.1 proxy"),
            ("x-forwarded-for", "127.0.0.1"),
            ("x-forwarded-proto", "http"),
            ("x-real-ip", "192.0.2.7"),
        ] {
            let proxied = console.with_headers(&[header]);
            assert_eq!(proxied.get("/session").await.status, 401, "{header:?}");

            let with_key = console.with_headers(&[header, ("authorization", &token)]);
            let user: UserBody = with_key.get_json("/session").await;
            assert_eq!(user.role, Role::Admin);
        }

        let via = ("via", "1.1 proxy");
        let proxied = console.with_headers(&[via]);
        let link = proxied.root_request("GET", &format!("/?key={}", key.trim()));
        let reply = proxied.send(link).await;
        let browser = console.with_headers(&[via, ("cookie", session_cookie(&reply).unwrap())]);
        assert_eq!(browser.get("/session").await.status, 200);
    }
}

#[tokio::test]
async fn only_trusted_proxy_names_user() {
    let folder = tempfile::tempdir().unwrap();
    let secret = harness::write_private_file(folder.path(), "secret", "0123456789abcdef");
    let toml = format!(
        "trusted_proxies = ['127.0.0.1/32']\n[auth]\nmode = 'proxy'\n[auth.proxy]\nfrom = ['127.0.0.1/32']\n\
         user_header = 'X-Forwarded-User'\ngroups_header = 'X-Forwarded-Groups'\nsecret_header = 'X-Proxy-Secret'\n\
         secret_file = '{}'\nroles = {{ operator = ['sre'] }}\napprovers = ['sre']\n",
        secret.display()
    );
    let console = Console::start_with_config(NO_ZOOKEEPER, &toml).await;
    let secret = ("x-proxy-secret", "0123456789abcdef");
    let user = ("x-forwarded-user", "ann");
    let groups = ("x-forwarded-groups", "staff, sre");
    let ann = console.with_headers(&[secret, user, groups, ("x-forwarded-for", "203.0.113.7")]);
    let session: UserBody = ann.get_json("/session").await;
    assert_eq!(
        (session.subject.as_str(), session.role),
        ("proxy:ann", Role::Operator)
    );
    assert!(session.approver && session.mode == AuthMode::Proxy);

    let accents = [
        secret,
        ("x-forwarded-user", "josé"),
        ("x-forwarded-groups", "sre,Büro München"),
    ];
    let session: UserBody = console.with_headers(&accents).get_json("/session").await;
    assert_eq!(
        (session.name.as_str(), session.role),
        ("josé", Role::Operator)
    );

    for wrong in [
        vec![],
        vec![user, groups],
        vec![("x-proxy-secret", "wrong"), user, groups],
        vec![secret, groups],
        vec![secret, user, groups, ("x_forwarded_user", "root")],
    ] {
        let code = console
            .with_headers(&wrong)
            .get("/session")
            .await
            .error_response()
            .code;
        assert_eq!(code, RefusalCode::NotSignedIn, "{wrong:?}");
    }

    let nobody = console
        .with_headers(&[secret, user, ("x-forwarded-groups", "staff")])
        .get("/session")
        .await;
    assert_eq!(
        (nobody.status, nobody.error_response().code),
        (403, RefusalCode::Forbidden)
    );
    let method: LoginMethod = console.get_json("/login").await;
    assert_eq!(method.mode, AuthMode::Proxy);
}

#[tokio::test]
async fn user_lists_and_ends_own_sessions() {
    let console = start_without_zookeeper("").await;
    let [current, lost, third] = console.sign_in_each(["ann", "ann", "ann"]).await;
    let bob = console.sign_in("bob").await;
    let listed: Vec<SignInSession> = current.get_json("/sign-ins").await;
    assert_eq!(listed.len(), 3, "only the user's own sessions: {listed:?}");
    assert_eq!(listed.iter().filter(|session| session.current).count(), 1);
    assert!(listed[0].current, "most recently used first");

    for session in &listed {
        assert!(
            session.address.is_loopback()
                && session.age_ms < 60_000
                && session.unused_ms <= session.age_ms,
            "{session:?}"
        );
        assert!(
            (14 * 60_000..=15 * 60_000).contains(&session.left_ms),
            "{session:?}"
        );

        for user in [&current, &lost, &third] {
            let cookie = user.cookie();
            assert!(!cookie.contains(&session.id), "the id is not the cookie");
        }

        let (name, _) = current.cookie().split_once('=').unwrap();
        let replay = console.with_cookie(&format!("{name}={}", session.id));
        assert_eq!(replay.get("/session").await.status, 401);
    }

    // A user can neither end the sessions of others, nor learn whether a session id exists.
    let existing = bob
        .post(&format!("/sign-ins/{}/end", listed[1].id), &json!({}))
        .await;
    let unknown = bob.post("/sign-ins/nowhere/end", &json!({})).await;
    assert_eq!((existing.status, &existing.text), (404, &unknown.text));
    assert_eq!(
        (
            lost.get("/session").await.status,
            third.get("/session").await.status
        ),
        (200, 200)
    );

    let sessions: Vec<SignInSession> = lost.get_json("/sign-ins").await;
    let id = &sessions.iter().find(|session| session.current).unwrap().id;
    let mut stream = lost.stream(Codec::Json).await;
    stream.load(View::Overview).await;

    let end = format!("/sign-ins/{id}/end");
    let forged = current
        .request("POST", &end)
        .header("origin", "http://evil.example")
        .header("x-zooscope", "1");
    assert_eq!(
        console.send(forged).await.status,
        403,
        "not from another origin"
    );
    assert_eq!(current.post(&end, &json!({})).await.status, 204);

    stream.wait_until_closed(Duration::from_secs(5)).await;
    assert_eq!(lost.get("/session").await.status, 401);
    assert_eq!(
        current.post(&end, &json!({})).await.status,
        404,
        "it has ended already"
    );

    assert_eq!(
        current
            .post("/sign-ins/end-others", &json!({}))
            .await
            .status,
        204
    );
    assert_eq!(third.get("/session").await.status, 401);
    assert_eq!(
        (
            current.get("/session").await.status,
            bob.get("/session").await.status
        ),
        (200, 200)
    );
    assert_eq!(
        current
            .get_json::<Vec<SignInSession>>("/sign-ins")
            .await
            .len(),
        1
    );

    let audit = bob.get("/audit?kind=sign_out").await.text;
    assert_eq!(
        audit.matches("ended 1 of their own sessions").count(),
        2,
        "{audit}"
    );
}

#[tokio::test]
async fn user_idle_timeout_overrides_default() {
    // `wall` is the account of a wall display. Only its `[[auth.user]]` table is needed, and the
    // line `idle` is appended to that table.
    let display =
        users_config(&[("wall", Role::Viewer, false)]).replace("[auth]\nmode = 'static'\n", "");
    let console = start_without_zookeeper(&format!("{display}idle = '7h'\n")).await;

    let minutes_left = async |name: &str| {
        let user = console.sign_in(name).await;
        user.get_json::<Vec<SignInSession>>("/sign-ins").await[0].left_ms / 60_000
    };

    assert!((6 * 60..=7 * 60).contains(&minutes_left("wall").await));
    assert!(
        (13..=15).contains(&minutes_left("vic").await),
        "other users have the default"
    );
}
