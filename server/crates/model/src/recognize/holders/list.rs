//! A semaphore whose holders are a JSON list in the data of one znode. Source: Zuul 14.3,
//! `zuul/zk/semaphore.py`.

use serde::Deserialize;
use zooscope_protocol::{LockMode, Member, ZnodePath};

use super::{Contenders, LockCounts};
use crate::recognize::members::{Directory, displayable, single_holder};
use crate::saturating_u32;
use crate::tree::Znode;

#[derive(Deserialize)]
struct Entry {
    job_name: String,
}

pub(super) struct HolderList {
    /// The semaphore's znode, described as a holder without an identity.
    znode: Member,
    entries: Vec<Entry>,
}

/// Whether a znode is a Zuul semaphore with at least one holder. The test relies on Zuul sorting
/// the keys of its JSON.
pub(crate) fn is_holder_list(znode: &Znode) -> bool {
    znode.data().starts_with(br#"[{"buildset_path":"#)
}

impl HolderList {
    pub(super) fn of(directory: &Directory<'_>) -> Self {
        let znode = Member {
            // Zuul does not store when an entry was added. The znode's last change is an upper
            // bound for that time.
            created: directory.znode.stat().mtime,
            ..single_holder(directory.path.clone(), directory.znode, LockMode::Lease)
        };

        let entries = parse_entries(directory.znode.data()).unwrap_or_default();
        Self { znode, entries }
    }
}

/// Parses the entries that are complete. The last one may be cut off, because the mirror truncates
/// a long list.
fn parse_entries(data: &[u8]) -> Option<Vec<Entry>> {
    // Each entry ends with `"}`. Cut after the last such pair, and close the list again.
    let end = data.windows(2).rposition(|pair| pair == b"\"}")? + 2;
    serde_json::from_slice(&[&data[..end], b"]"].concat()).ok()
}

impl Contenders for HolderList {
    fn counts(&self) -> LockCounts {
        LockCounts {
            held_by: saturating_u32(self.entries.len()),
            ..LockCounts::default()
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        let holder = |entry: &Entry| Member {
            identity: displayable(&entry.job_name),
            ..self.znode.clone()
        };
        self.entries.iter().take(limit).map(holder).collect()
    }

    fn waiters(&self, _: usize) -> Vec<Member> {
        Vec::new()
    }

    /// Always returns `None`, because the holders have no znodes that a path could identify.
    fn member(&self, _: &ZnodePath) -> Option<Member> {
        None
    }
}
