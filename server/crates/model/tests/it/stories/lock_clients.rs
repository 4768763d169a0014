//! Plays a story at kazoo locks. A client holds, pauses and asks again, so its requests fall when
//! the waiting rises.

use std::cell::RefCell;
use std::collections::BTreeMap;

use zooscope_model::explanation::explain_lock;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::wait_cause::{WaitCause, WaitCauseCode};

use super::console::look;
use super::truth::{Answer, Cause, Outcome, Story, Truth};
use super::world::{FOREVER, Task, Time, Timing, World, timestamp};
use crate::support::at;

/// This is the longest time between two ticks that the console does not treat as a gap.
const TICK_MS: i64 = 5_000;
const KEYS_PER_FAMILY: usize = 50;
const STALL: Time = Time::Near(12.0);

pub(super) struct LockStory {
    pub(super) name: &'static str,
    /// The lock or family to explain.
    pub(super) path: &'static str,
    pub(super) timing: Timing,
    pub(super) groups: Vec<Group>,
    /// The first hold after each of these seconds stalls, whichever client has it.
    pub(super) stalls: &'static [f64],
    /// The seconds that ZooKeeper needs for a write, usually and during the change.
    pub(super) write: [f64; 2],
    /// The clients that have always caused most of the waiting. It is no mistake to say so.
    pub(super) main_holders: &'static [&'static str],
    pub(super) truth: Truth<WaitCauseCode>,
}

/// Equal clients, which are called `NAME-1`, `NAME-2` and so on. A pair of times has the usual time
/// and that during the change.
pub(super) struct Group {
    pub(super) name: &'static str,
    pub(super) count: usize,
    pub(super) threads: usize,
    /// Each turn replaces a `*` by a random key.
    pub(super) lock: &'static str,
    /// The lock that the clients take inside the first one.
    pub(super) inner: Option<&'static str>,
    pub(super) hold: [Time; 2],
    pub(super) pause: [Time; 2],
    pub(super) timeout: f64,
    pub(super) presence: Presence,
}

/// When clients ask for their lock, relative to the change.
#[derive(Clone, Copy)]
pub(super) enum Presence {
    Always,
    UntilChange,
    FromChange,
    UntilRecovery,
    FromRecovery,
    /// The clients ask in the first second of the change.
    Once,
}

impl Story for LockStory {
    fn name(&self) -> String {
        format!("lock: {}", self.name)
    }

    fn play(&self, seed: u64) -> Outcome {
        let world = World::new(&self.timing, seed);
        let stalls = RefCell::new(self.stalls.to_vec());

        let mut sessions = BTreeMap::new();
        let mut tasks = Vec::<Task<'_>>::new();
        for group in &self.groups {
            for thread in 0..group.count * group.threads {
                let name = format!("{}-{}", group.name, thread % group.count + 1);
                let unused = sessions.len() as i64 + 1;
                let session = *sessions.entry(name.clone()).or_insert(unused);
                let client = self.take_turns(&world, group, name, session, &stalls);
                tasks.push(Box::pin(client));
            }
        }

        let first = world.zk.borrow().revision();
        let mut range = world.run(tasks, first, TICK_MS);
        let change = timestamp(world.change.start)..timestamp(world.change.end);
        for column in range.all_columns() {
            let is_changed = change.contains(&range.grid.start_of(column));
            let seconds = world.draw(Time::Tail(self.write[usize::from(is_changed)], 0.2));
            range.write_latency_us.push(Some((seconds * 1e6) as u64));
        }

        let explanation = look(&range, self.timing.shown_from(), |past, period| {
            explain_lock(past, &at(self.path), period)
        });
        let causes = explanation.iter().flat_map(|it| &it.causes);
        let answer = Answer {
            causes: causes.map(|cause| self.read(cause)).collect(),
            change: explanation.and_then(|it| it.change.map(|it| (it.since, it.until))),
        };
        self.truth.judge(&answer, change.start)
    }
}

impl LockStory {
    async fn take_turns(
        &self,
        world: &World,
        group: &Group,
        name: String,
        session: i64,
        stalls: &RefCell<Vec<f64>>,
    ) {
        let change = &world.change;
        let (start, stop) = match group.presence {
            Presence::Always => (0.0, FOREVER),
            Presence::UntilChange => (0.0, change.start),
            Presence::FromChange => (change.start, FOREVER),
            Presence::UntilRecovery => (0.0, change.end),
            Presence::FromRecovery => (change.end, FOREVER),
            Presence::Once => (change.start, change.start + 1.0),
        };
        let client = (name.as_str(), session);
        let write = || self.write[usize::from(world.is_changed())];

        // A client that is there from the start has no reason to ask in the first second.
        let delay = match group.presence {
            Presence::Always => world.chance() * world.draw_now(group.pause),
            _ => 0.9 * world.chance(),
        };
        world.sleep(start + delay).await;

        while world.now() < stop {
            let work = async {
                let is_due = |at: &mut f64| *at <= world.now();
                let stall = stalls.borrow_mut().extract_if(.., is_due).next();
                let hold = world.draw_now(stall.map_or(group.hold, |_| [STALL; 2]));
                world.sleep(hold + write()).await;
            };
            let turn = async {
                match group.inner {
                    Some(inner) => {
                        world.sleep(write()).await;
                        world.with_lock(inner, client, FOREVER, work).await;
                    }
                    None => work.await,
                }
            };

            let key = world.index(KEYS_PER_FAMILY).to_string();
            let lock = group.lock.replace('*', &key);
            world.with_lock(&lock, client, group.timeout, turn).await;
            world.sleep(world.draw_now(group.pause) + write()).await;
        }
    }

    fn read(&self, statement: &Statement<WaitCause>) -> Cause<WaitCauseCode> {
        let cause = statement.fact().unwrap();
        let clients = cause.clients().into_iter();
        let mut clients = Vec::from_iter(clients.filter_map(|client| client.name.clone()));
        if let WaitCause::MainHolder { .. } = cause {
            clients.retain(|client| !self.main_holders.contains(&client.as_str()));
        }

        let lock = match cause {
            WaitCause::HotKey { key, .. } => serde_json::json!(key).as_str().map(str::to_owned),
            WaitCause::NestedLock { lock, .. } => lock.0.as_ref().map(ToString::to_string),
            _ => None,
        };
        Cause {
            code: statement.code(),
            clients,
            others: Vec::from_iter(lock),
            sentence: statement.to_string(),
        }
    }
}
