//! One lock with its holders and waiters.

pub(super) mod mark;
mod timeline;

use leptos::prelude::*;
use zooscope_protocol::finding::Figure;
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{
    Finding, FindingCode, Lock, LockKind, Member, MemberState, Timestamp, View, ZnodePath,
};

use crate::components::{
    CopyButton, DetailState, Icon, RELEASE, RELEASE_LOCK, absence_note, absence_state,
    application_chip, command_line_copies, detection_note, dynamic, elapsed_with_level,
    error_state, figure_level, footnote, keyed_rows, latest, level_class, level_mark, level_of,
    loading_state, lock_level, locked_chip, option_control, path_links, protection_note,
    recipe_facts, release_lock, release_member, show_more, team_note, text_of, when,
};
use crate::format::{Level, member_name};
use crate::pages::list::detail_head;
use crate::pages::lock::timeline::lock_timeline;
use crate::pages::{events, remedies};
use crate::router::{MOMENT, Page, Router, UrlOption, declaration_route};
use crate::state::{ClusterState, Stream, ViewHandle, use_view};
use crate::text;

const INITIAL_MEMBERS: usize = 8;
/// Whether the page shows the timeline.
static VIEWS: [UrlOption<bool>; 2] = [
    UrlOption {
        value: false,
        in_url: "",
        label: "Now",
    },
    UrlOption {
        value: true,
        in_url: "timeline",
        label: "Timeline",
    },
];

pub(crate) fn lock_page(path: String) -> AnyView {
    let router = expect_context::<Router>();
    let Ok(znode) = ZnodePath::parse(&path) else {
        return error_state("No lock at this path", "There is no page at this address.");
    };

    let subscribed_path = znode.clone();
    let view = use_view(move || View::Lock {
        path: subscribed_path.clone(),
    });
    let lock = view.select(|detail: &LockDetail| detail.lock.as_deref().cloned());
    let holder = view.select(|detail: &LockDetail| detail.holders.first().cloned());
    let state = DetailState::follow(view, lock);

    let is_timeline = Memo::new(move |_| router.option("view", &VIEWS));
    let is_group = is_group(lock);
    let content = move || match is_timeline.get() {
        true => untrack(|| lock_timeline(znode.to_string())),
        false => untrack(|| current_state(view, &znode, lock, holder, state)),
    };

    // In the timeline this button would release a lock that the page does not show.
    let has_button = Memo::new(move |_| !is_timeline.get() && state.get() == DetailState::Found);
    let buttons = view! {
        {when(move || !is_group.get() || is_timeline.get(), || option_control("View", "view", &VIEWS))}
        {dynamic(move || (has_button.get() && !is_group.get()).then(|| release_lock(RELEASE_LOCK, lock, holder)))}
    };

    let title = view! { <h1 class="path-title">{path_links(&path)}</h1> };
    let facts = dynamic(move || application_chip(lock.read().as_ref()?.application.as_deref()));

    view! {
        <section class="page scrolls" aria-label=path.clone() data-testid="lock-page">
            {detail_head(title, buttons, facts)}
            <div class="body">{dynamic(content)}</div>
        </section>
    }
    .into_any()
}

/// The members of a group hold nothing, so there is nothing to release.
fn is_group(lock: Memo<Option<Lock>>) -> Memo<bool> {
    Memo::new(move |_| {
        lock.read()
            .as_ref()
            .is_some_and(|lock| lock.kind == LockKind::Group)
    })
}

fn headline(lock: Memo<Option<Lock>>, holder: Memo<Option<Member>>) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let has_evidence = expect_context::<ClusterState>().has_evidence;

    let sentence = move || {
        let now = Timestamp(clock.now());
        let sentence = text::lock_headline(lock.read().as_ref()?, holder.read().as_ref(), now);

        Some(match has_evidence.get() {
            true => sentence,
            false => format!("Last known state: {sentence}"),
        })
    };

    let level = Memo::new(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));
    let note = Memo::new(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref()?;
        let mut findings = lock.findings.iter();
        findings
            .find(|finding| is_in_headline(lock, finding))?
            .note
            .clone()
    });

    view! {
        <p class="answer verdict">
            {dynamic(move || level_mark(level.get()))}
            <span data-testid="lock-headline">{dynamic(sentence)}</span>
        </p>
        {dynamic(move || note.read().as_deref().map(team_note))}
    }
    .into_any()
}

