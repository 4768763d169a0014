//! Decides whether a znode of a lock may be released. Only holders may be.
//!
//! Deleting a waiter resolves no deadlock, and its client may then believe that it holds the lock
//! (go-zookeeper) or wait forever (Apache's WriteLock). Deleting a znode in the inner lock of a
//! semaphore blocks Curator's semaphore forever, and lets too many clients into kazoo's.

use std::collections::BTreeSet;

use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::{Confirmation, ExpectedZnode, Guard, Prompt, TouchedZnode};
use zooscope_protocol::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim};
use zooscope_protocol::{
    Action, Confidence, LockKind, Member, MemberState, Refusal, Step, Target, Timestamp, ZnodePath,
};

use super::checks::{
    check_actions_on, check_readable, check_unprotected, expected_znode, identity_guards,
};
use super::draft::Draft;
use crate::learn::watch_analysis::HolderCheck;
use crate::recognize::directory_findings::{BlockingChild, blocking_child};
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{INNER_LOCK_SUFFIX, sequence};
use crate::recognize::recipes::{
    DetectedLock, IdentityPin, OldHolder, ReleaseRule, outer_directory,
};
use crate::state::ClusterState;
use crate::tree::Znode;

/// A contender with its lock.
pub(super) struct LockMember<'a> {
    pub(super) lock_path: ZnodePath,
    pub(super) lock: &'a DetectedLock,
    pub(super) member: Member,
    pub(super) znode: &'a Znode,
    /// The rule for releasing this member. It is the recipe's rule, unless a user [accepts the
    /// risk](Self::accept_uncertainty).
    pub(super) release: ReleaseRule,
}

impl<'a> LockMember<'a> {
    pub(super) fn at(state: &'a ClusterState, path: &ZnodePath) -> Option<Self> {
        let (lock_path, lock, member) = state.contender(path)?;
        Some(Self {
            lock_path,
            lock,
            member: state.client_names().named(member),
            znode: state.tree.get(path)?,
            release: lock.release,
        })
    }

    /// Returns the holder that owns this znode. Refuses if the znode holds no lock, or if the
    /// console does not act on its lock.
    pub(super) fn holder(state: &'a ClusterState, path: &ZnodePath) -> Result<Self, Refusal> {
        let (lock_path, lock) = state
            .lock_of(path)
            .ok_or_else(|| not_contender(state, path))?;
        if lock.rule.companion_name() == Some(path.name()) {
            return Err(LockRefusal::IsBarrierSignal.into());
        }
        check_actions_on(state, &lock_path)?;
        check_unprotected(&lock.recipe)?;

        if is_in_inner_lock(lock, &lock_path, path) {
            return Err(LockRefusal::IsInInnerLock.into());
        }

        let contender = Self::at(state, path).ok_or_else(|| not_contender(state, path))?;
        let reaction = || RecipeText::new(lock.release.waiter_deleted);
        let refusal = match contender.member.state {
            MemberState::Holding => return Ok(contender),
            MemberState::Pending => LockRefusal::IsPendingLease {
                reaction: reaction(),
            },
            MemberState::Present => LockRefusal::IsGroupMember {
                reaction: reaction(),
            },
            MemberState::Waiting => LockRefusal::IsWaiter {
                reaction: reaction(),
            },
        };

        Err(refusal.into())
    }

    pub(super) fn check_deletable(&self, state: &ClusterState) -> Result<(), Refusal> {
        check_readable(&self.member.path, self.znode)?;
        if self.znode.child_count() > 0 {
            return Err(LockRefusal::HolderHasChildren.into());
        }

        if self.release.pin == IdentityPin::Never {
            return Err(self.reaction_unknown());
        }

        let directory = state
            .directory(&self.lock_path)
            .ok_or_else(|| no_lock(&self.member.path))?;
        if let Some(end) = self.lock.rule.lease_ended_at(&directory, state.at) {
            let end = Excerpt::new(&self.member.path, format!("{end:#}"));
            return Err(LockRefusal::LeaseEnded { end }.into());
        }
        if let Some(BlockingChild { name }) = blocking_child(&directory, &self.lock.rule) {
            return Err(
                match name.and_then(|name| self.lock_path.child(name).ok()) {
                    Some(path) => LockRefusal::BlockingChild { child: path.into() }.into(),
                    None => LockRefusal::UnknownBlockingChild.into(),
                },
            );
        }

        if self.lock.recipe.declared.is_none()
            && self.check_watches(state) == Some(HolderCheck::Failed)
        {
            return Err(self.holder_waits());
        }
        Ok(())
    }

    fn reaction_unknown(&self) -> Refusal {
        let reaction = RecipeText::new(self.release.waiter_deleted);
        LockRefusal::ReactionUnknown { reaction }.into()
    }

