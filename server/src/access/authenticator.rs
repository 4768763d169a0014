//! Authenticates callers: turns the headers and the peer address of a request into a [`Principal`].

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::header::{AUTHORIZATION, COOKIE};
use axum::http::{HeaderMap, HeaderValue};
use ipnet::IpNet;
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;
use zooscope_host::error_chain;
use zooscope_host::secret::{Secret, random_id, sha256, sha256_hex};
use zooscope_host::socket_owner::own_account;
use zooscope_host::storage::write_atomic_unsynced;
use zooscope_host::tasks::run_blocking;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::auth::{AuthMode, Role};
use zooscope_protocol::access::invitation::Invitation;
use zooscope_protocol::action::refusal::SignInRefusal;

use super::oidc::Provider;
use super::one_time_keys::{OneTimeKeys, guest_id};
use super::password::{MAX_PASSWORD_BYTES, Verifier};
use super::sessions::Sessions;
use super::settings::{Auth, contains_address};
use super::throttle::LoginThrottle;
use super::{LOOPBACK_SUBJECT, Principal, access_key, header_text, proxy, single_header};
use crate::clock;

#[derive(Debug)]
pub struct Authenticator {
    pub mode: AuthMode,
    pub cookies: Cookies,
    pub sessions: Sessions,
    pub keys: OneTimeKeys,
    /// The key that other users of the machine need in the mode `none`. It is `None` if all of them
    /// are trusted.
    pub access_key: Option<Secret>,
    /// The OpenID provider, in the mode `oidc`.
    pub provider: Option<Provider>,
    config: RwLock<LoadedConfig>,
    trusted_proxies: Vec<IpNet>,
    throttle: LoginThrottle,
    /// The password verifier, in the mode `static`.
    verifier: Option<Verifier>,
}

/// The names and the scope of the console's cookies.
#[derive(Debug, Default)]
pub struct Cookies {
    /// Whether browsers reach the console over TLS, which the console or a trusted proxy
    /// terminates.
    secure: bool,
    base_path: String,
    /// An id that keeps the cookies of different consoles apart. Browsers share cookies between the
    /// ports of a host, for example between two SSH tunnels.
    console_id: String,
}

impl Cookies {
    const ID_FILE: &str = "console-id";
    const ID_DIGITS: usize = 8;

