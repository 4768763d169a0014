//! Signing in with OpenID Connect.

use std::time::Duration;

use harness::console::NO_ZOOKEEPER;
use harness::idp::{
    AuthorizationRequest, CLIENT_ID, CLIENT_SECRET, IdentityProvider, TokenSignature,
};
use harness::{Console, Reply};
use serde_json::{Value, json};
use zooscope_protocol::access::auth::SignInError;
use zooscope_protocol::api::{LoginMethod, UserBody};
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{AuthMode, RefusalCode, Role, View};

const INVALID_SIGNATURES: [TokenSignature; 5] = [
    TokenSignature::WrongKey,
    TokenSignature::UnknownKeyId,
    TokenSignature::HmacWithPublicKey,
    TokenSignature::HmacWithClientSecret,
    TokenSignature::Unsigned,
];

struct OidcFixture {
    idp: IdentityProvider,
    console: Console,
    _folder: tempfile::TempDir,
}

impl OidcFixture {
    async fn start() -> Self {
        let idp = IdentityProvider::start().await;
        let folder = tempfile::tempdir().unwrap();
        let roles = "roles = { admin = ['zk', 'sre@2231'], viewer = ['staff', 'user:sub-7'] }\napprovers = ['zk']\n";
        let toml = idp.console_config(folder.path()) + roles;
        let console = Console::start_with_config(NO_ZOOKEEPER, &toml).await;

        Self {
            idp,
            console,
            _folder: folder,
        }
    }

    async fn get(&self, path: &str, headers: &[(&str, &str)]) -> Reply {
        self.console
            .send(self.console.with_headers(headers).root_request("GET", path))
            .await
    }

    /// Starts a sign-in. Returns the authorization request for the provider, and the cookie.
    async fn start_sign_in(
        &self,
        query: &str,
        headers: &[(&str, &str)],
    ) -> (AuthorizationRequest, String) {
        let reply = self.get(&format!("/oidc/start{query}"), headers).await;
        assert_eq!(reply.status, 303, "{}", reply.text);
        let cookie = reply.headers["set-cookie"].to_str().unwrap();
        assert!(
            cookie.contains("SameSite=Lax") && cookie.contains("HttpOnly"),
            "{cookie}"
        );

        let location = reply.headers["location"].to_str().unwrap();
        assert!(
            location.starts_with(&format!("{}/authorize?", self.idp.issuer)),
            "{location}"
        );

        (
            AuthorizationRequest::parse(location),
            cookie.split(';').next().unwrap().to_owned(),
        )
    }

    async fn finish_sign_in(
        &self,
        request: &AuthorizationRequest,
        state_cookie: &str,
        code: &str,
    ) -> Reply {
        let state = request.get("state");
        self.get(
            &format!("/oidc/callback?code={code}&state={state}"),
            &[("cookie", state_cookie)],
        )
        .await
    }

    async fn sign_in(&self, signature: TokenSignature, change: impl Fn(&mut Value)) -> Reply {
        let (request, state_cookie) = self.start_sign_in("", &[]).await;
        let mut claims = self.idp.claims(&request, "sub-1", &["staff", "zk"]);
        change(&mut claims);
        let code = self.idp.issue_code(&request, Some(&claims), signature);
        self.finish_sign_in(&request, &state_cookie, &code).await
    }

    /// Signs in with a token in which `changes` replace the usual claims.
    async fn sign_in_with(&self, changes: &Value) -> Reply {
        self.sign_in(TokenSignature::Rsa, |claims| set_claims(claims, changes))
            .await
    }

    async fn session(&self, cookie: &str) -> Reply {
        self.console.with_cookie(cookie).get("/session").await
    }
}

fn set_claims(claims: &mut Value, changes: &Value) {
    for (name, value) in changes.as_object().unwrap() {
        set_claim(claims, name, value);
    }
}

/// Sets a claim of a token. The value `null` removes the claim.
fn set_claim(claims: &mut Value, name: &str, value: &Value) {
    if value.is_null() {
        claims.as_object_mut().unwrap().remove(name);
    } else {
        claims[name] = value.clone();
    }
}

