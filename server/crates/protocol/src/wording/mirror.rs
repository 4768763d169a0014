//! Why a mirror is not live.

use super::Wording;
use crate::fact::Verbatim;
use crate::fact::mirror_error::MirrorError;
use crate::text::size::format_memory;

impl Wording for MirrorError {
    // A table with one line for each error.
    #[rustfmt::skip]
    fn sentence(&self) -> String {
        match self {
            Self::ChrootMissing { chroot } => format!("There is no znode `{}`: create it, or correct the chroot in the connect string.", chroot.text()),
            Self::ChrootUnreadable { chroot } => chroot_unreadable(chroot),
            Self::ConnectFailed { error } => format!("Cannot connect to {}.", error.text()),
            Self::LoginFailed { error } | Self::SessionFailed { error } => as_sentence(error),
            Self::Unresponsive => "ZooKeeper accepts the connection and does not answer. The server is paused, overloaded or cut off from its leader.".into(),
            Self::Paused { .. } => "The console was suspended or overloaded, so changes arrive late.".into(),
            Self::TaskFailed { task } => format!("The console's task `{}` has crashed, and restarts by itself. Please report this bug with the console's log.", task.text()),
            Self::Throttled => "ZooKeeper is overloaded and throttles the console's requests.".into(),
            Self::Rescanning => "The console is catching up after a lost connection.".into(),
            Self::FallingBehind => "Updates are delayed. Catching up.".into(),
            Self::TreeTooLarge { limit_bytes } => tree_too_large(*limit_bytes),
            Self::RecordingGap { cause } => cause.to_string(),
        }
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

/// The message of an error starts in lower case and has no full stop.
fn as_sentence(error: &Verbatim) -> String {
    let mut sentence = format!("{}.", error.text());
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}
