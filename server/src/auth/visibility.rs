//! The znodes that a caller may see. Hidden znodes are missing in all lists, counts and texts. Masked znodes have no data.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_model::views::{ChildPage, ListPosition, Statistics};
use zooscope_model::{
    DeclarationError, DeclaredRecipe, Record, Revision, SearchQuery, TreeRules, Znode,
    view_content, views,
};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::path_pattern::PatternProgress;
use zooscope_protocol::queue::QueueSort;
use zooscope_protocol::recipe::{Declaration, DetectionReason, RecipeTrial};
use zooscope_protocol::redact::{Reader, Redact};
use zooscope_protocol::remedy::{HolderRemedies, Remedy};
use zooscope_protocol::search::SearchPage;
use zooscope_protocol::session::SessionSource;
use zooscope_protocol::view::{Deadlock, FindingList, Overview};
use zooscope_protocol::{
    AclEntry, Bytes, ChildRange, ClusterInfo, Content, Finding, FindingCode, Item, Lock,
    Member, Node, PathPattern, Plan, Queue, Refusal, RevisionId, Role, View, ZnodePath,
};

use crate::clock;

/// Replaces texts that name clients by masked data.
const OMITTED: &str = "details omitted, because they contain data that you may not see";

/// The znodes of a cluster that are hidden or masked for a caller. Callers with equal rules share revisions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Visibility {
    pub(super) hidden: Vec<PathPattern>,
    pub(super) masked: Vec<PathPattern>,
}

/// How far each pattern matches the path to a znode.
struct RulesAt<'a> {
    visibility: &'a Visibility,
    hidden: Vec<PatternProgress>,
    masked: Vec<PatternProgress>,
}

/// A revision as a caller may see it. HTTP handlers and the stream read clusters only through this type, so nothing hidden can leave
/// the console by another way.
///
/// Znodes, searches and counts come from a restricted revision. Other results need the full revision, because hidden and masked znodes
/// decide who holds a lock. They are redacted here.
#[derive(Debug)]
pub struct VisibleRevision {
    revision: Arc<Revision>,
    visibility: Arc<Visibility>,
    findings: OnceLock<Vec<Finding>>,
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

    /// Whether the caller may know that a znode exists. Descendants of a hidden znode are hidden, too.
    pub fn can_see(&self, path: &ZnodePath) -> bool {
        !self
            .hidden
            .iter()
            .any(|pattern| pattern.covers_tree_of(path))
    }

    pub fn can_see_data(&self, path: &ZnodePath) -> bool {
        self.can_see(path) && !self.masked.iter().any(|pattern| pattern.covers(path))
    }

    /// Whether the directories that a declared recipe names are visible. Its pattern is checked as if it were a path.
    pub fn can_see_declaration(&self, declaration: &Declaration) -> bool {
        ZnodePath::parse(&declaration.path).is_ok_and(|path| self.can_see(&path))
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
    /// Unused revisions are freed, because they keep old subtrees in memory. They are kept for a while, because computing one from scratch
    /// takes time.
    const UNUSED_LIFETIME: Duration = Duration::from_secs(600);

    /// The part of the newest revision that a caller may see. Only changes since the last call with the same rules are processed.
    pub fn get(&self, newest: Arc<Revision>, visibility: &Visibility) -> Arc<VisibleRevision> {
        if visibility.is_unrestricted() {
            return Arc::new(VisibleRevision::new(newest, Arc::default()));
        }

        // Locked during the computation, so that other callers with the same rules wait for the result.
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
            findings: OnceLock::new(),
        }
    }

    pub fn id(&self) -> RevisionId {
        self.revision.id
    }

    pub fn visibility(&self) -> &Arc<Visibility> {
        &self.visibility
    }

    pub fn info(&self) -> &ClusterInfo {
        &self.revision.info
    }

    /// How each server answered when it was asked for its sessions.
    pub fn session_sources(&self) -> &[SessionSource] {
        &self.revision.session_report.sources
    }

