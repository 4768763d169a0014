//! Makes all decisions of the mirror during one session: what to read, what to publish, and whether
//! the mirror is live. The tracker is a state machine without I/O, clock or mutex. The mirror's
//! README explains its rules.
//!
//! Each input is handled in one [`Step`], which gives all parts of the tracker the time and the
//! tree, and collects their outputs.
//!
//! The parts share these terms:
//!
//! - A *private* znode is one that the console may not read.
//! - A *member* is a child with a sequence number, such as a contender of a lock.
//! - A *dirty* znode may have changed since it was last read.
//! - An *update* reads dirty znodes and applies them to the tree.
//! - A *check* compares a znode with the tree, and only marks it as dirty if it differs.

mod age;
mod apply;
mod backlog;
mod checks;
mod child_events;
mod child_watches;
mod dirty;
mod large;
mod listings;
mod lock_polls;
mod messages;
mod pass;
mod refresh;
mod search;
mod step;
mod transactions;
mod updates;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::Tree;
use zooscope_protocol::EventKind;

use self::age::Age;
use self::backlog::Backlog;
use self::lock_polls::LockPolls;
pub(super) use self::messages::{
    Goal, Health, Input, Interruption, Lane, Moment, News, Output, RefreshId, Reply, Request,
    ScanGaps, Setup,
};
use self::refresh::Refresh;
use self::search::Search;
use self::step::{Connection, Step};
use self::updates::Updates;
use crate::zookeeper::{Error, ZnodeEvent};

const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) setup: Setup,
    connection: Connection,
    parts: Parts,
    deadline: Instant,
}

#[derive(Debug)]
struct Parts {
    /// The dirty znodes and the directories to list. Events and checks don't change the tree
    /// themselves; they only add work here.
    backlog: Backlog,
    /// Reads the znodes in the backlog, and applies the replies to the tree.
    updates: Updates,
    /// `lock_polls`, `search` and `refreshes` compare znodes with the tree, to find the changes
    /// that have sent no event.
    lock_polls: LockPolls,
    search: Search,
    refreshes: BTreeMap<RefreshId, Refresh>,
    age: Age,
    next_upkeep: Instant,
}

impl Tracker {
    /// Creates the tracker of a session. The server must have all transactions that were confirmed
    /// before `synced_at`.
    pub(super) fn new(setup: Setup, synced_at: Instant) -> Self {
        let parts = Parts {
            backlog: Backlog::default(),
            updates: Updates::default(),
            lock_polls: LockPolls::new(synced_at),
            search: Search::new(setup.scan_start, synced_at),
            refreshes: BTreeMap::new(),
            age: Age::new(synced_at),
            next_upkeep: synced_at,
        };

        Self {
            connection: Connection::new(setup.scan_start, synced_at),
            setup,
            parts,
            deadline: synced_at,
        }
    }

    /// Adds events that arrive during the scan to the backlog. After the scan, pass events as
    /// [`Input::Events`] instead.
    pub(super) fn note_events(
        &mut self,
        events: Vec<ZnodeEvent>,
        now: Instant,
    ) -> Result<(), Error> {
        self.parts
            .note_events(events, &self.setup, &Tree::default(), now);
        self.parts.backlog.dirty.check_size()
    }

    /// Handles one input, and returns what the driver must do next.
    ///
    /// The input is applied first, which may add work to the backlog or change the tree. Then a
    /// changed tree is published, and finally each part may send its next request. The requests
    /// come last, so that they take the new work and the new tree into account.
    ///
    /// The first input must be [`Input::Scanned`]. The caller must carry out the outputs in order,
    /// before it passes the next input.
    pub(super) fn handle(
        &mut self,
        input: Input,
        moment: Moment,
    ) -> Result<Vec<Output>, Interruption> {
        let parts = &mut self.parts;
        let mut step = Step::new(moment, &self.setup, &mut self.connection);
        parts.updates.follow_bunches(&parts.backlog, &step);

        parts.take_input(input, &mut step)?;
        for dirty in [&parts.backlog.dirty, &parts.backlog.large.dirty] {
            dirty.check_size().map_err(Interruption::Failed)?;
        }
        parts.keep_up(&mut step);
        step.publish_tree(parts.backlog.has_private_znodes());
        parts.advance(&mut step);

        self.deadline = step.deadline;
        Ok(step.outputs)
    }

    /// Notes that the console was paused. The mirror becomes live again only when it has caught up.
    pub(super) fn resume(&mut self, now: Instant) {
        self.parts.age.resume(now);
    }

    /// Returns the time at which the tracker needs an [`Input::Tick`], unless another input comes
    /// first.
    pub(super) fn next_deadline(&self) -> Instant {
        self.deadline
    }
}