/// Returns the session cookie that a reply sets. The cookie whose name ends with `-oidc` is
/// skipped, because it only belongs to the sign-in attempt.
fn session_cookie(reply: &Reply) -> Option<String> {
    let mut cookies = reply
        .headers
        .get_all("set-cookie")
        .iter()
        .filter_map(|cookie| cookie.to_str().ok());

    cookies
        .find(|cookie| !cookie.contains("-oidc="))?
        .split(';')
        .next()
        .map(str::to_owned)
}

/// Asserts that the reply redirects to the sign-in page with a reason, and returns that reason.
#[track_caller]
fn assert_refused(reply: &Reply, what: &str) -> SignInError {
    assert_eq!(session_cookie(reply), None, "{what}");
    sign_in_error(reply).unwrap_or_else(|| panic!("{what}: {} {:?}", reply.status, reply.headers))
}

fn sign_in_error(reply: &Reply) -> Option<SignInError> {
    let location = reply.headers.get("location")?.to_str().ok()?;
    let error = location.strip_prefix("/login?why=")?;
    if reply.status != 303 {
        return None;
    }

    error.parse().ok()
}

#[tokio::test]
async fn provider_signs_in_its_users() {
    let fixture = OidcFixture::start().await;
    let method: LoginMethod = fixture.console.get_json("/login").await;
    assert_eq!(
        (method.mode, method.start.as_deref()),
        (AuthMode::Oidc, Some("/oidc/start"))
    );

    let (request, _) = fixture.start_sign_in("", &[]).await;
    for (name, value) in [
        ("response_type", "code"),
        ("client_id", CLIENT_ID),
        ("code_challenge_method", "S256"),
    ] {
        assert_eq!(request.get(name), value);
    }

    assert_eq!(
        request.get("redirect_uri"),
        "http://127.0.0.1:9180/oidc/callback"
    );
    assert!(
        request.get("scope").contains("openid")
            && request.get("state").len() >= 43
            && request.get("nonce").len() >= 43
    );

    for signature in [TokenSignature::Rsa, TokenSignature::Ed25519] {
        let (request, state_cookie) = fixture.start_sign_in("?back=/c/test/locks", &[]).await;
        let claims = fixture.idp.claims(&request, "sub-1", &["staff", "zk"]);
        let code = fixture.idp.issue_code(&request, Some(&claims), signature);
        let reply = fixture.finish_sign_in(&request, &state_cookie, &code).await;
        assert_eq!(
            (reply.status, reply.headers["location"].to_str().unwrap()),
            (303, "/c/test/locks"),
            "{}",
            reply.text
        );

        let cookie = session_cookie(&reply).unwrap();
        let user = fixture.console.with_cookie(&cookie);
        let session: UserBody = user.get_json("/session").await;
        assert_eq!(
            session.subject,
            format!("oidc:{}#sub-1", fixture.idp.issuer)
        );

        assert_eq!(
            (session.role, session.mode, session.approver),
            (Role::Admin, AuthMode::Oidc, true)
        );
    }

    // Users are identified by issuer and subject, not by name.
    let other = fixture
        .sign_in(TokenSignature::Rsa, |claims| claims["sub"] = json!("sub-7"))
        .await;
    let cookie = session_cookie(&other).unwrap();
    let session: UserBody = fixture
        .console
        .with_cookie(&cookie)
        .get_json("/session")
        .await;
    assert!(session.subject.ends_with("#sub-7"));
}

