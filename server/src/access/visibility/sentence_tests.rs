//! Tests that masks change nothing in the console's messages except the masked values.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde_json::{Value, json};
use zooscope_model::views::ContentSource;
use zooscope_model::{Coverage, Record, Revision, Tree, plan};
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::SessionTarget;
use zooscope_protocol::{
    Action, ClusterInfo, ClusterStatus, PathPattern, SessionId, Stat, Target, Timestamp, View,
    ZnodePath, Zxid,
};

use super::{Visibility, VisibleRevisions};

const LOCKS: [&str; 2] = ["/app/pay", "/app/ship"];
const SESSIONS: i64 = 3;
const LETTER: &str = "/app/jobs-dead-letter/letter-0a0b0c0d-0000000000000000005";
const MASKS: [&str; 6] = [
    "/**",
    "/app/pay/**",
    "/app/ship/*",
    "/app/*/*0",
    "/app/*/*1",
    "/app/jobs/**",
];
/// Values that also occur as words in the console's messages, or that look like the quotes and
/// paths in them.
const WORDS: [&str; 9] = [
    "client",
    "the",
    "lock",
    "e",
    "Two clients",
    "`",
    "`/app/pay`",
    "/app/ship",
    "session",
];

/// A client that holds or waits for a kazoo lock.
#[derive(Debug, Clone)]
struct Contender {
    lock: &'static str,
    session: i64,
    identifier: String,
}

/// The contents of a test tree: locks, a queue and a dead letter.
#[derive(Debug, Clone)]
struct Scene {
    contenders: Vec<Contender>,
    item: String,
    reason: String,
}

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        select(&WORDS[..]).prop_map(str::to_owned),
        "[a-z][a-z`/ ]{0,10}[a-z]"
    ]
}

prop_compose! {
    fn contender()(lock in select(&LOCKS[..]), session in 1..=SESSIONS, identifier in text()) -> Contender {
        Contender { lock, session, identifier }
    }
}

prop_compose! {
    fn scene()(contenders in prop::collection::vec(contender(), 2..7), item in text(), reason in text()) -> Scene {
        Scene { contenders, item, reason }
    }
}

prop_compose! {
    fn masks()(patterns in subsequence(&MASKS[..], 1..4)) -> Visibility {
        let masked = patterns.into_iter().map(|pattern| PathPattern::parse(pattern).unwrap());
        Visibility { hidden: Vec::new(), masked: masked.collect() }
    }
}

fn at(path: &str) -> ZnodePath {
    ZnodePath::parse(path).unwrap()
}

impl Scene {
    /// Builds the revision of this scene. `rewrite` can replace each text that messages may quote,
    /// and also gets the path of its znode.
    fn revision(&self, rewrite: impl Fn(&ZnodePath, &str) -> String) -> Arc<Revision> {
        let mut tree = Tree::default();
        for (number, contender) in self.contenders.iter().enumerate() {
            let path = at(&format!(
                "{}/{number:032x}__lock__{number:010}",
                contender.lock
            ));
            put(
                &mut tree,
                &path,
                contender.session,
                &rewrite(&path, &contender.identifier),
            );
        }

        for number in 0..2 {
            put(
                &mut tree,
                &at(&format!("/app/jobs/entry-100-{number:010}")),
                0,
                &self.item,
            );
        }

        let path = at(&format!("{LETTER}/origin"));
        let time = Timestamp(0);
        let origin = json!({
            "queue": "/app/jobs", "origin": "/app/jobs/entry-100-0000000009", "prefix": "/app/jobs/entry-100-", "czxid": "5",
            "created": time, "at": time, "by": "ann", "reason": rewrite(&path, &self.reason), "audit_id": "1",
        });
        put(&mut tree, &path, 0, &origin.to_string());

        let info = ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        };
        let first = Revision::first(info.clone(), time).next(tree.clone(), info.clone(), time);
        // An hour passes, which is long enough to cause findings about holders and waiters.
        Arc::new(first.next(tree, info, Timestamp(3_600_000)))
    }
}

