//! Measures each wait and each hold from the changes of the contenders, for the statistics of their families.

use std::collections::{BTreeMap, HashMap};

use zooscope_model::{RecordedChanges, RecordedZnode, ZnodeChange, family_pattern};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use super::families::CountsByFamily;

/// The contenders whose arrival the console has seen.
#[derive(Debug, Default)]
pub(super) struct OpenTenures {
    /// By the contender's znode.
    contenders: HashMap<ZnodePath, OpenTenure>,
    /// When each request for a semaphore arrived, by lock, session and znode. It is removed when its client creates a lease.
    requests: BTreeMap<(ZnodePath, Option<SessionId>, ZnodePath), Timestamp>,
}

#[derive(Debug)]
struct OpenTenure {
    family: ZnodePath,
    /// The start of its wait, or of its hold.
    since: Timestamp,
    is_holding: bool,
}

/// A znode that has begun or ceased to contend for a lock.
struct Contender<'a> {
    path: &'a ZnodePath,
    lock: &'a ZnodePath,
    session: Option<SessionId>,
}

impl OpenTenures {
    /// Adds the waits and holds that these changes end to `counts`.
    pub(super) fn update(
        &mut self,
        changes: &RecordedChanges,
        at: Timestamp,
        counts: &mut CountsByFamily,
    ) {
        // A successor may have the same path.
        let departures = || changes.znodes.iter().filter_map(departure);
        for contender in departures() {
            self.end(contender.path, at, counts);
        }

        // A lease continues the wait of a request, which may come or go in the same revision.
        let arrivals = || changes.znodes.iter().filter_map(arrival);
        for request in arrivals().filter(Contender::is_request) {
            self.requests.insert(request.key(), at);
        }
        for contender in arrivals().filter(|contender| !contender.is_request()) {
            let tenure = OpenTenure {
                family: family_pattern(contender.lock),
                since: self.take_request(&contender).unwrap_or(at),
                is_holding: false,
            };
            self.contenders.insert(contender.path.clone(), tenure);
        }
        for request in departures().filter(Contender::is_request) {
            if let Some(since) = self.requests.remove(&request.key()) {
                let counts = counts.entry(family_pattern(request.lock)).or_default();
                counts.waited.add(since.millis_until(at));
            }
        }

        for path in &changes.acquired {
            let tenure = self.contenders.get_mut(path);
            if let Some(tenure) = tenure.filter(|tenure| !tenure.is_holding) {
                let counts = counts.entry(tenure.family.clone()).or_default();
                counts.waited.add(tenure.since.millis_until(at));
                tenure.since = at;
                tenure.is_holding = true;
            }
        }
    }

    fn end(&mut self, path: &ZnodePath, at: Timestamp, counts: &mut CountsByFamily) {
        let Some(tenure) = self.contenders.remove(path) else {
            return;
        };

        let counts = counts.entry(tenure.family).or_default();
        let histogram = match tenure.is_holding {
            true => &mut counts.held,
            false => &mut counts.waited,
        };
        histogram.add(tenure.since.millis_until(at));
    }

    /// When the client of a new lease began to wait.
    fn take_request(&mut self, lease: &Contender<'_>) -> Option<Timestamp> {
        if self.requests.is_empty() {
            return None;
        }

        let first = (lease.lock.clone(), lease.session, ZnodePath::root());
        let (key, _) = self.requests.range(first..).next()?;
        let is_own = key.0 == *lease.lock && key.1 == lease.session;

        let key = is_own.then(|| key.clone())?;
        self.requests.remove(&key)
    }
}

impl<'a> Contender<'a> {
    fn of(path: &'a ZnodePath, znode: &'a RecordedZnode) -> Option<Self> {
        Some(Self {
            path,
            lock: znode.lock.as_ref()?,
            session: znode.record.stat.owner(),
        })
    }

    fn is_request(&self) -> bool {
        is_semaphore_request(self.path, self.lock)
    }

    fn key(&self) -> (ZnodePath, Option<SessionId>, ZnodePath) {
        (self.lock.clone(), self.session, self.path.clone())
    }
}

fn is_same_znode(change: &ZnodeChange) -> bool {
    let creation = |znode: &RecordedZnode| znode.record.stat.creation();
    change.before.as_ref().map(creation) == change.after.as_ref().map(creation)
}

/// A znode whose lock is only recognised now has not arrived now.
fn arrival(change: &ZnodeChange) -> Option<Contender<'_>> {
    let znode = change.after.as_ref().filter(|_| !is_same_znode(change))?;
    Contender::of(&change.path, znode)
}

fn departure(change: &ZnodeChange) -> Option<Contender<'_>> {
    let has_lock = |znode: &RecordedZnode| znode.lock.is_some();
    let stays = is_same_znode(change) && change.after.as_ref().is_some_and(has_lock);

    let znode = change.before.as_ref().filter(|_| !stays)?;
    Contender::of(&change.path, znode)
}

/// A client of a semaphore queues in one directory before it creates its lease in another.
pub(super) fn is_semaphore_request(contender: &ZnodePath, lock: &ZnodePath) -> bool {
    let is_part = |parent: ZnodePath| parent != *lock && parent.name() != "leases";
    contender != lock && contender.parent().is_some_and(is_part)
}

#[cfg(test)]
mod tests {
    use zooscope_model::Record;

    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    /// Each step has a time, and words such as `+a` for an arrival, `-a` for an end and `!a` for an acquisition. Returns the longest
    /// wait and the longest hold, each with their number.
    fn measure(steps: &[(i64, &str)]) -> [(u64, u64); 2] {
        let znode = RecordedZnode {
            record: Record::default(),
            recipe: None,
            queue: None,
            lock: Some(path("/l-7")),
            held_since: None,
            stalled_since: None,
            timed_out: 0,
            name: None,
        };

        let mut tenures = OpenTenures::default();
        let mut counts = CountsByFamily::new();
        for (at, words) in steps {
            let mut changes = RecordedChanges::default();
            for (sign, name) in words.split(' ').map(|word| word.split_at(1)) {
                let path = path(&format!("/l-7/{name}"));
                match sign {
                    "!" => _ = changes.acquired.insert(path),
                    _ => changes.znodes.push(ZnodeChange {
                        path,
                        before: (sign == "-").then(|| znode.clone()),
                        after: (sign == "+").then(|| znode.clone()),
                    }),
                }
            }
            tenures.update(&changes, Timestamp(*at), &mut counts);
        }

        let counts = counts.remove(&path("/l-*")).unwrap_or_default();
        [counts.waited, counts.held].map(|histogram| {
            let longest = histogram.percentiles().map_or(0, |all| all.max_ms);
            (longest, histogram.count())
        })
    }

    #[test]
    fn waits_and_holds_count_when_they_end() {
        let steps = [(0, "+a !a +b +c"), (30, "-c"), (100, "-a !b"), (350, "-b")];
        assert_eq!(measure(&steps), [(100, 3), (250, 2)]);
    }

    #[test]
    fn holder_that_was_found_is_not_measured() {
        assert_eq!(measure(&[(0, "!a"), (100, "-a")]), [(0, 0), (0, 0)]);
    }

    #[test]
    fn request_and_lease_of_a_semaphore_are_one_wait() {
        let steps = [
            (0, "+locks/a"),
            (70, "+leases/a -locks/a"),
            (90, "!leases/a"),
            (100, "-leases/a"),
        ];
        assert_eq!(measure(&steps), [(90, 1), (10, 1)]);
    }
}