    /// The content of a view. The journal is not part of a revision, so its view is empty here.
    pub fn view(&self, view: &View) -> Content {
        if let View::Findings { code, limit } = view {
            return Content::Findings(self.findings(*code, *limit as usize));
        }

        let mut content = view_content(&self.revision, view);
        match &mut content {
            Content::Overview(overview) => self.redact_overview(overview),
            Content::Locks(list) => {
                list.rows
                    .iter_mut()
                    .for_each(|lock| lock.findings.redact(&*self.visibility));
            }
            Content::Lock(detail) => {
                if let Some(lock) = &mut detail.lock {
                    lock.findings.redact(&*self.visibility);
                    detail.remedies.redact(&*self.visibility);
                    detail.cures.redact(&*self.visibility);
                }
            }
            Content::Queues(list) => {
                list.rows
                    .iter_mut()
                    .for_each(|queue| queue.findings.redact(&*self.visibility));
            }
            Content::Queue(detail) => {
                if let Some(queue) = &mut detail.queue {
                    queue.findings.redact(&*self.visibility);
                }
                detail
                    .items
                    .iter_mut()
                    .for_each(|item| self.redact_item(item));
            }
            Content::Waits(graph) => graph.deadlocks.redact(&*self.visibility),
            // These are made from the restricted revision alone.
            Content::Status(_)
            | Content::Children(_)
            | Content::Node(_)
            | Content::Sessions(_)
            | Content::Session(_)
            | Content::Findings(_)
            | Content::Journal(_) => {}
        }

        content
    }

    pub fn lock_positions(&self, query: &str, sort: LockSort) -> Vec<ListPosition> {
        views::lock_positions(&self.revision, query, sort)
    }

    /// The lock at a path with at most `members` holders and as many waiters.
    pub fn lock(&self, path: &ZnodePath, members: usize) -> Option<Lock> {
        let mut lock = views::lock(&self.revision, path, members)?;
        lock.findings.redact(&*self.visibility);
        Some(lock)
    }

    pub fn lock_member(&self, lock: &ZnodePath, path: &ZnodePath) -> Option<Member> {
        views::lock_member(&self.revision, lock, path)
    }

    /// How the lock at a path was recognised.
    pub fn lock_detection_reason(&self, path: &ZnodePath) -> Option<Statement<DetectionReason>> {
        views::lock_detection_reason(&self.revision, path)
    }

    pub fn remedies(&self, lock: &ZnodePath) -> (Vec<HolderRemedies>, Vec<Remedy>) {
        let (mut holders, mut cures) = views::remedies(&self.revision, lock);
        holders.redact(&*self.visibility);
        cures.redact(&*self.visibility);
        (holders, cures)
    }

    pub fn deadlocks(&self) -> Vec<Deadlock> {
        let mut deadlocks = views::deadlocks(&self.revision);
        deadlocks.redact(&*self.visibility);
        deadlocks
    }

    pub fn queue_positions(&self, query: &str, sort: QueueSort) -> Vec<ListPosition> {
        views::queue_positions(&self.revision, query, sort)
    }

    pub fn queue(&self, path: &ZnodePath) -> Option<Queue> {
        let mut queue = views::queue(&self.revision, path)?;
        queue.findings.redact(&*self.visibility);
        Some(queue)
    }

    /// How the queue at a path was recognised.
    pub fn queue_detection_reason(&self, path: &ZnodePath) -> Option<Statement<DetectionReason>> {
        views::queue_detection_reason(&self.revision, path)
    }

    /// The items of a queue that follow the one called `after`, or the first ones.
    pub fn items_after(&self, queue: &ZnodePath, after: Option<&str>, limit: usize) -> Vec<Item> {
        let mut items = views::items_after(&self.revision, queue, after, limit).unwrap_or_default();
        items.iter_mut().for_each(|item| self.redact_item(item));
        items
    }

    /// A znode from the mirror: its data may be truncated, and its ACL is unknown.
    pub fn node(&self, path: &ZnodePath) -> Option<Node> {
        views::node(&self.revision, path)
    }

    /// A znode with the beginning of its data.
    pub fn record(&self, path: &ZnodePath) -> Option<&Record> {
        self.revision.tree.get(path).map(Znode::record)
    }

