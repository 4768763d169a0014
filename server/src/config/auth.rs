//! Reads `[auth]`: how people and programs sign in.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use serde::Deserialize;
use zooscope_host::secret::read_private_file;
use zooscope_protocol::access::auth::{AuthMode, Role};
use zooscope_protocol::text::moment::{ParseMomentError, parse_dated_moment};

use super::sources::{line_of, without_value};
use super::{Error, invalid, parse_duration, read_secret};
use crate::access::password::Phc;
use crate::access::settings::{Auth, Oidc, Proxy, Roles, Token, User};
use crate::clock;
use crate::http_client::is_loopback;

const DEFAULT_IDLE: Duration = Duration::from_secs(15 * 60);
const DEFAULT_ABSOLUTE: Duration = Duration::from_secs(8 * 3_600);
const MAX_ABSOLUTE: Duration = Duration::from_secs(24 * 3_600);
const MAX_TOKEN_DAYS: u64 = 90;

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AuthTable {
    mode: Option<String>,
    loopback_role: Option<Role>,
    trust_local_users: Option<bool>,
    print_links: Option<bool>,
    users_file: Option<PathBuf>,
    user: Vec<UserTable>,
    token: Vec<TokenTable>,
    proxy: Option<ProxyTable>,
    oidc: Option<OidcTable>,
    idle: Option<String>,
    absolute: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct UserTable {
    name: String,
    password: String,
    role: Role,
    #[serde(default)]
    approver: bool,
    idle: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenTable {
    name: String,
    sha256: String,
    role: Role,
    expires: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProxyTable {
    from: Vec<String>,
    user_header: String,
    groups_header: Option<String>,
    secret_header: String,
    secret_file: PathBuf,
    #[serde(default)]
    roles: BTreeMap<Role, BTreeSet<String>>,
    #[serde(default)]
    approvers: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct OidcTable {
    issuer: String,
    client_id: String,
    client_secret_file: Option<PathBuf>,
    redirect_url: String,
    groups_claim: Option<String>,
    #[serde(default)]
    scopes: Vec<String>,
    #[serde(default)]
    roles: BTreeMap<Role, BTreeSet<String>>,
    #[serde(default)]
    approvers: BTreeSet<String>,
}

impl AuthTable {
    /// Returns the contents of `users_file`, or an empty text if there is no such setting.
    pub(super) fn users_text(&self) -> Result<String, Error> {
        let text = self
            .users_file
            .as_deref()
            .map(read_private_file)
            .transpose();
        Ok(text
            .map_err(|why| Error::value("auth.users_file", why))?
            .unwrap_or_default())
    }

    pub(super) fn parse(self, default_mode: AuthMode) -> Result<Auth, Error> {
        let mode = match self.mode.as_deref() {
            None => default_mode,
            Some("none") => AuthMode::None,
            Some("key") => AuthMode::Key,
            Some("static") => AuthMode::Static,
            Some("proxy") => AuthMode::Proxy,
            Some("oidc") => AuthMode::Oidc,
            Some(other) => {
                let why = format!("`{other}` is not valid; use none, key, static, proxy or oidc");
                return invalid("auth.mode", why);
            }
        };

        // A session ends after `absolute` in any case, and earlier if it is unused for `idle`.
        let absolute = session_lifetime("auth.absolute", &self.absolute, MAX_ABSOLUTE)?
            .unwrap_or(DEFAULT_ABSOLUTE);
        let default_idle = if matches!(mode, AuthMode::None | AuthMode::Key) {
            absolute
        } else {
            DEFAULT_IDLE.min(absolute)
        };
        let idle = session_lifetime("auth.idle", &self.idle, absolute)?.unwrap_or(default_idle);
        let users = self.parse_users(absolute)?;
        let tokens = parse_tokens(self.token)?;

        for (key, is_set, needed_in) in [
            ("auth.user", !users.is_empty(), AuthMode::Static),
            ("auth.proxy", self.proxy.is_some(), AuthMode::Proxy),
            ("auth.oidc", self.oidc.is_some(), AuthMode::Oidc),
        ] {
            if is_set && mode != needed_in {
                let why = format!("only valid if `auth.mode` is {needed_in}, but it is {mode}");
                return invalid(key, why);
            } else if !is_set && mode == needed_in {
                let why =
                    format!("required if `auth.mode` is {needed_in}; see console.example.toml");
                return invalid(key, why);
            }
        }

        for (key, is_set) in [
            ("auth.loopback_role", self.loopback_role.is_some()),
            ("auth.trust_local_users", self.trust_local_users.is_some()),
        ] {
            if is_set && mode != AuthMode::None {
                let why = format!("is not used while `auth.mode` is {mode}; remove it");
                return invalid(key, why);
            }
        }
        if matches!(mode, AuthMode::None | AuthMode::Key) && !tokens.is_empty() {
            return invalid(
                "auth.token",
                format!("is not used while `auth.mode` is {mode}; remove it"),
            );
        }

        Ok(Auth {
            mode,
            loopback_role: self.loopback_role.unwrap_or(Role::Admin),
            trust_local_users: self.trust_local_users.unwrap_or_default(),
            print_links: self.print_links,
            users,
            tokens,
            proxy: self.proxy.map(parse_proxy).transpose()?,
            oidc: self.oidc.map(parse_oidc).transpose()?,
            idle,
            absolute,
        })
    }

    fn parse_users(&self, absolute: Duration) -> Result<BTreeMap<String, User>, Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct UsersFile {
            #[serde(default)]
            user: Vec<UserTable>,
        }

        let text = self.users_text()?;
        let file: UsersFile = toml::from_str(&text).map_err(|error| {
            // The parser's full message would quote the line, which may contain a password hash.
            Error::value(
                "auth.users_file",
                format!(
                    "correct line {} of the file: {}",
                    line_of(&error, &text),
                    without_value(error.message())
                ),
            )
        })?;

        let mut users = BTreeMap::new();
        for table in self.user.iter().chain(&file.user) {
            let key = format!("auth.user `{}`", table.name);
            check_name(&key, &table.name)?;
            let password =
                Phc::parse(&table.password).map_err(|why| Error::value(key.clone(), why))?;
            if table.idle.is_some() && table.role != Role::Viewer {
                let why = "only viewers can have their own `idle`, so that unattended screens cannot change anything";
                return invalid(key, why);
            }

            let idle = session_lifetime(&key, &table.idle, absolute)?;
            let user = User {
                password,
                role: table.role,
                approver: table.approver,
                idle,
            };
            if users.insert(table.name.clone(), user).is_some() {
                return invalid(key, "there are two users with this name");
            }
        }

        Ok(users)
    }
}

fn session_lifetime(
    key: &str,
    text: &Option<String>,
    max: Duration,
) -> Result<Option<Duration>, Error> {
    let Some(text) = text else { return Ok(None) };

    let is_valid = |time: &Duration| (Duration::from_secs(60)..=max).contains(time);
    parse_duration(text)
        .filter(is_valid)
        .map(Some)
        .ok_or_else(|| {
            let max = max.as_secs() / 60;
            Error::value(
                key,
                format!("`{text}` is not valid; write a time from 1m to {max}m, such as 15m or 8h"),
            )
        })
}

fn check_name(key: &str, name: &str) -> Result<(), Error> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '@');
    if name.is_empty() || name.len() > 64 || !name.chars().all(is_valid) {
        return invalid(
            key,
            "a name must have 1 to 64 letters, digits, '-', '_', '.' and '@'",
        );
    }
    Ok(())
}

fn parse_tokens(tables: Vec<TokenTable>) -> Result<BTreeMap<[u8; 32], Token>, Error> {
    let mut tokens = BTreeMap::new();
    for TokenTable {
        name,
        sha256,
        role,
        expires,
    } in tables
    {
        let key = format!("auth.token `{name}`");
        check_name(&key, &name)?;
        let error = |why: &str| Error::value(key.clone(), why);
        let hash: Option<[u8; 32]> = hex::decode(sha256)
            .ok()
            .and_then(|hash| hash.try_into().ok());
        let hash = hash.ok_or_else(|| {
            error("`sha256` must have 64 hexadecimal digits: printf %s TOKEN | sha256sum")
        })?;

        let expires = parse_dated_moment(&expires, Some(clock::utc_offset_minutes));
        let expires = expires.map_err(|why| match why {
            ParseMomentError::Invalid => {
                error("`expires` must have a date, as in 2026-12-31 or 2026-12-31T18:00:00Z")
            }
            why => error(&format!("`expires`: {why}")),
        })?;
        if clock::now().millis_until(expires) > MAX_TOKEN_DAYS * 86_400_000 {
            return Err(error("`expires` must be at most 90 days from now"));
        }
        if tokens
            .insert(
                hash,
                Token {
                    name,
                    role,
                    expires,
                },
            )
            .is_some()
        {
            return Err(error("two tokens are the same"));
        }
    }

    Ok(tokens)
}

fn parse_proxy(table: ProxyTable) -> Result<Proxy, Error> {
    let header = |key: &str, name: &str| {
        let name = name.to_ascii_lowercase();
        let is_valid =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let reserved = [
            "",
            "authorization",
            "cookie",
            "host",
            "origin",
            "forwarded",
            "x-forwarded-for",
        ];

        if name.bytes().all(is_valid) && !reserved.contains(&name.as_str()) {
            Ok(name)
        } else {
            invalid(
                key,
                "use letters, digits and '-', and no standard header such as `Host`",
            )
        }
    };

    let from = parse_networks("auth.proxy.from", &table.from)?;
    if from.is_empty() {
        return invalid(
            "auth.proxy.from",
            "set the networks of the proxy, such as 10.0.0.1/32",
        );
    }
    if table.roles.is_empty() {
        return invalid(
            "auth.proxy.roles",
            "required, because nobody could sign in without it",
        );
    }

    let user_header = header("auth.proxy.user_header", &table.user_header)?;
    let secret_header = header("auth.proxy.secret_header", &table.secret_header)?;
    if user_header == secret_header {
        return invalid(
            "auth.proxy.secret_header",
            "must not be the same as `user_header`",
        );
    }

    let groups_header = table.groups_header.as_deref();
    let secret = read_secret("auth.proxy.secret_file", &table.secret_file)?;
    if secret.expose().len() < 16 {
        return invalid(
            "auth.proxy.secret_file",
            "the secret must have at least 16 characters",
        );
    }

    Ok(Proxy {
        from,
        user_header,
        groups_header: groups_header
            .map(|name| header("auth.proxy.groups_header", name))
            .transpose()?,
        secret_header,
        secret,
        roles: Roles {
            by_role: table.roles,
            approvers: table.approvers,
        },
    })
}

/// Parses a list of networks. Each needs a mask, so that nobody mistakes a single address for a
/// network.
pub(super) fn parse_networks(key: &str, texts: &[String]) -> Result<Vec<IpNet>, Error> {
    let network = |text: &String| {
        text.parse::<IpNet>().map(|network| network.trunc()).map_err(|_| {
            let why = format!(
                "`{text}` is not a network; write it with a mask, such as 10.0.0.1/32 or 2001:db8::/64"
            );
            Error::value(key, why)
        })
    };
    texts.iter().map(network).collect()
}

fn parse_oidc(table: OidcTable) -> Result<Oidc, Error> {
    for (key, url) in [
        ("auth.oidc.issuer", &table.issuer),
        ("auth.oidc.redirect_url", &table.redirect_url),
    ] {
        let uri = url.parse::<axum::http::Uri>().unwrap_or_default();
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        if !(uri.scheme_str() == Some("https")
            || uri.scheme_str() == Some("http") && is_loopback(host))
        {
            return invalid(key, "must be an https:// address");
        }
    }

    if !table.redirect_url.ends_with("/oidc/callback") {
        let why = "must be the address of this console and end in /oidc/callback";
        return invalid("auth.oidc.redirect_url", why);
    }
    if table.roles.is_empty() {
        return invalid(
            "auth.oidc.roles",
            "required, because nobody could sign in without it",
        );
    }

    let secret = table
        .client_secret_file
        .map(|path| read_secret("auth.oidc.client_secret_file", &path));
    Ok(Oidc {
        client_secret: secret.transpose()?,
        issuer: table.issuer,
        client_id: table.client_id,
        redirect_url: table.redirect_url,
        groups_claim: table.groups_claim.unwrap_or_else(|| "groups".to_owned()),
        scopes: table.scopes,
        roles: Roles {
            by_role: table.roles,
            approvers: table.approvers,
        },
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn check(toml: &str) -> Result<Auth, String> {
        let table: AuthTable = toml::from_str(toml).map_err(|error| error.to_string())?;
        table
            .parse(AuthMode::None)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_key() {
        for (toml, expected) in [
            ("mode = 'open'", "auth.mode"),
            ("mode = 'static'", "auth.user"),
            ("mode = 'oidc'", "auth.oidc"),
            (
                "mode = 'oidc'\n[oidc]\nissuer = 'http://127.example.com'\nclient_id = 'c'\nredirect_url = ''",
                "auth.oidc.issuer",
            ),
            ("mode = 'proxy'", "auth.proxy"),
            (
                "[[user]]\nname = 'a'\npassword = 'secret'\nrole = 'admin'",
                "hash-password",
            ),
            ("mode = 'static'\nloopback_role = 'admin'", "auth.user"),
            ("idle = '0m'", "auth.idle"),
            ("idle = '59s'", "auth.idle"),
            ("idle = '15'", "auth.idle"),
            ("idle = '481m'", "auth.idle"),
            ("idle = '2h'\nabsolute = '1h'", "auth.idle"),
            ("absolute = '25h'", "auth.absolute"),
            ("users_file = '/nowhere/users'", "auth.users_file"),
            (
                "[[token]]\nname = 't'\nsha256 = 'ab'\nrole = 'viewer'\nexpires = '2026-01-01T00:00:00Z'",
                "sha256",
            ),
        ] {
            let error = check(toml).expect_err(toml);
            assert!(error.contains(expected), "{toml}: {error}");
        }

        let token = format!(
            "[[token]]\nname = 't'\nsha256 = '{}'\nrole = 'viewer'\nexpires = '2100-01-01T00:00:00Z'",
            "a".repeat(64)
        );
        assert!(check(&token).unwrap_err().contains("90 days"));
    }

    #[test]
    fn only_viewers_can_have_a_longer_idle_time() {
        let minutes = |auth: &Auth| (auth.idle.as_secs() / 60, auth.absolute.as_secs() / 60);
        assert_eq!(minutes(&check("").unwrap()), (480, 480));
        assert_eq!(minutes(&check("idle = '15m'").unwrap()), (15, 480));
        assert_eq!(minutes(&check("idle = '8h'").unwrap()), (480, 480));
        assert_eq!(
            minutes(&check("idle = '1m'\nabsolute = '24h'").unwrap()),
            (1, 1_440)
        );
        assert_eq!(
            minutes(&check("absolute = '10m'").unwrap()),
            (10, 10),
            "`idle` is at most `absolute`"
        );

        let phc = Phc::hash("correct horse").unwrap();
        let user = |role: &str, idle: &str| {
            let table = format!(
                "[[user]]\nname = 'wall'\npassword = '{}'\nrole = '{role}'\n",
                phc.as_str()
            );
            check(&format!("mode = 'static'\n{table}idle = '{idle}'"))
        };

        let wall = user("viewer", "8h").unwrap();
        assert_eq!(
            wall.users["wall"].idle,
            Some(Duration::from_secs(8 * 3_600))
        );
        assert_eq!(minutes(&wall), (15, 480), "the default is unchanged");

        for (role, idle) in [
            ("operator", "8h"),
            ("admin", "20m"),
            ("viewer", "9h"),
            ("viewer", "x"),
        ] {
            assert!(
                user(role, idle).unwrap_err().contains("wall"),
                "{role} {idle}"
            );
        }
    }

    #[test]
    fn networks_require_a_mask() {
        use crate::access::settings::contains_address;

        let parse = |text: &str| parse_networks("k", &[text.to_owned()]);
        for invalid in ["10.0.0.1", "2001:db8::1", "10.0.0.0/33", "", "*"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }

        let ten = parse("10.0.0.0/8").unwrap();
        assert!(contains_address(&ten, "10.1.2.3".parse().unwrap()));
        assert!(contains_address(&ten, "::ffff:10.1.2.3".parse().unwrap()));
        assert!(!contains_address(&ten, "11.0.0.1".parse().unwrap()));

        assert!(!contains_address(
            &parse("2001:db8::1/128").unwrap(),
            "2001:db8::2".parse().unwrap()
        ));
    }
}
