//! Items that are moved together keep their bytes and their order.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use zooscope_model::{Revision, plan_batch, views};
use zooscope_protocol::action::{Batch, DeadLetter};
use zooscope_protocol::{
    Action, DeadLetterOrigin, Item, RefusalCode, Step, Target, Timestamp, ZnodePath,
};

use crate::support::{at, codes, framed, try_plan};
use crate::test_tree::TestTree;

const QUEUE: &str = "/app/q";
const LETTERS: &str = "/app/q-dead-letter";

#[derive(Debug, Clone, Copy)]
enum Recipe {
    Kazoo,
    KazooLocking,
    Curator,
    CuratorPriority,
    CuratorDelay,
    CuratorId,
    Simple,
    TaskFlow,
}

impl Recipe {
    /// The path of an item without its number. `key` chooses its priority, due time or id.
    fn prefix(self, key: u8) -> String {
        let name = match self {
            Self::Kazoo => format!("entry-{key:03}-"),
            Self::KazooLocking => format!("entries/entry-{key:03}-"),
            Self::Curator => "queue-".to_owned(),
            Self::CuratorPriority => {
                let priority = i32::from(key) - 2;
                format!("queue-{}{priority:08X}", u8::from(priority >= 0))
            }
            Self::CuratorDelay => format!("queue-|{:08X}|", 1_700_000_000_000 + i64::from(key)),
            Self::CuratorId if key == 0 => "queue-|order|".to_owned(),
            Self::CuratorId => format!("queue-|{key:08X}|"),
            Self::Simple => "qn-".to_owned(),
            Self::TaskFlow => "job".to_owned(),
        };
        format!("{QUEUE}/{name}")
    }

    fn data(self, index: usize) -> Vec<u8> {
        let json = format!(r#"{{"uuid": "{index}"}}"#).into_bytes();
        match self {
            Self::Kazoo | Self::KazooLocking | Self::Simple | Self::TaskFlow => json,
            _ => framed(&json),
        }
    }
}

/// A tree on which plans are executed, and the console's revision of it.
struct Cluster {
    zk: TestTree,
    now: Revision,
}

impl Cluster {
    /// Each item has its key, and whether it shares the transaction of the item before it.
    fn with_items(recipe: Recipe, items: &[(u8, bool)]) -> Self {
        let mut zk = TestTree::default();
        zk.dir(QUEUE);
        if matches!(recipe, Recipe::KazooLocking) {
            zk.dir("/app/q/entries");
            zk.dir("/app/q/taken");
        }

        for (index, (key, shares_transaction)) in items.iter().enumerate() {
            zk.zxid -= i64::from(*shares_transaction);
            create_numbered(&mut zk, &at(&recipe.prefix(*key)), &recipe.data(index));
        }

        let now = zk.revision();
        Self { zk, now }
    }

    fn items(&self, directory: &str) -> Vec<Item> {
        views::items(&self.now, &at(directory), 0, usize::MAX).unwrap_or_default()
    }

    fn data(&self, path: &ZnodePath) -> Vec<u8> {
        self.zk.tree.get(path).unwrap().data().to_vec()
    }

    fn contents(&self, directory: &str) -> Vec<Vec<u8>> {
        let items = self.items(directory);
        items.iter().map(|item| self.data(&item.path)).collect()
    }

    /// Applies an action to all items of a directory, as a job does.
    fn run_job(&mut self, directory: &str, batch_size: usize, action: fn(Target) -> Action) {
        for batch in self.items(directory).chunks(batch_size) {
            let actions = batch.iter().map(Target::from).map(action).collect();
            let plan = plan_batch(&self.now, "salt", actions).unwrap();

            let before = self.zk.clone();
            for step in &plan.work.steps {
                self.apply(step, &before);
                // The mirror may show a letter before its origin.
                self.now = self.zk.after(&self.now);
            }
        }
    }

