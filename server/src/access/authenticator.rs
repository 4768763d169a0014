//! Authenticates callers: turns the headers and the peer address of a request into a [`Principal`].

mod invitations;
mod saving;

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderName};
use ipnet::IpNet;
use parking_lot::RwLock;
use zeroize::Zeroizing;
use zooscope_host::secret::{Secret, sha256};
use zooscope_host::socket_owner::own_account;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::AuthMode;
use zooscope_protocol::action::refusal::SignInRefusal;

use self::saving::settings_hash;
use super::cookies::{Cookies, cookie_value};
use super::oidc::Provider;
use super::one_time_keys::OneTimeKeys;
use super::password::{MAX_PASSWORD_BYTES, Verifier};
use super::sessions::Sessions;
use super::settings::{Auth, contains_address};
use super::throttle::LoginThrottle;
use super::{Principal, access_key, header_text, proxy, single_header};
use crate::clock;

#[derive(Debug)]
pub struct Authenticator {
    pub mode: AuthMode,
    pub cookies: Cookies,
    pub sessions: Sessions,
    pub keys: OneTimeKeys,
    /// The key that other users of the machine and the users of a proxy need in the mode `none`.
    pub access_key: Option<Secret>,
    /// The OpenID provider, in the mode `oidc`.
    pub provider: Option<Provider>,
    config: RwLock<LoadedConfig>,
    trusted_proxies: Vec<IpNet>,
    throttle: LoginThrottle,
    /// The password verifier, in the mode `static`.
    verifier: Option<Verifier>,
}

#[derive(Debug, Clone)]
struct LoadedConfig {
    auth: Arc<Auth>,
    /// When this configuration was loaded.
    loaded_at: Instant,
    /// When the roles of users from a proxy or an OpenID provider last changed.
    external_roles_changed_at: Instant,
}

#[derive(Debug, thiserror::Error)]
#[error("auth: {0}")]
pub struct Error(String);

impl Authenticator {
    /// Behind an authenticating proxy, streams end after this time, so that the proxy authenticates
    /// the user again.
    const PROXY_STREAM_LIFETIME: Duration = Duration::from_secs(900);

    pub fn new(
        auth: Auth,
        cookies: Cookies,
        trusted_proxies: Vec<IpNet>,
        data_dir: &Path,
    ) -> Result<Self, Error> {
        let passwords = auth.users.values().map(|user| &user.password);
        let verifier = (auth.mode == AuthMode::Static).then(|| Verifier::new(passwords));
        let access_key = auth
            .has_access_key()
            .then(|| access_key::load_or_create(data_dir));
        let now = Instant::now();

        let authenticator = Self {
            mode: auth.mode,
            cookies,
            keys: OneTimeKeys::open(data_dir),
            trusted_proxies,
            sessions: Sessions::open(auth.idle, auth.absolute, data_dir, |user| {
                settings_hash(&auth, access_key.as_ref(), user)
            }),
            access_key,
            throttle: LoginThrottle::open(auth.users.keys(), data_dir),
            verifier: verifier.transpose().map_err(Error)?,
            provider: auth
                .oidc
                .clone()
                .map(Provider::new)
                .transpose()
                .map_err(Error)?,
            config: RwLock::new(LoadedConfig {
                auth: Arc::new(auth),
                loaded_at: now,
                external_roles_changed_at: now,
            }),
        };

        authenticator.revoke_orphaned_invitations();
        Ok(authenticator)
    }

    /// Applies the users, tokens and roles of a new configuration. Users whose entry changed must
    /// sign in again, and their streams end within a second. Returns how many sessions ended. Fails
    /// if other settings changed, which need a restart.
    pub fn reload(&self, auth: &Auth) -> Result<usize, &'static str> {
        let before = self.auth();
        if before.without_roles() != auth.without_roles() {
            return Err("`auth` except its users, tokens and roles");
        }

        if let (Some(provider), Some(oidc)) = (&self.provider, &auth.oidc) {
            provider.set_roles(oidc.roles.clone());
        }

        self.throttle.add_accounts(auth.users.keys());
        let oidc_roles = |auth: &Auth| auth.oidc.as_ref().map(|oidc| oidc.roles.clone());
        let proxy_roles = |auth: &Auth| auth.proxy.as_ref().map(|proxy| proxy.roles.clone());
        let oidc_changed = oidc_roles(&before) != oidc_roles(auth);
        {
            let mut config = self.config.write();
            config.auth = Arc::new(auth.clone());
            config.loaded_at = Instant::now();
            if oidc_changed || proxy_roles(&before) != proxy_roles(auth) {
                config.external_roles_changed_at = config.loaded_at;
            }
        }

        self.revoke_orphaned_invitations();