/// Whether the headline already says what the finding says: who has held the lock for how long.
fn is_in_headline(lock: &Lock, finding: &Finding) -> bool {
    let is_long_hold = matches!(
        finding.code(),
        FindingCode::HeldLong | FindingCode::HeldLongOrElection
    );
    is_long_hold && lock.held_by == 1
}

fn lock_facts(lock: &Lock) -> impl IntoView + use<> {
    let several_holders = text::holders(lock.kind, lock.held_by, lock.capacity);
    let blocked = (lock.blocked_total > lock.waiter_count)
        .then(|| text::waiting_and_blocked(lock.waiter_count, lock.blocked_total));

    view! {
        {recipe_facts(text::lock_kind(lock.kind), &lock.recipe, lock.confidence)}
        {(!several_holders.is_empty()).then(|| view! { <span>{several_holders}</span> })}
        {blocked.map(|blocked| view! { <span title=text::TOTAL_BLOCKED_HINT>{blocked}</span> })}
    }
}

/// The page without the timeline.
fn current_state(
    view: ViewHandle,
    path: &ZnodePath,
    lock: Memo<Option<Lock>>,
    holder: Memo<Option<Member>>,
    state: Memo<DetailState>,
) -> AnyView {
    let router = expect_context::<Router>();

    let findings = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .map(|lock| lock.findings.clone())
            .unwrap_or_default()
    });

    let other_findings = Memo::new(move |_| {
        let mut findings = findings.get();
        if let Some(lock) = &*lock.read() {
            findings.retain(|finding| !is_in_headline(lock, finding));
        }
        findings
    });

    let protection =
        Memo::new(move |_| Some(lock.read().as_ref()?.protection.as_ref()?.to_string()));
    let explanation = view
        .select(|detail: &LockDetail| detail.detection_reason.as_ref().map(ToString::to_string));

    let own_path = path.clone();
    let body = move || match state.get() {
        DetailState::Loading => loading_state(view, 6),
        DetailState::Missing => {
            absence_state(Icon::LOCK, "No lock at this path", text::NO_LOCK_BODY)
        }
        DetailState::Found => view! {
            {member_list(view, lock, findings)}
            {remedies::remedy_section(view, &own_path)}
        }
        .into_any(),
    };

    let in_tree = router.live_href(Page::Tree(Some(path.to_string())));

    view! {
        {when(move || state.get() == DetailState::Found, move || headline(lock, holder))}
        {dynamic(move || protection.get().map(protection_note))}
        {remedies::findings_with_fixes(view, path, other_findings)}
        {dynamic(body)}
        <p class="dots soft lock-facts">{dynamic(move || lock.read().as_ref().map(lock_facts))}</p>
        {mark::mark_buttons(lock)}
        {dynamic(move || explanation.get().map(detection_note))}
        {declare_link(view)}
        {events::recent_events("Recent events", path.clone(), 12)}
        {command_line_copies(path.as_str())}
        <p class="footnote"><a class="link" href=in_tree>"Show in tree"</a></p>
    }
    .into_any()
}

/// Empty unless the lock can be declared.
fn declare_link(view: ViewHandle) -> impl IntoView {
    let router = expect_context::<Router>();

    let href = view.select(move |detail: &LockDetail| {
        let members = detail.holders.iter().chain(&detail.waiters);
        let members: Vec<Member> = members.take(INITIAL_MEMBERS).cloned().collect();

        let route = declaration_route(&router.cluster(), detail.lock.as_deref()?, &members)?;
        Some(route.with(MOMENT, &router.query(MOMENT)).href())
    });

    declaration_link(href)
}

