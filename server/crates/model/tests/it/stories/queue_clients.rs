//! Plays a story at a kazoo queue, whose consumers are 75 % busy until a fault begins.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::json;
use zooscope_model::explanation::assess_queue;
use zooscope_model::sums::SumsRange;
use zooscope_model::{Input, Revision};
use zooscope_protocol::Declaration;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::backlog_cause::{BacklogCause, BacklogCauseCode};

use super::console::look;
use super::truth::{Answer, Cause, Outcome, Story, Truth};
use super::world::{FOREVER, Task, Time, Timing, World, timestamp};
use crate::support::{at, declarations};

const QUEUE: &str = "/jobs/emails";
const ENTRIES: &str = "/jobs/emails/entries";
const CLAIMS: &str = "/jobs/emails/taken";
pub(super) const LOCK: &str = "/locks/ledger";
const TICK_MS: i64 = 1_000;

const TYPES: [&str; 5] = ["create", "update", "delete", "sync", "rebuild"];
const TENANTS: [&str; 8] = [
    "acme", "globex", "hooli", "initech", "stark", "umbrella", "wayne", "wonka",
];
const BUSY: f64 = 0.75;
const WORK_SIGMA: f64 = 0.8;
const URGENT: u32 = 10;
const BULK: u32 = 200;
const URGENT_SHARE: f64 = 0.7;
const LISTING_PER_ITEM: f64 = 0.000_3;
const SESSION_TIMEOUT: f64 = 30.0;
const ROUND_TRIP: Time = Time::Between(0.003, 0.01);

