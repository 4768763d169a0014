//! Logout tokens, with which the provider ends a user's sessions (OpenID Connect Back-Channel
//! Logout 1.0).
//!
//! <https://openid.net/specs/openid-connect-backchannel-1_0.html>

use std::collections::HashMap;
use std::str::FromStr as _;
use std::time::{Duration, Instant};

use openidconnect::Nonce;
use serde_json::Value;

use super::{Error, Provider, Token, TokenClaims, sha256};
use crate::clock;

const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";
const MAX_TOKEN_BYTES: usize = 4 * 1024;
const MAX_AGE_SECONDS: i64 = 300;
/// The rate limit for logout tokens. Anyone can send tokens, and verifying their signatures is
/// expensive.
const MAX_TOKENS_PER_SECOND: u32 = 20;
const MAX_REMEMBERED_TOKENS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct LogoutTokens {
    /// When each token was used, by the hash of its id. A token is valid only once.
    used: HashMap<[u8; 32], Instant>,
    window_start: Option<Instant>,
    tokens_in_window: u32,
}

impl Provider {
    /// Verifies a logout token. Returns the subject to sign out, in the form that
    /// [`crate::access::Principal`] uses.
    pub async fn verify_logout_token(&self, token: &str) -> Result<String, Error> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(Error::Token("too long".to_owned()));
        }

        self.check_rate()?;
        let token = Token::from_str(token).map_err(|_| Error::Token("malformed".to_owned()))?;
        let claims = self.verify_token(&token, reject_nonce).await?;
        let id = check_claims(claims)?;
        let subject = self.subject(claims.subject())?;
        self.mark_used(id)?;
        Ok(subject)
    }

    fn check_rate(&self) -> Result<(), Error> {
        let mut tokens = self.logout_tokens.lock();
        if tokens
            .window_start
            .is_none_or(|start| start.elapsed() >= Duration::from_secs(1))
        {
            tokens.window_start = Some(Instant::now());
            tokens.tokens_in_window = 0;
        }

        tokens.tokens_in_window += 1;
        if tokens.tokens_in_window > MAX_TOKENS_PER_SECOND {
            Err(Error::Busy)
        } else {
            Ok(())
        }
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

        match tokens.used.insert(sha256(id.as_bytes()), Instant::now()) {
            None => Ok(()),
            Some(_) => Err(Error::Token("used before".to_owned())),
        }
    }
}

/// Fails if the token has a nonce. ID tokens have one, but logout tokens do not.
fn reject_nonce(nonce: Option<&Nonce>) -> Result<(), String> {
    if nonce.is_some() {
        Err("it has a nonce".to_owned())
    } else {
        Ok(())
    }
}

/// Checks the claims of a logout token, and returns the token's id.
fn check_claims(claims: &TokenClaims) -> Result<&str, Error> {
    let invalid = |why: &str| Error::Token(why.to_owned());
    let additional = &claims.additional_claims().all;
    let event = additional
        .get("events")
        .and_then(|events| events.get(LOGOUT_EVENT));
    if !event.is_some_and(Value::is_object) {
        return Err(invalid("not a logout token"));
    }

    let age = clock::now().0 / 1_000 - claims.issue_time().timestamp();
    if !(-Provider::MAX_CLOCK_SKEW_SECONDS..=MAX_AGE_SECONDS).contains(&age) {
        return Err(invalid("expired"));
    }

    let id = additional
        .get("jti")
        .and_then(Value::as_str)
        .filter(|id| !id.is_empty());
    id.ok_or_else(|| invalid("missing `jti`"))
}