fn put(tree: &mut Tree, path: &ZnodePath, session: i64, data: &str) {
    if let Some(parent) = path.parent().filter(|parent| tree.get(parent).is_none()) {
        put(tree, &parent, 0, "");
    }

    let stat = Stat {
        czxid: Zxid(i64::try_from(tree.len()).unwrap()),
        ephemeral_owner: session,
        data_length: i32::try_from(data.len()).unwrap(),
        ..Stat::default()
    };
    let data = Arc::from(data.as_bytes());
    tree.put(
        path,
        Record {
            stat,
            data,
            is_null: false,
            readable: true,
            coverage: Coverage::Full,
        },
    );
}

/// Returns actions of several kinds for each znode. Most of them will be refused.
fn actions(revision: &Revision) -> Vec<Action> {
    let evict = |session| {
        Action::Evict(SessionTarget {
            session: SessionId(session),
        })
    };
    let mut actions: Vec<Action> = (1..=SESSIONS).map(evict).collect();

    for (path, znode) in revision.tree.walk() {
        let stat = znode.stat();
        let target = Target {
            path,
            czxid: stat.czxid,
            version: stat.version,
            session: stat.owner(),
        };

        actions.push(Action::Requeue(target.clone().into()));
        let kinds = [
            Action::Release,
            Action::Revoke,
            Action::Fix,
            Action::Replay,
            Action::Delete,
        ];
        actions.extend(kinds.map(|kind| kind(target.clone())));
    }

    actions
}

/// The plans, refusals, remedies and findings that a reader gets.
fn answers(revision: &Arc<Revision>, reader: &Visibility) -> Value {
    let answer = |action: &Action| match plan(revision, "test", action) {
        Ok(mut plan) => {
            plan.redact(reader);
            // The digest is left out: it includes the server's secret, so it cannot be used to
            // guess masked values.
            plan.digest.clear();
            json!(plan)
        }
        Err(mut refusal) => {
            refusal.redact(reader);
            json!(refusal)
        }
    };
    let mut answers: Vec<Value> = actions(revision).iter().map(answer).collect();

    let visible = VisibleRevisions::default().get(revision.clone(), reader);
    let findings = zooscope_protocol::stream::view::FindingsQuery {
        code: None,
        limit: usize::MAX,
    };
    let locks = LOCKS.map(|lock| View::Lock { path: at(lock) });
    for view in &locks {
        let query = ContentSource::of(view).into_query().unwrap();
        answers.push(json!(visible.get(&query)));
    }
    answers.push(json!(visible.get(&findings)));

    Value::Array(answers)
}

/// The code and the sentence of each statement and refusal.
fn sentences(value: &Value) -> Vec<String> {
    match value {
        Value::Array(values) => values.iter().flat_map(sentences).collect(),
        Value::Object(fields) => {
            let text = fields.get("sentence").or_else(|| fields.get("detail"));
            let own = text.map(|text| format!("{}: {text}", value["code"]));
            own.into_iter()
                .chain(fields.values().flat_map(sentences))
                .collect()
        }
        _ => Vec::new(),
    }
}