pub(super) struct QueueStory {
    pub(super) name: &'static str,
    /// Whether the recipe is kazoo's `LockingQueue`. Otherwise it is kazoo's `Queue`.
    pub(super) has_claims: bool,
    /// Whether a setting names the fields `type` and `tenant`.
    pub(super) has_fields: bool,
    pub(super) consumers: i64,
    pub(super) per_second: f64,
    pub(super) timing: Timing,
    pub(super) fault: Fault,
    /// The time at which the producer and all consumers stop.
    pub(super) shutdown: f64,
    pub(super) truth: Truth<BacklogCauseCode>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Fault {
    None,
    /// This tenant triples the arrivals.
    Flood(&'static str),
    /// A hundred items arrive at once.
    Burst,
    /// Three consumers leave.
    LostConsumers,
    /// This many consumers die, and their claims stay until their sessions expire.
    Crash(i64),
    /// This consumer takes eight times as long.
    SlowConsumer(&'static str),
    /// All consumers take 2.2 times as long.
    AllSlow,
    /// The items of this type take six times as long.
    SlowType(&'static str),
    /// The items of this tenant fail seven times, each after half of the work.
    Retries(&'static str),
    /// Urgent items fill 98 % of the consumers' time.
    Starvation,
    /// A batch job keeps taking the lock that the consumers need for each item.
    Lock,
    /// An import adds thousands of items, and consumers list them all before each claim, as kazoo
    /// does.
    ListingBeforeClaim,
    /// The same import happens, but consumers list the items while they have a claim.
    ListingInAttempt,
}

struct Item {
    kind: &'static str,
    tenant: &'static str,
    attempts: u32,
}

/// One run of a story.
struct Service<'a> {
    story: &'a QueueStory,
    world: World,
    /// The items that are not taken, by their paths, which sort them as consumers do.
    waiting: RefCell<BTreeMap<String, Item>>,
    /// The tasks of the consumers that watch for an item.
    idle: RefCell<Vec<usize>>,
    measured: RefCell<Measured>,
}

/// What the clients have measured since their behaviour last changed.
#[derive(Default)]
struct Measured {
    since: f64,
    added: f64,
    done: f64,
    work: f64,
}

impl Story for QueueStory {
    fn name(&self) -> String {
        let recipe = if self.has_claims { "" } else { "plain " };
        format!("{recipe}queue: {}", self.name)
    }

    fn play(&self, seed: u64) -> Outcome {
        let service = Service::new(self, seed);

        // The store reads queues without the sums of locks.
        let mut range = service.run();
        range.places.clear();
        range.columns.clear();
        assert!(range.queues.contains_key(&at(QUEUE)), "{range:?}");

        let assessment = look(&range, range.grid.from, |past, period| {
            assess_queue(past, &at(QUEUE), period)
        });
        let explanation = assessment.explanation;
        let causes = explanation.iter().flat_map(|it| &it.causes);
        let answer = Answer {
            causes: causes.map(read).collect(),
            change: explanation.and_then(|it| it.change.map(|it| (it.since, it.until))),
        };
        let began = timestamp(service.world.change.start);
        let mut outcome = self.truth.judge(&answer, began);

        if let Some(needs) = assessment.needs.filter(|_| self.shutdown == FOREVER) {
            let ratio = needs.consumers_needed / service.consumers_needed();
            outcome.is_need_near = Some((0.8..=1.2).contains(&ratio));

            if !self.has_claims || self.fault == Fault::Lock || self.fault.is_listing() {
                (outcome.mistake).get_or_insert_with(|| "needs are given".to_owned());
            } else if !(0.5..=1.5).contains(&ratio) {
                (outcome.mistake).get_or_insert_with(|| "needs are far off".to_owned());
            }
        }
        outcome
    }
}

impl<'a> Service<'a> {
    fn new(story: &'a QueueStory, seed: u64) -> Self {
        Self {
            story,
            world: World::new(&story.timing, seed),
            waiting: RefCell::default(),
            idle: RefCell::default(),
            measured: RefCell::default(),
        }
    }

    fn run(&self) -> SumsRange {
        let mut tasks: Vec<Task<'_>> = vec![
            Box::pin(self.produce()),
            Box::pin(self.cause_fault()),
            Box::pin(self.restart_measuring()),
        ];
        for session in 1..=self.story.consumers {
            tasks.push(Box::pin(self.consume(session)));
        }
        self.world.run(tasks, self.first_revision(), TICK_MS)
    }
}

impl Fault {
    fn is_listing(self) -> bool {
        matches!(self, Self::ListingBeforeClaim | Self::ListingInAttempt)
    }
}

fn setting_with_fields() -> Declaration {
    let setting = json!({"name": "emails", "path": QUEUE, "fields": ["type", "tenant"]});
    serde_json::from_value(setting).unwrap()
}

fn read(statement: &Statement<BacklogCause>) -> Cause<BacklogCauseCode> {
    let cause = statement.fact().unwrap();
    let clients = match cause {
        BacklogCause::SlowConsumers { consumers, .. } => consumers.as_slice(),
        _ => &[],
    };
    let others = match cause {
        BacklogCause::LockWaits { lock, .. } => lock.0.iter().map(ToString::to_string).collect(),
        BacklogCause::Starvation { priority, .. } => vec![priority.to_string()],
        _ => cause.values().map_or(Vec::new(), |it| it.values.clone()),
    };

    Cause {
        code: statement.code(),
        clients: clients.iter().filter_map(|it| it.name.clone()).collect(),
        others,
        sentence: statement.to_string(),
    }
}

impl Service<'_> {
    fn first_revision(&self) -> Revision {
        let mut zk = self.world.zk.borrow_mut();
        zk.dir(QUEUE);
        if self.story.has_claims {
            zk.dir(CLAIMS);
            zk.dir(ENTRIES);
        }

        let settings = declarations(self.story.has_fields.then(setting_with_fields));
        zk.revision().apply(Input::Declarations(settings), zk.now())
    }

    fn active_fault(&self) -> Fault {
        match self.world.is_changed() {
            true => self.story.fault,
            false => Fault::None,
        }
    }

    /// Returns the number of consumers that would keep the depth level if they were always busy.
    fn consumers_needed(&self) -> f64 {
        let measured = self.measured.borrow();
        let work = match measured.done {
            0.0 => BUSY * self.story.consumers as f64 / self.story.per_second,
            done => measured.work / done,
        };
        measured.added / (self.story.timing.end - measured.since) * work
    }

    /// Waits a second after each change, so that a burst does not count as a rate.
    async fn restart_measuring(&self) {
        let world = &self.world;
        if self.story.fault == Fault::None {
            return;
        }

        for since in [world.change.start + 1.0, world.change.end + 1.0] {
            world.sleep(since - world.now()).await;
            self.measured.replace(Measured {
                since,
                ..Measured::default()
            });
        }
    }

    async fn produce(&self) {
        while self.world.now() < self.story.shutdown {
            self.wait_for_arrival(1.0).await;
            self.add(None, None);
        }
    }

    /// `factor` multiplies the usual rate.
    async fn wait_for_arrival(&self, factor: f64) {
        let interval = Time::Poisson(1.0 / (factor * self.story.per_second));
        self.world.sleep(self.world.draw(interval)).await;
    }

    /// Plays the additional producer or the batch job that some faults have.
    async fn cause_fault(&self) {
        let world = &self.world;
        world.sleep(world.change.start + 0.001).await;

        loop {
            match self.active_fault() {
                Fault::Flood(tenant) => {
                    self.wait_for_arrival(2.0).await;
                    self.add(Some(tenant), None);
                }
                Fault::Starvation => {
                    self.wait_for_arrival(0.98 / BUSY - URGENT_SHARE).await;
                    self.add(None, Some(URGENT));
                }
                Fault::Burst => return (0..100).for_each(|_| self.add(None, None)),
                fault if fault.is_listing() => {
                    (0..100).for_each(|_| self.add(None, None));
                    world.sleep(15.0).await;
                }
                Fault::Lock => {
                    let batch = ("ledger-reconcile", 100);
                    (world.with_lock(LOCK, batch, FOREVER, world.sleep(20.0))).await;
                    world.sleep(world.draw(ROUND_TRIP)).await;
                }
                _ => return,
            }
        }
    }

    fn add(&self, tenant: Option<&'static str>, priority: Option<u32>) {
        let world = &self.world;
        let priority = priority.unwrap_or_else(|| match self.story.fault {
            Fault::Starvation if world.chance() < URGENT_SHARE => URGENT,
            Fault::Starvation => BULK,
            _ => 100,
        });
        let kind = TYPES[world.index(TYPES.len())];
        let tenant = tenant.unwrap_or(TENANTS[world.index(TENANTS.len())]);

        let id = world.zk.borrow().zxid;
        let data = format!(r#"{{"id": {id}, "type": "{kind}", "tenant": "{tenant}"}}"#);
        let directory = match self.story.has_claims {
            true => ENTRIES,
            false => QUEUE,
        };
        let path = world.append(directory, &format!("entry-{priority:03}-"), 0, &data);

        self.measured.borrow_mut().added += 1.0;
        let item = Item {
            kind,
            tenant,
            attempts: 0,
        };
        self.offer(path, item);
    }

    /// The idle consumers race for the item.
    fn offer(&self, path: String, item: Item) {
        self.waiting.borrow_mut().insert(path, item);
        for consumer in self.idle.take() {
            self.world.wake(consumer, self.world.draw(ROUND_TRIP));
        }
    }

    fn has_left(&self, session: i64) -> bool {
        match self.active_fault() {
            Fault::LostConsumers => session <= 3,
            Fault::Crash(count) => session <= count,
            _ => self.world.now() >= self.story.shutdown,
        }
    }

    async fn consume(&self, session: i64) {
        let world = &self.world;
        let name = format!("worker-{session}");

        while !self.has_left(session) {
            self.list_if(Fault::ListingBeforeClaim).await;

            let next = self.waiting.borrow_mut().pop_first();
            match next {
                Some((path, item)) => self.attempt((&name, session), path, item).await,
                None if self.story.has_claims => {
                    self.idle.borrow_mut().push(world.running_task());
                    world.sleep(FOREVER).await;
                }
                None => world.sleep(1.0).await,
            }
        }
    }

    async fn attempt(&self, (name, session): (&str, i64), path: String, mut item: Item) {
        let world = &self.world;
        let began = world.now();
        let claim = (self.story.has_claims).then(|| path.replace(ENTRIES, CLAIMS));
        match &claim {
            Some(claim) => (world.zk.borrow_mut()).create(claim, session, name.as_bytes()),
            None => world.zk.borrow_mut().delete(&path),
        }

        item.attempts += 1;
        let mut fails = self.active_fault() == Fault::Retries(item.tenant) && item.attempts <= 7;
        let factor = match self.active_fault() {
            Fault::SlowConsumer(consumer) if consumer == name => 8.0,
            Fault::SlowType(kind) if kind == item.kind => 6.0,
            Fault::AllSlow => 2.2,
            _ if fails => 0.5,
            _ => 1.0,
        };
        let mean = factor * BUSY * self.story.consumers as f64 / self.story.per_second;
        let median = mean * (-WORK_SIGMA * WORK_SIGMA / 2.0).exp();

        if self.story.fault == Fault::Lock {
            (world.with_lock(LOCK, (name, session), FOREVER, world.sleep(0.5))).await;
        }
        self.list_if(Fault::ListingInAttempt).await;
        let work = world.draw(Time::Tail(median, WORK_SIGMA));
        let until_crash = world.change.start - world.now();
        if matches!(self.story.fault, Fault::Crash(count) if session <= count && work > until_crash)
        {
            world.sleep(until_crash + SESSION_TIMEOUT).await;
            fails = true;
        } else {
            world.sleep(work).await;
            self.measured.borrow_mut().work += world.now() - began;
            self.measured.borrow_mut().done += f64::from(!fails);
        }
        let Some(claim) = claim else { return };

        world.zk.borrow_mut().delete(&claim);
        if fails {
            self.offer(path, item);
            world.sleep(world.draw(ROUND_TRIP)).await;
        } else {
            world.zk.borrow_mut().delete(&path);
        }
    }

    async fn list_if(&self, fault: Fault) {
        let seconds = self.waiting.borrow().len() as f64 * LISTING_PER_ITEM;

        // A shorter listing would hardly change the sums, but it would cost a revision.
        if self.story.fault == fault && seconds > 0.02 {
            self.world.sleep(self.world.draw(Time::Near(seconds))).await;
        }
    }
}

#[test]
fn large_fleet_that_starts_at_once_keeps_its_names() {
    let story = QueueStory {
        name: "large fleet",
        has_claims: true,
        has_fields: false,
        consumers: 50,
        per_second: 1.0,
        timing: Timing::new(1.0..2.0, 120.0),
        fault: Fault::Burst,
        shutdown: FOREVER,
        truth: Truth::calm(),
    };
    let range = Service::new(&story, 1).run();

    let (mut named, mut all) = (0, 0);
    for cell in range.queue_cells(&at(QUEUE)) {
        let consumers = cell.sums.details.iter().flat_map(|it| &it.consumers);
        let workers = consumers.filter(|(name, _)| name.starts_with("worker-"));
        named += workers.map(|(_, sums)| sums.count).sum::<u64>();
        all += cell.sums.attempts.map_or(0, |it| it.count);
    }
    assert!(all > 100, "{all}");
    assert_eq!(named, all);
}
