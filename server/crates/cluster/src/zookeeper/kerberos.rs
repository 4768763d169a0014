//! Gets Kerberos tickets with a keytab (RFC 4120), and makes the tokens of SASL's GSSAPI mechanism
//! from them (RFC 4752).
//!
//! `krb5_gss` provides the encodings, the ciphers and the tokens. Its own client (0.2.0) sends
//! `name/host` as a single component, which no KDC knows, so the two requests to the KDC are put
//! together here.

mod kdc;
mod keytab;
mod krb5_conf;

use std::path::PathBuf;

use krb5_gss::gss::{ApReqOptions, build_ap_req_token, gss_wrap_token, verify_ap_rep_token};
use krb5_gss::kerberos::asn1::PrincipalName;
use krb5_gss::kerberos::messages::NT_PRINCIPAL;
use krb5_gss::kerberos::util::utc_now_with_micros;
use krb5_gss::{Etype, KerberosError};
use zeroize::Zeroizing;

use self::kdc::Ticket;
use super::Server;
use super::route::Route;

const KDC_PORT: u16 = 88;
const HOST: &str = "{host}";
/// The default service principal, which is the same as in ZooKeeper's own client.
const DEFAULT_SERVICE: &str = "zookeeper/{host}";
const FIRST_SEQUENCE_NUMBER: u32 = 1;
/// ZooKeeper uses SASL only to authenticate. It neither signs nor encrypts later messages.
const NO_SECURITY_LAYER: u8 = 1;

/// A principal with its keytab. Each connection reads the keytab and gets new tickets, so nothing
/// expires or must be renewed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosLogin {
    /// The name of the console's principal, without the realm.
    name: String,
    realm: String,
    keytab: PathBuf,
    kdcs: Vec<Server>,
    /// The name of the servers' principal, which may contain [`HOST`]. It has no realm, because the
    /// client's realm is used.
    service: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LoginError {
    #[error("{0}")]
    Keytab(String),
    #[error("no KDC answers ({0})")]
    NoKdc(String),
    #[error("the KDC does not know the principal `{0}`")]
    UnknownPrincipal(String),
    #[error(
        "the KDC does not know the service `{0}`; use the server's full host name in the connect string, or set `service`"
    )]
    UnknownService(String),
    #[error("the keytab has a wrong or outdated key for `{0}`; export it again")]
    WrongKey(String),
    #[error("the principal `{0}` is expired or locked")]
    Disabled(String),
    #[error("the KDC accepts none of the AES encryption types for this principal or service")]
    NoCommonCipher,
    #[error("the clocks of this machine and the KDC differ too much; synchronize them")]
    ClockSkew,
    #[error("the KDC refused with error {0} of RFC 4120; see its log")]
    Kdc(i32),
    #[error("the KDC's reply belongs to another request")]
    ForeignReply,
    #[error(
        "the server refused the ticket for `{0}`; check that it uses this principal, and its keytab and clock"
    )]
    TicketRefused(String),
    #[error("the server does not accept Kerberos; it needs a JAAS section `Server` with a keytab")]
    NoSasl,
    #[error("the server could not prove that it is `{0}`")]
    UnverifiedServer(String),
    #[error("a Kerberos message is invalid ({0})")]
    Message(#[from] KerberosError),
}

struct Key {
    cipher: Etype,
    bytes: Zeroizing<Vec<u8>>,
}

/// The state of one Kerberos login at one server.
pub(super) struct Exchange {
    /// The principal of the server, with its realm.
    pub(super) service: String,
    /// The `AP-REQ`, which is sent first.
    pub(super) request: Vec<u8>,
    session_key: Key,
    /// The time in the request, in seconds and microseconds. The server proves its identity by
    /// returning it.
    time: (String, i32),
}

impl KerberosLogin {
    /// Checks the settings and the keytab, without contacting a KDC. If `kdcs` is `None`, the KDCs
    /// are taken from `krb5.conf`.
    ///
    /// # Errors
    /// Returns the name of the wrong setting, and a message.
    pub fn new(
        principal: &str,
        keytab: PathBuf,
        kdcs: Option<Vec<String>>,
        service: Option<&str>,
    ) -> Result<Self, (&'static str, String)> {
        let parts = principal
            .split_once('@')
            .filter(|(name, realm)| is_name(name) && is_name(realm));
        let Some((name, realm)) = parts else {
            let example = "zooscope/host.example.com@EXAMPLE.COM";
            return Err((
                "principal",
                format!("`{principal}` is not valid; write NAME@REALM, such as {example}"),
            ));
        };

        let service = service.unwrap_or(DEFAULT_SERVICE);
        let service = service
            .strip_suffix(&format!("@{realm}"))
            .unwrap_or(service);
        if !is_name(service) {
            let why = format!(
                "`{service}` is not a principal of the realm {realm}; write one such as {DEFAULT_SERVICE}"
            );
            return Err(("service", why));
        }

        keytab::read_keys(&keytab, name, realm).map_err(|why| ("keytab", why))?;
        let kdcs = kdcs
            .map_or_else(|| krb5_conf::find_kdcs(realm), Ok)
            .and_then(|kdcs| parse_kdcs(&kdcs));
        let kdcs = kdcs.map_err(|why| ("kdc", why))?;

        Ok(Self {
            name: name.to_owned(),
            realm: realm.to_owned(),
            keytab,
            kdcs,
            service: service.to_owned(),
        })
    }