#[tokio::test]
async fn tokens_of_common_providers_sign_in() {
    let fixture = OidcFixture::start().await;

    for (provider, changes) in [
        (
            "Auth0",
            json!({"sub": "auth0|5f7c", "updated_at": "2026-12-01T10:59:07.841Z", "auth_time": null}),
        ),
        ("Cognito", json!({"email_verified": "true"})),
        (
            "Keycloak",
            json!({"typ": "ID", "azp": CLIENT_ID, "sid": "f3a1", "acr": "1"}),
        ),
        (
            "Zitadel",
            json!({"aud": [CLIENT_ID, "383168317235462148"], "azp": CLIENT_ID, "groups": {"sre": {"2231": "ops.example"}}}),
        ),
        (
            "AD FS, with one group",
            json!({"groups": "zk", "preferred_username": "josé"}),
        ),
    ] {
        let reply = fixture.sign_in_with(&changes).await;
        let cookie = session_cookie(&reply)
            .unwrap_or_else(|| panic!("{provider}: {}", fixture.console.log()));
        let user: UserBody = fixture
            .console
            .with_cookie(&cookie)
            .get_json("/session")
            .await;
        assert_eq!(user.role, Role::Admin, "{provider}");
    }

    for changes in [
        json!({"aud": [CLIENT_ID, "another"], "azp": "another"}),
        json!({"aud": ["one", "another"], "azp": CLIENT_ID}),
    ] {
        let error = assert_refused(&fixture.sign_in_with(&changes).await, &changes.to_string());
        assert_eq!(error, SignInError::Refused, "{changes}");
    }
}

#[tokio::test]
async fn groups_that_entra_id_leaves_out_are_named() {
    let fixture = OidcFixture::start().await;
    let mut changes = json!({
        "groups": null,
        "_claim_names": {"groups": "src1"},
        "_claim_sources": {"src1": {"endpoint": format!("{}/getMemberObjects", fixture.idp.issuer)}},
    });

    let error = assert_refused(&fixture.sign_in_with(&changes).await, "too many groups");
    assert_eq!(error, SignInError::GroupsLeftOut);
    fixture
        .console
        .wait_for_log("`_claim_names` instead of the groups", 1)
        .await;

    // This user has a role that needs no group.
    changes["sub"] = json!("sub-7");
    assert!(session_cookie(&fixture.sign_in_with(&changes).await).is_some());

    fixture.idp.set_user_info(json!({"sub": "sub-1"}));
    let other_claim = json!({"groups": null, "_claim_names": {"address": "src1"}});
    let error = assert_refused(&fixture.sign_in_with(&other_claim).await, "no groups");
    assert_eq!(error, SignInError::NoRole);
}

#[tokio::test]
async fn logout_tokens_of_each_shape_end_the_session() {
    let mut fixture = OidcFixture::start().await;
    let shapes = [
        (Some("logout+jwt"), json!({"sid": "first", "typ": "Logout"})),
        (Some("JWT"), json!({})),
        (None, json!({"aud": [CLIENT_ID, "project"]})),
        (Some("JWT"), json!({"exp": null})),
        (Some("JWT"), json!({"sub": null, "sid": "first"})),
    ];
    let bystander = fixture
        .sign_in_with(&json!({"sub": "sub-2", "sid": "second"}))
        .await;
    let bystander = session_cookie(&bystander).unwrap();

    for (number, (token_type, changes)) in shapes.into_iter().enumerate() {
        let cookie = session_cookie(&fixture.sign_in_with(&json!({"sid": "first"})).await).unwrap();
        if changes.get("sub").is_some() {
            // The provider's ID of the session must outlast a restart.
            fixture.console.stop().await;
            fixture.console.restart().await;
        }
        assert_eq!(fixture.session(&cookie).await.status, 200);

        let mut claims = fixture
            .idp
            .logout_claims("sub-1", &format!("order-{number}"));
        set_claims(&mut claims, &changes);
        let token = fixture.idp.sign(token_type, &claims, TokenSignature::Rsa);
        let reply = post_logout(&fixture, &token).await;

        assert_eq!(
            reply.status, 200,
            "{token_type:?} {changes}: {}",
            reply.text
        );
        assert_eq!(
            fixture.session(&cookie).await.status,
            401,
            "{token_type:?} {changes}"
        );
        assert_eq!(fixture.session(&bystander).await.status, 200);
    }
}

