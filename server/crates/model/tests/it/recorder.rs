//! Recorded znodes show the same locks and sessions as the revision from which they were recorded.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{
    Input, RecordedChanges, RecordedMoment, RecordedZnode, Revision, TreeRules, views,
};
use zooscope_protocol::finding::items::OrphanedClaim;
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Content, Finding, FindingScope, Queue, SessionId, Severity, View, ZnodePath,
};

use crate::fixture::{Fixture, fixture};
use crate::restricted::NameRules;
use crate::support::{at, declaration, declarations, lock_at, view_content, with_same_reports};
use crate::test_tree::{TestTree, guid, hex};

type Znodes = BTreeMap<ZnodePath, RecordedZnode>;

/// Applies recorded changes, and checks that the `before` of each change matches the znode so far.
/// It must have its name only if that is all that changes.
pub(crate) fn apply(changes: RecordedChanges, znodes: &mut Znodes) {
    let unnamed = |znode: &RecordedZnode| RecordedZnode {
        name: None,
        ..znode.clone()
    };

    for change in changes.znodes {
        let known = znodes.get(&change.path);
        let is_renamed = known.map(unnamed) == change.after.as_ref().map(unnamed);
        let expected = match is_renamed {
            true => known.cloned(),
            false => known.map(unnamed),
        };
        assert_eq!(change.before, expected, "{}", change.path);

        match change.after {
            Some(znode) => drop(znodes.insert(change.path, znode)),
            None => drop(znodes.remove(&change.path)),
        }
    }
}

pub(crate) fn recorded_znodes(revision: &Revision) -> Znodes {
    let mut znodes = Znodes::new();
    apply(RecordedChanges::all(revision), &mut znodes);
    znodes
}

pub(crate) fn rebuild(live: &Revision, znodes: &Znodes) -> Revision {
    let declarations = live.declarations().clone();
    let moment = RecordedMoment {
        declarations,
        znodes: znodes.clone(),
        lessons: live.lessons().clone(),
        ..RecordedMoment::default()
    };
    Revision::recorded(live.info.clone(), live.at, moment)
}

pub(crate) fn assert_same_views(live: &Revision, znodes: &Znodes, label: &str) {
    let rebuilt = rebuild(live, znodes);
    let query = String::new;
    let mut all = vec![
        View::Locks {
            query: query(),
            sort: LockSort::Worst,
            limit: 1_000,
        },
        View::Waits,
        View::Sessions {
            query: query(),
            limit: 1_000,
        },
    ];
    all.extend((1..5).map(|session| View::Session {
        session: SessionId(session),
    }));

    let paths = views::lock_paths(live, "", LockSort::Path);
    all.extend(paths.into_iter().map(|path| View::Lock { path }));

    for view in all {
        assert_eq!(
            view_content(&rebuilt, &view),
            without_rates(view_content(live, &view)),
            "{label}: {view:?}"
        );
    }
}

/// A recorded moment has no rates.
fn without_rates(mut content: Content) -> Content {
    match &mut content {
        Content::Locks(list) => list.rows.iter_mut().for_each(|lock| lock.rate = None),
        Content::Lock(detail) => detail.lock.iter_mut().for_each(|lock| lock.rate = None),
        _ => {}
    }
    content
}

#[test]
fn recorded_fixtures_have_the_same_views() {
    for file in Fixture::files() {
        let live = fixture(&file);
        assert_same_views(&live, &recorded_znodes(&live), &file);
    }
}

/// The recordings of older data folders have this recipe without its first name.
#[test]
fn lock_is_rebuilt_after_its_recipe_has_gained_a_name() {
    let mut zk = TestTree::default();
    zk.create("/locks/report/lock-0000000000", 1, b"ann");
    zk.create("/locks/report/lock-0000000001", 2, b"bob");
    let live = zk.revision();

    let mut znodes = recorded_znodes(&live);
    let directory = znodes.get_mut(&at("/locks/report")).unwrap();
    let first_name = directory.recipe.as_mut().unwrap().recipe.0.remove(0);
    assert_eq!(first_name, "zookeeper-docs.Lock");
    assert_same_views(&live, &znodes, "without the first name");
}