    /// Gets a ticket for a server. `host` is the server's name as written in the connect string.
    /// The KDC is reached over the same route as the servers.
    pub(super) async fn start(&self, host: &str, route: &Route) -> Result<Exchange, LoginError> {
        let service = self
            .service
            .replace(HOST, &host.trim_end_matches('.').to_ascii_lowercase());
        let keys =
            keytab::read_keys(&self.keytab, &self.name, &self.realm).map_err(LoginError::Keytab)?;
        let granting_ticket = self.request_granting_ticket(&keys, route).await?;
        let Ticket {
            encoded,
            session_key,
        } = self
            .request_service_ticket(&granting_ticket, &service, route)
            .await?;

        let time = utc_now_with_micros();
        let request = build_ap_req_token(&ApReqOptions {
            cname: &principal_name(&self.name),
            crealm: &self.realm,
            ticket_der: &encoded,
            session_etype: session_key.cipher,
            session_key: &session_key.bytes,
            ctime: &time.0,
            cusec: time.1,
            seq_number: Some(FIRST_SEQUENCE_NUMBER),
            subkey: None,
        })?;

        Ok(Exchange {
            service: self.with_realm(&service),
            request,
            session_key,
            time,
        })
    }

    /// Returns the error to report if a login times out while it waits for a ticket.
    pub(super) fn timeout_error(&self) -> LoginError {
        let kdcs: Vec<String> = self.kdcs.iter().map(ToString::to_string).collect();
        LoginError::NoKdc(format!("{}: timed out", kdcs.join(", ")))
    }

    fn with_realm(&self, name: &str) -> String {
        format!("{name}@{}", self.realm)
    }
}

impl Exchange {
    /// Verifies the server's `AP-REP`, and returns the last token, which declines a security layer.
    pub(super) fn finish(&self, reply: &[u8]) -> Result<Vec<u8>, LoginError> {
        let Key { cipher, bytes } = &self.session_key;
        let reply = verify_ap_rep_token(reply, *cipher, bytes, &self.time.0, self.time.1)
            .map_err(|_| LoginError::UnverifiedServer(self.service.clone()))?;

        // A Java server sends its own subkey only if `sun.security.krb5.acceptor.subkey` is set.
        let subkey = reply
            .subkey
            .map(|key| Key::new(key.keytype, key.keyvalue))
            .transpose()?;
        let key = subkey.as_ref().unwrap_or(&self.session_key);

        Ok(gss_wrap_token(
            key.cipher,
            &key.bytes,
            NO_SECURITY_LAYER,
            0,
            FIRST_SEQUENCE_NUMBER.into(),
        )?)
    }
}

impl Key {
    fn new(cipher: i32, bytes: Vec<u8>) -> Result<Self, LoginError> {
        let bytes = Zeroizing::new(bytes);
        let cipher = Etype::from_u32(cipher.cast_unsigned())
            .filter(|cipher| cipher.key_len() == bytes.len());
        Ok(Self {
            cipher: cipher.ok_or(LoginError::NoCommonCipher)?,
            bytes,
        })
    }
}

fn is_name(name: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_graphic() && !matches!(c, '@' | '\\');
    name.split('/')
        .all(|component| !component.is_empty() && component.chars().all(is_valid))
}

/// Builds a principal name. The name type does not matter, because it is only a hint (RFC 4120,
/// 6.2).
fn principal_name(name: &str) -> PrincipalName {
    PrincipalName {
        name_type: NT_PRINCIPAL,
        name_string: name.split('/').map(str::to_owned).collect(),
    }
}

fn parse_kdcs(addresses: &[String]) -> Result<Vec<Server>, String> {
    if addresses.is_empty() {
        return Err(
            "the list is empty; write [\"HOST:88\"], or remove it to use krb5.conf".to_owned(),
        );
    }

    let parse = |address: &String| {
        let server = Server::parse(address, KDC_PORT)
            .ok()
            .filter(|server| !server.tls);
        server.ok_or_else(|| {
            format!("`{address}` is not the address of a KDC; write HOST or HOST:PORT")
        })
    };
    addresses.iter().map(parse).collect()
}