/// Empty while there is no address.
pub(super) fn declaration_link(href: Memo<Option<String>>) -> impl IntoView {
    dynamic(move || {
        let href = href.get()?;

        Some(view! {
            <p class="footnote">
                <a class="link" href=href title=text::DECLARE_THIS_HINT data-testid="declare-layout">
                    "Declare this recipe"
                </a>
            </p>
        })
    })
}

fn member_list(
    view: ViewHandle,
    lock: Memo<Option<Lock>>,
    findings: Memo<Vec<Finding>>,
) -> impl IntoView {
    let shows_all = RwSignal::new(false);
    let holders = view.select(|detail: &LockDetail| detail.holders.clone());
    let waiters = view.select(|detail: &LockDetail| detail.waiters.clone());
    let waiter_count = Memo::new(move |_| lock.read().as_ref().map_or(0, |lock| lock.waiter_count));
    let held_by = Memo::new(move |_| lock.read().as_ref().map_or(0, |lock| lock.held_by));
    let several_holders = Memo::new(move |_| held_by.get() > 1);

    // Groups and barriers have no order, so an empty holder list means nothing.
    let is_unordered = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .is_some_and(|lock| matches!(lock.kind, LockKind::Group | LockKind::Barrier))
    });

    let is_single_znode = Memo::new(move |_| match (&*lock.read(), holders.read().first()) {
        (Some(lock), Some(holder)) => holder.path == lock.path,
        _ => false,
    });
    let waiters_note = move || {
        if waiter_count.get() > 0 || is_unordered.get() {
            None
        } else if is_single_znode.get() {
            Some(footnote(text::WAITERS_UNKNOWN))
        } else {
            Some(absence_note("No waiters"))
        }
    };

    let limit = move || {
        if shows_all.get() {
            usize::MAX
        } else {
            INITIAL_MEMBERS
        }
    };

    let rows = move |members: Memo<Vec<Member>>| {
        let keys = move || member_keys(&members.read(), limit());

        keyed_rows(keys, move |key: String, index| {
            let member = latest(move || find_member(&members.read(), &key).cloned());
            let row = MemberRow {
                lock,
                member,
                index,
            };
            member_row(row, findings, several_holders)
        })
    };

    let more = move |members: Memo<Vec<Member>>, total: Memo<u32>, marker: &'static str| {
        let shown = members.with(Vec::len).min(limit());
        let rest = (total.get() as usize).saturating_sub(shown);

        (rest > 0).then(|| {
            view! {
                <li class="member-row more">
                    <span class=marker aria-hidden="true"></span>
                    {show_more(rest, shows_all, !shows_all.get())}
                </li>
            }
        })
    };

    let holder_marker = move || match is_unordered.get() {
        true => "marker present",
        false => "marker holds",
    };

    view! {
        <ol class="member-list panel" aria-label=move || if is_unordered.get() { "Members" } else { "Holders and waiters, in order" } data-testid="chain">
            {when(move || holders.with(Vec::is_empty) && !is_unordered.get(), no_holder_row)}
            {rows(holders)}
            {dynamic(move || more(holders, held_by, holder_marker()))}
            {rows(waiters)}
            {dynamic(move || more(waiters, waiter_count, "marker waits"))}
        </ol>
        {dynamic(waiters_note)}
    }
}

/// The key of a member is its path. Holders that are listed in one znode share it, so their key is their index.
fn member_keys(members: &[Member], limit: usize) -> Vec<String> {
    let shares_znode = matches!(members, [first, second, ..] if first.path == second.path);
    let key = |(index, member): (usize, &Member)| match shares_znode {
        true => index.to_string(),
        false => member.path.to_string(),
    };

    members.iter().take(limit).enumerate().map(key).collect()
}

fn find_member<'a>(members: &'a [Member], key: &str) -> Option<&'a Member> {
    match key.parse::<usize>() {
        Ok(index) => members.get(index),
        Err(_) => members.iter().find(|member| member.path.as_str() == key),
    }
}

fn no_holder_row() -> impl IntoView {
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let label = move || match has_evidence.get() {
        true => "No holder",
        false => "Holder unknown",
    };

    view! {
        <li class="member-row">
            <span class="marker none" aria-hidden="true"></span>
            <span class="quiet">{dynamic(label)}</span>
        </li>
    }
}