#[tokio::test]
async fn invalid_tokens_are_refused() {
    let fixture = OidcFixture::start().await;
    fixture.idp.set_user_info(json!({"sub": "sub-1"}));
    let now = harness::clock::now().0 / 1_000;

    for signature in INVALID_SIGNATURES {
        assert_refused(
            &fixture.sign_in(signature, |_| {}).await,
            &format!("{signature:?}"),
        );
    }

    let tampered = fixture
        .sign_in(TokenSignature::Tampered, |claims| {
            claims["groups"] = json!(["staff"]);
        })
        .await;

    assert_refused(&tampered, "tampered");
    let invalid: [(&str, Value); 20] = [
        ("iss", json!("https://evil.example")),
        ("iss", json!(format!("{}/", fixture.idp.issuer))),
        ("iss", Value::Null),
        ("aud", json!("another")),
        ("aud", json!([CLIENT_ID, "another"])),
        ("aud", json!([])),
        ("aud", Value::Null),
        ("exp", json!(now - 3_600)),
        ("exp", Value::Null),
        ("exp", json!("tomorrow")),
        ("nonce", json!("another")),
        ("nonce", Value::Null),
        ("nbf", json!(now + 3_600)),
        ("nbf", json!("never")),
        ("sub", Value::Null),
        ("sub", json!("")),
        ("groups", json!([])),
        ("groups", json!(["ZK", "zk ", "zkk", "admin", "user:sub-7"])),
        ("groups", json!({"zk": true})),
        ("groups", Value::Null),
    ];

    for (claim, value) in invalid {
        let reply = fixture
            .sign_in(TokenSignature::Rsa, |claims| {
                set_claim(claims, claim, &value);
            })
            .await;

        let error = assert_refused(&reply, &format!("{claim} = {value}"));
        assert_eq!(
            error == SignInError::NoRole,
            claim == "groups",
            "{claim} = {value}: {error:?}"
        );
    }

    let (request, state_cookie) = fixture.start_sign_in("", &[]).await;
    let none = fixture.idp.issue_code(&request, None, TokenSignature::Rsa);
    assert_refused(
        &fixture.finish_sign_in(&request, &state_cookie, &none).await,
        "no token",
    );
    assert!(
        fixture.idp.key_request_count() <= 3,
        "unknown keys don't cause many requests to the provider"
    );

    assert!(
        !fixture.console.log().contains(CLIENT_SECRET),
        "nothing secret is logged"
    );
}

#[tokio::test]
async fn code_is_single_use_and_bound_to_browser() {
    let fixture = OidcFixture::start().await;
    let authorize = async || {
        let (request, state_cookie) = fixture.start_sign_in("", &[]).await;
        let claims = fixture.idp.claims(&request, "sub-1", &["zk"]);
        let code = fixture
            .idp
            .issue_code(&request, Some(&claims), TokenSignature::Rsa);
        (request, state_cookie, code)
    };

    let (request, state_cookie, code) = authorize().await;
    let state = request.get("state").to_owned();
    let other = fixture.start_sign_in("", &[]).await.1;
    let error = assert_refused(
        &fixture.finish_sign_in(&request, &other, &code).await,
        "another browser",
    );
    assert_eq!(error, SignInError::UnknownAttempt);
    assert_refused(
        &fixture.finish_sign_in(&request, &state_cookie, &code).await,
        "a state is used up by a failed attempt",
    );

    let (request, state_cookie, code) = authorize().await;
    assert_eq!(
        fixture
            .finish_sign_in(&request, &state_cookie, &code)
            .await
            .status,
        303
    );
    assert_refused(
        &fixture.finish_sign_in(&request, &state_cookie, &code).await,
        "a replay",
    );

    let (later, state_cookie, _) = authorize().await;
    assert_refused(
        &fixture.finish_sign_in(&later, &state_cookie, &code).await,
        "a used code",
    );

    for (path, what) in [
        (format!("/oidc/callback?code={code}"), "no state"),
        (
            format!("/oidc/callback?code={code}&state={state}x"),
            "another state",
        ),
        (
            format!("/oidc/callback?code={code}&state="),
            "an empty state",
        ),
    ] {
        assert_refused(
            &fixture.get(&path, &[("cookie", &state_cookie)]).await,
            what,
        );
    }

    let (request, state_cookie, code) = authorize().await;
    let mixed = format!(
        "/oidc/callback?code={code}&state={}&iss=https://evil.example",
        request.get("state")
    );
    assert_refused(
        &fixture.get(&mixed, &[("cookie", &state_cookie)]).await,
        "a response of another provider",
    );

    let (request, state_cookie, _) = authorize().await;
    let denied = format!(
        "/oidc/callback?error=access_denied&state={}",
        request.get("state")
    );
    let error = assert_refused(
        &fixture.get(&denied, &[("cookie", &state_cookie)]).await,
        "the provider refuses",
    );
    assert_eq!(error, SignInError::Refused);

    // A stolen code is useless without its verifier.
    let (victim, _, code) = authorize().await;
    let (request, state_cookie, _) = authorize().await;
    assert_ne!(victim.get("code_challenge"), request.get("code_challenge"));
    assert_refused(
        &fixture.finish_sign_in(&request, &state_cookie, &code).await,
        "the code of another sign-in",
    );

    for back in [
        "//evil.example",
        "https://evil.example",
        "/%5Cevil.example",
        "evil",
    ] {
        let reply = fixture.get(&format!("/oidc/start?back={back}"), &[]).await;
        assert_eq!(
            reply.error_response().code,
            RefusalCode::BadRequest,
            "{back}"
        );
    }
}