/// The contenders of several libraries. `{n}` is a number that is never used twice, and `{hex}` and
/// `{guid}` are derived from it.
const CONTENDERS: [&str; 12] = [
    "/l/kazoo/{hex}__lock__{n}",
    "/l/kazoo/{hex}__rlock__{n}",
    "/l/curator/_c_{guid}-lock-{n}",
    "/l/shared/_c_{guid}-__READ__{n}",
    "/l/shared/_c_{guid}-__WRIT__{n}",
    "/l/places/leases/_c_{guid}-lease-{n}",
    "/l/places/locks/_c_{guid}-lock-{n}",
    "/l/few/{hex}",
    "/l/few-__lock__/{hex}__lock__{n}",
    "/barrier/{hex}",
    "/services/node-{hex}-a",
    "/queue/taken/entry-100-{n}",
];

#[derive(Debug, Clone)]
enum Step {
    Join {
        contender: usize,
        session: i64,
    },
    /// A znode that no client of a lock creates.
    CreateForeign,
    OpenBarrier,
    Leave(usize),
    EndSession(i64),
    Wait(i64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..CONTENDERS.len(), 1..5_i64).prop_map(|(contender, session)| Step::Join { contender, session }),
        1 => Just(Step::CreateForeign),
        1 => Just(Step::OpenBarrier),
        5 => any::<usize>().prop_map(Step::Leave),
        1 => (1..5_i64).prop_map(Step::EndSession),
        1 => (1..200_i64).prop_map(Step::Wait),
    ]
}

#[derive(Debug, Default)]
struct Clients {
    zk: TestTree,
    /// The existing znodes with their sessions.
    znodes: Vec<(String, i64)>,
    created: u32,
}

impl Clients {
    fn create(&mut self, path: &str, session: i64) {
        self.created += 1;
        let n = self.created;
        let path = path
            .replace("{n}", &format!("{n:010}"))
            .replace("{hex}", &hex(n));
        let path = path.replace("{guid}", &guid(n));
        self.zk
            .create(&path, session, format!("client {session}").as_bytes());
        self.znodes.push((path, session));
    }

    fn apply(&mut self, step: &Step) {
        match *step {
            Step::Join { contender, session } => self.create(CONTENDERS[contender], session),
            Step::CreateForeign => self.create("/l/kazoo/note-{hex}", 0),
            Step::OpenBarrier if self.znodes.iter().all(|(path, _)| path != "/barrier/ready") => {
                self.create("/barrier/ready", 0);
            }
            Step::OpenBarrier => {}
            Step::Leave(_) if self.znodes.is_empty() => {}
            Step::Leave(index) => {
                let (path, _) = self.znodes.remove(index % self.znodes.len());
                self.zk.delete(&path);
            }
            Step::EndSession(ended) => {
                let (own, others): (Vec<_>, Vec<_>) = self
                    .znodes
                    .drain(..)
                    .partition(|(_, session)| *session == ended);
                self.znodes = others;
                own.iter().for_each(|(path, _)| self.zk.delete(path));
            }
            Step::Wait(seconds) => self.zk.advance(seconds),
        }
    }
}

/// The contenders that acquire when the first znode of a directory is deleted.
fn acquired_after_first(zk: &mut TestTree, first: &str) -> Vec<String> {
    let before = zk.revision();
    zk.delete(first);
    let changes = RecordedChanges::between(&before, &zk.after(&before));
    changes
        .acquired
        .iter()
        .map(|path| path.name().to_owned())
        .collect()
}

#[test]
fn next_contenders_acquire_when_holder_leaves() {
    let name = |kind: &str, number: u32| format!("{}__{kind}__{number:010}", hex(number + 1));
    let mut zk = TestTree::default();
    for (number, kind) in ["lock", "rlock", "rlock", "lock"].into_iter().enumerate() {
        let number = u32::try_from(number).unwrap();
        zk.ephemeral(&format!("/l/{}", name(kind, number)), i64::from(number) + 1);
    }

    assert_eq!(
        RecordedChanges::all(&zk.revision()).acquired.len(),
        1,
        "only the writer holds"
    );

    let readers = [name("rlock", 1), name("rlock", 2)];
    assert_eq!(
        acquired_after_first(&mut zk, &format!("/l/{}", name("lock", 0))),
        readers
    );
    assert!(
        acquired_after_first(&mut zk, &format!("/l/{}", readers[0])).is_empty(),
        "another reader holds"
    );

    assert_eq!(
        acquired_after_first(&mut zk, &format!("/l/{}", readers[1])),
        [name("lock", 3)]
    );
}