    fn holder_waits(&self) -> Refusal {
        let recipe = self.lock.recipe.names.first().copied().unwrap_or_default();
        let refusal = LockRefusal::HolderWaits {
            client: Client::of(&self.member),
            recipe: Verbatim::new(recipe),
            lock: FactPath::from(&self.lock_path),
        };
        refusal.into()
    }

    /// Compares the holder with the servers' watches. `None` if there is no other contender, or if
    /// the znode is persistent.
    pub(super) fn check_watches(&self, state: &ClusterState) -> Option<HolderCheck> {
        let may_have_owner = self.member.session.is_some() || !self.znode.readable();
        let is_comparable = self.lock.counts.waiter_count > 0 && may_have_owner;
        is_comparable.then(|| {
            state
                .watch_analysis
                .check_holder(&self.lock_path, &self.member, &state.tree, state.at)
        })
    }

    /// Refuses a lock whose recipe is only a guess ([`Confidence::Likely`]).
    pub(super) fn check_certain(&self) -> Result<(), Refusal> {
        if self.lock.recipe.confidence != Confidence::Likely {
            return Ok(());
        }

        let lock = FactPath::from(&self.lock_path);
        Err(match self.lock.rule {
            HolderRule::SeveralLibraries => LockRefusal::MixedLock { lock }.into(),
            _ => LockRefusal::LikelyLock { lock }.into(),
        })
    }

    /// Allows the release of an ephemeral holder although the lock's recipe is a guess, or a
    /// release was never tried with that recipe. The release rule is then replaced by one whose
    /// consequences are unknown.
    ///
    /// This exception does not apply to a persistent znode, to the lock of a known application, or
    /// to a contender that may be waiting for another library. In those cases a guessed recipe is
    /// refused.
    pub(super) fn accept_uncertainty(&mut self, state: &ClusterState) -> Result<(), Refusal> {
        let is_uncertain = match self.release.pin {
            IdentityPin::Never => self.release.old_holder == OldHolder::Unknown,
            _ => self.lock.recipe.confidence == Confidence::Likely,
        };
        let qualifies = self.member.session.is_some()
            && self.lock.recipe.application.is_none()
            && !self.may_wait_for_other_library(state);
        if !is_uncertain || !qualifies {
            return self.check_certain();
        }

        let pin = match self.release.pin {
            IdentityPin::Touch => IdentityPin::Touch,
            _ if self.member.sequence.is_some() => IdentityPin::Parent,
            _ => IdentityPin::Reread,
        };
        self.release = ReleaseRule {
            pin,
            ..ReleaseRule::UNKNOWN
        };
        Ok(())
    }

    /// Returns whether this member of a lock that several libraries share may really be a waiter.
    /// It is known to hold only if it is the oldest holder, or if it is the first contender of its
    /// library and watches nothing.
    fn may_wait_for_other_library(&self, state: &ClusterState) -> bool {
        if self.lock.rule != HolderRule::SeveralLibraries {
            return false;
        }

        let oldest = state
            .directory(&self.lock_path)
            .and_then(|directory| self.lock.rule.holders(&directory, 1).pop());
        let mut unblocked = state.watch_analysis.unblocked_heads(&self.lock_path);
        oldest.is_none_or(|oldest| oldest.path != self.member.path)
            && !unblocked
                .any(|(path, czxid)| (path, *czxid) == (&self.member.path, self.member.czxid))
    }

    /// Whether a later holder can get the same path. Sequence numbers start again when an empty
    /// directory is removed.
    pub(super) fn has_reusable_name(&self) -> bool {
        /// The minimum length of an id in a name. A session id has at least 14 hexadecimal digits,
        /// and a UUID has 32.
        const MIN_ID_DIGITS: usize = 14;

        // If the lock is a single znode, every holder uses the same name, even if it contains an
        // id. kazoo's leases also have a fixed name, but their holders never unlock them.
        if !self.lock.rule.shows_waiters() {
            return self.lock.kind != LockKind::Lease
                || matches!(self.lock.rule, HolderRule::Znode { .. });
        }

        let name = self.member.name.as_str();
        // The label is the name without its sequence number. A long run of hexadecimal digits in it
        // counts as an id, which makes the name unique.
        let label = sequence::split(name)
            .filter(|_| self.member.sequence.is_some())
            .map_or(name, |(label, _)| label);
        let has_id = label
            .replace('-', "")
            .split(|c: char| !c.is_ascii_hexdigit())
            .any(|digits| digits.len() >= MIN_ID_DIGITS);
        self.release.pin != IdentityPin::UniqueName && !has_id
    }

