//! Znodes whose stat ZooKeeper withholds. Only their names are known, from the listing of their
//! parent.

use std::sync::Arc;

use zooscope_protocol::{Stat, Timestamp, ZnodePath};

use crate::recognize::members::{is_claim_directory, sequence};
use crate::tree::{Coverage, Record};

impl Record {
    /// Creates the record of a znode that the console may not read. `earlier` is the stat that this
    /// path had until now.
    ///
    /// If the name shows that it is still the same znode, the record keeps the fields that never
    /// change: `czxid`, `ctime` and the owner. Otherwise `ctime` is `now`.
    pub fn private(path: &ZnodePath, earlier: Option<Stat>, now: Timestamp) -> Self {
        let mut stat = Stat {
            ctime: now,
            version: Stat::UNKNOWN_VERSION,
            ..Stat::default()
        };
        if let Some(earlier) = earlier
            && has_unique_name(path)
        {
            let Stat {
                czxid,
                ctime,
                ephemeral_owner,
                ..
            } = earlier;

            stat = Stat {
                czxid,
                ctime,
                ephemeral_owner,
                ..stat
            };
        }

        Self {
            stat,
            data: Arc::default(),
            is_null: false,
            readable: false,
            coverage: Coverage::Full,
        }
    }
}

/// Whether a name ends with a sequence number, so that its directory never has a second znode of
/// that name. Claims are an exception, because they repeat the name of their item.
pub fn has_unique_name(path: &ZnodePath) -> bool {
    let is_item = ["entry-", "queue-"]
        .iter()
        .any(|prefix| path.name().starts_with(prefix));
    let is_claim = is_item
        && path
            .parent()
            .is_some_and(|parent| is_claim_directory(&parent));
    sequence::split(path.name()).is_some() && !is_claim
}
