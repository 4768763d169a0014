//! Tests that every promised undo restores the identical tree. The trees, the console's
//! permissions, and the sequences of actions and undos are random. `ZOOSCOPE_UNDO_ROUNDS` sets the
//! number of trees.

use std::collections::BTreeMap;
use std::path::Path;

use harness::console::CLUSTER;
use harness::exact_tree::{
    ALL, ExactTree, ExactZnode, OWNER, TreeClient, anyone, assert_continues, assert_identical,
    digest_entry, exact_tree,
};
use harness::operation::Review;
use harness::random::Random;
use harness::wait::env_count;
use harness::zookeeper::{self, Options, long_session_options};
use harness::{Console, Fixture, TIMEOUT, print_line, write_private_file};
use serde_json::Value;
use zooscope_protocol::action::{SetAcl, SetData, WarningCode};
use zooscope_protocol::{AclEntry, Action, ActionKind, Bytes, RefusalCode, Target};

/// The console's two ZooKeeper logins, as `USER:PASSWORD`. It reads as `MIRROR`, and executes
/// actions as `ACTOR`.
const MIRROR: &str = "mirror:reads";
const ACTOR: &str = "actor:writes";
const READ: u32 = 1;
const CREATE_AND_DELETE: u32 = 4 | 8;
const ADMIN: u32 = 16;
const STEPS_PER_ROUND: usize = 8;
/// The highest value to which the console raises the sequence counter of a restored znode.
const MAX_COUNTER: u32 = 100_000;
/// The largest data of a znode. Together with its path, it nearly fills a request to ZooKeeper.
const MAX_DATA_BYTES: usize = 1_048_500;
/// Data up to this size always leaves room for the rest of a transaction.
const RESTORABLE_BYTES: usize = 1_046_000;

/// The permissions of the console in the ACLs of one round.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Rights {
    Full,
    /// A third of the znodes grant the console a random set of permissions.
    Random,
}

/// An executed action whose undo was promised.
#[derive(Debug)]
struct Promise {
    kind: ActionKind,
    what: String,
    undo: Value,
    before: ExactTree,
    deleted: Vec<String>,
    counters_restart: bool,
}

#[derive(Debug)]
struct Campaign {
    console: Console,
    trees: TreeClient,
    random: Random,
    rights: Rights,
    root: String,
    /// The tree at `root`, as kazoo has read it after the last step.
    current: ExactTree,
    promises: Vec<Promise>,
    undone: BTreeMap<String, u32>,
    not_promised: u32,
    refused: u32,
}

impl Campaign {
    fn random_data(&mut self, max_bytes: usize) -> Vec<u8> {
        let size = match self.random.pick(0..30) {
            0 => max_bytes - self.random.pick(0..4_000),
            1 | 2 => self.random.pick(100_000..700_000),
            // These sizes are close to the 4,096 bytes that the mirror keeps of each znode's data.
            3..6 => self.random.pick(4_094..4_100),
            6..11 => 0,
            _ => self.random.pick(1..200),
        };

        let pattern: Vec<u8> = (0..61).map(|_| self.random.pick(0..256) as u8).collect();
        let mut data = pattern.repeat(size / pattern.len() + 1);
        data.truncate(size);
        data
    }

    /// Returns a random ACL in which the test's own client keeps all permissions, and the mirror
    /// can always read.
    fn random_acl(&mut self) -> Vec<AclEntry> {
        if self.random.one_in(4) {
            return vec![anyone(ALL)];
        }

        let is_restricted = self.rights == Rights::Random && self.random.one_in(3);
        let permissions = if is_restricted {
            self.random.pick(1..32) as u32
        } else {
            ALL
        };

        // Without ADMIN, ZooKeeper hides the hashes of passwords.
        let admin = if self.random.one_in(2) { ADMIN } else { 0 };
        let mut acl = vec![
            digest_entry(OWNER, ALL),
            digest_entry(MIRROR, READ | admin),
            digest_entry(ACTOR, permissions),
        ];
        for number in 0..self.random.pick(0..4) {
            let permissions = self.random.pick(1..32) as u32;
            acl.push(digest_entry(&format!("user{number}:x"), permissions));
        }

        acl
    }

    fn random_tree(&mut self) -> ExactTree {
        const NAMES: [&str; 6] = ["a", "b-", "名前", " both ends ", "%2F\"", "job-000000000"];

        let mut names = vec![String::new(), "/top".to_owned()];
        for number in 0..self.random.pick(4..14) {
            let parent = &names[self.random.pick(1..names.len())];
            let name = NAMES[self.random.pick(0..NAMES.len())];
            names.push(format!("{parent}/{number}{name}"));
        }

        let znodes = names.into_iter().map(|name| {
            let znode = if self.random.one_in(5) {
                ExactZnode::null()
            } else {
                ExactZnode::new(self.random_data(MAX_DATA_BYTES - name.len()))
            };
            let counter = match self.random.pick(0..40) {
                0 => self.random.pick(1_000..8_000),
                1..14 => self.random.pick(1..60),
                _ => 0,
            };

            let znode = znode.with_acl(self.random_acl());
            (name, znode.with_counter(counter as u32))
        });
        znodes.collect()
    }

