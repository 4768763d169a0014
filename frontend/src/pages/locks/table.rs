//! The state of a table of locks. It joins the ranking from the history with the live rows.

use leptos::prelude::*;
use zooscope_protocol::fact::wait_cause::WaitCauseCode;
use zooscope_protocol::stream::view::{LockList, Overview};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{Lock, LockFamily, LockKind, ZnodePath};

use crate::components::ListHandle;
use crate::lists::{
    ListParts, LockGroup, LockLayout, LockLine, Ranking, has_unloaded_rows, is_in_use,
};
use crate::panels::list::{ListData, MAX_ROWS, PRELOAD_ROWS};
use crate::panels::profile::Profile;
use crate::panels::ranking::{ChosenLocks, in_use_at, lock_weights, ranked_lines};
use crate::router::{Router, UrlOption};
use crate::state::{Rewind, Stream, ViewHandle};

/// The query parameter with the pattern of the open family. Without it, the first family with a hot
/// key is open.
pub(super) const OPEN_FAMILY: &str = "open";
/// The current state of the ranked locks that the live list lacks is requested in pages of this
/// many rows.
const CHOSEN_PAGE: usize = 25;

#[rustfmt::skip]
pub(super) const SORTS: [UrlOption<LockSort>; 4] = [
    UrlOption { value: LockSort::Worst, in_url: "", label: "Most waiting first" },
    UrlOption { value: LockSort::Path, in_url: "path", label: "Sort by path" },
    UrlOption { value: LockSort::Held, in_url: "held", label: "Longest hold first" },
    UrlOption { value: LockSort::Waiting, in_url: "waiting", label: "Longest wait first" },
];

#[derive(Clone, Copy)]
pub(super) enum TableScope {
    /// The table lists all locks. It loads only the first rows of the list, so it takes further
    /// locks that are in use from this subscription to the overview.
    All(ViewHandle<Overview>),
    /// The table lists the keys of one family.
    Family,
}

/// The state of a table of locks. All methods except [`Self::new`] and [`Self::follow_lines`] read
/// signals.
#[derive(Clone, Copy)]
pub(super) struct LockTable {
    pub(super) data: ListData<LockList>,
    pub(super) profile: Profile,
    pub(super) sort: Memo<LockSort>,
    pub(super) handle: ListHandle,
    /// Whether the pointer or the focus is in the table or its chart.
    pub(super) is_read: Signal<bool>,
    pub(super) ranking: Memo<Ranking>,
    /// The rows of the ranking, whatever the order of the table.
    pub(super) ranked: Memo<Vec<LockLine>>,
    pub(super) parts: Memo<ListParts>,
    pub(super) layout: Memo<LockLayout>,
    pub(super) scope: TableScope,
    chosen: ChosenLocks,
}

impl LockTable {
    pub(super) fn new(
        data: ListData<LockList>,
        profile: Profile,
        sort: Memo<LockSort>,
        scope: TableScope,
    ) -> Self {
        let rewind = expect_context::<Rewind>();
        let handle = ListHandle::with_groups();
        let is_read = Signal::derive(move || handle.is_paused() || rewind.pointed.read().is_some());
        let ranking = profile.ranking(lock_weights, is_read);
        let ranked = Memo::new(move |_| ranked_lines(&ranking.read(), profile));
        let parts = follow_parts(data, profile, sort, ranked, scope);

        // While the pointer or the focus is in the table, the previous layout is pinned, which
        // keeps each row in its group. A new filter, order or period is a new source, and ends
        // that.
        let last_source = StoredValue::new(None);
        let layout = Memo::new(move |before: Option<&LockLayout>| {
            let source = Some((data.view.source(), profile.choice_number.get()));
            let is_same = last_source.with_value(|last| *last == source);
            last_source.set_value(source);

            let pinned = before.filter(|_| handle.is_paused() && is_same);
            let layout = data.view.read(|list| match scope {
                TableScope::All(_) => LockLayout::of(list, &parts.read(), pinned),
                TableScope::Family => LockLayout::of_keys(list, &parts.read().ranked),
            });
            layout.unwrap_or_default()
        });

        // Some rows come only from the ranking, so the live list has no state for them. `chosen`
        // subscribes to those among the three pages that end just after the visible rows. Whole
        // pages keep the subscription from changing with every scrolled row.
        let pages = Memo::new(move |_| handle.range.get().end / CHOSEN_PAGE + 1);
        let chosen = ChosenLocks::follow(move || {
            let (layout, end) = (layout.read(), pages.get() * CHOSEN_PAGE);
            let lines = layout
                .lines
                .iter()
                .take(end)
                .skip(end.saturating_sub(3 * CHOSEN_PAGE));
            let unlisted = lines.filter(|line| !layout.is_live(line));
            unlisted.filter_map(LockLine::path).cloned().collect()
        });

        Self {
            data,
            profile,
            sort,
            handle,
            is_read,
            ranking,
            ranked,
            parts,
            layout,
            scope,
            chosen,
        }
    }