#[tokio::test]
async fn step_up_needs_fresh_proof_of_same_user() {
    let fixture = OidcFixture::start().await;
    let reply = fixture.get("/oidc/start?again=true", &[]).await;
    assert_eq!(
        sign_in_error(&reply),
        Some(SignInError::Ended),
        "step-up needs a session"
    );

    let now = harness::clock::now().0 / 1_000;
    let cookie = session_cookie(&fixture.sign_in(TokenSignature::Rsa, |_| {}).await).unwrap();
    let step_up = async |change: &dyn Fn(&mut Value)| {
        let (request, state_cookie) = fixture
            .start_sign_in("?again=true", &[("cookie", &cookie)])
            .await;
        assert_eq!(
            (request.get("prompt"), request.get("max_age")),
            ("login", "0")
        );

        let mut claims = fixture.idp.claims(&request, "sub-1", &["zk"]);
        change(&mut claims);
        let code = fixture
            .idp
            .issue_code(&request, Some(&claims), TokenSignature::Rsa);
        fixture.finish_sign_in(&request, &state_cookie, &code).await
    };

    assert_refused(
        &step_up(&|claims| claims["auth_time"] = json!(now - 3_600)).await,
        "an old authentication",
    );

    let missing = |claims: &mut Value| drop(claims.as_object_mut().unwrap().remove("auth_time"));
    let error = assert_refused(&step_up(&missing).await, "no proof");
    assert_eq!(error, SignInError::NoAuthTime);
    fixture
        .console
        .wait_for_log("a step-up needs the claim `auth_time`", 1)
        .await;

    assert_refused(
        &step_up(&|claims| claims["sub"] = json!("sub-2")).await,
        "another user",
    );
    assert_eq!(step_up(&|_| {}).await.status, 303);
}

