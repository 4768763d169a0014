//! Remembers two facts about the clients of each family of hand-written locks, even after their
//! znodes are gone: whether all clients write the same name, and which sessions have held a
//! single-znode lock.

use zooscope_protocol::{Member, SessionId, ZnodePath, Zxid};

use super::LockStep;
use super::turns::{TurnEvent, has_turns};
use crate::learn::recent::RecentMap;
use crate::recognize::family_patterns::family_pattern;

/// The number of contenders that are compared when the console first sees a lock.
const MAX_COMPARED: usize = 4;
const MAX_SESSIONS: usize = 32;

/// What is known about the clients of hand-written locks. Both maps are keyed by the pattern of the
/// family. A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct LockClients {
    names: RecentMap<ZnodePath, CommonName, 2_000>,
    /// Whether any family has a shared name. Most clusters have none, and this flag saves them a
    /// lookup for each contender.
    has_shared_name: bool,
    last_holds: RecentMap<(SessionId, ZnodePath), LastHold, 5_000>,
}

/// The name that every contender of a family has written so far.
///
/// A name that several clients share does not tell them apart, so it is not shown as a client's
/// name. It counts as shared only for the contenders whose czxids lie between `shared_from` and
/// `until`. That way, a contender keeps its displayed name when the verdict changes.
#[derive(Debug, Clone, Default, PartialEq)]
struct CommonName {
    text: Option<String>,
    /// The last sessions that wrote the name. They are kept only while they could all be restarts
    /// of one client.
    sessions: Vec<SessionId>,
    /// The czxid of the first contender that was known to share the name with another client.
    shared_from: Option<Zxid>,
    /// The czxid of the first contender that wrote a different name.
    until: Option<Zxid>,
}

/// The last hold of a session at a lock of one znode.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LastHold {
    pub(crate) lock: ZnodePath,
    /// The text in the data of the znode.
    pub(crate) name: Option<String>,
}

impl LockClients {
    /// Whether a contender has written the same name as all other clients of its lock, such as a
    /// placeholder copied from a tutorial.
    pub(crate) fn shares_name(&self, lock: &ZnodePath, contender: &Member) -> bool {
        if !self.has_shared_name {
            return false;
        }

        self.names.get(&family_pattern(lock)).is_some_and(|name| {
            name.text == contender.identity
                && name.shared_from.is_some_and(|from| from <= contender.czxid)
                && name.until.is_none_or(|until| contender.czxid < until)
        })
    }

    /// Returns `None` if the session has not held this lock or one of its siblings.
    pub(crate) fn last_hold(&self, lock: &ZnodePath, session: SessionId) -> Option<&LastHold> {
        self.last_holds.get(&(session, family_pattern(lock)))
    }

    pub(super) fn observe(&mut self, step: &LockStep<'_>, events: &[TurnEvent]) {
        let Some((lock, directory)) = step.lock.zip(step.directory) else {
            return;
        };
        // The first scan finds every held lock at once. Those with a single contender are skipped,
        // because one name cannot be compared with anything.
        let count = lock.counts.held_by.saturating_add(lock.counts.waiter_count);
        let has_news = step.change.is_complete || count > 1;
        // Only hand-written locks are followed. If a library defines the data as a name, that name
        // must never depend on other znodes, which may be masked.
        let is_hand_written = lock.has_free_data() || !lock.rule.shows_waiters();
        if !has_news
            || !is_hand_written
            || !has_turns(lock.kind)
            || lock.recipe.application.is_some()
        {
            return;
        }

        let family = family_pattern(step.path);
        let newcomers = events.iter().filter_map(|event| match event {
            TurnEvent::WaitBegan(member) | TurnEvent::HoldBegan { holder: member, .. } => {
                Some(member.as_ref())
            }
            _ => None,
        });

        for holder in newcomers.clone().filter(|_| !lock.rule.shows_waiters()) {
            if let Some(session) = holder.session {
                let hold = LastHold {
                    lock: step.path.clone(),
                    name: holder.identity.clone(),
                };
                self.last_holds.renew((session, family.clone()), hold);
            }
        }

        let name = match self.names.get(&family) {
            Some(known) if known.until.is_some() => return,
            Some(known) => newcomers.fold(known.clone(), |name, member| name.with(member, step)),
            None => {
                let mut present = lock.rule.holders(&directory, MAX_COMPARED);
                present.extend(lock.rule.waiters(&directory, MAX_COMPARED));
                let Some(name) = CommonName::of(&present, step) else {
                    return;
                };
                name
            }
        };
        self.has_shared_name |= name.shared_from.is_some() && name.text.is_some();
        self.names.renew(family, name);
    }
}

impl CommonName {
    /// Returns `None` if the lock has no contenders.
    fn of(contenders: &[Member], step: &LockStep<'_>) -> Option<Self> {
        let start = Self {
            text: contenders.first()?.identity.clone(),
            ..Self::default()
        };
        let mut name = (contenders.iter()).fold(start, |name, member| name.with(member, step));

        // If the lock had no holder before, no client has been shown under this name yet. So the
        // name can count as shared from the very first contender.
        if step.before.is_empty() {
            name.shared_from = name
                .shared_from
                .filter(|_| name.until.is_none())
                .and(Some(Zxid(0)));
        }
        Some(name)
    }

    /// Adds a contender, and checks whether the name is now known to be shared. Two sessions are
    /// different clients if one queues behind the other, or if they alternate, because a restarted
    /// client never comes back with its old session.
    fn with(mut self, contender: &Member, step: &LockStep<'_>) -> Self {
        let Some(session) = contender.session.filter(|_| self.until.is_none()) else {
            return self;
        };
        if contender.identity != self.text {
            self.until = Some(contender.czxid);
            return self;
        }
        if self.shared_from.is_some() {
            return self;
        }

        let holder = step.after.first().and_then(|tenure| tenure.session);
        let is_latest = self.sessions.last() == Some(&session);
        if holder.is_some_and(|holder| holder != session)
            || !is_latest && self.sessions.contains(&session)
        {
            self.shared_from = Some(contender.czxid);
            self.sessions = Vec::new();
        } else if !is_latest {
            self.sessions.push(session);
            let surplus = self.sessions.len().saturating_sub(MAX_SESSIONS);
            self.sessions.drain(..surplus);
        }
        self
    }
}