    pub(super) fn lock(self, path: &ZnodePath) -> Option<Lock> {
        let listed =
            (self.data.view).read(|list| list.rows.iter().find(|it| it.path == *path).cloned());
        listed.flatten().or_else(|| self.chosen.lock(path))
    }

    pub(super) fn family(self, pattern: &ZnodePath) -> Option<LockFamily> {
        let find = |list: &LockList| {
            list.families
                .iter()
                .find(|it| it.pattern == *pattern)
                .cloned()
        };
        let listed = self.data.view.read(find).flatten();
        listed.or_else(|| self.chosen.family(pattern))
    }

    /// Returns the lines of the table in a stable order. More lines are loaded when the user
    /// scrolls near the end.
    pub(super) fn follow_lines(self) -> Memo<Vec<LockLine>> {
        let lines = Memo::new(move |_| self.layout.read().lines.clone());
        let opened = Memo::new(move |_| {
            let parts = self.parts.read();
            (parts.open_groups.clone(), parts.open_family.clone())
        });
        let source = move || {
            let choice = self.profile.choice_number.get();
            (self.data.view.source(), opened.get(), choice)
        };

        let ordered = self.handle.stable_order(lines, source);
        let shown = Memo::new(move |_| ordered.read().keys.clone());
        self.load_near_end(shown);
        shown
    }

    /// Whether the table may be missing locks that are in use. Beyond its loaded rows, the table
    /// knows only the overview's top ten locks. More may exist if all ten are in use, and the
    /// overview counts more held locks than the list has.
    fn lacks_held_locks(self, list: &LockList) -> bool {
        const MAX_TOP_LOCKS: usize = 10;

        let TableScope::All(overview) = self.scope else {
            return false;
        };
        let Some(now) = self.parts.read().in_use_at else {
            return false;
        };

        let rows = list
            .rows
            .iter()
            .filter(|it| !it.is_free() && it.kind != LockKind::Election);
        let listed = rows.count() as u32 + list.families.iter().map(|it| it.held).sum::<u32>();
        let lacks_some = overview.read(|overview| {
            let used = overview.top_locks.iter().filter(|it| is_in_use(it, now));
            used.count() >= MAX_TOP_LOCKS && overview.held > listed
        });
        lacks_some.unwrap_or_default()
    }

    /// Raises the limit when the user scrolls near the end, and the list or the ranking has more
    /// rows.
    fn load_near_end(self, shown: Memo<Vec<LockLine>>) {
        let ListData { view, limit, .. } = self.data;
        let has_more = view.select(move |list: &LockList| {
            // A list or ranking with exactly `limit` rows was probably cut off.
            let is_full = |count: usize| count == limit.get() as usize;
            let is_wanted = has_unloaded_rows(list, &self.parts.read().open_groups)
                || self.lacks_held_locks(list);
            is_wanted && is_full(list.rows.len().max(list.families.len()))
                || is_full(self.ranked.with(Vec::len))
        });

        Effect::new(move || {
            let current = limit.get_untracked();
            let is_near_end = self.handle.range.get().end + PRELOAD_ROWS > shown.with(Vec::len);
            if has_more.get() && is_near_end && current < MAX_ROWS {
                limit.set((current * 3).min(MAX_ROWS));
            }
        });
    }
}

