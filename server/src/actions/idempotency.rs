//! Idempotency keys: each request is executed once, even if it is sent several times.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::{Refusal, RefusalCode};

#[derive(Debug, Default)]
pub(super) struct IdempotencyKeys {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    requests: HashMap<String, KnownRequest>,
    /// The keys of finished requests, oldest first.
    finished: VecDeque<String>,
}

#[derive(Debug)]
struct KnownRequest {
    plan: String,
    /// `None` while the request is being executed.
    result: Option<ExecutionResult>,
}

#[derive(Debug)]
pub(super) enum KeyStatus<'a> {
    New(Attempt<'a>),
    Finished(Box<ExecutionResult>),
}

/// A running request. If it is dropped without a result, nothing was executed, and the key can be used again.
#[derive(Debug)]
pub(super) struct Attempt<'a> {
    keys: &'a IdempotencyKeys,
    key: String,
}

impl IdempotencyKeys {
    const MAX_FINISHED: usize = 1_000;

    /// Fails if the key is in use or belongs to another plan.
    pub(super) fn begin(&self, key: &str, plan: &str) -> Result<KeyStatus<'_>, Refusal> {
        let mut state = self.state.lock();
        match state.requests.get(key) {
            None => {
                state.requests.insert(
                    key.to_owned(),
                    KnownRequest {
                        plan: plan.to_owned(),
                        result: None,
                    },
                );

                Ok(KeyStatus::New(Attempt {
                    keys: self,
                    key: key.to_owned(),
                }))
            }
            Some(request) if request.plan != plan => {
                let detail =
                    "this `idempotency_key` was already used for another plan; choose a new one";
                Err(Refusal::new(RefusalCode::BadRequest, detail))
            }
            Some(KnownRequest {
                result: Some(result),
                ..
            }) => Ok(KeyStatus::Finished(Box::new(result.clone()))),
            Some(_) => {
                let detail = "the request with this `idempotency_key` is still running; repeat it to get the result";
                Err(Refusal::new(RefusalCode::Running, detail))
            }
        }
    }
}

impl Attempt<'_> {
    pub(super) fn finish(self, result: ExecutionResult) {
        let mut state = self.keys.state.lock();
        if let Some(request) = state.requests.get_mut(&self.key) {
            request.result = Some(result);
        }

        state.finished.push_back(self.key.clone());
        if state.finished.len() > IdempotencyKeys::MAX_FINISHED
            && let Some(oldest) = state.finished.pop_front()
        {
            state.requests.remove(&oldest);
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut state = self.keys.state.lock();
        if state
            .requests
            .get(&self.key)
            .is_some_and(|request| request.result.is_none())
        {
            state.requests.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{Outcome, RevisionId};

    use super::*;

    #[test]
    fn idempotency_key_executes_once_unless_abandoned() {
        let keys = IdempotencyKeys::default();
        let Ok(KeyStatus::New(first)) = keys.begin("k", "p") else {
            panic!("a new key")
        };

        assert_eq!(keys.begin("k", "p").unwrap_err().code, RefusalCode::Running);
        drop(first);
        let Ok(KeyStatus::New(second)) = keys.begin("k", "p") else {
            panic!("an abandoned key")
        };

        let result = ExecutionResult {
            outcome: Outcome::Done,
            refusal: None,
            revision: RevisionId(1),
            audit_id: "a".into(),
            created: None,
            gone: None,
        };
        second.finish(result.clone());
        assert!(matches!(keys.begin("k", "p"), Ok(KeyStatus::Finished(known)) if *known == result));

        assert_eq!(
            keys.begin("k", "q").unwrap_err().code,
            RefusalCode::BadRequest
        );
    }
}
