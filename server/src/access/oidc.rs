//! Login with an OpenID provider: the authorization code flow with PKCE.

mod groups;
mod logout;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openidconnect::core::{
    CoreAuthDisplay, CoreAuthPrompt, CoreErrorResponseType, CoreGenderClaim, CoreJsonWebKey,
    CoreJsonWebKeySet, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm,
    CoreProviderMetadata, CoreResponseType, CoreRevocableToken, CoreRevocationErrorResponse,
    CoreTokenIntrospectionResponse, CoreTokenType,
};
use openidconnect::{
    AccessToken, AdditionalClaims, AuthenticationFlow, AuthorizationCode, Client, ClientId,
    ClientSecret, CsrfToken, EmptyExtraTokenFields, HttpRequest, HttpResponse, IdToken,
    IdTokenClaims, IdTokenFields, IssuerUrl, Nonce, OAuth2TokenResponse as _, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, Scope, StandardErrorResponse, StandardTokenResponse,
    TokenResponse as _, UserInfoClaims,
};
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zooscope_host::error_chain;
use zooscope_host::secret::{random_id, sha256};
use zooscope_protocol::access::auth::AuthMode;

use self::groups::Groups;
pub use self::logout::Logout;
use super::Principal;
use super::settings::{Oidc, Roles};
use crate::{clock, http_client};

/// The accepted signature algorithms. Symmetric keys are not supported.
const ALGORITHMS: [CoreJwsSigningAlgorithm; 6] = [
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha256,
    CoreJwsSigningAlgorithm::RsaSsaPssSha256,
    CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha512,
    CoreJwsSigningAlgorithm::EcdsaP256Sha256,
    CoreJwsSigningAlgorithm::EcdsaP384Sha384,
    CoreJwsSigningAlgorithm::EdDsa,
];

const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// The claims that are not part of the standard.
#[derive(Debug, Serialize, Deserialize)]
struct Claims {
    #[serde(flatten)]
    all: Map<String, Value>,
}

impl AdditionalClaims for Claims {}

type Token =
    IdToken<Claims, CoreGenderClaim, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm>;
type TokenClaims = IdTokenClaims<Claims, CoreGenderClaim>;
type UserInfo = UserInfoClaims<Claims, CoreGenderClaim>;
type Tokens = StandardTokenResponse<
    IdTokenFields<
        Claims,
        EmptyExtraTokenFields,
        CoreGenderClaim,
        CoreJweContentEncryptionAlgorithm,
        CoreJwsSigningAlgorithm,
    >,
    CoreTokenType,
>;
type ConfiguredClient = Client<
    Claims,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    StandardErrorResponse<CoreErrorResponseType>,
    Tokens,
    CoreTokenIntrospectionResponse,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    openidconnect::EndpointSet,
    openidconnect::EndpointNotSet,
    openidconnect::EndpointNotSet,
    openidconnect::EndpointNotSet,
    openidconnect::EndpointMaybeSet,
    openidconnect::EndpointMaybeSet,
>;

/// The endpoints and keys that the provider has published.
#[derive(Debug)]
struct Metadata {
    client: ConfiguredClient,
    keys: CoreJsonWebKeySet,
    fetched_at: Instant,
}

#[derive(Debug)]
pub struct Provider {
    config: Oidc,
    roles: RwLock<Roles>,
    http: reqwest::Client,
    metadata: tokio::sync::Mutex<Option<Arc<Metadata>>>,
    /// When the console last tried to fetch the metadata, with or without success.
    fetch_started_at: Mutex<Option<Instant>>,
    pending_logins: Mutex<HashMap<[u8; 32], PendingLogin>>,
    logout_tokens: Mutex<logout::LogoutTokens>,
    /// This mutex is held while the signature of a logout token is verified.
    logout_turn: tokio::sync::Mutex<()>,
}

/// A login that was redirected to the provider and waits for the callback. It is looked up by the
/// hash of its `state` parameter.
#[derive(Debug)]
struct PendingLogin {
    nonce: Nonce,
    verifier: PkceCodeVerifier,
    /// The hash of the cookie, which binds the login to one browser.
    cookie_hash: [u8; 32],
    return_to: String,
    /// The subject that must authenticate again, if this is a step-up.
    step_up_subject: Option<String>,
    address: IpAddr,
    started_at: Instant,
}

