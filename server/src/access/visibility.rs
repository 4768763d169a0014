//! The znodes that a caller may see. Hidden znodes are missing in all lists, counts and texts.
//! Masked znodes have no data.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_model::views::Query;
use zooscope_model::{Revision, TreeRules};
use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::action::refusal::AccessRefusal;
use zooscope_protocol::stream::view::NodeQuery;
use zooscope_protocol::tree::recipe::Declaration;
use zooscope_protocol::zookeeper::path_pattern::PatternProgress;
use zooscope_protocol::{AclEntry, Node, PathPattern, Refusal, RevisionId, Role, ZnodePath};

/// The znodes of a cluster that are hidden or masked for a caller. Callers with equal rules share
/// their cached revisions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Visibility {
    pub(super) hidden: Vec<PathPattern>,
    pub(super) masked: Vec<PathPattern>,
}

/// The state of the rules at one znode: for each pattern, how much of it the znode's path has
/// matched.
struct RulesAt<'a> {
    visibility: &'a Visibility,
    hidden: Vec<PatternProgress>,
    masked: Vec<PatternProgress>,
}

/// A revision as a caller may see it. HTTP handlers and the stream read it only with [`Self::get`],
/// which redacts each answer.
///
/// Znodes, searches and counts come from a restricted copy of the revision. Other answers are
/// computed from the full revision, because hidden and masked znodes also determine who holds a
/// lock.
#[derive(Debug)]
pub struct VisibleRevision {
    revision: Arc<Revision>,
    visibility: Arc<Visibility>,
}

/// The newest revision of a cluster for each set of rules that is in use.
#[derive(Debug, Default)]
pub struct VisibleRevisions(Mutex<HashMap<Arc<Visibility>, CacheEntry>>);

/// A revision and when it was last used.
type CacheEntry = (Arc<VisibleRevision>, Instant);

impl Visibility {
    pub fn is_unrestricted(&self) -> bool {
        self.hidden.is_empty() && self.masked.is_empty()
    }

    pub fn hides_znodes(&self) -> bool {
        !self.hidden.is_empty()
    }

    /// Whether the caller may know that a znode exists. Descendants of a hidden znode are hidden,
    /// too.
    pub fn can_see(&self, path: &ZnodePath) -> bool {
        !self
            .hidden
            .iter()
            .any(|pattern| pattern.covers_tree_of(path))
    }

    pub fn can_see_data(&self, path: &ZnodePath) -> bool {
        self.can_see(path) && !self.masked.iter().any(|pattern| pattern.covers(path))
    }

    /// Returns whether a znode and all its possible children are visible. Only then may the caller
    /// learn the recorded number of its children.
    pub fn can_see_children(&self, path: &ZnodePath) -> bool {
        // The rules are advanced along the path. `None` means that no pattern can match there or
        // below.
        let mut names = path.as_str().split('/').filter(|name| !name.is_empty());
        let rules = names.try_fold(self.rules(), |rules, name| rules.of_child(name));
        self.can_see(path) && rules.is_none_or(|rules| !rules.may_hide_below())
    }

    /// Adds the restrictions of another cluster, for answers that name paths of both.
    pub fn restrict(&mut self, other: Self) {
        self.hidden.extend(other.hidden);
        self.masked.extend(other.masked);
    }

    /// Refuses to change the ACL of a masked znode, because a new ACL could let the caller read the
    /// znode with any ZooKeeper client.
    pub fn check_acl_change(&self, path: &ZnodePath) -> Result<(), Refusal> {
        if self.can_see_data(path) {
            return Ok(());
        }
        Err(AccessRefusal::AclOfMaskedZnode { path: path.into() }.into())
    }

    /// Whether the directories that a declared recipe names are visible. Its pattern is checked as
    /// if it were a path.
    pub fn can_see_declaration(&self, declaration: &Declaration) -> bool {
        ZnodePath::parse(&declaration.path).is_ok_and(|path| {
            let claims = declaration.claims_of(&path);
            self.can_see(&path) && claims.is_none_or(|claims| self.can_see(&claims))
        })
    }

    fn rules(&self) -> RulesAt<'_> {
        let start = |patterns: &[PathPattern]| patterns.iter().map(PathPattern::start).collect();
        RulesAt {
            visibility: self,
            hidden: start(&self.hidden),
            masked: start(&self.masked),
        }
    }
}

impl Reader for Visibility {
    fn is_unrestricted(&self) -> bool {
        Self::is_unrestricted(self)
    }

    fn can_see(&self, path: &ZnodePath) -> bool {
        Self::can_see(self, path)
    }