        let has_changed = |principal: &Principal| match principal.mode {
            AuthMode::Static => {
                auth.users.get(&principal.name) != before.users.get(&principal.name)
            }
            // A user's groups are only known during the login, so a change of the OpenID roles ends
            // all OpenID sessions.
            AuthMode::Oidc => oidc_changed,
            _ => false,
        };
        Ok(self.sessions.end_where(has_changed).len())
    }

    fn auth(&self) -> Arc<Auth> {
        self.config.read().auth.clone()
    }

    /// Starts a session for an authenticated user and returns its id. `None` if the configuration
    /// was reloaded in the meantime: the user's role may be outdated, so they must sign in again.
    pub fn start_session(&self, principal: Principal, agent: &str) -> Option<String> {
        let role_checked_at = principal.role_checked_at;
        let auth = self.auth();
        let user = match principal.mode {
            AuthMode::Static => auth.users.get(&principal.name),
            _ => None,
        };
        let idle = match principal.mode {
            // A guest cannot sign in again, so a guest's session does not expire when it is idle.
            AuthMode::Invitation => Some(auth.absolute),
            _ => user.and_then(|user| user.idle),
        };
        let guest = (principal.mode == AuthMode::Invitation).then(|| principal.subject.clone());
        let id = self.sessions.start(principal, agent, idle);

        // This check runs after the session was created, so that no reload or revocation is missed:
        // a later one finds the session and ends it.
        let loaded_at = self.config.read().loaded_at;
        if loaded_at <= role_checked_at && guest.is_none_or(|guest| self.is_invited(&guest)) {
            return Some(id);
        }
        self.sessions.end(&sha256(id.as_bytes()));
        None
    }

    fn check_access_key(&self, key: &str, address: IpAddr) -> Option<Principal> {
        let is_right = self.access_key.as_ref()?.matches(key);
        is_right.then(|| Principal::with_access_key(address, self.auth().loopback_role))
    }

    pub fn is_trusted_proxy(&self, peer: IpAddr) -> bool {
        contains_address(&self.trusted_proxies, peer)
    }

    /// The address of the client: the last one in `X-Forwarded-For` that is not a trusted proxy.
    pub fn client_address(&self, headers: &HeaderMap, peer: IpAddr) -> IpAddr {
        let mut address = peer.to_canonical();
        let lines: Vec<_> = headers
            .get_all("x-forwarded-for")
            .iter()
            .map(header_text)
            .collect();
        let hops = lines.iter().flat_map(|line| line.split(','));

        // Each proxy appends the address of its own peer. So the list is read from the end, and an
        // entry is believed only if a trusted proxy has added it.
        for hop in hops.rev() {
            match parse_hop(hop.trim()) {
                Some(hop) if self.is_trusted_proxy(address) => address = hop.to_canonical(),
                _ => break,
            }
        }
        address
    }

    /// Returns whether [`Self::authenticate`] needs to know if the peer is the console's own user
    /// (`is_own_user`), either to admit the caller or to name them.
    pub fn needs_peer_user(&self) -> bool {
        self.mode == AuthMode::None
    }

    /// Authenticates a request. `None` if it has no credentials.
    pub fn authenticate(
        &self,
        headers: &HeaderMap,
        peer: IpAddr,
        is_own_user: bool,
    ) -> Result<Option<Principal>, Refusal> {
        let address = self.client_address(headers, peer);
        let session = cookie_value(headers, &self.cookies.session_name());
        if self.mode != AuthMode::None && headers.contains_key(AUTHORIZATION) {
            if session.is_some() {
                return Err(SignInRefusal::TokenAndCookie.into());
            }
            return self.authenticate_token(headers, address).map(Some);
        }

        let role_checked_at = Instant::now();
        let auth = self.auth();
        Ok(match self.mode {
            AuthMode::None if (is_own_user || auth.trust_local_users) && !is_proxied(headers) => {
                let mut principal = Principal::loopback(address, auth.loopback_role);
                if is_own_user && let Some(account) = own_account() {
                    account.clone_into(&mut principal.name);
                }
                Some(principal)
            }
            AuthMode::None => {
                let principal = match bearer_token(headers) {
                    Some(key) => self.check_access_key(key, address),
                    None => session.and_then(|id| self.sessions.find(id, address)),
                };
                Some(principal.ok_or(SignInRefusal::AccessKeyRequired)?)
            }
            AuthMode::Static | AuthMode::Oidc | AuthMode::Key => {
                session.and_then(|id| self.sessions.find(id, address))
            }
            AuthMode::Proxy => {
                let principal = auth
                    .proxy
                    .as_ref()
                    .map(|config| proxy::authenticate(config, headers, peer, address));
                principal.transpose()?.map(|principal| Principal {
                    role_checked_at,
                    ..principal
                })
            }
            AuthMode::Token | AuthMode::Invitation => None,
        })
    }

    fn authenticate_token(
        &self,
        headers: &HeaderMap,
        address: IpAddr,
    ) -> Result<Principal, Refusal> {
        let role_checked_at = Instant::now();
        let auth = self.auth();
        let key = bearer_token(headers).map(|text| sha256(text.as_bytes()));
        let token = key
            .and_then(|key| auth.tokens.get(&key))
            .filter(|token| token.expires > clock::now());

        let token = token.ok_or(SignInRefusal::TokenUnknown)?;

        let subject = format!("token:{}", token.name);
        let principal = Principal::new(AuthMode::Token, subject, &token.name, token.role, address);
        Ok(Principal {
            role_checked_at,
            token: key,
            ..principal
        })
    }

    /// Whether a principal from an earlier request is still authenticated.
    pub fn is_valid(&self, principal: &Principal) -> bool {
        match (principal.mode, &principal.session) {
            (_, Some(key)) => self.sessions.is_valid(key),
            (AuthMode::Proxy, None) => {
                principal.role_checked_at.elapsed() < Self::PROXY_STREAM_LIFETIME
                    && self.has_current_role(principal)
            }
            (_, None) => self.has_current_role(principal),
        }
    }

    /// Returns whether the configuration still gives a user their role, even if they have signed
    /// out. A user's running jobs continue after a sign-out, but stop when the user loses the role.
    pub fn has_current_role(&self, principal: &Principal) -> bool {
        let config = self.config.read();
        match principal.mode {
            AuthMode::Key | AuthMode::Invitation => true,
            AuthMode::None => config.auth.loopback_role == principal.role,
            AuthMode::Static => config
                .auth
                .users
                .get(&principal.name)
                .is_some_and(|user| user.role == principal.role),
            AuthMode::Token => {
                let token = principal.token.and_then(|key| config.auth.tokens.get(&key));
                token.is_some_and(|token| {
                    token.expires > clock::now() && token.role == principal.role
                })
            }
            AuthMode::Proxy | AuthMode::Oidc => {
                config.external_roles_changed_at <= principal.role_checked_at
            }
        }
    }

    /// Signs in a local user by name and password.
    pub async fn sign_in(
        &self,
        name: &str,
        password: Zeroizing<String>,
        address: IpAddr,
    ) -> Result<Principal, Refusal> {
        let Some(verifier) = &self.verifier else {
            return Err(SignInRefusal::PasswordsDisabled { mode: self.mode }.into());
        };

        // The answer must not reveal whether the user exists.
        let wrong = || Refusal::from(SignInRefusal::WrongPassword);
        if name.is_empty()
            || name.len() > 128
            || password.is_empty()
            || password.len() > MAX_PASSWORD_BYTES
        {
            return Err(wrong());
        }

        self.throttle.check(name, address).map_err(|wait| {
            SignInRefusal::TooManyWrongPasswords {
                wait_seconds: wait.as_secs() + 1,
            }
        })?;

        let role_checked_at = Instant::now();
        let auth = self.auth();
        let user = auth.users.get(name);

        // The attempt is counted as a failure before the password is verified, so that parallel
        // attempts are throttled too.
        self.throttle.record_failure(name, address);

        let is_correct = verifier
            .verify(user.map(|user| &user.password), password)
            .await
            .map_err(|_| {
                self.throttle.undo_failure(name, address);
                SignInRefusal::TooManySignIns
            })?;

        let user = match user {
            Some(user) if is_correct => user,
            _ => return Err(wrong()),
        };
        self.throttle.record_success(name, address);
        Ok(Principal {
            approver: user.approver,
            authenticated_at: Some(Instant::now()),
            role_checked_at,
            ..Principal::new(
                AuthMode::Static,
                format!("local:{name}"),
                name,
                user.role,
                address,
            )
        })
    }
}

/// Parses an entry of `X-Forwarded-For`. Azure's Application Gateway appends the client's port, and
/// AWS's load balancer can too.
fn parse_hop(hop: &str) -> Option<IpAddr> {
    match hop.parse::<SocketAddr>() {
        Ok(socket) => Some(socket.ip()),
        Err(_) => hop.trim_matches(['[', ']']).parse().ok(),
    }
}

/// Returns whether a request has passed a proxy that says so. The connection then belongs to the
/// proxy, and proves nothing about the caller.
fn is_proxied(headers: &HeaderMap) -> bool {
    headers.keys().map(HeaderName::as_str).any(|name| {
        matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-")
    })
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    single_header(headers, AUTHORIZATION)?.strip_prefix("Bearer ")
}

#[cfg(test)]
mod tests;