impl Parts {
    fn take_input(&mut self, input: Input, step: &mut Step<'_>) -> Result<(), Interruption> {
        match input {
            Input::Scanned(gaps) => {
                self.backlog.continue_scan(gaps, step);
                self.age.start(step.now);
                self.next_upkeep = step.now;
            }
            Input::Events(events) => {
                // A znode that was deleted before the mirror read it may have been a short hold of
                // a lock. Stop delaying events, so that the next short hold is not missed too.
                if events
                    .iter()
                    .any(|event| is_missed(event, step.setup, &step.tree))
                {
                    self.updates.hurry(step);
                }
                self.note_events(events, step.setup, &step.tree, step.now);
            }
            Input::ChildWatchFired(directory) => self.backlog.note_fired_watch(directory, step),
            Input::Reply(lane, reply, progress) => {
                step.connection.finish(lane, progress);
                self.take_reply(lane, reply, step)?;
            }
            Input::Health(health, progress) => {
                self.age.health = health;
                if let Health::Synced(at) = health {
                    step.connection.record_sync(at, progress);
                    self.age.note_answer();
                    self.lock_polls.skip_idle_round(
                        self.updates.synced_at(step),
                        &mut self.backlog,
                        step,
                    );
                }
            }
            Input::Suspect(paths) => self.backlog.mark_all(paths, step),
            Input::Refresh(id, goal) => {
                self.updates.hurry(step);
                self.backlog.large.end_pause();
                self.refreshes
                    .insert(id, Refresh::start(id, goal, &mut self.backlog, step));
            }
            Input::Abandon(id) => {
                self.refreshes.remove(&id);
                step.connection.close(Lane::Refresh(id));
            }
            Input::Report(report) => {
                apply::add_owners(&report, step);
                step.publish(News::Report(report));
            }
            Input::Tick => {}
        }
        Ok(())
    }

    fn note_events(&mut self, events: Vec<ZnodeEvent>, setup: &Setup, tree: &Tree, now: Instant) {
        for event in events {
            self.search.note_event(&event, setup);
            self.backlog.note_event(event, setup, tree, now);
        }
    }

    fn take_reply(
        &mut self,
        lane: Lane,
        reply: Reply,
        step: &mut Step<'_>,
    ) -> Result<(), Interruption> {
        let backlog = &mut self.backlog;
        match reply {
            Reply::Znodes(znodes) => {
                self.search.note_stats(&znodes);
                self.updates.apply(znodes, backlog, step)?;
                self.age.note_answer();
            }
            Reply::Listings(listings) if lane == Lane::Updates => {
                self.updates.read_listed(listings, backlog, step);
            }
            Reply::Listings(listings) => self.lock_polls.add_watches(listings, backlog, step),
            Reply::Checked(reads, results) => {
                let changed = checks::find_changed(lane, reads, &results, step);
                self.search.remember(lane, &changed);
                backlog.mark_all(changed, step);
            }
            Reply::Pong => self
                .lock_polls
                .start_round(self.updates.synced_at(step), backlog, step),
            Reply::Count(count) => self.search.compare_count(count, step),
            // The refresh that sent this sync continues in `advance`.
            Reply::Synced => {}
        }
        Ok(())
    }

    /// Once a second, renews the child watches and lets the model update its rates.
    fn keep_up(&mut self, step: &mut Step<'_>) {
        if step.repeats(&mut self.next_upkeep, UPKEEP_INTERVAL) {
            self.backlog
                .keep_up(step, |path| self.lock_polls.follows(path));
            step.publish(News::SecondPassed);
        }
    }

    /// Lets each part of the tracker send its next request or finish its work. The age is updated
    /// last, because it depends on the backlog that the other parts leave.
    fn advance(&mut self, step: &mut Step<'_>) {
        let backlog = &mut self.backlog;
        self.refreshes
            .retain(|_, refresh| refresh.advance(backlog, step).is_continue());
        self.updates.advance(backlog, step);

        let without_event = self.search.count_without_event(step);
        if let Some(synced_at) = self.lock_polls.advance(without_event, backlog, step) {
            self.age.add_checkpoint(synced_at, step.now);
        }

        self.search.advance(backlog, step);
        self.age.advance(backlog, step);
    }
}

/// Returns whether an event reports the deletion of a znode that the mirror never got to read.
fn is_missed(event: &ZnodeEvent, setup: &Setup, tree: &Tree) -> bool {
    event.kind == EventKind::Deleted
        && setup.mirrors(&event.path)
        && tree.get(&event.path).is_none()
}