    /// Returns a random action on the tree, or `None` if only the root is left.
    async fn random_action(&mut self) -> Option<Action> {
        let names: Vec<&String> = self.current.keys().skip(1).collect();
        if names.is_empty() {
            return None;
        }

        let name = names[self.random.pick(0..names.len())];
        let path = format!("{}{name}", self.root);
        let node = self.console.wait_for_znode(&path).await;
        let target = Target {
            path: node.path,
            czxid: node.stat.czxid,
            version: node.stat.version,
            session: None,
        };

        Some(match self.random.pick(0..4) {
            0 => {
                let data = Bytes(self.random_data(SetData::DEFAULT_MAX_DATA));
                Action::SetData(SetData { target, data })
            }
            1 => Action::SetAcl(SetAcl {
                target,
                acl_version: node.stat.aversion,
                acl: self.random_acl(),
            }),
            2 if node.stat.num_children == 0 => Action::Delete(target),
            _ => Action::DeleteTree(target),
        })
    }

    /// Returns whether every plan must promise an undo: the console has all permissions, and no
    /// data is too large to restore.
    fn must_promise(&self) -> bool {
        let fits = |znode: &ExactZnode| {
            let data = znode.data.as_ref();
            data.is_none_or(|data| data.0.len() <= RESTORABLE_BYTES)
        };
        self.rights == Rights::Full && self.current.values().all(fits)
    }

    async fn act(&mut self, action: &Action) {
        let kind = action.kind();
        let what = format!("{kind} {:?}", action.path().unwrap().as_str());
        let review = match self.console.try_review(action).await {
            Ok(review) => review,
            Err(problem) => {
                println!("{what}: {}", problem.detail);
                let is_unchanged = problem.code == RefusalCode::SameData;
                assert!(is_unchanged || !self.must_promise(), "{what}: {problem:?}");
                self.refused += 1;
                return;
            }
        };

        if !review.promises_undo() {
            println!("{what}: no undo");
            assert!(!self.must_promise(), "{what}: {review:?}");
            self.not_promised += 1;
            return;
        }

        self.execute(kind, what, &review).await;
    }

    /// Executes a plan, and remembers its promised undo. If a job fails, the promise still holds
    /// for the part that it has finished.
    async fn execute(&mut self, kind: ActionKind, what: String, review: &Review) {
        let execution = self.console.try_run(review, &review.confirmation()).await;
        println!("{what}: {execution:?}");
        let is_complete = matches!(&execution, Ok(execution) if execution.failure.is_none());
        assert!(is_complete || !self.must_promise(), "{what}: {execution:?}");

        let after = self.read().await;
        let before = std::mem::replace(&mut self.current, after);
        if before == self.current {
            // The new ACL or data may equal the old one.
            self.refused += u32::from(!is_complete);
            return;
        }

        let names = before.keys().cloned();
        let deleted = names.filter(|name| !self.current.contains_key(name));
        self.promises.push(Promise {
            kind,
            what,
            undo: execution.expect("a refusal changes nothing").undo,
            deleted: deleted.collect(),
            counters_restart: review.has_warning(WarningCode::CountersRestart),
            before,
        });
    }

    async fn undo_last(&mut self) {
        let Some(mut promise) = self.promises.pop() else {
            return;
        };

        let what = format!("undo of {}", promise.what);
        println!("{what}");
        self.console.perform(&promise.undo).await;
        self.current = self.read().await;

        for name in &promise.deleted {
            let expected = &promise.before[name];
            if promise.counters_restart && !may_raise_counter(expected) {
                // The undo cannot restore the sequence counter of this znode, and neither can the
                // undos of earlier actions.
                let earlier = self.promises.iter_mut().map(|earlier| &mut earlier.before);
                let trees = earlier.chain([&mut promise.before]);
                let znodes = trees.filter_map(|tree| tree.get_mut(name));
                znodes.for_each(|znode| znode.counter = 0);
                continue;
            }

            let counter = self.current.get(name).map(|znode| znode.counter);
            assert_eq!(counter, Some(expected.counter), "{what}: {name:?}");
        }

        assert_continues(&self.current, &promise.before, &what);
        *self.undone.entry(promise.kind.to_string()).or_default() += 1;
    }