    pub fn descendants(&self, path: &ZnodePath) -> u64 {
        self.revision.tree.get(path).map_or(0, Znode::descendants)
    }

    /// The path that follows another one at or below `top`: parents first, siblings by name.
    pub fn next_path(&self, top: &ZnodePath, path: &ZnodePath) -> Option<ZnodePath> {
        self.revision.tree.next_path(top, path)
    }

    /// The children that follow a cursor, instead of `range.start`.
    pub fn children_after(&self, range: &ChildRange, after: Option<&str>) -> Option<ChildPage> {
        views::children_after(&self.revision, range, after)
    }

    /// Searches the znodes that follow the path `after`, until time is up. `read_data` reads the data of large znodes.
    pub fn search(
        &self,
        query: &SearchQuery,
        after: Option<&ZnodePath>,
        limit: usize,
        is_time_up: impl FnMut() -> bool,
        read_data: impl FnMut(&ZnodePath) -> Option<Vec<u8>>,
    ) -> SearchPage {
        let tree = &self.revision.tree;
        zooscope_model::search(
            tree,
            query,
            after,
            limit,
            clock::now(),
            is_time_up,
            read_data,
        )
    }

    /// The locks and queues that a declaration would recognise.
    pub fn trial(
        &self,
        declared: DeclaredRecipe,
        toml: String,
    ) -> Result<RecipeTrial, DeclarationError> {
        views::trial(&self.revision, declared, toml)
    }

    /// The findings with this code or all, the worst first.
    pub fn findings(&self, code: Option<FindingCode>, limit: usize) -> FindingList {
        let all = self.all_findings();
        let matching = || {
            all.iter()
                .filter(|finding| code.is_none_or(|code| finding.code() == code))
        };

        let total = u32::try_from(matching().count()).unwrap_or(u32::MAX);
        FindingList {
            total,
            counts: views::finding_counts(all),
            rows: matching().take(limit).cloned().collect(),
        }
    }

    /// All findings, the worst first.
    pub fn all_findings(&self) -> &[Finding] {
        if self.visibility.is_unrestricted() {
            return views::all_findings(&self.revision);
        }
        self.findings.get_or_init(|| {
            let mut all = views::all_findings(&self.revision).to_vec();
            all.redact(&*self.visibility);
            all
        })
    }

    /// Numbers about all locks and queues.
    pub fn statistics(&self) -> Statistics {
        views::statistics(&self.revision)
    }

    /// `None` if the caller may see everything.
    fn restriction(&self) -> Option<&Visibility> {
        Some(&*self.visibility).filter(|visibility| !visibility.is_unrestricted())
    }

    /// Removes hidden paths and masked client names from a plan. Its steps and digest stay the same.
    pub fn redact_plan(&self, plan: &mut Plan) {
        plan.redact(&*self.visibility);
    }

    /// Removes the text of a refusal that names a hidden znode or a client by masked data.
    pub fn redact_refusal(&self, refusal: &mut Refusal) {
        if refusal.reason().is_some() {
            refusal.redact(&*self.visibility);
        }
        refusal.edit_text(|text| self.redact_text(None, text));
    }

    /// Removes a text that quotes a hidden path, or names a client by masked data. `about` adds znodes that the text does not quote.
    pub fn redact_text(&self, about: impl IntoIterator<Item = ZnodePath>, text: &mut String) {
        let Some(visibility) = self.restriction() else {
            return;
        };

        let quoted: Vec<_> = text
            .split('`')
            .filter_map(|part| ZnodePath::parse(part).ok())
            .collect();
        let is_hidden = quoted.iter().any(|path| !visibility.can_see(path));

        let names = about.into_iter().chain(quoted).flat_map(|path| {
            let lock = views::lock_around(&self.revision, &path).unwrap_or(path);
            views::hidden_names(&self.revision, &lock)
        });

        if is_hidden || mentions(text, &names.collect()) {
            *text = OMITTED.to_owned();
        }
    }