/// Marks a duration that is only a lower or an upper bound.
#[derive(Clone, Copy, PartialEq)]
struct Bound {
    sign: &'static str,
    hint: &'static str,
}

const AT_LEAST: Bound = Bound {
    sign: "≥ ",
    hint: text::FIRST_SEEN,
};
const AT_MOST: Bound = Bound {
    sign: "≤ ",
    hint: text::HELD_NOT_SEEN,
};

/// A holder or waiter. All methods are reactive.
#[derive(Clone, Copy)]
struct MemberRow {
    lock: Memo<Option<Lock>>,
    member: Memo<Option<Member>>,
    /// The position among the holders, or among the waiters.
    index: ReadSignal<usize>,
}

impl MemberRow {
    fn state(self) -> Option<MemberState> {
        self.member.read().as_ref().map(|member| member.state)
    }

    fn lock_kind(self) -> Option<LockKind> {
        self.lock.read().as_ref().map(|lock| lock.kind)
    }

    fn holds(self) -> bool {
        self.state() == Some(MemberState::Holding)
    }

    fn is_private(self) -> bool {
        self.member
            .read()
            .as_ref()
            .is_some_and(|member| !member.has_stat())
    }

    fn has_session(self) -> bool {
        self.member
            .read()
            .as_ref()
            .is_some_and(|member| member.session.is_some())
    }

    /// Whether the console saw this holder acquire the lock.
    fn is_acquisition_seen(self) -> bool {
        self.index.get() == 0 && self.lock.read().as_ref().is_some_and(|lock| lock.held_seen)
    }

    fn marker_class(self) -> &'static str {
        match self.state() {
            Some(MemberState::Holding) => "marker holds",
            Some(MemberState::Present) => "marker present",
            _ => "marker waits",
        }
    }

    fn position(self) -> String {
        match self.state() {
            Some(MemberState::Holding) | None => text::holder_word(self.lock_kind()).to_owned(),
            Some(state) => text::member_position(self.index.get(), state),
        }
    }

    fn state_word(self) -> &'static str {
        match self.state() {
            Some(MemberState::Holding) => self.lock_kind().map_or("", text::holding_word),
            Some(state) => text::state_word(state),
            None => "",
        }
    }

    /// The start of the hold or the wait.
    fn since(self) -> Option<Timestamp> {
        // Without a stat, the tenure may be longer or shorter than the time since the znode was first seen.
        if self.holds() && self.is_private() && !self.is_acquisition_seen() {
            return None;
        }

        // The lock knows when its first holder acquired it. The znode only tells when it started to wait.
        let is_first_holder = self.holds() && self.index.get() == 0;
        let held_since = is_first_holder
            .then(|| self.lock.read().as_ref()?.held_since)
            .flatten();
        held_since.or_else(|| Some(self.member.read().as_ref()?.created))
    }

    /// `None` if the duration is exact.
    fn bound(self) -> Option<Bound> {
        if self.is_private() {
            return (!self.holds()).then_some(AT_LEAST);
        }

        (self.holds() && !self.is_acquisition_seen()).then_some(AT_MOST)
    }
}