#[derive(Debug)]
pub struct LoginRedirect {
    pub url: String,
    pub cookie: String,
}

/// The query of the provider's redirect back to the console.
#[derive(Debug, Deserialize)]
pub struct Callback {
    code: Option<String>,
    state: Option<String>,
    iss: Option<String>,
    error: Option<String>,
}

/// Why a login failed. These messages are for the log; the login page shows less detail.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("request to the OpenID provider failed: {0}")]
    Provider(String),
    #[error("too many requests")]
    Busy,
    #[error("the callback doesn't match a login of this browser: {0}")]
    Mismatch(&'static str),
    #[error("the OpenID provider refused the login: {0}")]
    Refused(String),
    #[error("invalid token: {0}")]
    Token(String),
    #[error("`{subject}` has no role: {groups}")]
    NoRole { subject: String, groups: Groups },
    #[error("`{0}` has no role: {why}", why = Groups::LeftOut)]
    GroupsLeftOut(String),
    #[error("a step-up needs the claim `auth_time`; make the provider add it to the ID token")]
    NoAuthTime,
}

impl Provider {
    const LOGIN_LIFETIME: Duration = Duration::from_secs(600);
    const MAX_PENDING_LOGINS: usize = 10_000;
    const MAX_PENDING_LOGINS_PER_ADDRESS: usize = 100;
    const METADATA_MAX_AGE: Duration = Duration::from_secs(3_600);
    const METADATA_MIN_AGE: Duration = Duration::from_secs(60);
    const MAX_CLOCK_SKEW_SECONDS: i64 = 60;

    /// Creates the provider from its settings, without connecting to it yet.
    pub fn new(config: Oidc) -> Result<Self, String> {
        Ok(Self {
            roles: RwLock::new(config.roles.clone()),
            http: http_client::for_url(&config.issuer)?,
            config,
            metadata: tokio::sync::Mutex::default(),
            pending_logins: Mutex::default(),
            fetch_started_at: Mutex::default(),
            logout_tokens: Mutex::default(),
            logout_turn: tokio::sync::Mutex::default(),
        })
    }

    /// Replaces the roles of future logins.
    pub(super) fn set_roles(&self, roles: Roles) {
        *self.roles.write() = roles;
    }

    /// Starts a login. With a `step_up_subject` it starts a step-up instead, in which the provider
    /// asks for the user's credentials again.
    pub async fn start_login(
        &self,
        return_to: String,
        step_up_subject: Option<String>,
        address: IpAddr,
    ) -> Result<LoginRedirect, Error> {
        let metadata = self.metadata(Self::METADATA_MAX_AGE).await?;
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let mut request = metadata
            .client
            .authorize_url(
                AuthenticationFlow::<CoreResponseType>::AuthorizationCode,
                || CsrfToken::new(random_id()),
                || Nonce::new(random_id()),
            )
            .set_pkce_challenge(challenge)
            .add_scopes(self.config.scopes.iter().cloned().map(Scope::new));

        if step_up_subject.is_some() {
            request = request
                .add_prompt(CoreAuthPrompt::Login)
                .set_max_age(Duration::ZERO);
        }

        let (url, state, nonce) = request.url();
        let cookie = random_id();
        let login = PendingLogin {
            nonce,
            verifier,
            cookie_hash: sha256(cookie.as_bytes()),
            return_to,
            step_up_subject,
            address,
            started_at: Instant::now(),
        };

        let mut pending = self.pending_logins.lock();
        pending.retain(|_, login| login.started_at.elapsed() < Self::LOGIN_LIFETIME);

        // If a client has too many pending logins, its own oldest login is dropped, not a login of
        // another client.
        let own = pending.iter().filter(|(_, login)| login.address == address);
        if own.clone().count() >= Self::MAX_PENDING_LOGINS_PER_ADDRESS {
            let oldest = own
                .min_by_key(|(_, login)| login.started_at)
                .map(|(state, _)| *state);
            oldest.and_then(|state| pending.remove(&state));
        }

        if pending.len() >= Self::MAX_PENDING_LOGINS {
            return Err(Error::Busy);
        }

        pending.insert(sha256(state.secret().as_bytes()), login);
        Ok(LoginRedirect {
            url: url.to_string(),
            cookie,
        })
    }

