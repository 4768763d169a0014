//! Why a job has ended early. Each is a clause in lower case, like a refusal.

use crate::action::job::StopReason;
use crate::wording::Wording;

impl Wording for StopReason {
    fn sentence(&self) -> String {
        match self {
            Self::StoppedByUser => "a user stopped the job".into(),
            Self::ConsoleStopped => "the console was stopped".into(),
            Self::NotLive => "the cluster was not live for a minute".into(),
            Self::OutcomeUnknown => "the outcome of a batch is unknown; see the audit log".into(),
            Self::Refused { refusal } => refusal.to_string(),
            Self::RepeatedFailures { count, last } => {
                format!("{count} items failed in a row; the last error: {last}")
            }
            Self::Crashed => "the job crashed; see the server's log".into(),
        }
    }
}
