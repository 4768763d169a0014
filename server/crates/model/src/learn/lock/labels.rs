//! Finds out whether the labels in the directory of a hand-written lock, such as `cart_lock_`, name
//! clients or resources.
//!
//! A *label* is the part of a contender's name before its sequence number. If the labels name
//! clients, all contenders wait in one line. If they name resources, the directory contains a
//! separate lock for each label. The order in which contenders leave tells the two cases apart:
//! with separate locks, a contender can *overtake* an older one with another label, which means
//! that it leaves first.

use std::collections::BTreeMap;

use zooscope_protocol::SessionId;

use super::LockStep;
use super::failed_attempts::{MIN_WAIT_MS, ended_waiters};
use crate::learn::lessons::Lessons;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::holders::label_of;
use crate::recognize::members::{Directory, MemberKind, sequence};
use crate::recognize::roles::Role;

/// This many handovers in a row from one label to another show that all labels wait in one line.
const MIN_HANDOVERS: u32 = 10;
/// This many turns under one label, while an older znode with another label stays, show that the
/// label names a resource.
const MIN_TURNS: usize = 4;
const MAX_OVERTAKERS: usize = 32;
const MAX_SCANNED: usize = 64;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Labels {
    /// The first label that was seen in the directory.
    first: Option<String>,
    /// Whether the directory has had contenders with different labels.
    pub(crate) differ: bool,
    /// Whether a contender with another label has left while the present holder was still there.
    /// That contender has either had its turn or given up.
    pub(crate) is_overtaken: bool,
    /// Whether the directory seems to contain a second line: the first contender is alone with its
    /// label, while contenders of two sessions share another label. Labels that contain an id are
    /// compared here, too.
    pub(crate) has_other_line: bool,
    /// How often the lock has passed from one label to another since a holder was last overtaken.
    handovers: u32,
    /// How long the znode of the last holder existed.
    last_stay_ms: u64,
    /// The recent contenders that left before a holder with another label, the oldest first.
    overtakers: Vec<Overtaker>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Overtaker {
    label: String,
    session: SessionId,
    /// Whether another session was waiting under the same label when this contender left.
    has_successor: bool,
    stay_ms: u64,
}

impl Labels {
    /// Compares the present labels in a directory, without any history.
    pub(crate) fn of(directory: Directory<'_>) -> Self {
        let mut labels = Self::default();
        labels.compare(directory);
        labels
    }

    fn compare(&mut self, directory: Directory<'_>) {
        let is_other =
            |(label, _): (&str, _)| self.first.get_or_insert_with(|| label.to_owned()) != label;
        self.differ = self.differ || contenders(directory, label_of).any(is_other);
        self.has_other_line = has_other_line(directory);
    }

    /// Returns what is known about the labels after one change of the lock. Returns `None` if the
    /// lock's recipe rules out several resources in one directory.
    pub(super) fn after(
        known: Option<&Self>,
        step: &LockStep<'_>,
        lessons: &mut Lessons,
    ) -> Option<Self> {
        step.lock
            .or(step.old_lock)
            .map_or(known.is_some(), |lock| lock.may_have_resources())
            .then_some(())?;
        let mut labels = known.cloned().unwrap_or_default();

        if let Some(directory) = step.directory {
            labels.compare(directory);
        }
        if let Some(ended) = step.released.first() {
            labels.last_stay_ms = ended.queued.millis_until(step.change.at);
        }
        if labels.differ && step.change.is_complete {
            labels.observe_order(step, lessons);
        }
        Some(labels)
    }

    /// Draws conclusions from the order in which contenders leave, and stores them in `lessons`.
    /// Repeated overtaking shows that the labels name resources. Many orderly handovers from one
    /// label to another show that all labels wait in one line.
    fn observe_order(&mut self, step: &LockStep<'_>, lessons: &mut Lessons) {
        let Some(own) = step
            .before
            .first()
            .map(|holder| label_of(holder.holder.name()))
        else {
            return;
        };
        let family = family_pattern(step.path);
        let at = step.change.at;

        if step.keeps_first_holder() {
            self.observe_overtakers(own, step);

            // Clients that time out behind a hung holder also leave before it. So overtaking is
            // ignored once all labels are known to wait in one line.
            let has_one_line = lessons.get(&family).is_some_and(|known| known.has_one_line);
            if !has_one_line && self.has_resource() {
                lessons.update(&family, at, |known| known.role = Some(Role::ResourceLocks));
            }
        } else if std::mem::take(&mut self.is_overtaken) {
            self.handovers = 0;
            lessons.update(&family, at, |known| known.has_one_line = false);
        } else if step
            .after
            .first()
            .is_some_and(|next| label_of(next.holder.name()) != own)
        {
            self.handovers = self.handovers.saturating_add(1);
            if self.handovers >= MIN_HANDOVERS {
                self.overtakers.clear();
                lessons.update(&family, at, |known| known.has_one_line = true);
            }
        }
    }

    /// Remembers the waiters that have just left, if their label differs from `own`, the label of
    /// the holder.
    fn observe_overtakers(&mut self, own: &str, step: &LockStep<'_>) {
        for waiter in ended_waiters(step.path, step.change)
            .iter()
            .take(MAX_OVERTAKERS)
        {
            let label = label_of(&waiter.name);
            let Some(session) = waiter.session.filter(|_| label != own) else {
                continue;
            };

            let mut others = step
                .directory
                .into_iter()
                .flat_map(|directory| contenders(directory, label_of));
            let has_successor =
                others.any(|(other, owner)| other == label && owner != Some(session));
            self.overtakers.push(Overtaker {
                label: label.to_owned(),
                session,
                has_successor,
                stay_ms: waiter.created.millis_until(step.change.at),
            });
            self.is_overtaken = true;
        }
        self.overtakers
            .drain(..self.overtakers.len().saturating_sub(MAX_OVERTAKERS));
    }

    /// Whether the label of the last overtaker names a resource. Under a label that names a client,
    /// one session follows another. Under a label that names a resource, several sessions wait at
    /// once, or alternate.
    fn has_resource(&self) -> bool {
        let Some(last) = self.overtakers.last().filter(|_| self.is_overtaken) else {
            return false;
        };
        let mut turns: Vec<&Overtaker> = self
            .overtakers
            .iter()
            .filter(|turn| turn.label == last.label)
            .collect();
        turns.dedup_by_key(|turn| turn.session);

        let has_returned = turns
            .iter()
            .filter(|turn| turn.session == last.session)
            .count()
            > 1;

        // The overtakers may have timed out instead of holding a lock of their own. That is likely
        // if most of them stayed about equally long, and clearly longer than the last holder needed
        // to wait and work.
        let is_like_last =
            |turn: &&&Overtaker| turn.stay_ms.abs_diff(last.stay_ms) <= last.stay_ms / 10;
        let may_be_timeouts = last.stay_ms
            >= MIN_WAIT_MS.max(self.last_stay_ms.saturating_mul(3) / 2)
            && turns.iter().filter(is_like_last).count() * 2 > turns.len();

        turns.len() >= MIN_TURNS && (has_returned || last.has_successor) && !may_be_timeouts
    }
}

fn has_other_line(directory: Directory<'_>) -> bool {
    let mut line = contenders(directory, |name| {
        sequence::split(name).map_or("", |(label, _)| label)
    });
    let Some((own, _)) = line.next() else {
        return false;
    };

    let mut first_sessions = BTreeMap::new();
    let mut is_shared = false;
    for (label, session) in line {
        if label == own {
            return false;
        }
        is_shared |= *first_sessions.entry(label).or_insert(session) != session;
    }
    is_shared
}

/// The labels and sessions of the first contenders.
fn contenders(
    directory: Directory<'_>,
    label_of: fn(&str) -> &str,
) -> impl Iterator<Item = (&str, Option<SessionId>)> {
    let members = directory.members(MemberKind::Sequential).into_iter();
    let first = members.flat_map(|members| members.ordered.iter().take(MAX_SCANNED));
    first.map(move |position| {
        let znode = directory.znode.child(&position.name);
        (
            label_of(&position.name),
            znode.and_then(|znode| znode.stat().owner()),
        )
    })
}
