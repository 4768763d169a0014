//! Argon2id password hashes. Only a few hashes are computed at the same time, because each takes 19
//! MiB or more.

use std::sync::Arc;

use argon2::password_hash::PasswordHasher as _;
use argon2::password_hash::phc::PasswordHash;
use argon2::{Algorithm, Argon2, Block, Params, Version};
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

pub const MAX_PASSWORD_BYTES: usize = 1_024;
const MIN_PASSWORD_CHARS: usize = 8;
// The parameters of new hashes, which are the minimum that OWASP recommends. Weaker hashes are
// rejected.
const MEMORY_KIB: u32 = 19_456;
const PASSES: u32 = 2;
const LANES: u32 = 1;
// These are the limits for stored hashes. With a higher cost, sign-in attempts could be used for a
// denial of service.
const MAX_MEMORY_KIB: u32 = 131_072;
const MAX_PASSES: u32 = 16;

/// A password hash in the PHC string format.
#[derive(Clone, PartialEq, Eq)]
pub struct Phc {
    text: String,
    memory: u32,
    passes: u32,
}

impl std::fmt::Debug for Phc {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Phc")
    }
}

impl Phc {
    /// Parses a hash. The error doesn't contain the text, which may be a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let advice = "create it with `zooscope hash-password`";
        let hash = PasswordHash::new(text).map_err(|_| {
            format!("`password` must be a password hash, not the password itself; {advice}")
        })?;
        if hash.algorithm.as_str() != "argon2id" {
            return Err(format!("`password` is not an Argon2id hash; {advice}"));
        }
        if hash.salt.is_none() || hash.hash.is_none_or(|hash| hash.len() < 32) {
            return Err(format!("`password` is an incomplete hash; {advice}"));
        }

        let params = Params::try_from(&hash)
            .map_err(|_| format!("`password` has invalid parameters; {advice}"))?;
        if hash.version != Some(19)
            || params.m_cost() < MEMORY_KIB
            || params.t_cost() < PASSES
            || params.p_cost() != LANES
        {
            return Err(format!(
                "`password` is a weak hash (minimum: version 19, m={MEMORY_KIB},t={PASSES},p={LANES}); {advice}"
            ));
        }
        if params.m_cost() > MAX_MEMORY_KIB || params.t_cost() > MAX_PASSES {
            return Err(format!(
                "`password` is too expensive to verify (maximum: m={MAX_MEMORY_KIB},t={MAX_PASSES}); {advice}"
            ));
        }

        Ok(Self {
            text: text.to_owned(),
            memory: params.m_cost(),
            passes: params.t_cost(),
        })
    }

    pub fn hash(password: &str) -> Result<Self, String> {
        if password.chars().count() < MIN_PASSWORD_CHARS || password.len() > MAX_PASSWORD_BYTES {
            return Err(format!(
                "a password must have at least {MIN_PASSWORD_CHARS} characters and at most {MAX_PASSWORD_BYTES} bytes"
            ));
        }
        Self::hash_with(password, MEMORY_KIB, PASSES)
    }

    pub(super) fn hash_with(password: &str, memory: u32, passes: u32) -> Result<Self, String> {
        let params =
            Params::new(memory, passes, LANES, Some(32)).map_err(|error| error.to_string())?;
        let argon = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        let hash: PasswordHash = argon
            .hash_password(password.as_bytes())
            .map_err(|error| error.to_string())?;
        Self::parse(&hash.to_string())
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns whether the password matches this hash. `memory` is a buffer that callers reuse.
    fn verify(&self, password: &str, memory: &mut Vec<Block>) -> bool {
        let Ok(hash) = PasswordHash::new(&self.text) else {
            return false;
        };
        let Some((salt, expected)) = hash.salt.as_ref().zip(hash.hash.as_ref()) else {
            return false;
        };
        let Ok(params) = Params::try_from(&hash) else {
            return false;
        };

        let blocks = params.block_count();
        if memory.len() < blocks {
            memory.resize(blocks, Block::default());
        }

        let argon = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        let mut computed = vec![0; expected.len()];
        let result = argon.hash_password_into_with_memory(
            password.as_bytes(),
            salt.as_ref(),
            &mut computed,
            &mut memory[..blocks],
        );
        result.is_ok() && computed.ct_eq(expected.as_bytes()).into()
    }
}

/// Verifies passwords, as many at a time as there are cores. A limited number of further requests
/// can wait.
#[derive(Debug)]
pub struct Verifier {
    running: Arc<Semaphore>,
    /// Buffers for hashing that are not in use. They are reused, because the allocator would keep a
    /// freed buffer for each thread that ever verified a password.
    idle_buffers: Arc<Mutex<Vec<Vec<Block>>>>,
    waiting: Semaphore,
    /// The hash against which the passwords of unknown users are verified, so that the response
    /// time doesn't reveal which names exist.
    dummy_hash: Phc,
    /// The memory in KiB and the passes of each hash that was verified.
    #[cfg(test)]
    pub(super) verified_costs: Arc<Mutex<Vec<(u32, u32)>>>,
}

/// Too many passwords are waiting to be verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Busy;

impl Verifier {
    const MAX_WAITING: usize = 64;

