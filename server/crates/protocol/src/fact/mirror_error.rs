//! The reasons why a mirror is not live. Both the status of a cluster and a finding contain them.

use crate::Timestamp;
use crate::fact::gap::GapCause;
use crate::fact::{Statement, Verbatim, worded_fact};
use crate::text::size::format_memory;

worded_fact! {
    #[code(MirrorErrorCode)]
    /// Why a mirror is not live. A `chroot` field holds the chroot of the connect string.
    pub enum MirrorError {
        #[sentence(
            "There is no znode `{chroot}`: create it, or correct the chroot in the connect \
             string."
        )]
        ChrootMissing { chroot: Verbatim },

        #[sentence(chroot_unreadable(chroot))]
        ChrootUnreadable { chroot: Verbatim },

        /// `error` has the address and the cause for each server that was tried.
        #[sentence("Cannot connect to {error}.")]
        ConnectFailed { error: Verbatim },

        /// Credentials are missing, or ZooKeeper has refused them.
        #[sentence(as_sentence(error))]
        LoginFailed { error: Verbatim },

        /// The connection was lost, or a request has failed.
        #[sentence(as_sentence(error))]
        SessionFailed { error: Verbatim },

        /// The server keeps the connection and does not answer.
        #[sentence(
            "ZooKeeper accepts the connection and does not answer. The server is paused, \
             overloaded or cut off from its leader."
        )]
        Unresponsive,

        #[sentence("ZooKeeper is overloaded and throttles the console's requests.")]
        Throttled,

        /// The console stopped running at `since`, and has not caught up yet.
        #[sentence("The console was suspended or overloaded, so changes arrive late.")]
        Paused { since: Timestamp },

        /// A long-running task of the cluster has panicked or ended. The cluster restarts after a
        /// pause.
        #[sentence(
            "The console's task `{task}` has crashed, and restarts by itself. Please report this \
             bug with the console's log."
        )]
        TaskFailed { task: Verbatim },

        /// The tree is scanned again after a lost connection.
        #[sentence("The console is catching up after a lost connection.")]
        Rescanning,

        /// The tree changes faster than the read rate allows.
        #[sentence("Updates are delayed. Catching up.")]
        FallingBehind,

        /// `limit_bytes` is the memory limit of the whole console.
        #[sentence(tree_too_large(*limit_bytes))]
        TreeTooLarge { limit_bytes: u64 },

        /// The moment in the past that is being viewed was not recorded.
        #[sentence(cause.to_string())]
        RecordingGap { cause: Statement<GapCause> },
    }
}

fn chroot_unreadable(chroot: &Verbatim) -> String {
    format!(
        "The console may not read `{}`: give it READ permission there, set [cluster.auth] in the configuration, or add a readable \
         chroot to the connect string.",
        chroot.text()
    )
}

fn tree_too_large(limit_bytes: u64) -> String {
    format!(
        "The tree does not fit into the console's memory limit of {}, so its locks and queues are not watched. Leave out subtrees as \
         the Overview suggests, or raise the limit.",
        format_memory(limit_bytes)
    )
}

/// Turns an error message, which starts in lower case and has no full stop, into a sentence.
fn as_sentence(error: &Verbatim) -> String {
    let mut sentence = format!("{}.", error.text());
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}