/// Computes the inputs of the table's layout. The group of idle locks is folded only if there is a
/// ranking, and never while a filter is set.
fn follow_parts(
    data: ListData<LockList>,
    profile: Profile,
    sort: Memo<LockSort>,
    ranked: Memo<Vec<LockLine>>,
    scope: TableScope,
) -> Memo<ListParts> {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;

    let is_ranked = Memo::new(move |_| sort.get() == LockSort::Worst && profile.is_loaded.get());
    let folds = Memo::new(move |_| is_ranked.get() && data.query.read().is_empty());
    let in_use = Memo::new(move |_| {
        let TableScope::All(overview) = scope else {
            return Vec::new();
        };
        let now = in_use_at(clock);
        let paths = overview.read(|overview| {
            let locks = overview
                .top_locks
                .iter()
                .filter(|it| it.kind != LockKind::Election);
            let used = locks.filter(|lock| !lock.has_problem() && is_in_use(lock, now));
            Vec::from_iter(used.map(|lock| lock.path.clone()))
        });

        // The ranking has a possible election only if clients have given up there. The profile
        // lists all that have had waiters, and they count as in use.
        let elections = profile.with(|it| {
            Some(Vec::from_iter(
                it.possible_elections.iter().map(|it| it.path.clone()),
            ))
        });
        let mut paths = Vec::from_iter(
            paths
                .into_iter()
                .chain(elections)
                .flatten()
                .filter(|_| folds.get()),
        );
        paths.sort_unstable();
        paths.dedup();
        paths
    });

    Memo::new(move |_| {
        let ranked = match is_ranked.get() {
            true => ranked.get(),
            false => Vec::new(),
        };
        let open_family = open_family(router, profile);
        let keys = profile.with(|profile| {
            let own = profile.keys.iter().filter(|key| key.family == open_family);
            Some(Vec::from_iter(own.map(|key| key.path.clone())))
        });

        let is_open = |group: &LockGroup| match (router.query(group_key(*group)).as_str(), group) {
            ("open", _) => true,
            ("closed", _) => false,
            (_, LockGroup::Attention | LockGroup::Ranked) => true,
            (_, LockGroup::Other) => !folds.get(),
            (_, LockGroup::Elections) => !data.query.read().is_empty(),
        };
        ListParts {
            open_groups: LockGroup::ALL.into_iter().filter(is_open).collect(),
            open_family,
            keys: keys.unwrap_or_default(),
            ranked,
            in_use: in_use.get(),
            in_use_at: folds.get().then(|| in_use_at(clock)),
            is_filtered: !data.query.read().is_empty(),
        }
    })
}

/// Returns the pattern of the family whose keys are shown. Reactive.
fn open_family(router: Router, profile: Profile) -> Option<ZnodePath> {
    let chosen = router.query(OPEN_FAMILY);
    if !chosen.is_empty() {
        return ZnodePath::parse(&chosen).ok();
    }

    profile.with(|profile| {
        let mut families = profile.locks.iter().filter(|lock| {
            let mut causes = lock.explanation.iter().flat_map(|it| &it.causes);
            causes.any(|cause| cause.code() == WaitCauseCode::HotKey)
        });
        Some(families.next()?.path.clone())
    })
}

/// The query parameter that says whether a group is `open` or `closed`.
pub(super) fn group_key(group: LockGroup) -> &'static str {
    match group {
        LockGroup::Attention => "attention",
        LockGroup::Ranked => "ranked",
        LockGroup::Other => "other",
        LockGroup::Elections => "elections",
    }
}