#[test]
fn eviction_does_not_reveal_hidden_znodes() {
    let contender = |lock, session| Contender {
        lock,
        session,
        identifier: "worker".to_owned(),
    };
    let scene = Scene {
        contenders: vec![
            contender(LOCKS[0], 1),
            contender(LOCKS[0], 2),
            contender(LOCKS[1], 1),
        ],
        item: "order".to_owned(),
        reason: "poison".to_owned(),
    };

    // The console refuses to release a holder that has a child.
    let revision = scene.revision(|_, text| text.to_owned());
    let mut tree = revision.tree.clone();
    put(
        &mut tree,
        &at(&format!("{}/{:032x}__lock__0000000002/child", LOCKS[1], 2)),
        0,
        "",
    );
    let revision = revision.next(tree, revision.info.clone(), revision.at);

    let evict = Action::Evict(SessionTarget {
        session: SessionId(1),
    });
    let mut plan = plan(&revision, "test", &evict).unwrap();
    let secrets = [
        "locks_skipped".to_owned(),
        LOCKS[1].to_owned(),
        SessionId(2).to_string(),
    ];
    let text = json!(plan).to_string();
    assert!(secrets.iter().all(|secret| text.contains(secret)), "{text}");

    let hidden = ["/app/ship", "/app/pay/*1"].map(|pattern| PathPattern::parse(pattern).unwrap());
    plan.redact(&Visibility {
        hidden: hidden.into(),
        masked: Vec::new(),
    });
    let text = json!(plan).to_string();
    assert!(
        !secrets.iter().any(|secret| text.contains(secret)),
        "{text}"
    );
}

/// A session with many znodes takes its name from another one if all contenders have the same.
#[test]
fn answers_do_not_reveal_that_masked_names_are_equal() {
    let reader = Visibility {
        hidden: Vec::new(),
        masked: vec![PathPattern::parse("/**").unwrap()],
    };
    let answers_with = |last_name| {
        let places = [(0, 2), (1, 2), (1, 2), (1, 2), (0, 2), (0, 3)];
        let names = ["client", "client", "client", "client", "anna", last_name];
        let contenders = places.into_iter().zip(names);
        let scene = Scene {
            contenders: Vec::from_iter(contenders.map(|((lock, session), name)| Contender {
                lock: LOCKS[lock],
                session,
                identifier: name.to_owned(),
            })),
            item: "order".to_owned(),
            reason: "poison".to_owned(),
        };
        answers(&scene.revision(|_, text| text.to_owned()), &reader)
    };

    assert_eq!(answers_with("anna"), answers_with("bert"));
}

/// Removes the session id after each masked name. Findings add that id, because masked names cannot
/// tell clients apart.
fn without_masked_sessions(sentence: &str) -> String {
    let mut parts = sentence.split("(masked) (session ");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (_, rest) = part.split_once(')').unwrap();
        result.push_str("(masked)");
        result.push_str(rest);
    }
    result
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares the messages for a restricted reader with those that an unrestricted reader gets
    /// for a tree in which each masked value is literally `(masked)`.
    #[test]
    fn masks_change_only_the_masked_values(scene in scene(), reader in masks()) {
        // If a session has more znodes than this, the console replaces a name that all contenders
        // share, such as `(masked)`, with another name.
        let count = |session| scene.contenders.iter().filter(|contender| contender.session == session).count();
        prop_assume!((1..=SESSIONS).all(|session| count(session) <= 4));

        let original = scene.revision(|_, text| text.to_owned());
        let replaced = scene.revision(|path, text| if reader.can_see_data(path) { text } else { "(masked)" }.to_owned());

        let restricted = sentences(&answers(&original, &reader));
        let unrestricted = sentences(&answers(&replaced, &Visibility::default()));
        prop_assert_eq!(restricted.len(), unrestricted.len());
        for (restricted, unrestricted) in restricted.iter().zip(&unrestricted) {
            prop_assert_eq!(without_masked_sessions(restricted), without_masked_sessions(unrestricted));
        }

        for code in ["old_holder_not_notified", "processed_again", "force_release", "not_allowed"] {
            prop_assert!(restricted.iter().any(|sentence| sentence.contains(code)), "no {}", code);
        }
    }

    /// Compares the answers for two trees that differ only in masked values. Searching the JSON for
    /// these values would not work, because a masked value can be an ordinary word.
    #[test]
    fn answers_do_not_depend_on_masked_values(scene in scene(), reader in masks()) {
        let original = scene.revision(|_, text| text.to_owned());
        let other = scene.revision(|path, text| if reader.can_see_data(path) { text.to_owned() } else { "Z".repeat(text.len()) });

        prop_assert!(answers(&original, &reader) == answers(&other, &reader));
    }
}
