//! The sentences about limits of a mirror, for the frontend and the command line.

use crate::{FallbackCause, Rollback};

pub const PRIVATE_ZNODES: &str =
    "The console is not allowed to read some znodes, so it cannot see locks and queues below them.";
pub const LEFT_OUT_SUBTREES: &str = "Some subtrees are left out, so the console cannot see locks, queues and ephemeral znodes in them.";
pub const LEFT_OUT_SUBTREES_IN_PAST: &str = "Some subtrees are left out now. If they were at that time too, the recording lacks their locks and queues.";
/// The notice that the list of events is incomplete when there is no recursive watch.
pub const EVENTS_WITHOUT_WATCH: &str = "Without a recursive watch, the console finds changes by reading the tree again. It misses \
    short-lived znodes and repeated changes, and the times and the order may be wrong.";

/// The sentence that is shown after [`fallback_cause`], and explains what the fallback means for
/// the user.
pub const FALLBACK_EFFECT: &str = "Known locks and queues are watched. Everything else, also a new lock, appears with the next scan.";
pub const KEEPER_ACTIONS: &str = "Actions are disabled on ClickHouse Keeper.";

pub fn fallback_cause(cause: FallbackCause) -> &'static str {
    match cause {
        FallbackCause::OldServer => "ZooKeeper before 3.6 has no recursive watches.",
        FallbackCause::WatchRefused => {
            "The server refuses recursive watches, as it does with `WatchManagerOptimized`."
        }
        FallbackCause::Keeper => "The recursive watches of ClickHouse Keeper report wrong paths.",
    }
}

pub fn rollback(rollback: &Rollback) -> String {
    format!(
        "The last transactions up to zxid {:#x} are lost, as after a restore from a backup. \
         Clients may believe that they hold locks which they have lost: restart them.",
        rollback.from.0
    )
}

/// The recommended line for `zoo.cfg`. It omits `wchp`, because any client could use that command
/// to block a server's writes.
pub const WHITELIST: &str = "4lw.commands.whitelist=srvr,mntr,conf,cons,dirs,dump";

/// The sentence that introduces [`WHITELIST`].
pub const ADDRESSES_NEED_WHITELIST: &str = "Client addresses need this line in zoo.cfg:";

/// The warning for a cluster with `allow_unencrypted_password`.
pub const UNENCRYPTED_PASSWORD: &str =
    "The password for ZooKeeper travels unencrypted. Anybody on the network path can capture it.";

/// The warning that is shown before a user can force a count of watches.
pub const FORCED_COUNT: &str = "A server applies no write while it lists its watches. With this many, its clients may wait for seconds.";