fn member_row(
    row: MemberRow,
    findings: Memo<Vec<Finding>>,
    several_holders: Memo<bool>,
) -> AnyView {
    let MemberRow { lock, member, .. } = row;
    let holds = Memo::new(move |_| row.holds());
    let bound = Memo::new(move |_| row.bound());
    let is_private = Memo::new(move |_| row.is_private());

    let path = member
        .read_untracked()
        .as_ref()
        .map(|member| member.path.to_string())
        .unwrap_or_default();
    let findings = findings_about(path.clone(), findings);

    let level = move || {
        let figure = match holds.get() {
            true => Figure::TimeHeld,
            false => Figure::LongestWait,
        };
        figure_level(&findings.read(), figure)
    };

    // The headline has the duration of a single holder.
    let duration = move || {
        view! {
            <span class="quiet">{dynamic(move || row.state_word())}" "</span>
            {dynamic(move || bound.get().map(|bound| bound.sign))}
            {elapsed_with_level(move || row.since(), level)}
        }
    };

    let client = move || Some(format!("@ {}", member.read().as_ref()?.client.as_ref()?));
    let mode = move || {
        let mode = text::mode(member.read().as_ref()?.mode)?;
        if row.lock_kind() == Some(LockKind::Group) {
            return None;
        }

        Some(view! { <span class="chip">{mode}</span> })
    };

    // The chip takes the place of the session if that is unknown.
    let private_chip = move |class: &'static str, is_here: fn(MemberRow) -> bool| {
        dynamic(move || {
            let is_shown = is_private.get() && is_here(row);
            is_shown.then(|| view! { <span class=class>{locked_chip()}</span> })
        })
    };

    let release_button = move || {
        (holds.get() && several_holders.get()).then(|| release_member(RELEASE, lock, member))
    };

    view! {
        <li
            class="member-row"
            class:holds=holds
            data-testid=move || if holds.get() { "holder" } else { "waiter" }
            data-path=path.clone()
        >
            <span class=move || row.marker_class() aria-hidden="true"></span>
            <span class="place num">{dynamic(move || row.position())}</span>
            <span class="who">
                <span class="strong" title=path.clone()>{text_of(member, member_name)}</span>
                <span class="mono soft">{dynamic(client)}</span>
                {dynamic(mode)}
            </span>
            <span class="span num" title=move || bound.get().map(|bound| bound.hint)>
                {when(move || !holds.get() || several_holders.get(), duration)}
            </span>
            {dynamic(move || member.read().as_ref().and_then(member_session))}
            {private_chip("session", |row| !row.has_session())}
            {dynamic(move || member.read().as_ref().and_then(watched_znode))}
            {dynamic(release_button)}
            {private_chip("member-problems", MemberRow::has_session)}
            {dynamic(move || finding_words(&findings.read()))}
        </li>
    }
    .into_any()
}

fn member_session(member: &Member) -> Option<impl IntoView + use<>> {
    let session = member.session?.to_string();
    let href = expect_context::<Router>().live_href(Page::Session(session.clone()));

    Some(view! {
        <span class="mono session">
            <a href=href>{session.clone()}</a> <CopyButton value=session what="session ID"/>
        </span>
    })
}

/// Only a watch that the servers report. Shows only the sequence number.
fn watched_znode(member: &Member) -> Option<impl IntoView + use<>> {
    const SHOWN_CHARS: usize = 6;

    if !member.is_watch_reported {
        return None;
    }

    let path = member.waits_for.as_ref()?;
    let name = path.name();
    let name = match name.char_indices().rev().nth(SHOWN_CHARS - 1) {
        Some((start, _)) if start > 0 => format!("…{}", &name[start..]),
        _ => name.to_owned(),
    };

    Some(
        view! { <span class="quiet mono" title=path.to_string() data-testid="watch">"watches " {name}</span> },
    )
}

fn findings_about(path: String, findings: Memo<Vec<Finding>>) -> Memo<Vec<Finding>> {
    Memo::new(move |_| {
        let names_member =
            |finding: &&Finding| finding.members.iter().any(|member| member.as_str() == path);
        findings
            .read()
            .iter()
            .filter(names_member)
            .cloned()
            .collect()
    })
}

fn finding_words(findings: &[Finding]) -> Option<impl IntoView + use<>> {
    let words: Vec<_> = findings.iter().map(finding_word).collect();
    (!words.is_empty()).then(|| view! { <span class="member-problems">{words}</span> })
}

/// The full sentence is above the list, and in the tooltip.
fn finding_word(finding: &Finding) -> impl IntoView + use<> {
    let level = level_of(finding.severity);
    let class = format!("member-problem {}", level_class(level));

    view! {
        <span
            class=class
            title=text::plain(&finding.statement.to_string())
            data-testid="member-finding"
            data-code=finding.code().to_string()
        >
            {level_mark(level)} {finding.code().names().label}
        </span>
    }
}