#[test]
fn declared_lock_is_recorded_with_its_declaration() {
    let mut zk = TestTree::default();
    zk.ephemeral("/jobs/b-7", 1);
    zk.ephemeral("/jobs/a-9", 2);

    let mutex = declaration(
        "jobs",
        "/jobs",
        DeclaredKind::Mutex,
        "[a-z]-(?<sequence>[0-9]+)",
    );

    let live = zk.revision();
    let live = live.apply(Input::Declarations(declarations([mutex])), live.at);
    assert_eq!(lock_at(&live, "/jobs").holders[0].name, "b-7");
    assert_same_views(&live, &recorded_znodes(&live), "declared");
}

#[test]
fn lock_recognised_by_watches_is_recorded() {
    let mut zk = TestTree::default();
    let members = [1, 2].map(|number| format!("/workers/host-{number}:{number:010}"));
    members
        .iter()
        .zip([1, 2])
        .for_each(|(path, session)| zk.ephemeral(path, session));

    let before = zk.revision();
    let mut znodes = recorded_znodes(&before);
    let live = with_same_reports(&before, "/workers", &[(&members[0], &[2])]);
    apply(RecordedChanges::between(&before, &live), &mut znodes);

    let lock = |revision: &Revision| views::lock(revision, &at("/workers"), 9);
    assert_eq!(lock(&live).unwrap().waiter_count, 1);
    assert_eq!(lock(&rebuild(&live, &znodes)), lock(&live));
}

#[test]
fn queue_sample_is_hidden_if_its_items_may_be() {
    let finding = |queue: &str| {
        let scope = FindingScope::Queue(at(queue));
        let fact = OrphanedClaim {
            count: 1,
            example: at(queue).into(),
        };
        Finding::new(fact, Severity::Warn, scope, Vec::new())
    };

    let queue = |path: &str| Queue {
        path: at(path),
        depth: 3,
        findings: vec![finding(path)],
        ..Queue::default()
    };

    let moment = RecordedMoment {
        queues: vec![queue("/a/jobs"), queue("/b/jobs")],
        ..RecordedMoment::default()
    };
    let live = TestTree::default().revision();
    let rebuilt = Arc::new(Revision::recorded(live.info.clone(), live.at, moment));
    let Content::Overview(overview) = view_content(&rebuilt, &View::Overview) else {
        panic!("{rebuilt:?}")
    };

    assert_eq!(
        (overview.queues, overview.items, overview.findings.len()),
        (2, 6, 2)
    );

    let rules = SubtreeRules {
        hides: "a",
        is_below: false,
    };
    let restricted = Revision::restricted(&rebuilt, &rules, None);
    assert_eq!(
        views::queue_paths(&restricted, "", QueueSort::Path),
        [at("/b/jobs")]
    );

    let rules = NameRules {
        masked: "a",
        ..NameRules::default()
    };
    let masked = Revision::restricted(&rebuilt, &rules, None);
    assert_eq!(views::queue_paths(&masked, "", QueueSort::Path).len(), 2);
}

/// Rules that may hide items in any queue below one directory.
struct SubtreeRules {
    hides: &'static str,
    is_below: bool,
}

impl TreeRules for SubtreeRules {
    fn of_child(&self, name: &str) -> Option<Self> {
        let is_below = self.is_below || name == self.hides;
        is_below.then_some(Self { is_below, ..*self })
    }

    fn is_hidden(&self) -> bool {
        false
    }

    fn is_masked(&self) -> bool {
        false
    }

    fn may_hide_below(&self) -> bool {
        self.is_below
    }
}

mod heavy {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn recorded_changes_show_every_revision(steps in vec(step(), 1..40)) {
            let mut clients = Clients::default();
            for directory in ["/l/places/leases", "/l/places/locks", "/l/few-__lock__", "/queue/entries", "/queue/taken"] {
                clients.zk.dir(directory);
            }
            clients.zk.create("/l/few", 0, b"2");
            let mut live = clients.zk.revision();
            let mut znodes = recorded_znodes(&live);
            for step in &steps {
                clients.apply(step);
                let next = match step {
                    Step::Wait(_) => live.tick(clients.zk.now()),
                    _ => Some(clients.zk.after(&live)),
                };
                let Some(next) = next else { continue };
                apply(RecordedChanges::between(&live, &next), &mut znodes);
                live = next;
                prop_assert_eq!(&znodes, &recorded_znodes(&live), "after {:?}", step);
                assert_same_views(&live, &znodes, &format!("after {step:?}"));
            }
        }
    }
}