    async fn read(&self) -> ExactTree {
        self.trees.wait_for_mirror(&self.console).await;
        self.trees.read(&self.root).await
    }

    async fn play_round(&mut self, round: u32) {
        self.rights = [Rights::Full, Rights::Random][round as usize % 2];
        self.root = format!("/undo/{round}");
        let tree = self.random_tree();
        self.current = self.trees.write(&self.root, &tree).await;
        self.trees.wait_for_mirror(&self.console).await;
        println!("round {round}: {:?} rights", self.rights);

        for _ in 0..STEPS_PER_ROUND {
            match self.random_action().await {
                Some(action) if !self.random.one_in(5) => self.act(&action).await,
                _ => self.undo_last().await,
            }
        }
        while !self.promises.is_empty() {
            self.undo_last().await;
        }

        // Delete the tree, because the server has little memory.
        for name in self.current.keys().rev() {
            let path = format!("{}{name}", self.root);
            self.trees.client.delete(&path, None).await.unwrap();
        }
    }
}

/// Returns whether the console may create and delete children of this znode, which is how it raises
/// the sequence counter.
fn may_raise_counter(znode: &ExactZnode) -> bool {
    let actor = digest_entry(ACTOR, ALL).id;
    let lacks_rights = |entry: &AclEntry| {
        entry.id == actor && entry.permissions & CREATE_AND_DELETE != CREATE_AND_DELETE
    };
    !znode.acl.iter().any(lacks_rights)
}

async fn start_console(connect: &str, folder: &Path) -> Console {
    let identity = |table: &str, credentials: &str| {
        let (user, password) = credentials.split_once(':').unwrap();
        let file = write_private_file(folder, user, password);
        let file = file.display();
        format!("[cluster.{table}]\nscheme = 'digest'\nuser = '{user}'\npassword_file = '{file}'\n")
    };

    let mirror = identity("auth", MIRROR);
    let actor = identity("actor", ACTOR);
    let config =
        format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\n{mirror}{actor}");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    console
}

#[tokio::test]
async fn promised_undo_gives_back_identical_tree() {
    const NAME: &str = "random undos";

    let server = zookeeper::start(Options {
        heap_mib: 1_024,
        ..long_session_options()
    })
    .await;
    let folder = tempfile::tempdir().unwrap();
    let mut campaign = Campaign {
        console: start_console(&server.connect(), folder.path()).await,
        trees: TreeClient::start(&server.connect()).await,
        random: Random::seeded(NAME),
        rights: Rights::Full,
        root: String::new(),
        current: ExactTree::new(),
        promises: Vec::new(),
        undone: BTreeMap::new(),
        not_promised: 0,
        refused: 0,
    };

    let rounds = env_count("ZOOSCOPE_UNDO_ROUNDS", 20);
    for round in 0..rounds {
        campaign.play_round(round).await;
    }

    let Campaign {
        undone,
        not_promised,
        refused,
        ..
    } = &campaign;
    let counts = format!("undone: {undone:?}, not promised: {not_promised}, refused: {refused}");
    print_line(&format!("{NAME}: {counts}"));

    // The run proves something only if most actions were undone, and all four kinds of actions were
    // among them.
    let kept: u32 = undone.values().sum();
    assert!(kept > not_promised + refused, "{counts}");
    assert!(kept >= 2 * rounds && undone.len() == 4, "{counts}");
    campaign.console.assert_no_panic();
}

#[tokio::test]
async fn counter_is_restored_up_to_limit_and_announced_above() {
    let fixture = Fixture::start_with(long_session_options(), "").await;
    let console = &fixture.console;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    let queue = |counter| {
        exact_tree([
            ("", ExactZnode::null()),
            ("/jobs", ExactZnode::null().with_counter(counter)),
            ("/jobs/entry-100-0000099999", ExactZnode::new("item")),
        ])
    };

    let before = trees.write("/limit", &queue(MAX_COUNTER)).await;
    trees.wait_for_mirror(console).await;
    let deletion = console.review_deletion("/limit").await;
    assert!(deletion.promises_undo());
    assert!(!deletion.has_warning(WarningCode::CountersRestart));

    let undo = console.run(&deletion).await;
    trees.wait_for_mirror(console).await;
    console.perform(&undo).await;
    assert_identical(&trees.read("/limit").await, &before, "at the limit");

    trees.write("/above", &queue(MAX_COUNTER + 10)).await;
    trees.wait_for_mirror(console).await;
    let warnings = console.review_deletion("/above").await.warnings;
    let warning = warnings
        .iter()
        .find(|warning| warning.code() == WarningCode::CountersRestart);
    let sentence = warning.expect("the plan warns").to_string();
    assert!(sentence.contains("/above/jobs"), "{sentence}");
}
