//! Logout tokens, with which the provider ends a user's sessions (OpenID Connect Back-Channel
//! Logout 1.0).
//!
//! <https://openid.net/specs/openid-connect-backchannel-1_0.html>
//!
//! `openidconnect` can verify a token only as an ID token, which must have `sub` and `exp`. A
//! logout token may lack both, so this module uses the library only for the signature.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::{CoreJsonWebKeySet, CoreJwsSigningAlgorithm};
use openidconnect::{JsonWebKey as _, JsonWebKeyId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{ALGORITHMS, Error, Provider, sha256};
use crate::access::Principal;
use crate::clock;

const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";
const MAX_TOKEN_BYTES: usize = 4 * 1024;
const MAX_AGE_SECONDS: i64 = 300;
const MAX_REMEMBERED_TOKENS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct LogoutTokens {
    /// When each token was used, by the hash of its id. A token is valid only once.
    used: HashMap<[u8; 32], Instant>,
}

/// The sessions that a logout token ends. At least one field is set.
#[derive(Debug)]
pub struct Logout {
    /// The [`Principal::subject`] of the user.
    subject: Option<String>,
    /// The [`Principal::provider_session`] that has ended.
    provider_session: Option<[u8; 32]>,
}

impl Logout {
    pub fn ends(&self, principal: &Principal) -> bool {
        let is_user = self.subject.as_ref().map(|it| *it == principal.subject);

        match (self.provider_session, principal.provider_session) {
            (Some(ended), Some(own)) => ended == own && is_user != Some(false),
            // A sign-in whose ID token had no `sid` may come from any session of its user.
            _ => is_user == Some(true),
        }
    }
}

/// The header of a token. `typ` is ignored, because providers send `logout+jwt`, `JWT` or nothing.
/// The claim `events` identifies a logout token.
#[derive(Deserialize)]
struct Header {
    alg: CoreJwsSigningAlgorithm,
    kid: Option<JsonWebKeyId>,
    crit: Option<Value>,
}

#[derive(Deserialize)]
struct LogoutClaims {
    iss: String,
    /// One client ID, or a list of them.
    aud: Value,
    iat: f64,
    /// The specification requires this claim only since its errata of 2023.
    exp: Option<f64>,
    jti: String,
    events: Value,
    sub: Option<String>,
    sid: Option<String>,
    nonce: Option<Value>,
}

impl Provider {
    /// Verifies a logout token, and returns the sessions to end.
    pub async fn verify_logout_token(&self, token: &str) -> Result<Logout, Error> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(invalid("too long"));
        }

        // Anyone can send tokens, and only the signature tells a real one from junk. A rate limit
        // would refuse both, so tokens wait for their turn instead, which leaves a flood at most
        // one processor. The limit of connections bounds the wait.
        let turn = self.logout_turn.lock().await;
        let claims = self
            .verify(|metadata| verify_signature(token, &metadata.keys))
            .await?;
        drop(turn);

        self.check_claims(&claims)?;
        if claims.sub.is_none() && claims.sid.is_none() {
            return Err(invalid("it has neither `sub` nor `sid`"));
        }

        let subject = claims.sub.as_ref().map(|subject| self.subject(subject));
        let logout = Logout {
            subject: subject.transpose()?,
            provider_session: claims.sid.as_ref().map(|id| sha256(id.as_bytes())),
        };
        self.mark_used(&claims.jti)?;
        Ok(logout)
    }

    fn check_claims(&self, claims: &LogoutClaims) -> Result<(), Error> {
        if claims.iss != self.config.issuer {
            return Err(invalid("`iss` is not `auth.oidc.issuer`"));
        }
        let audiences = claims
            .aud
            .as_array()
            .map_or(std::slice::from_ref(&claims.aud), Vec::as_slice);
        if !audiences
            .iter()
            .any(|audience| audience.as_str() == Some(&self.config.client_id))
        {
            return Err(invalid("`aud` lacks `auth.oidc.client_id`"));
        }

        // ID tokens have a nonce, but logout tokens do not.
        if claims.nonce.is_some() || !claims.events[LOGOUT_EVENT].is_object() {
            return Err(invalid("not a logout token"));
        }
        if claims.jti.is_empty() {
            return Err(invalid("`jti` is empty"));
        }

        let now = clock::now().0 / 1_000;
        let age = now.saturating_sub(claims.iat as i64);
        let has_expired = claims.exp.is_some_and(|expires| expires as i64 <= now);
        if has_expired || !(-Self::MAX_CLOCK_SKEW_SECONDS..=MAX_AGE_SECONDS).contains(&age) {
            return Err(invalid("expired"));
        }
        Ok(())
    }

    fn mark_used(&self, id: &str) -> Result<(), Error> {
        let mut tokens = self.logout_tokens.lock();
        // An id is remembered for longer than its token can pass the check of its age, even if the
        // provider's clock is off.
        let lifetime = Duration::from_secs(
            MAX_AGE_SECONDS.unsigned_abs() + 2 * Self::MAX_CLOCK_SKEW_SECONDS.unsigned_abs(),
        );
        tokens
            .used
            .retain(|_, used_at| used_at.elapsed() < lifetime);
        if tokens.used.len() >= MAX_REMEMBERED_TOKENS {
            return Err(Error::Busy);
        }

        let earlier_use = tokens.used.insert(sha256(id.as_bytes()), Instant::now());
        if earlier_use.is_some() {
            return Err(invalid("used before"));
        }
        Ok(())
    }
}

/// Returns the claims of a token that one of `keys` has signed.
fn verify_signature(token: &str, keys: &CoreJsonWebKeySet) -> Result<LogoutClaims, Error> {
    let (signed, signature) = token.rsplit_once('.').ok_or_else(|| invalid("malformed"))?;
    let (header, claims) = signed.split_once('.').ok_or_else(|| invalid("malformed"))?;
    let header: Header = parse_part(header)?;
    // RFC 7515 forbids ignoring the extensions that `crit` lists.
    if !ALGORITHMS.contains(&header.alg) || header.crit.is_some() {
        return Err(invalid("its algorithm or an extension is not supported"));
    }

    let signature = decode_part(signature)?;
    let is_signed = keys
        .keys()
        .iter()
        .filter(|key| header.kid.is_none() || key.key_id() == header.kid.as_ref())
        .any(|key| {
            key.verify_signature(&header.alg, signed.as_bytes(), &signature)
                .is_ok()
        });
    if !is_signed {
        return Err(invalid("no key of the provider has signed it"));
    }

    parse_part(claims)
}

fn decode_part(part: &str) -> Result<Vec<u8>, Error> {
    URL_SAFE_NO_PAD
        .decode(part)
        .map_err(|_| invalid("malformed"))
}

fn parse_part<T: DeserializeOwned>(part: &str) -> Result<T, Error> {
    serde_json::from_slice(&decode_part(part)?).map_err(|error| Error::Token(error.to_string()))
}

fn invalid(why: &str) -> Error {
    Error::Token(why.to_owned())
}