    /// The id of the console is kept in the data folder, so that users stay signed in over a
    /// restart.
    pub fn open(secure: bool, base_path: String, data_dir: &Path) -> Self {
        let path = data_dir.join(Self::ID_FILE);
        let is_valid = |id: &String| {
            id.len() == Self::ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let saved = std::fs::read_to_string(&path).ok().filter(is_valid);

        let console_id = saved.unwrap_or_else(|| {
            let id: String = random_id().chars().take(Self::ID_DIGITS).collect();
            if let Err(error) = write_atomic_unsynced(&path, id.as_bytes()) {
                tracing::warn!(
                    error = error_chain(&error),
                    "users will have to sign in again after a restart"
                );
            }
            id
        });

        Self {
            secure,
            base_path,
            console_id,
        }
    }

    pub fn session_name(&self) -> String {
        let prefix = if !self.secure {
            ""
        } else if self.base_path.is_empty() {
            "__Host-"
        } else {
            // Browsers accept `__Host-` only for the path `/`.
            "__Secure-"
        };
        format!("{prefix}zooscope-{}", self.console_id)
    }

    /// Returns the name of the cookie that ties an OpenID login to the browser that started it.
    pub fn oidc_name(&self) -> String {
        self.session_name() + "-oidc"
    }

    pub fn set_session(&self, id: &str, same_site: &str, max_age: Option<u32>) -> HeaderValue {
        self.header(&self.session_name(), id, same_site, max_age)
    }

    pub fn set_oidc(&self, value: &str, max_age: u32) -> HeaderValue {
        self.header(&self.oidc_name(), value, "Lax", Some(max_age))
    }

    /// Builds the value of a `Set-Cookie` header.
    fn header(
        &self,
        name: &str,
        value: &str,
        same_site: &str,
        max_age: Option<u32>,
    ) -> HeaderValue {
        let path = if self.base_path.is_empty() {
            "/"
        } else {
            &self.base_path
        };
        let secure = if self.secure { "; Secure" } else { "" };

        let max_age = max_age
            .map(|seconds| format!("; Max-Age={seconds}"))
            .unwrap_or_default();
        let text =
            format!("{name}={value}; Path={path}; HttpOnly; SameSite={same_site}{secure}{max_age}");
        // Names and values are letters and digits, so this cannot fail.
        HeaderValue::from_str(&text).unwrap_or(HeaderValue::from_static(""))
    }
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

    /// Saves failed logins and sessions every second, so that they survive a crash.
    pub async fn save_periodically(self: Arc<Self>, stop: CancellationToken) {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        loop {
            let is_stopped = stop.run_until_cancelled(seconds.tick()).await.is_none();
            if self.throttle.has_unsaved() {
                let this = self.clone();
                run_blocking(move || this.throttle.save()).await;
            }

            if self.sessions.has_unsaved() {
                let this = self.clone();
                let save = move || {
                    let saved = this.sessions.save(|principal| {
                        settings_hash(&this.auth(), this.access_key.as_ref(), principal)
                    });
                    if let Err(error) = saved {
                        tracing::warn!(%error, "cannot save the sessions; a restart may sign users out");
                    }
                };
                run_blocking(save).await;
            }

            if is_stopped {
                return;
            }
        }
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

    /// Checks the key in a sign-in link, and returns its principal. A one-time key cannot be used
    /// again afterwards.
    pub fn redeem_key(&self, key: &str, address: IpAddr) -> Option<Principal> {
        let mode = match self.mode {
            AuthMode::None => return self.check_access_key(key, address),
            AuthMode::Key => AuthMode::Key,
            AuthMode::Static => AuthMode::Invitation,
            _ => return None,
        };
        let guest = |id: &str, name: &str| {
            Principal::new(mode, guest_subject(id), name, Role::Viewer, address)
        };

        if mode == AuthMode::Key && self.keys.redeem_printed(key) {
            return Some(guest(&guest_id(), "guest"));
        }

        // A guest's name gets a suffix, so that the guest cannot be mistaken for a user in the
        // audit log.
        let invitation = self.keys.redeem(key, self.auth().absolute)?;
        Some(guest(
            &invitation.id,
            &format!("{} (guest)", invitation.guest),
        ))
    }

    fn check_access_key(&self, key: &str, address: IpAddr) -> Option<Principal> {
        let is_right = self.access_key.as_ref()?.matches(key);
        is_right.then(|| Principal::with_access_key(address, self.auth().loopback_role))
    }

    fn is_invited(&self, subject: &str) -> bool {
        let invitations = self.keys.invitations();
        invitations
            .iter()
            .any(|invitation| guest_subject(&invitation.id) == subject)
    }

    /// Revokes an invitation, and signs out its guest. Returns `None` if there is no such
    /// invitation.
    pub fn revoke_invitation(&self, id: &str) -> Option<Invitation> {
        self.revoke_invitations(|invitation, _| invitation.id == id)
            .pop()
    }

    /// Revokes the invitations whose authors no longer have the right to invite.
    fn revoke_orphaned_invitations(&self) {
        let auth = self.auth();
        self.revoke_invitations(|_, author| !may_invite(&auth, author));
    }

    fn revoke_invitations(&self, matches: impl Fn(&Invitation, &str) -> bool) -> Vec<Invitation> {
        let revoked = self.keys.remove(matches);
        for invitation in &revoked {
            self.sessions
                .end_for(&guest_subject(&invitation.id), |_, _| true);
        }
        revoked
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
        self.access_key.is_some() || self.auth().trust_local_users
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
            AuthMode::None if is_own_user || auth.trust_local_users => {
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

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    single_header(headers, AUTHORIZATION)?.strip_prefix("Bearer ")
}

fn guest_subject(id: &str) -> String {
    format!("key:{id}")
}

fn may_invite(auth: &Auth, subject: &str) -> bool {
    match (auth.mode, subject.split_once(':')) {
        (AuthMode::Key, _) => subject == LOOPBACK_SUBJECT,
        (AuthMode::Static, Some(("local", name))) => auth
            .users
            .get(name)
            .is_some_and(|user| user.role == Role::Admin),
        (AuthMode::Static, Some(("token", name))) => auth
            .tokens
            .values()
            .any(|token| token.name == name && token.role == Role::Admin),
        _ => false,
    }
}

/// Returns the hash of the settings on which the session of a user depends. It is saved with the
/// session, which survives a restart only if the hash is still the same.
fn settings_hash(auth: &Auth, access_key: Option<&Secret>, principal: &Principal) -> String {
    let user = auth
        .users
        .get(&principal.name)
        .map(|user| (user.password.as_str(), user.role, user.approver, user.idle));

    let provider = auth.oidc.as_ref().map(|oidc| {
        (
            &oidc.issuer,
            &oidc.client_id,
            &oidc.groups_claim,
            &oidc.roles.by_role,
            &oidc.roles.approvers,
        )
    });

    let mut settings =
        serde_json::to_vec(&(auth.mode, auth.idle, user, provider)).unwrap_or_default();
    if let Some(key) = access_key {
        settings.extend(format!("{} {}", key.expose(), auth.loopback_role).bytes());
    }
    sha256_hex(&settings)
}

/// The value of a cookie, unless it is missing or repeated.
pub fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    // The cookies of other applications on this host may contain any bytes, so each cookie is
    // decoded alone.
    let pairs = headers
        .get_all(COOKIE)
        .iter()
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .filter_map(|pair| str::from_utf8(pair.trim_ascii()).ok()?.split_once('='));
    let mut values = pairs
        .filter(|(key, _)| *key == name)
        .map(|(_, value)| value);

    match (values.next(), values.next()) {
        (Some(value), None) if !value.is_empty() && value.len() <= 128 => Some(value),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