    /// Completes a login from the provider's callback. Returns the principal, and the path to which
    /// the browser should return.
    pub async fn finish_login(
        &self,
        callback: Callback,
        cookie: Option<&str>,
        address: IpAddr,
    ) -> Result<(Principal, String), Error> {
        let state = callback
            .state
            .as_deref()
            .ok_or(Error::Mismatch("no state"))?;
        let login = self.pending_logins.lock().remove(&sha256(state.as_bytes()));
        let login = login
            .filter(|login| login.started_at.elapsed() < Self::LOGIN_LIFETIME)
            .ok_or(Error::Mismatch("unknown state"))?;

        // The callback must come from the browser that started the login. Otherwise an attacker
        // could sign a victim's browser in to the attacker's account.
        if cookie.map(|cookie| sha256(cookie.as_bytes())) != Some(login.cookie_hash) {
            return Err(Error::Mismatch("another browser started the login"));
        }
        if callback
            .iss
            .as_ref()
            .is_some_and(|iss| *iss != self.config.issuer)
        {
            return Err(Error::Mismatch("wrong issuer"));
        }
        if let Some(error) = callback.error {
            return Err(Error::Refused(error.chars().take(100).collect()));
        }

        let code = callback.code.ok_or(Error::Mismatch("no code"))?;
        let metadata = self.metadata(Self::METADATA_MAX_AGE).await?;
        let http = self.http.clone();
        let http = move |request| send_request(http.clone(), request);
        let tokens = metadata
            .client
            .exchange_code(AuthorizationCode::new(code))
            .map_err(provider_error)?
            .set_pkce_verifier(login.verifier)
            .request_async(&http)
            .await
            .map_err(provider_error)?;
        let token = tokens
            .id_token()
            .ok_or_else(|| Error::Token("missing ID token".to_owned()))?;
        let claims = self
            .verify(|metadata| verify_id_token(token, &login.nonce, &metadata.client))
            .await?;

        // In the code flow, a provider may keep the claims of a scope for its UserInfo endpoint
        // (OpenID Connect Core 1.0, section 5.4).
        let mut groups = Groups::read(&claims.additional_claims().all, &self.config.groups_claim);
        let mut user_info = None;
        if matches!(groups, Groups::Missing { .. }) {
            match fetch_user_info(&metadata.client, tokens.access_token(), claims, &self.http).await
            {
                Ok(fetched) => user_info = fetched,
                Err(error) => groups = Groups::Unavailable(error),
            }
        }
        if let Some(info) = &user_info {
            groups = Groups::read(&info.additional_claims().all, &self.config.groups_claim);
        }

        let is_step_up = login.step_up_subject.is_some();
        let principal = self.principal(claims, user_info.as_ref(), groups, address, is_step_up)?;
        if login
            .step_up_subject
            .is_some_and(|subject| subject != principal.subject)
        {
            return Err(Error::Mismatch("another user authenticated"));
        }

        Ok((principal, login.return_to))
    }

    /// Verifies a token with `check`. After a failure, it retries with fresh keys from the
    /// provider, which are fetched at most once a minute.
    async fn verify<T>(&self, check: impl Fn(&Metadata) -> Result<T, Error>) -> Result<T, Error> {
        let known = self.metadata(Self::METADATA_MAX_AGE).await?;
        let error = match check(&known) {
            Ok(verified) => return Ok(verified),
            Err(error) => error,
        };

        // A failed fetch counts too. Otherwise each invalid token would wait for a provider that
        // does not answer, and valid tokens would wait behind it.
        let fetch_started_at = *self.fetch_started_at.lock();
        let is_recent = fetch_started_at.is_some_and(|at| at.elapsed() < Self::METADATA_MIN_AGE);
        let max_age = if is_recent {
            Duration::MAX
        } else {
            Self::METADATA_MIN_AGE
        };

        let newest = self.metadata(max_age).await?;
        if Arc::ptr_eq(&newest, &known) {
            Err(error)
        } else {
            check(&newest)
        }
    }