    /// Redacts a znode that was read from ZooKeeper.
    pub fn redact_node(&self, node: &mut Node, role: Role) {
        if !self.visibility.can_see_data(&node.path) {
            node.data = Bytes::default();
            node.readable = false;
        }

        // These count hidden children, too.
        if !self.visibility.is_unrestricted()
            && let Some(visible) = self.node(&node.path)
        {
            node.stat.num_children = visible.stat.num_children;
            node.stat.cversion = visible.stat.cversion;
            node.stat.pzxid = visible.stat.pzxid;
        }

        redact_acl(node.acl.as_deref_mut().unwrap_or_default(), role);
    }

    fn redact_overview(&self, overview: &mut Overview) {
        if self.restriction().is_none() {
            return;
        }

        let FindingList { counts, rows, .. } = self.findings(None, views::MAX_OVERVIEW_FINDINGS);
        overview.findings = rows;
        overview.finding_counts = counts;
        overview
            .top_locks
            .iter_mut()
            .for_each(|lock| lock.findings.redact(&*self.visibility));
        overview
            .top_queues
            .iter_mut()
            .for_each(|queue| queue.findings.redact(&*self.visibility));
        overview.deadlocks.redact(&*self.visibility);
    }

    /// Removes the origin of a dead letter if it is hidden.
    fn redact_item(&self, item: &mut Item) {
        item.dead_letter_origin = item.dead_letter_origin.take().filter(|origin| {
            [&origin.queue, &origin.origin, &origin.prefix]
                .into_iter()
                .all(|path| self.visibility.can_see(path))
        });
    }
}

/// Removes password hashes unless the caller is an administrator.
pub fn redact_acl(acl: &mut [AclEntry], role: Role) {
    if role < Role::Admin {
        acl.iter_mut().for_each(AclEntry::remove_password_hash);
    }
}

fn mentions(text: &str, names: &BTreeSet<String>) -> bool {
    names.iter().any(|name| text.contains(name.as_str()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use zooscope_model::{Record, Tree};
    use zooscope_protocol::{ClusterStatus, SessionId, Stat, Timestamp, Zxid};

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
                readable: true,
            },
        );
    }

    /// A member of a lock, an item of a queue or any other znode, with its session and its data. Hidden names and data contain
    /// `xyzzy` or `canary`.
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
            View::Findings {
                code: None,
                limit: all,
            },
        ];
        views.extend((1..5).map(|session| View::Session {
            session: SessionId(session),
        }));

        for (path, _) in tree.walk() {
            views.push(View::Lock { path: path.clone() });
            views.push(View::Queue {
                path: path.clone(),
                start: 0,
                limit: all,
            });
            views.push(View::Children(ChildRange {
                values: true,
                ..ChildRange::first(path.clone(), all)
            }));
            views.push(View::Node { path });
        }

        views
    }

    /// Finds hidden names and data, as text and in base64. Paths that the view itself names don't count.
    fn leak(content: &Content) -> Option<&'static str> {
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
                    let content = visible.view(&view);
                    prop_assert_eq!(leak(&content), None, "{:?}: {:?}", view, content);
                    prop_assert_eq!(content, scratch.view(&view));
                }
                for (_, lock) in visible.lock_positions("", LockSort::Path) {
                    let (remedies, cures) = visible.remedies(&lock);
                    let text = serde_json::to_string(&(remedies, cures)).unwrap();
                    prop_assert!(!text.contains("canary") && !text.contains("xyzzy"), "{}", text);
                }
                prop_assert!(visible.lock_positions("canary", LockSort::Path).is_empty(), "found by masked data");
            }
        }
    }

    #[test]
    fn totals_are_exact_above_the_row_limit() {
        let mut tree = Tree::default();
        for number in 0..12_000 {
            put(
                &mut tree,
                &format!("/locks/{number}/{number:032x}__lock__0000000000"),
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
        let Content::Locks(locks) = visible.view(&locks) else {
            panic!("{locks:?}")
        };

        assert_eq!((locks.total, locks.rows.len()), (12_000, 1));
        let files = ZnodePath::parse("/files").unwrap();
        assert_eq!(
            visible
                .children_after(&ChildRange::first(files.clone(), 1), None)
                .unwrap()
                .total,
            12_000
        );
        assert_eq!(visible.node(&files).unwrap().stat.num_children, 12_000);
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