    fn can_see_data(&self, path: &ZnodePath) -> bool {
        Self::can_see_data(self, path)
    }

    fn can_see_children(&self, path: &ZnodePath) -> bool {
        Self::can_see_children(self, path)
    }

    fn can_see_all_data(&self, top: &ZnodePath) -> bool {
        self.can_see_children(top) && !self.masked.iter().any(|mask| mask.may_cover_within(top))
    }
}

impl TreeRules for RulesAt<'_> {
    fn of_child(&self, name: &str) -> Option<Self> {
        let step = |patterns: &[PathPattern], progress: &[PatternProgress]| -> Vec<_> {
            patterns
                .iter()
                .zip(progress)
                .map(|(pattern, progress)| pattern.covering_step(*progress, name))
                .collect()
        };

        let hidden = step(&self.visibility.hidden, &self.hidden);
        let masked = step(&self.visibility.masked, &self.masked);
        let is_relevant = hidden
            .iter()
            .chain(&masked)
            .any(|progress| !progress.is_dead_end());

        is_relevant.then_some(Self {
            visibility: self.visibility,
            hidden,
            masked,
        })
    }

    fn is_hidden(&self) -> bool {
        accepts_any(&self.visibility.hidden, &self.hidden)
    }

    fn is_masked(&self) -> bool {
        accepts_any(&self.visibility.masked, &self.masked)
    }

    fn may_hide_below(&self) -> bool {
        self.hidden.iter().any(|progress| !progress.is_dead_end())
    }
}

fn accepts_any(patterns: &[PathPattern], progress: &[PatternProgress]) -> bool {
    patterns
        .iter()
        .zip(progress)
        .any(|(pattern, progress)| pattern.accepts(*progress))
}

impl VisibleRevisions {
    /// How long an unused revision stays in the cache. It cannot stay for ever, because it keeps
    /// old subtrees in memory, but computing it again from scratch takes time.
    const UNUSED_LIFETIME: Duration = Duration::from_secs(600);

    /// The part of the newest revision that a caller may see. Only changes since the last call with
    /// the same rules are processed.
    pub fn get(&self, newest: Arc<Revision>, visibility: &Visibility) -> Arc<VisibleRevision> {
        if visibility.is_unrestricted() {
            return Arc::new(VisibleRevision::new(newest, Arc::default()));
        }

        // The cache stays locked during the computation, so that other callers with the same rules
        // wait for the result.
        let mut revisions = self.0.lock();
        let cached = revisions.get(visibility).map(|(cached, _)| cached.clone());
        let visible = match cached {
            Some(cached) if cached.id() >= newest.id => cached,
            cached => {
                let earlier = cached.as_ref().map(|cached| &*cached.revision);
                let restricted = Revision::restricted(&newest, &visibility.rules(), earlier);
                Arc::new(VisibleRevision::new(
                    Arc::new(restricted),
                    Arc::new(visibility.clone()),
                ))
            }
        };
        revisions.insert(
            visible.visibility.clone(),
            (visible.clone(), Instant::now()),
        );

        visible
    }

    pub fn clear(&self) {
        self.0.lock().clear();
    }

    pub fn drop_unused(&self) {
        let mut revisions = self.0.lock();
        revisions.retain(|_, (_, used)| used.elapsed() < Self::UNUSED_LIFETIME);
    }
}

impl VisibleRevision {
    fn new(revision: Arc<Revision>, visibility: Arc<Visibility>) -> Self {
        Self {
            revision,
            visibility,
        }
    }

    pub fn id(&self) -> RevisionId {
        self.revision.id
    }

    pub fn visibility(&self) -> &Arc<Visibility> {
        &self.visibility
    }

    /// Answers a query, and redacts the answer.
    pub fn get<Q: Query>(&self, query: &Q) -> Q::Answer {
        let mut answer = query.answer(&self.revision, &*self.visibility);
        if let Some(visibility) = self.restriction() {
            answer.redact(visibility);
        }
        answer
    }

    /// Returns the caller's restrictions, or `None` if the caller may see everything.
    fn restriction(&self) -> Option<&Visibility> {
        Some(&*self.visibility).filter(|visibility| !visibility.is_unrestricted())
    }

    /// Redacts a znode that was read from ZooKeeper.
    pub fn redact_node(&self, node: &mut Node, role: Role) {
        node.redact(&*self.visibility);

        // ZooKeeper's `num_children`, `cversion` and `pzxid` reflect hidden children too, so they
        // are taken from the restricted tree.
        if !self.visibility.is_unrestricted()
            && let Some(visible) = self.get(&NodeQuery(&node.path))
        {
            node.stat.num_children = visible.stat.num_children;
            node.stat.cversion = visible.stat.cversion;
            node.stat.pzxid = visible.stat.pzxid;
        }

        redact_acl(node.acl.as_deref_mut().unwrap_or_default(), role);
    }
}