    fn principal(
        &self,
        claims: &TokenClaims,
        user_info: Option<&UserInfo>,
        groups: Groups,
        address: IpAddr,
        is_step_up: bool,
    ) -> Result<Principal, Error> {
        let now = clock::now().0 / 1_000;
        let additional = &claims.additional_claims().all;
        if let Some(not_before) = additional.get("nbf")
            && not_before
                .as_i64()
                .is_none_or(|seconds| seconds > now + Self::MAX_CLOCK_SKEW_SECONDS)
        {
            return Err(Error::Token("not valid yet".to_owned()));
        }

        let age = claims.auth_time().map(|time| now - time.timestamp());
        if is_step_up && age.ok_or(Error::NoAuthTime)?.abs() > Self::MAX_CLOCK_SKEW_SECONDS {
            return Err(Error::Token(
                "the user didn't authenticate again".to_owned(),
            ));
        }

        // The provider may have authenticated the user long ago.
        let age = age.map(|age| Duration::from_secs(u64::try_from(age).unwrap_or(0)));
        let authenticated_at = age.and_then(|age| Instant::now().checked_sub(age));

        let subject = self.subject(claims.subject())?;
        let role_checked_at = Instant::now();
        let roles = self.roles.read();
        let Some((role, approver)) = roles.highest_role(claims.subject(), groups.names()) else {
            return Err(match groups {
                Groups::LeftOut => Error::GroupsLeftOut(subject),
                Groups::Unavailable(_) => Error::Provider(groups.to_string()),
                groups => Error::NoRole { subject, groups },
            });
        };
        if matches!(groups, Groups::LeftOut | Groups::Unavailable(_)) {
            tracing::warn!(subject, "the user gets no role from a group: {groups}");
        }

        let is_printable =
            |name: &&str| !name.is_empty() && name.len() <= 200 && !name.contains(char::is_control);
        let name = claims
            .preferred_username()
            .or_else(|| user_info?.preferred_username());
        let name = name.map(|name| name.as_str());
        let name = name.filter(is_printable).unwrap_or(claims.subject());
        let principal = Principal::new(AuthMode::Oidc, subject, name, role, address);

        let provider_session = additional.get("sid").and_then(Value::as_str);
        Ok(Principal {
            approver,
            provider_session: provider_session.map(|id| sha256(id.as_bytes())),
            authenticated_at,
            role_checked_at,
            ..principal
        })
    }

    /// Turns the provider's subject into the subject of a principal. The result includes the
    /// issuer, so subjects of different providers never collide.
    fn subject(&self, subject: &str) -> Result<String, Error> {
        if subject.is_empty() || subject.len() > 255 {
            return Err(Error::Token("the subject is empty or too long".to_owned()));
        }
        Ok(format!("oidc:{}#{subject}", self.config.issuer))
    }

    /// Returns the cached metadata, or fetches it if it is older than `max_age`.
    async fn metadata(&self, max_age: Duration) -> Result<Arc<Metadata>, Error> {
        let mut cache = self.metadata.lock().await;
        if let Some(cached) = cache
            .as_ref()
            .filter(|cached| cached.fetched_at.elapsed() < max_age)
        {
            return Ok(cached.clone());
        }

        *self.fetch_started_at.lock() = Some(Instant::now());
        let Oidc {
            issuer,
            client_id,
            client_secret,
            redirect_url,
            ..
        } = self.config.clone();
        let issuer = IssuerUrl::new(issuer).map_err(provider_error)?;
        let redirect_url = RedirectUrl::new(redirect_url).map_err(provider_error)?;
        let http = self.http.clone();
        let http = move |request| send_request(http.clone(), request);
        let metadata = CoreProviderMetadata::discover_async(issuer, &http)
            .await
            .map_err(provider_error)?;

        let keys = metadata.jwks().clone();
        let secret = client_secret.map(|secret| ClientSecret::new(secret.expose().to_owned()));
        let client = Client::from_provider_metadata(metadata, ClientId::new(client_id), secret);
        let metadata = Metadata {
            client: client.set_redirect_uri(redirect_url),
            keys,
            fetched_at: Instant::now(),
        };
        Ok(cache.insert(Arc::new(metadata)).clone())
    }
}