    /// Creates a verifier whose dummy hash costs as much to verify as the most expensive hash in
    /// `known`.
    pub fn new<'a>(known: impl Iterator<Item = &'a Phc>) -> Result<Self, String> {
        let (memory, passes) = known.fold((MEMORY_KIB, PASSES), |(memory, passes), phc| {
            (memory.max(phc.memory), passes.max(phc.passes))
        });
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let dummy_hash = Phc::hash_with(&zooscope_host::secret::random_id(), memory, passes)?;

        Ok(Self {
            running: Arc::new(Semaphore::new(cores)),
            idle_buffers: Arc::default(),
            waiting: Semaphore::new(Self::MAX_WAITING),
            dummy_hash,
            #[cfg(test)]
            verified_costs: Arc::default(),
        })
    }

    /// Verifies a password against a hash. `phc` is `None` for an unknown user.
    pub async fn verify(
        &self,
        phc: Option<&Phc>,
        password: Zeroizing<String>,
    ) -> Result<bool, Busy> {
        let waiting = self.waiting.try_acquire().map_err(|_| Busy)?;
        let permit = self
            .running
            .clone()
            .acquire_owned()
            .await
            .map_err(|_| Busy)?;
        drop(waiting);

        let user_exists = phc.is_some();
        let phc = phc.unwrap_or(&self.dummy_hash).clone();
        let idle = self.idle_buffers.clone();
        #[cfg(test)]
        let costs = self.verified_costs.clone();

        let verified = tokio::task::spawn_blocking(move || {
            // The task owns the permit, because it continues if the request is dropped.
            let _permit = permit;
            let mut memory = idle.lock().pop().unwrap_or_default();
            let verified = phc.verify(&password, &mut memory);
            #[cfg(test)]
            costs.lock().push((phc.memory, phc.passes));
            idle.lock().push(memory);
            verified
        });
        Ok(verified.await.unwrap_or(false) && user_exists)
    }
}

#[cfg(test)]
mod tests {
    use argon2::password_hash::PasswordVerifier as _;

    use super::*;

    #[test]
    fn hash_is_parsed_and_verified() {
        let phc = Phc::hash("correct horse").unwrap();
        assert!(phc.as_str().starts_with("$argon2id$v=19$m=19456,t=2,p=1$"));
        let mut memory = Vec::new();
        assert!(
            phc.verify("correct horse", &mut memory) && !phc.verify("correct horsf", &mut memory)
        );
        assert!(
            Argon2::default()
                .verify_password(b"correct horse", &PasswordHash::new(phc.as_str()).unwrap())
                .is_ok()
        );
        assert_eq!(Phc::parse(phc.as_str()).unwrap(), phc);
        assert!(!format!("{phc:?}").contains("argon2id$"));
        assert!(Phc::hash("short").is_err());
    }

    #[test]
    fn weak_hashes_and_plain_passwords_are_rejected() {
        let strong = Phc::hash("correct horse").unwrap().text;
        for weak in [
            "hunter2".to_owned(),
            String::new(),
            strong.replace("argon2id", "argon2i"),
            strong.replace("m=19456", "m=4096"),
            strong.replace("t=2", "t=1"),
            strong.replace("p=1", "p=4"),
            strong.replace("v=19", "v=16"),
            strong.replace("m=19456", "m=1000000"),
            strong.replace("t=2", "t=1000"),
            strong.rsplit_once('$').unwrap().0.to_owned(),
            "$2b$12$abcdefghijklmnopqrstuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuu".to_owned(),
        ] {
            let error = Phc::parse(&weak).expect_err(&weak);
            assert!(error.contains("hash-password"), "{error}");
            assert!(
                weak.is_empty() || !error.contains(&weak),
                "the error contains the text"
            );
        }
    }

    #[tokio::test]
    async fn unknown_user_is_verified_and_rejected() {
        let phc = Phc::hash("correct horse").unwrap();
        let verifier = Verifier::new(std::iter::once(&phc)).unwrap();
        let verify = async |phc, password: &str| {
            verifier
                .verify(phc, Zeroizing::new(password.to_owned()))
                .await
        };

        assert_eq!(verify(Some(&phc), "correct horse").await, Ok(true));
        assert_eq!(verify(Some(&phc), "wrong").await, Ok(false));
        assert_eq!(verify(None, "correct horse").await, Ok(false));
        assert_eq!(verifier.waiting.available_permits(), Verifier::MAX_WAITING);
    }

    #[tokio::test]
    async fn waiting_verifications_are_limited() {
        let phc = Phc::hash("correct horse").unwrap();
        let verifier = Verifier::new(std::iter::once(&phc)).unwrap();
        let all = u32::try_from(verifier.running.available_permits()).unwrap();
        let permits = verifier
            .running
            .clone()
            .acquire_many_owned(all)
            .await
            .unwrap();

        let verify =
            || Box::pin(verifier.verify(Some(&phc), Zeroizing::new("correct horse".to_owned())));
        let mut waiting: Vec<_> = (0..Verifier::MAX_WAITING).map(|_| verify()).collect();
        for verification in &mut waiting {
            assert!(futures::poll!(verification).is_pending());
        }

        assert_eq!(futures::poll!(verify()), std::task::Poll::Ready(Err(Busy)));
        // Dropping a waiting request makes room for another request.
        waiting.pop();
        assert!(futures::poll!(verify()).is_pending());

        drop((waiting, permits));
        assert_eq!(verify().await, Ok(true));
        assert_eq!(verifier.waiting.available_permits(), Verifier::MAX_WAITING);
    }
}