/// Removes password hashes unless the caller is an administrator.
pub fn redact_acl(acl: &mut [AclEntry], role: Role) {
    if role < Role::Admin {
        acl.iter_mut().for_each(AclEntry::remove_password_hash);
    }
}

#[cfg(test)]
mod sentence_tests;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use zooscope_model::views::ContentSource;
    use zooscope_model::{Coverage, Record, Tree};
    use zooscope_protocol::stream::view::{
        ChildPageQuery, FindingsQuery, ListQuery, LockScope, LocksQuery,
    };
    use zooscope_protocol::tree::lock::LockSort;
    use zooscope_protocol::tree::queue::QueueSort;
    use zooscope_protocol::tree::znode::ChildSort;
    use zooscope_protocol::{
        ChildRange, ClusterInfo, ClusterStatus, Content, SessionId, Stat, Timestamp, View, Zxid,
    };

    use super::*;

    const RULES: &str = "[[policy]]\npath = '/**/*xyzzy*'\ndeny = { viewer = ['view'] }\n\
                         [[mask]]\npath = '/masked/**'\nunless = 'operator'";

    fn visibility(role: Role) -> Visibility {
        crate::config::policy::tests::policy(RULES).visibility(role, "test")
    }

    fn info() -> ClusterInfo {
        ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        }
    }

    fn put(tree: &mut Tree, path: &str, session: i64, data: &[u8]) {
        let path = ZnodePath::parse(path).unwrap();
        let mut ancestors: Vec<_> =
            std::iter::successors(path.parent(), ZnodePath::parent).collect();
        while let Some(parent) = ancestors.pop() {
            if tree.get(&parent).is_none() {
                tree.put(&parent, Record::default());
            }
        }

        let czxid = Zxid(i64::try_from(tree.len()).unwrap());
        let stat = Stat {
            czxid,
            ephemeral_owner: session,
            ..Stat::default()
        };

        tree.put(
            &path,
            Record {
                stat,
                data: Arc::from(data),
                is_null: false,
                readable: true,
                coverage: Coverage::Full,
            },
        );
    }

    /// Generates a member of a lock, an item of a queue or any other znode, with its session and
    /// its data. Hidden names and data contain `xyzzy` or `canary`.
    fn znode() -> impl Strategy<Value = (String, i64, Vec<u8>)> {
        let directory = prop_oneof![
            Just("/xyzzy/a"),
            Just("/masked/a"),
            Just("/open/a"),
            Just("/open/b"),
            Just("/open/xyzzy"),
            Just("/open/s/locks"),
            Just("/masked/s/leases"),
        ];

        (directory, 0..9_u8, 0..5_u32, 1..5_i64).prop_map(|(directory, kind, number, session)| {
            let guid = format!("0ce3bb87-0cf9-4763-bb37-{session:012}");
            let hex = guid.replace('-', "");
            let (name, session) = match kind {
                0 => (format!("{hex}__lock__{number:010}"), session),
                1 => (format!("{hex}__rlock__{number:010}"), session),
                2 => (format!("_c_{guid}-lock-{number:010}"), session),
                3 => (format!("_c_{guid}-lease-{number:010}"), session),
                4 => (format!("entry-100-{number:010}"), 0),
                5 => (format!("queue-{number:010}"), 0),
                6 => (format!("xyzzy-{number:010}"), session),
                7 => (format!("member-{number:010}"), session),
                _ => (format!("file{number}"), 0),
            };

            let is_visible =
                directory.starts_with("/open") && !directory.contains("xyzzy") && kind != 6;
            let data = if is_visible { "plain" } else { "canary" };
            // Curator's queues put this header before a message: the format version, an opcode, and
            // the length 6.
            let frame: &[u8] = if kind == 5 {
                b"\x00\x01\x00\x01\x01\x00\x00\x00\x06"
            } else {
                b""
            };

            (
                format!("{directory}/{name}"),
                session,
                [frame, data.as_bytes()].concat(),
            )
        })
    }

    fn views(tree: &Tree) -> Vec<View> {
        let all = u32::MAX;
        let mut views = vec![
            View::Status,
            View::Overview,
            View::FilteredOverview { query: "/".into() },
            View::Locks {
                query: String::new(),
                sort: LockSort::default(),
                limit: all,
            },
            View::Queues {
                query: String::new(),
                sort: QueueSort::default(),
                limit: all,
            },
            View::Sessions {
                query: String::new(),
                limit: all,
            },
            View::Waits,
        ];
        views.extend((1..5).map(|session| View::Session {
            session: SessionId(session),
        }));

        for (path, _) in tree.walk() {
            views.push(View::Lock { path: path.clone() });
            views.push(View::ChosenQueues {
                paths: vec![path.clone()],
            });
            views.push(View::Queue {
                path: path.clone(),
                start: 0,
                limit: all,
            });
            views.push(View::Children(ChildRange {
                values: true,
                ..ChildRange::first(path.clone(), all)
            }));
            views.push(View::Children(ChildRange {
                sort: ChildSort::Line,
                ..ChildRange::first(path.clone(), all)
            }));
            views.push(View::Watchers { path: path.clone() });
            views.push(View::Node { path });
        }

        views
    }

    /// Finds hidden names and data. The last three words are `canary` in base64, at each of its
    /// three possible alignments. Paths that the view itself names don't count.
    fn leak(content: &impl serde::Serialize) -> Option<&'static str> {
        let text = serde_json::to_string(content).unwrap();
        ["xyzzy", "canary", "Y2FuYXJ5", "NhbmFyeQ", "jYW5hcn"]
            .into_iter()
            .find(|word| text.contains(word))
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn no_view_reveals_hidden_names_or_masked_data(
            batches in prop::collection::vec(prop::collection::vec(znode(), 1..12), 1..4)
        ) {
            let (revisions, viewer) = (VisibleRevisions::default(), visibility(Role::Viewer));
            let mut tree = Tree::default();
            let mut revision = Arc::new(Revision::first(info(), Timestamp(0)));
            for batch in batches {
                batch.iter().for_each(|(path, session, data)| put(&mut tree, path, *session, data));
                revision = Arc::new(revision.next(tree.clone(), info(), Timestamp(revision.at.0 + 60_000)));
                let visible = revisions.get(revision.clone(), &viewer);
                let scratch = VisibleRevisions::default().get(revision.clone(), &viewer);
                for view in views(&tree) {
                    let query = ContentSource::of(&view).into_query().unwrap();
                    let content = visible.get(&query);
                    prop_assert_eq!(leak(&content), None, "{:?}: {:?}", view, content);
                    prop_assert_eq!(content, scratch.get(&query));
                }

                let findings = visible.get(&FindingsQuery { code: None, limit: usize::MAX });
                prop_assert_eq!(leak(&findings), None, "{:?}", findings);

                let list = ListQuery::first("canary", LockSort::Path, 1);
                let found = visible.get(&LocksQuery { list, without_groups: false, scope: LockScope::All, max_holders: 0, max_waiters: 0 });
                prop_assert_eq!(found.total, 0, "found by masked data");
            }
        }
    }

    #[test]
    fn totals_are_exact_above_the_row_limit() {
        let mut tree = Tree::default();
        for number in 0..12_000 {
            put(
                &mut tree,
                &format!("/shops/{number}/lock/{number:032x}__lock__0000000000"),
                1,
                b"",
            );
            put(&mut tree, &format!("/files/{number}"), 0, b"");
        }

        put(&mut tree, "/files/xyzzy", 0, b"");
        let revision =
            Arc::new(Revision::first(info(), Timestamp(0)).next(tree, info(), Timestamp(1)));
        let visible = VisibleRevisions::default().get(revision, &visibility(Role::Viewer));
        let locks = View::Locks {
            query: String::new(),
            sort: LockSort::Path,
            limit: 1,
        };
        let query = ContentSource::of(&locks).into_query().unwrap();
        let Content::Locks(locks) = visible.get(&query) else {
            panic!("{locks:?}")
        };

        assert_eq!((locks.total, locks.rows.len()), (12_000, 1));
        let files = ZnodePath::parse("/files").unwrap();
        assert_eq!(
            visible
                .get(&ChildPageQuery {
                    range: &ChildRange::first(files.clone(), 1),
                    after: None
                })
                .unwrap()
                .total,
            12_000
        );
        assert_eq!(
            visible.get(&NodeQuery(&files)).unwrap().stat.num_children,
            12_000
        );
    }

    #[test]
    fn equal_rules_share_a_revision() {
        let revision = Arc::new(Revision::first(info(), Timestamp(0)));
        let revisions = VisibleRevisions::default();
        let viewer = || revisions.get(revision.clone(), &visibility(Role::Viewer));
        assert!(Arc::ptr_eq(&viewer(), &viewer()));
        assert!(visibility(Role::Admin).is_unrestricted());
    }
}
