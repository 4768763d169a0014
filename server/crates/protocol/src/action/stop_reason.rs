//! Why a job has stopped. Both its progress and its audit entry say so.

use crate::Refusal;
use crate::fact::worded_fact;

worded_fact! {
    #[code(StopReasonCode)]
    /// Why a job ended before all items were processed.
    pub enum StopReason {
        #[sentence("a user stopped the job")]
        StoppedByUser,

        #[sentence("the console was stopped")]
        ConsoleStopped,

        #[sentence("the cluster was not live for a minute")]
        NotLive,

        /// The connection was lost during a transaction.
        #[sentence("the outcome of a batch is unknown; see the audit log")]
        OutcomeUnknown,

        /// The next batches would be refused too, for example after a freeze.
        #[sentence(refusal.to_string())]
        Refused { refusal: Refusal },

        #[sentence("{count} items failed in a row; the last error: {last}")]
        RepeatedFailures { count: u32, last: Refusal },

        #[sentence("the job has reached its deadline of {hours} hours; start another one for the rest")]
        DeadlineReached { hours: u64 },

        #[sentence("the job crashed; see the server's log")]
        Crashed,
    }
}