fn verify_id_token<'a>(
    token: &'a Token,
    nonce: &Nonce,
    client: &ConfiguredClient,
) -> Result<&'a TokenClaims, Error> {
    let verifier = client
        .id_token_verifier()
        .set_allowed_algs(ALGORITHMS)
        .set_other_audience_verifier_fn(|_| true);
    let claims = token
        .claims(&verifier, nonce)
        .map_err(|error| Error::Token(error_chain(&error)))?;

    // Zitadel lists its project as a second audience. `azp` names the client to which such a token
    // was issued.
    if claims.audiences().len() > 1 && claims.authorized_party() != Some(client.client_id()) {
        let why = "it has several audiences, and `azp` does not name this client";
        return Err(Error::Token(why.to_owned()));
    }
    Ok(claims)
}

/// Fetches the claims about the user of an ID token. Returns `None` if the provider has no UserInfo
/// endpoint, and fails if the answer is about another user.
async fn fetch_user_info(
    client: &ConfiguredClient,
    token: &AccessToken,
    claims: &TokenClaims,
    http: &reqwest::Client,
) -> Result<Option<UserInfo>, String> {
    let Ok(request) = client.user_info(token.clone(), Some(claims.subject().clone())) else {
        return Ok(None);
    };

    let http = http.clone();
    let http = move |request| send_request(http.clone(), request);
    let answer = request.request_async(&http).await;
    answer.map(Some).map_err(|error| error_chain(&error))
}

fn provider_error(error: impl std::error::Error + 'static) -> Error {
    Error::Provider(error_chain(&error))
}

/// Sends a request to the provider. It takes the client by value, because the returned future must
/// not borrow anything.
async fn send_request(
    client: reqwest::Client,
    request: HttpRequest,
) -> Result<HttpResponse, RequestError> {
    let mut response = client.execute(reqwest::Request::try_from(request)?).await?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(RequestError::TooLong);
        }
        body.extend_from_slice(&chunk);
    }

    Ok(axum::http::Response::from(response).map(|_| body))
}

#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("the request failed")]
    Request(#[from] reqwest::Error),
    #[error("the response is too long")]
    TooLong,
}

#[cfg(test)]
mod tests {

    use super::*;

    #[tokio::test]
    async fn pending_login_expires() {
        let toml = "mode = 'oidc'\n[oidc]\nissuer = 'http://127.0.0.1:1'\nclient_id = 'zooscope'\n\
                    redirect_url = 'http://127.0.0.1:9180/oidc/callback'\nroles = { admin = ['zk'] }";
        let provider = Provider::new(
            crate::config::auth::tests::check(toml)
                .unwrap()
                .oidc
                .unwrap(),
        )
        .unwrap();

        let address = crate::access::tests::LOCALHOST;
        for (age, is_known) in [(Duration::ZERO, true), (Provider::LOGIN_LIFETIME, false)] {
            let login = PendingLogin {
                nonce: Nonce::new("nonce".into()),
                verifier: PkceCodeVerifier::new("v".repeat(43)),
                cookie_hash: sha256(b"browser"),
                return_to: "/".into(),
                step_up_subject: None,
                address,
                started_at: Instant::now().checked_sub(age).unwrap(),
            };
            provider
                .pending_logins
                .lock()
                .insert(sha256(b"state"), login);

            let callback = Callback {
                code: Some("code".into()),
                state: Some("state".into()),
                iss: None,
                error: None,
            };

            match provider
                .finish_login(callback, Some("browser"), address)
                .await
                .unwrap_err()
            {
                // For a known login, the console goes on to contact the provider, which does not
                // exist in this test.
                Error::Provider(_) => assert!(is_known),
                error => assert!(
                    !is_known && matches!(error, Error::Mismatch("unknown state")),
                    "{error}"
                ),
            }
        }
    }
}
