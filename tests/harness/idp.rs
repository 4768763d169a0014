//! An OpenID provider that issues valid and invalid tokens.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use axum::extract::{Form, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::rsa::PublicKeyComponents;
use ring::signature::{Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use rsa::Generate as _;
use rsa::pkcs8::EncodePrivateKey as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub const CLIENT_ID: &str = "zooscope";
pub const CLIENT_SECRET: &str = "the-console's-own-secret";

/// A running OpenID provider. It ends with the Tokio runtime that started it.
#[derive(Debug, Clone)]
pub struct IdentityProvider {
    pub issuer: String,
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    grants: Mutex<HashMap<String, Grant>>,
    key_requests: Mutex<u32>,
    user_info: Mutex<Option<Value>>,
}

struct Keys {
    rsa: RsaKeyPair,
    ed25519: Ed25519KeyPair,
    wrong_rsa: RsaKeyPair,
}

/// The signing keys. All tests share them, because generating RSA keys takes seconds.
static KEYS: LazyLock<Keys> = LazyLock::new(|| Keys {
    rsa: rsa_key(),
    ed25519: ed25519_key(),
    wrong_rsa: rsa_key(),
});

/// What an authorization code stands for: the PKCE challenge that its redeemer must meet, and the
/// id token to return.
#[derive(Debug, Clone)]
struct Grant {
    challenge: String,
    token: Option<String>,
}

/// The parameters of the redirect to the provider.
#[derive(Debug, Clone, Default)]
pub struct AuthorizationRequest {
    pub parameters: HashMap<String, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenSignature {
    Rsa,
    Ed25519,
    /// Signed with another key, under the provider's key id.
    WrongKey,
    UnknownKeyId,
    HmacWithPublicKey,
    HmacWithClientSecret,
    /// The token has no signature, and its `alg` is `none`.
    Unsigned,
    /// Signed correctly, then changed.
    Tampered,
}

impl AuthorizationRequest {
    pub fn parse(location: &str) -> Self {
        let url = reqwest::Url::parse(location).expect("a URL");
        Self {
            parameters: url.query_pairs().into_owned().collect(),
        }
    }

    pub fn get(&self, name: &str) -> &str {
        self.parameters
            .get(name)
            .unwrap_or_else(|| panic!("`{name}` is missing in {:?}", self.parameters))
    }
}

impl IdentityProvider {
    pub async fn start() -> Self {
        // Generate the keys now. Otherwise the console's first request could time out.
        LazyLock::force(&KEYS);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let issuer = format!("http://{}", listener.local_addr().expect("its address"));
        let idp = Self {
            issuer,
            inner: Arc::default(),
        };
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(discovery_document))
            .route("/keys", get(signing_keys))
            .route("/token", post(token))
            .route("/userinfo", get(user_info))
            .with_state(idp.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });

        idp
    }

    /// The console's `[auth]` table, without roles. Writes the client secret into `folder`.
    pub fn console_config(&self, folder: &std::path::Path) -> String {
        let issuer = &self.issuer;
        let secret = crate::write_private_file(folder, "secret", CLIENT_SECRET);
        format!(
            "[auth]\nmode = 'oidc'\n[auth.oidc]\nissuer = '{issuer}'\nclient_id = '{CLIENT_ID}'\n\
             client_secret_file = {secret:?}\nredirect_url = 'http://127.0.0.1:9180/oidc/callback'\n"
        )
    }

    /// The claims of a valid id token.
    pub fn claims(&self, request: &AuthorizationRequest, subject: &str, groups: &[&str]) -> Value {
        let now = crate::clock::now().0 / 1_000;
        json!({
            "iss": self.issuer, "aud": CLIENT_ID, "sub": subject, "nonce": request.get("nonce"), "iat": now, "exp": now + 300,
            "auth_time": now, "groups": groups, "preferred_username": subject,
        })
    }

    /// Issues a code for a token with these claims. With `None` the response contains no token.
    pub fn issue_code(
        &self,
        request: &AuthorizationRequest,
        claims: Option<&Value>,
        method: TokenSignature,
    ) -> String {
        let token = claims.map(|claims| self.sign(Some("JWT"), claims, method));
        let mut grants = self.inner.grants.lock();
        let code = format!("code-{}", grants.len());
        grants.insert(
            code.clone(),
            Grant {
                challenge: request.get("code_challenge").to_owned(),
                token,
            },
        );
        code
    }

    /// The claims of a valid logout token.
    pub fn logout_claims(&self, subject: &str, id: &str) -> Value {
        let now = crate::clock::now().0 / 1_000;
        json!({
            "iss": self.issuer, "aud": CLIENT_ID, "sub": subject, "iat": now, "exp": now + 120, "jti": id,
            "events": {"http://schemas.openid.net/event/backchannel-logout": {}},
        })
    }

    /// Sets the answer of the UserInfo endpoint, which fails until then.
    pub fn set_user_info(&self, claims: Value) {
        *self.inner.user_info.lock() = Some(claims);
    }

    pub fn key_request_count(&self) -> u32 {
        *self.inner.key_requests.lock()
    }

    /// Signs a logout token with the type that the specification recommends, as Keycloak and
    /// authentik do.
    pub fn sign_logout(&self, claims: &Value, method: TokenSignature) -> String {
        self.sign(Some("logout+jwt"), claims, method)
    }

    /// Signs a token whose header has `token_type` as its `typ`.
    pub fn sign(&self, token_type: Option<&str>, claims: &Value, method: TokenSignature) -> String {
        let (alg, kid) = match method {
            TokenSignature::Rsa | TokenSignature::WrongKey | TokenSignature::Tampered => {
                ("RS256", "rsa")
            }
            TokenSignature::Ed25519 => ("EdDSA", "ed25519"),
            TokenSignature::UnknownKeyId => ("RS256", "unknown"),
            TokenSignature::HmacWithPublicKey | TokenSignature::HmacWithClientSecret => {
                ("HS256", "rsa")
            }
            TokenSignature::Unsigned => ("none", "rsa"),
        };

        let encode = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        // `jku` tells the reader of a token where to fetch the keys. The console must ignore it, so
        // it points to a port on which nothing listens.
        let mut header = json!({"alg": alg, "kid": kid, "jku": "http://127.0.0.1:1/keys"});
        if let Some(token_type) = token_type {
            header["typ"] = json!(token_type);
        }
        let text = format!("{}.{}", encode(&header), encode(claims));

        let rsa = |pair: &RsaKeyPair| {
            let mut signature = vec![0; pair.public().modulus_len()];
            pair.sign(
                &RSA_PKCS1_SHA256,
                &SystemRandom::new(),
                text.as_bytes(),
                &mut signature,
            )
            .expect("a signature");
            signature
        };

        let hs256 = |key: &[u8]| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
                .as_ref()
                .to_vec()
        };

        let signature = match method {
            TokenSignature::Rsa | TokenSignature::Tampered => rsa(&KEYS.rsa),
            TokenSignature::WrongKey | TokenSignature::UnknownKeyId => rsa(&KEYS.wrong_rsa),
            TokenSignature::Ed25519 => KEYS.ed25519.sign(text.as_bytes()).as_ref().to_vec(),
            TokenSignature::HmacWithPublicKey => hs256(KEYS.rsa.public_key().as_ref()),
            TokenSignature::HmacWithClientSecret => hs256(CLIENT_SECRET.as_bytes()),
            TokenSignature::Unsigned => Vec::new(),
        };

        let text = if method == TokenSignature::Tampered {
            let mut claims = claims.clone();
            claims["groups"] = json!(["zk"]);
            format!("{}.{}", encode(&header), encode(&claims))
        } else {
            text
        };
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// Generates an RSA key without `ring`, which cannot generate them.
fn rsa_key() -> RsaKeyPair {
    let key = rsa::PrivateKey::generate();
    RsaKeyPair::from_pkcs8(key.to_pkcs8_der().expect("PKCS #8").as_bytes()).expect("an RSA key")
}

fn ed25519_key() -> Ed25519KeyPair {
    let key = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).expect("an Ed25519 key");
    Ed25519KeyPair::from_pkcs8(key.as_ref()).expect("an Ed25519 key")
}

