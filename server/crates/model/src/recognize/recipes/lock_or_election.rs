//! Tells locks from elections, as far as the tree and the declarations can. kazoo and Curator
//! create the same znodes for both.
//!
//! `ClusterState::kind_of` adds the evidence of the recent holds and of the counters.

use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Confidence, LockKind, LockMode};

use super::DetectedLock;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{Declarations, Directory, MemberKind};

impl DetectedLock {
    /// Settles the confidence and the kind of a detected lock. First, a guessed lock becomes
    /// certain if a setting declares it. Then the strongest evidence decides whether it is a mutex
    /// or an election. That decision does not change the holder, which is the same for both.
    pub(crate) fn judged(mut self, declarations: &Declarations, directory: &Directory<'_>) -> Self {
        // A lock that several libraries share stays uncertain, because no setting says whether
        // their contenders exclude each other.
        let is_uncertain = matches!(
            self.recipe.confidence,
            Confidence::Likely | Confidence::Observed
        ) && self.rule != HolderRule::SeveralLibraries
            && !matches!(self.kind, LockKind::Group | LockKind::Barrier)
            && self.recipe.application.is_none();
        if is_uncertain && declarations.marked_kind(directory.path).is_some() {
            self = self.confirmed();
            self.recipe.confidence = Confidence::Declared;
            self.kind_evidence = KindEvidence::Declaration;
        }

        // Only a mutex and an election can be mistaken for each other. A lock of another kind keeps
        // that kind, unless it admits a single holder and a setting declares it an election.
        let is_stated_election = self.capacity == Some(1)
            && declarations.marked_kind(directory.path) == Some(LockKind::Election);
        if !matches!(self.kind, LockKind::Mutex | LockKind::Election) && !is_stated_election {
            return self;
        }

        let (kind, evidence) = self.strongest_evidence(declarations, directory);
        self.kind_evidence = evidence;

        self.kind = kind;
        // The mode of the members follows the kind: an election has candidates, and a mutex has
        // exclusive contenders.
        if let HolderRule::First { mode, .. } | HolderRule::Znode { mode, .. } = &mut self.rule {
            *mode = match (kind, *mode) {
                (LockKind::Election, LockMode::Exclusive) => LockMode::Candidate,
                (LockKind::Mutex, LockMode::Candidate) => LockMode::Exclusive,
                (_, mode) => mode,
            };
        }
        self
    }

    /// Decides between mutex and election, and returns the evidence that decided. From strongest to
    /// weakest, that is: a setting, a known application or a layout that only elections have, the
    /// name of the directory or of its parent, and a write by the holder. Without any of these, the
    /// lock is a mutex.
    fn strongest_evidence(
        &self,
        declarations: &Declarations,
        directory: &Directory<'_>,
    ) -> (LockKind, KindEvidence) {
        if let Some(kind) = declarations.marked_kind(directory.path) {
            return (kind, KindEvidence::Declaration);
        }
        if self.recipe.confidence == Confidence::Declared {
            return (self.kind, KindEvidence::Declaration);
        }

        let mut names = directory.path.segments().rev().take(2);
        match (self.kind, self.kind_evidence) {
            known @ ((_, KindEvidence::Application)
            | (LockKind::Election, KindEvidence::Layout)) => known,
            _ if names.any(says_election) => (LockKind::Election, KindEvidence::Name),
            _ if self.has_holder_written(directory) => {
                (LockKind::Election, KindEvidence::HolderWrites)
            }
            (_, evidence) => (LockKind::Mutex, evidence),
        }
    }

    /// Whether the holder has written to the lock's directory. Vault 1.21 and valkeyrie hold
    /// elections with go-zookeeper's lock, and their leader writes its name there.
    fn has_holder_written(&self, directory: &Directory<'_>) -> bool {
        let stat = directory.znode.stat();
        if self.rule.member_kind() != Some(MemberKind::GoLock) || stat.version <= 0 {
            return false;
        }

        let holder = self.rule.holders(directory, 1).pop();
        holder.is_some_and(|holder| stat.mtime >= holder.created)
    }
}

/// Whether a whole name denotes an election, in any case and with any separators. `leader-board`
/// does not. `electionpath` does, because kazoo's example uses that name.
pub(super) fn says_election(name: &str) -> bool {
    const NAMES: [&str; 11] = [
        "elect",
        "election",
        "elections",
        "leader",
        "leaderelect",
        "leaderelection",
        "leaderelections",
        "leaderlatch",
        "leaders",
        "leaderselector",
        "leadership",
    ];
    const ENDINGS: [&str; 3] = ["", "path", "root"];

    let letters = || {
        let bytes = name.bytes().filter(|byte| !b"-_. ".contains(byte));
        bytes.map(|byte| byte.to_ascii_lowercase())
    };
    NAMES.iter().any(|known| {
        let mut endings = ENDINGS.iter();
        endings.any(|ending| letters().eq(known.bytes().chain(ending.bytes())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_an_election_may_end_in_path_or_root() {
        for name in ["election", "electionpath", "LEADER_PATH", "election-root"] {
            assert!(says_election(name), "{name}");
        }
        for name in ["path", "leader-board", "selectionpath"] {
            assert!(!says_election(name), "{name}");
        }
    }
}