    /// Creates the draft of an action on this znode. The operator confirms it by typing the name of
    /// the lock.
    pub(super) fn draft(&self) -> Draft {
        let name = if self.lock_path.is_root() {
            "/"
        } else {
            self.lock_path.name()
        };

        Draft {
            guards: identity_guards(&Target::from(&self.member)),
            identities: vec![self.expected_znode()],
            ..Draft::new(
                self.lock_path.clone(),
                Confirmation::by_name(Prompt::LockName, name),
            )
        }
    }

    pub(super) fn expected_znode(&self) -> ExpectedZnode {
        ExpectedZnode {
            identity: self.member.identity.clone(),
            name_sources: self.member.name_sources.clone(),
            ..expected_znode(&self.member.path, self.znode)
        }
    }

    /// Returns the steps that delete the znode. Depending on the recipe's [`IdentityPin`], a step
    /// comes first that makes sure that the znode was not replaced by another of the same name.
    pub(super) fn delete_steps(&self, state: &ClusterState) -> Result<Vec<Step>, Refusal> {
        let path = self.member.path.clone();
        let version = self.member.version;
        let delete = Step::Delete {
            path: path.clone(),
            version,
        };

        Ok(match self.release.pin {
            IdentityPin::UniqueName | IdentityPin::Reread => vec![delete],
            IdentityPin::Touch => vec![Step::Touch { path, version }, delete],
            IdentityPin::Parent => {
                let parent = path
                    .parent()
                    .and_then(|path| Some((state.tree.get(&path)?.stat().czxid, path)));
                let (czxid, path) = parent.ok_or(LockRefusal::DirectoryDeleted)?;
                vec![Step::Pin { path, czxid }, delete]
            }
            IdentityPin::Never => {
                return Err(self.reaction_unknown());
            }
        })
    }

    /// Returns the guards that a plan for a holder needs in addition to the guards for its znode.
    pub(super) fn holder_guards(&self) -> [Guard; 2] {
        let same_znode = match self.release.pin {
            IdentityPin::UniqueName => Guard::UniqueName {
                declared: self.lock.recipe.declared.is_some(),
            },
            IdentityPin::Touch | IdentityPin::Never => Guard::StatVerified {
                znode: TouchedZnode::Holder,
            },
            IdentityPin::Reread => Guard::ReadAgain,
            IdentityPin::Parent => Guard::ParentPinned,
        };

        let znode = FactPath::from(&self.member.path);
        [Guard::StillHolder { znode }, same_znode]
    }
}

/// Returns the locks of an action whose watches must be requested again, because the last report is
/// inconclusive or older than `oldest`.
pub fn unchecked_locks(
    state: &ClusterState,
    action: &Action,
    oldest: Timestamp,
) -> BTreeSet<ZnodePath> {
    const MAX_ZNODES: usize = 10_000;

    let unchecked = |path: &ZnodePath| {
        let mut holder = LockMember::holder(state, path).ok()?;
        holder.accept_uncertainty(state).ok()?;

        let is_old = state
            .watch_analysis
            .reported_at(&holder.lock_path)
            .is_none_or(|at| at < oldest);
        let check = holder.check_watches(state)?;
        (is_old || check == HolderCheck::Pending).then_some(holder.lock_path)
    };

    match action {
        Action::Release(target) => unchecked(&target.path).into_iter().collect(),
        Action::Evict(target) => {
            let owned = state
                .catalog
                .ephemerals
                .owned_by(target.session)
                .take(MAX_ZNODES);
            owned.filter_map(|(_, path)| unchecked(path)).collect()
        }
        _ => BTreeSet::new(),
    }
}

fn no_lock(path: &ZnodePath) -> Refusal {
    LockRefusal::NotContender { path: path.into() }.into()
}

/// Returns the refusal for a znode that is not a contender.
fn not_contender(state: &ClusterState, path: &ZnodePath) -> Refusal {
    let is_known = |path: &ZnodePath| state.lock(path).is_some() || state.queue(path).is_some();
    if is_known(path) || outer_directory(path).is_some_and(|outer| is_known(&outer)) {
        return LockRefusal::IsRecipeDirectory.into();
    }

    let taken = path
        .parent()
        .filter(|parent| parent.name() == "taken")
        .and_then(|taken| taken.parent());
    if taken.is_some_and(|queue| state.queue(&queue).is_some()) {
        return LockRefusal::IsClaim.into();
    }

    no_lock(path)
}

/// Whether a znode belongs to the inner lock of a semaphore, in which the semaphore's waiters
/// queue.
pub(super) fn is_in_inner_lock(
    lock: &DetectedLock,
    lock_path: &ZnodePath,
    path: &ZnodePath,
) -> bool {
    let is_inner = |directory: ZnodePath| {
        directory != *lock_path
            && (directory.name() == "locks" || directory.name().ends_with(INNER_LOCK_SUFFIX))
    };
    lock.kind == LockKind::Semaphore && path.parent().is_some_and(is_inner)
}