async fn discovery_document(State(idp): State<IdentityProvider>) -> Json<Value> {
    let url = |path: &str| format!("{}{path}", idp.issuer);
    Json(json!({
        "issuer": idp.issuer, "authorization_endpoint": url("/authorize"), "token_endpoint": url("/token"),
        "userinfo_endpoint": url("/userinfo"),
        "jwks_uri": url("/keys"), "response_types_supported": ["code"], "subject_types_supported": ["public"],
        // The console must not accept `HS256` or `none`, although the provider offers them.
        "id_token_signing_alg_values_supported": ["RS256", "EdDSA", "HS256", "none"],
    }))
}

async fn user_info(
    State(idp): State<IdentityProvider>,
    headers: HeaderMap,
) -> Result<Json<Value>, StatusCode> {
    if headers
        .get("authorization")
        .is_none_or(|it| it != "Bearer access")
    {
        return Err(StatusCode::UNAUTHORIZED);
    }

    let claims = idp.inner.user_info.lock().clone();
    claims.map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE)
}

async fn signing_keys(State(idp): State<IdentityProvider>) -> Json<Value> {
    *idp.inner.key_requests.lock() += 1;
    let public: PublicKeyComponents<Vec<u8>> = KEYS.rsa.public().into();
    let n = URL_SAFE_NO_PAD.encode(public.n);
    let e = URL_SAFE_NO_PAD.encode(public.e);
    let x = URL_SAFE_NO_PAD.encode(KEYS.ed25519.public_key());

    Json(json!({"keys": [
        {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "rsa", "n": n, "e": e},
        {"kty": "OKP", "use": "sig", "alg": "EdDSA", "kid": "ed25519", "crv": "Ed25519", "x": x},
    ]}))
}

/// Serves the token endpoint. Each code works only once, and only with the PKCE verifier that
/// matches its challenge.
async fn token(
    State(idp): State<IdentityProvider>,
    Form(form): Form<HashMap<String, String>>,
) -> (StatusCode, Json<Value>) {
    let refused = (
        StatusCode::BAD_REQUEST,
        Json(json!({"error": "invalid_grant"})),
    );

    let grant = form.get("code").and_then(|code| {
        let mut grants = idp.inner.grants.lock();
        let grant = grants.get(code).cloned();
        // Mark the code as used instead of removing it, so that no new code gets the same name.
        grants
            .entry(code.clone())
            .and_modify(|grant| grant.challenge = "used".to_owned());
        grant
    });

    let verifier = form
        .get("code_verifier")
        .map(String::as_str)
        .unwrap_or_default();
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(verifier));
    match grant {
        Some(grant) if grant.challenge == challenge => {
            let mut response =
                json!({"access_token": "access", "token_type": "Bearer", "expires_in": 300});
            if let Some(token) = grant.token {
                response["id_token"] = json!(token);
            }
            (StatusCode::OK, Json(response))
        }
        _ => refused,
    }
}
