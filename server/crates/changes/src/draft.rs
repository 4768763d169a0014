//! The result of a planner: the changes, the znodes that are left out, and the statements for the
//! reviewer.

use zooscope_model::size_warning;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::{Effect, ExcludedZnode, Warning};
use zooscope_protocol::fact::Fact as _;
use zooscope_protocol::{Refusal, ZnodePath};

use crate::change::Change;
use crate::job::TreeJob;
use crate::side::ProtectedZnodes;
use crate::to_u32;

/// A job before its permissions are checked.
#[derive(Debug)]
pub struct TreeDraft {
    pub action: JobAction,
    pub scope: ZnodePath,
    pub job: TreeJob,
    pub excluded: Vec<ExcludedZnode>,
    /// The paths in `excluded` that stand for a whole subtree, because the mirror or the file lacks
    /// the znodes below them.
    pub(crate) left_out_subtrees: Vec<ZnodePath>,
    /// One entry for each znode that is left out because it would become a member of a lock: the
    /// path of that lock, and the refusal. The result of the job counts as complete without these
    /// znodes.
    pub(crate) lock_members: Vec<(ZnodePath, Refusal)>,
    /// A directory whose producers must be stopped if the job has several transactions.
    pub(crate) unguarded: Option<ZnodePath>,
    /// The protected znodes that the job changes. The server checks them all together, so that a
    /// single refusal can name all missing policy rules.
    pub protected: Vec<ProtectedZnodes>,
    pub warnings: Vec<Warning>,
    pub effects: Vec<Effect>,
}

/// The outcome for one znode. Planning continues in both cases; only an error ends it.
#[derive(Debug)]
pub(crate) enum Decision<T = Change> {
    Write(T),
    LeaveOut(Refusal),
}

impl<T> Decision<T> {
    pub(crate) fn leave_out(reason: impl Into<Refusal>) -> Self {
        Self::LeaveOut(reason.into())
    }

    /// Leaves the znode out if a check has failed.
    pub(crate) fn from_check(checked: Result<T, Refusal>) -> Self {
        checked.map_or_else(Self::LeaveOut, Self::Write)
    }
}

impl TreeDraft {
    pub(crate) fn new(action: JobAction, scope: ZnodePath) -> Self {
        Self {
            action,
            scope,
            job: TreeJob::default(),
            excluded: Vec::new(),
            left_out_subtrees: Vec::new(),
            lock_members: Vec::new(),
            unguarded: None,
            protected: Vec::new(),
            warnings: Vec::new(),
            effects: Vec::new(),
        }
    }

    /// Returns whether the draft has a warning that the job cannot be undone.
    pub fn rules_out_undo(&self) -> bool {
        let is_irreversible = |warning: &Warning| matches!(warning, Warning::NoUndo { .. });
        self.warnings.iter().any(is_irreversible)
    }

    pub(crate) fn leave_out(&mut self, path: &ZnodePath, refusal: Refusal) {
        let path = path.clone();
        self.excluded.push(ExcludedZnode { path, refusal });
    }

    /// Returns the reason why the first excluded znode was left out.
    pub(crate) fn into_first_refusal(self) -> Option<Refusal> {
        let excluded = self.excluded.into_iter().map(|znode| znode.refusal);
        let members = self.lock_members.into_iter().map(|(_, refusal)| refusal);
        excluded.chain(members).next()
    }

    /// Adds the statements about running producers, about znodes that are left out, and about large
    /// ones. Call it after all parts are planned.
    pub(crate) fn describe_exceptions(&mut self) {
        let has_numberings = !self.job.numberings.is_empty();
        if (has_numberings || self.unguarded.is_some()) && self.job.batch_count() > 1 {
            self.effects
                .extend(has_numberings.then_some(Effect::NewItemsGoBehind));

            let directory = self.unguarded.as_ref().map(Into::into);
            self.warn(directory.map(|directory| Warning::ProducersMustStop { directory }));
        }

        if let Some((first, others)) = self.left_out_subtrees.split_first() {
            self.warn([Warning::SubtreesLeftOut {
                first: first.into(),
                more: to_u32(others.len()),
            }]);
        }

        let subtrees = self.left_out_subtrees.len();
        let count = to_u32(self.excluded.len().saturating_sub(subtrees));
        if count > 0 {
            self.warn([Warning::ZnodesLeftOut { count }]);
        }

        if let Some((lock, _)) = self.lock_members.first() {
            self.effects.push(Effect::LockMembersStay {
                count: to_u32(self.lock_members.len()),
                lock: lock.into(),
            });
        }

        let too_large = |change: &Change| size_warning(&change.path, change.new_data()?.len());
        let warning = self.job.changes().find_map(too_large);
        self.warn(warning);
    }

    /// Adds each warning, unless the draft already has one with the same code.
    pub(crate) fn warn(&mut self, warnings: impl IntoIterator<Item = Warning>) {
        for warning in warnings {
            let is_known = |known: &Warning| known.code() == warning.code();
            if !self.warnings.iter().any(is_known) {
                self.warnings.push(warning);
            }
        }
    }

    /// Adds the statements about whether the job can be undone. A "cannot be undone" warning goes
    /// before all other warnings.
    pub(crate) fn add_promise(&mut self, (warnings, effects): (Vec<Warning>, Vec<Effect>)) {
        self.warnings.splice(0..0, warnings);

        for effect in effects {
            if !self.effects.contains(&effect) {
                self.effects.push(effect);
            }
        }
    }
}