    fn apply(&mut self, step: &Step, before: &TestTree) {
        match step {
            Step::TryLock { path } => assert!(self.zk.tree.get(path).is_none(), "{path} exists"),
            Step::CreateDirectory { path, .. } => {
                if self.zk.tree.get(path).is_none() {
                    self.zk.dir(path.as_str());
                }
            }
            Step::Delete { path, .. } => self.zk.delete(path.as_str()),
            Step::Rename { from, path } => {
                let data = self.data(from);
                self.zk.delete(from.as_str());
                self.zk.create(path.as_str(), 0, &data);
            }
            Step::Move { from, prefix } => {
                let data = self.data(from);
                self.zk.delete(from.as_str());
                create_numbered(&mut self.zk, prefix, &data);
            }
            Step::CreateOrigin {
                path,
                of,
                queue,
                prefix,
            } => {
                let stat = before.tree.get(of).unwrap().stat();
                let origin = DeadLetterOrigin {
                    queue: queue.clone(),
                    origin: of.clone(),
                    prefix: prefix.clone(),
                    czxid: stat.czxid,
                    created: stat.ctime,
                    at: Timestamp(1),
                    by: "ann".into(),
                    reason: "a test".into(),
                    audit_id: "00".into(),
                };
                self.zk
                    .create(path.as_str(), 0, &serde_json::to_vec(&origin).unwrap());
            }
            other => panic!("unexpected step {other:?}"),
        }
    }
}

fn create_numbered(zk: &mut TestTree, prefix: &ZnodePath, data: &[u8]) {
    let directory = zk.tree.get(&prefix.parent().unwrap()).unwrap();
    let number = directory.stat().children_created();
    zk.create(&format!("{prefix}{number:010}"), 0, data);
}

fn dead_letter(target: Target) -> Action {
    Action::DeadLetter(DeadLetter { target, to: None })
}

fn recipe() -> impl Strategy<Value = Recipe> {
    select(vec![
        Recipe::Kazoo,
        Recipe::KazooLocking,
        Recipe::Curator,
        Recipe::CuratorPriority,
        Recipe::CuratorDelay,
        Recipe::CuratorId,
        Recipe::Simple,
        Recipe::TaskFlow,
    ])
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(64)
    })]

    #[test]
    fn round_trip_keeps_bytes_and_order(
        recipe in recipe(),
        mut items in vec((0..5_u8, any::<bool>()), 0..20),
        batch_size in 1..8_usize,
    ) {
        // An id queue is known only by an id that cannot be a time.
        items.insert(0, (0, false));
        let mut cluster = Cluster::with_items(recipe, &items);
        let contents = cluster.contents(QUEUE);
        prop_assert_eq!(contents.len(), items.len());

        cluster.run_job(QUEUE, batch_size, dead_letter);
        prop_assert_eq!(&cluster.contents(LETTERS), &contents);

        let letters = cluster.items(LETTERS);
        prop_assert!(letters.is_sorted_by(|a, b| a.order(b).is_lt()));
        let rest = views::items_after(&cluster.now, &at(LETTERS), Some(&letters[0].name), 99);
        prop_assert_eq!(&rest.unwrap()[..], &letters[1..]);

        cluster.run_job(LETTERS, batch_size, Action::Replay);
        prop_assert_eq!(&cluster.contents(QUEUE), &contents);

        cluster.run_job(QUEUE, batch_size, |target| Action::Requeue(target.into()));
        prop_assert_eq!(&cluster.contents(QUEUE), &contents);
    }
}

#[test]
fn letters_keep_their_order_when_numbers_restart() {
    let mut cluster = Cluster::with_items(Recipe::Simple, &[(0, false), (0, true)]);
    cluster.run_job(QUEUE, 9, dead_letter);

    cluster.zk.delete(QUEUE);
    cluster
        .zk
        .create("/app/q/qn-0000000000", 0, &Recipe::Simple.data(2));
    cluster.now = cluster.zk.after(&cluster.now);
    cluster.run_job(QUEUE, 9, dead_letter);

    let expected = [0, 1, 2].map(|index| Recipe::Simple.data(index));
    assert_eq!(cluster.contents(LETTERS), expected);
}

#[test]
fn page_after_a_deleted_letter_misses_no_letter() {
    let mut cluster = Cluster::with_items(Recipe::Curator, &[(0, false); 3]);
    cluster.run_job(QUEUE, 9, dead_letter);
    let letters = cluster.items(LETTERS);

    cluster.zk.delete(letters[0].path.as_str());
    let now = cluster.zk.after(&cluster.now);

    let rest = views::items_after(&now, &at(LETTERS), Some(&letters[0].name), 9);
    assert_eq!(rest.unwrap(), letters[1..]);
}

#[test]
fn taskflow_job_is_locked_with_its_claim() {
    let mut cluster = Cluster::with_items(Recipe::TaskFlow, &[(0, false); 2]);
    cluster.zk.ephemeral("/app/q/job0000000000.lock", 7);
    cluster.now = cluster.zk.after(&cluster.now);
    let jobs = cluster.items(QUEUE);

    let actions: [fn(Target) -> Action; 2] = [dead_letter, Action::Delete];
    for action in actions {
        let plan = |job: &Item| try_plan(&cluster.now, &action(job.into()));
        assert_eq!(plan(&jobs[0]), Err(RefusalCode::Taken));

        let path = at("/app/q/job0000000001.lock");
        assert_eq!(
            plan(&jobs[1]).unwrap().work.steps[0],
            Step::TryLock { path }
        );
    }
}

#[test]
fn only_a_job_may_plan_a_long_batch() {
    let cluster = Cluster::with_items(Recipe::Kazoo, &[(0, false); Batch::MAX_ACTIONS + 1]);
    let items = cluster.items(QUEUE);
    let actions: Vec<_> = items.iter().map(Target::from).map(dead_letter).collect();

    let plan = plan_batch(&cluster.now, "salt", actions.clone()).unwrap();
    assert_eq!(plan.work.steps.len(), 1 + 2 * items.len());
    assert_eq!(
        try_plan(&cluster.now, &Action::Batch(Batch { actions })),
        Err(RefusalCode::BadRequest)
    );
}

#[test]
fn batch_warns_if_it_moves_more_than_a_megabyte() {
    let mut cluster = Cluster::with_items(Recipe::Kazoo, &[]);
    for _ in 0..3 {
        create_numbered(&mut cluster.zk, &at("/app/q/entry-100-"), &vec![0; 400_000]);
    }
    cluster.now = cluster.zk.after(&cluster.now);
    let items = cluster.items(QUEUE);

    let warns = |count: usize, action: fn(Target) -> Action| {
        let targets = items[..count].iter().map(Target::from);
        let actions = targets.map(action).collect();
        let plan = try_plan(&cluster.now, &Action::Batch(Batch { actions })).unwrap();
        codes(&plan.warnings).contains(&"large_batch")
    };

    assert!(warns(3, dead_letter));
    assert!(!warns(2, dead_letter));
    assert!(!warns(3, Action::Delete), "a deletion sends no data");
}