#[tokio::test]
async fn only_provider_signs_users_out() {
    let fixture = OidcFixture::start().await;
    let signed_in = async || {
        let reply = fixture.sign_in(TokenSignature::Rsa, |_| {}).await;
        session_cookie(&reply).unwrap_or_else(|| panic!("{}: {}", reply.status, reply.text))
    };

    let first = signed_in().await;
    let second = signed_in().await;
    let other = fixture
        .sign_in(TokenSignature::Rsa, |claims| claims["sub"] = json!("sub-2"))
        .await;
    let other = session_cookie(&other).unwrap();

    let is_signed_in = async |cookie: &str| fixture.session(cookie).await.status == 200;

    let valid = || fixture.idp.logout_claims("sub-1", "order-1");
    let invalid = invalid_logout_tokens(valid);

    for (what, claims, signature) in &invalid {
        let reply = post_logout(&fixture, &fixture.idp.sign_logout(claims, *signature)).await;
        assert_eq!(reply.status, 400, "{what} {signature:?}: {}", reply.text);
        assert!(
            is_signed_in(&first).await && is_signed_in(&second).await,
            "{what}"
        );
    }

    for text in ["", "x", "a.b.c", "....", &"a".repeat(3_000)] {
        assert!(post_logout(&fixture, text).await.status >= 400, "{text}");
    }

    let without_token = fixture.console.root_request("POST", "/oidc/backchannel");
    assert_eq!(fixture.console.send(without_token).await.status, 400);

    let user = fixture.console.with_cookie(&first);
    let mut stream = user.stream(Codec::Json).await;
    stream.load(View::Overview).await;

    let token = fixture.idp.sign_logout(&valid(), TokenSignature::Rsa);
    let reply = post_logout(&fixture, &token).await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    assert_eq!(reply.headers["cache-control"], "no-store");
    assert!(
        !is_signed_in(&first).await && !is_signed_in(&second).await,
        "all sessions of the user have ended"
    );
    assert!(
        is_signed_in(&other).await,
        "other users keep their sessions"
    );

    let (reason, _) = stream.wait_until_closed(Duration::from_secs(5)).await;
    assert!(reason.unwrap_or_default().contains("sign in again"));

    // A logout token works once.
    let third = signed_in().await;
    assert_eq!(post_logout(&fixture, &token).await.status, 400);
    assert!(is_signed_in(&third).await);
    assert!(
        !fixture.console.log().contains(&token),
        "the token is not logged"
    );
}

#[tokio::test]
async fn junk_logout_tokens_do_not_block_real_ones() {
    let fixture = OidcFixture::start().await;
    let cookie = session_cookie(&fixture.sign_in_with(&json!({})).await).unwrap();
    let token = |id: &str, signature| {
        let claims = fixture.idp.logout_claims("sub-1", id);
        fixture.idp.sign_logout(&claims, signature)
    };

    let junk = token("junk", TokenSignature::WrongKey);
    let mut tokens = vec![(junk, 400); 60];
    tokens.extend((0..30).map(|number| (token(&number.to_string(), TokenSignature::Rsa), 200)));

    for batch in tokens.chunks(30) {
        let replies = batch.iter().map(|(token, _)| post_logout(&fixture, token));
        for (reply, (_, status)) in futures::future::join_all(replies).await.iter().zip(batch) {
            assert_eq!(reply.status, *status, "{}", reply.text);
        }
    }
    assert_eq!(fixture.session(&cookie).await.status, 401);
    assert_eq!(fixture.idp.key_request_count(), 1);
}

#[tokio::test]
async fn logout_of_one_provider_session_spares_the_others() {
    let fixture = OidcFixture::start().await;
    let mut sign_ins = Vec::new();
    for (changes, status) in [
        (json!({"sid": "phone"}), 401),
        (json!({"sid": "desk"}), 200),
        (json!({"sid": "phone", "sub": "sub-2"}), 200),
        (json!({}), 401),
    ] {
        let cookie = session_cookie(&fixture.sign_in_with(&changes).await).unwrap();
        sign_ins.push((changes, cookie, status));
    }

    let mut claims = fixture.idp.logout_claims("sub-1", "order-1");
    claims["sid"] = json!("phone");
    let token = fixture.idp.sign_logout(&claims, TokenSignature::Rsa);
    assert_eq!(post_logout(&fixture, &token).await.status, 200);

    for (changes, cookie, status) in sign_ins {
        assert_eq!(fixture.session(&cookie).await.status, status, "{changes}");
    }
}

#[tokio::test]
async fn groups_come_from_user_info_if_the_token_has_none() {
    let fixture = OidcFixture::start().await;
    let bare = json!({"groups": null, "preferred_username": null});
    let refusal = async || assert_refused(&fixture.sign_in_with(&bare).await, "no groups");

    // A failing endpoint stops only the users who need a group.
    assert_eq!(refusal().await, SignInError::Unreachable);
    let named = json!({"groups": null, "sub": "sub-7"});
    assert!(session_cookie(&fixture.sign_in_with(&named).await).is_some());

    fixture
        .idp
        .set_user_info(json!({"sub": "sub-2", "groups": ["zk"]}));
    assert_eq!(refusal().await, SignInError::Unreachable);

    fixture.idp.set_user_info(json!({"sub": "sub-1"}));
    assert_eq!(refusal().await, SignInError::NoRole);
    let why = "neither the ID token nor UserInfo has the claim `groups`";
    fixture.console.wait_for_log(why, 1).await;

    let claims = json!({"sub": "sub-1", "groups": ["zk"], "preferred_username": "ann"});
    fixture.idp.set_user_info(claims);
    let cookie = session_cookie(&fixture.sign_in_with(&bare).await).unwrap();
    let user: UserBody = fixture.session(&cookie).await.json();
    assert_eq!((user.role, user.name.as_str()), (Role::Admin, "ann"));

    let without_groups = fixture.sign_in_with(&json!({"groups": []})).await;
    assert_refused(&without_groups, "the ID token decides if it has the claim");
}

#[tokio::test]
async fn role_of_zitadel_counts_only_from_the_named_organisation() {
    let fixture = OidcFixture::start().await;

    for roles in [
        json!({"sre": {"9944": "partner.example"}}),
        json!({"sre@2231": {"9944": "partner.example"}}),
        json!({"zk": {"2231": "ops.example"}}),
    ] {
        let reply = fixture.sign_in_with(&json!({"groups": roles})).await;
        assert_eq!(
            assert_refused(&reply, &roles.to_string()),
            SignInError::NoRole
        );
    }
    fixture.console.wait_for_log("zk@2231", 1).await;
}

async fn post_logout(fixture: &OidcFixture, token: &str) -> Reply {
    let form = format!("logout_token={token}");
    let request = fixture.console.root_request("POST", "/oidc/backchannel");
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    fixture.console.send(request.body(form)).await
}

/// Returns invalid logout tokens, each as the name of its defect, its claims and its signature.
fn invalid_logout_tokens(valid: impl Fn() -> Value) -> Vec<(&'static str, Value, TokenSignature)> {
    let now = harness::clock::now().0 / 1_000;

    let mut invalid: Vec<(&str, Value, TokenSignature)> = Vec::new();
    for signature in INVALID_SIGNATURES
        .into_iter()
        .chain([TokenSignature::Tampered])
    {
        invalid.push(("invalid signature", valid(), signature));
    }

    for (what, change) in [
        ("iss", json!({"iss": "http://127.0.0.1:1"})),
        ("aud", json!({"aud": "another"})),
        ("no aud", json!({"aud": null})),
        ("exp", json!({"exp": now - 120})),
        ("old iat", json!({"iat": now - 3_600})),
        ("future iat", json!({"iat": now + 3_600})),
        ("no iat", json!({"iat": null})),
        ("neither sub nor sid", json!({"sub": null})),
        ("empty sub", json!({"sub": ""})),
        ("no jti", json!({"jti": null})),
        ("a nonce", json!({"nonce": "n"})),
        ("no events", json!({"events": null})),
        (
            "other events",
            json!({"events": {"http://schemas.openid.net/event/other": {}}}),
        ),
        (
            "events as text",
            json!({"events": "http://schemas.openid.net/event/backchannel-logout"}),
        ),
        (
            "event that is not an object",
            json!({"events": {"http://schemas.openid.net/event/backchannel-logout": 1}}),
        ),
    ] {
        let mut claims = valid();
        set_claims(&mut claims, &change);
        invalid.push((what, claims, TokenSignature::Rsa));
    }

    invalid
}
