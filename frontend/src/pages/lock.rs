//! One lock with its holders and waiters.

mod timeline;

use leptos::prelude::*;
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{Finding, Lock, LockKind, Member, MemberState, View, ZnodePath};

use crate::components::{
    CopyButton, Icon, RELEASE, RELEASE_LOCK, absence_note, absence_state, command_line_copies,
    detection_note, dynamic, elapsed_with_level, error_state, keyed_rows, latest, level_class,
    level_mark, level_of, level_of_codes, loading_state, locked_chip, option_control, path_links,
    protection_note, recipe_facts, release_lock, release_member, show_more, text_of,
};
use crate::format::member_name;
use crate::pages::list::detail_head;
use crate::pages::lock::timeline::lock_timeline;
use crate::pages::{HELD_LONG, WAITING_LONG, events, remedies};
use crate::router::{MOMENT, Page, Router, UrlOption, declaration_route};
use crate::state::{ClusterState, ViewHandle, use_view};
use crate::text;

const INITIAL_MEMBERS: usize = 8;
/// Whether the page shows the timeline.
static VIEWS: [UrlOption<bool>; 2] = [(false, "", "Now"), (true, "timeline", "Timeline")];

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
    let state = Memo::new(move |_| (view.is_ready(), lock.with(Option::is_some)));

    let findings = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .map(|lock| lock.findings.clone())
            .unwrap_or_default()
    });

    let protection = Memo::new(move |_| lock.read().as_ref()?.protection.clone());
    let explanation = view.select(|detail: &LockDetail| {
        Some(detail.detection_reason.clone()).filter(|text| !text.is_empty())
    });

    let declare = Memo::new(move |_| {
        let route = |detail: &LockDetail| {
            let members = detail
                .holders
                .iter()
                .chain(&detail.waiters)
                .take(INITIAL_MEMBERS);
            let members: Vec<Member> = members.cloned().collect();
            declaration_route(&router.cluster(), detail.lock.as_deref()?, &members)
        };

        Some(
            view.read(route)??
                .with(MOMENT, &router.query(MOMENT))
                .href(),
        )
    });

    let facts = move || {
        lock.read().as_ref().map(|lock| {
            let several_holders = text::holders(lock.kind, lock.held_by, lock.capacity);
            let blocked = (lock.waiter_count > 0).then(|| text::waiting_and_blocked(lock.waiter_count, lock.blocked_total));
            view! {
                {recipe_facts(text::lock_kind(lock.kind), &lock.recipe, lock.confidence)}
                {(!several_holders.is_empty()).then(|| view! { <span>{several_holders}</span> })}
                {blocked.map(|blocked| view! { <span title=text::TOTAL_BLOCKED_HINT>{blocked}</span> })}
            }
        })
    };

    let own_path = znode.clone();
    let body = move || match state.get() {
        (true, true) => view! {
            {member_list(view, lock, findings)}
            {remedies::remedy_section(view, &own_path)}
        }
        .into_any(),
        (true, false) => absence_state(Icon::LOCK, "No lock at this path", text::NO_LOCK_BODY),
        (false, _) => loading_state(view, 6),
    };

    let own_path = path.clone();
    let now = move || {
        let body = body.clone();
        let tree_path = own_path.clone();

        view! {
            {dynamic(move || protection.get().map(protection_note))}
            {remedies::findings_with_cures(view, &znode, findings)}
            {dynamic(body)}
            {dynamic(move || explanation.get().map(detection_note))}
            {dynamic(move || declare.get().map(|href| view! {
                <p class="footnote">
                    <a class="link" href=href title=text::DECLARE_THIS_HINT data-testid="declare-layout">"Declare this layout"</a>
                </p>
            }))}
            {events::recent_events("Recent events", znode.clone(), 12)}
            {command_line_copies(&own_path)}
            <p class="footnote"><a class="link" href=router.live_href(Page::Tree(Some(tree_path)))>"Show in tree"</a></p>
        }
        .into_any()
    };

    let is_timeline = Memo::new(move |_| router.option("view", &VIEWS));
    let timeline_path = path.clone();
    let content = move || match is_timeline.get() {
        true => untrack(|| lock_timeline(timeline_path.clone())),
        false => untrack(&now),
    };

    // In the timeline this button would release a lock that the page does not show.
    let has_button = Memo::new(move |_| !is_timeline.get() && state.get().1);
    let buttons = view! {
        {option_control("View", "view", &VIEWS)}
        {dynamic(move || has_button.get().then(|| release_lock(RELEASE_LOCK, lock, holder)))}
    };

    view! {
        <section class="page scrolls" aria-label=path.clone() data-testid="lock-page">
            {detail_head(view! { <h1 class="path-title">{path_links(&path)}</h1> }, buttons, dynamic(facts))}
            <div class="body">{dynamic(content)}</div>
        </section>
    }
    .into_any()
}

fn member_list(
    view: ViewHandle,
    lock: Memo<Option<Lock>>,
    findings: Memo<Vec<Finding>>,
) -> impl IntoView {
    let all = RwSignal::new(false);
    let holders = view.select(|detail: &LockDetail| detail.holders.clone());
    let waiters = view.select(|detail: &LockDetail| detail.waiters.clone());
    let blocked = Memo::new(move |_| lock.read().as_ref().map_or(0, |lock| lock.waiter_count));
    let held_by = Memo::new(move |_| lock.read().as_ref().map_or(0, |lock| lock.held_by));
    let several_holders = Memo::new(move |_| held_by.get() > 1);

    // Groups and barriers have no order, so an empty holder list means nothing.
    let is_group = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .is_some_and(|lock| matches!(lock.kind, LockKind::Group | LockKind::Barrier))
    });

    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let no_holder = move || {
        if has_evidence.get() {
            "No holder"
        } else {
            "Holder unknown"
        }
    };

    let limit = move || {
        if all.get() {
            usize::MAX
        } else {
            INITIAL_MEMBERS
        }
    };

    let rows = move |members: Memo<Vec<Member>>| {
        let paths = move || {
            members
                .read()
                .iter()
                .take(limit())
                .map(|member| member.path.to_string())
                .collect()
        };

        keyed_rows(paths, move |path: String, index| {
            let member = latest(move || {
                members
                    .read()
                    .iter()
                    .find(|member| member.path.as_str() == path)
                    .cloned()
            });
            member_row(lock, member, findings, index, several_holders)
        })
    };

    let more = move |members: Memo<Vec<Member>>, total: Memo<u32>, marker: &'static str| {
        let shown = members.with(Vec::len).min(limit());
        let rest = (total.get() as usize).saturating_sub(shown);
        (rest > 0).then(|| {
            view! {
                <li class="member-row more">
                    <span class=marker aria-hidden="true"></span>
                    {show_more(rest, all, !all.get())}
                </li>
            }
        })
    };

    view! {
        <ol class="member-list" aria-label="Holders and waiters, in order" data-testid="chain">
            {dynamic(move || (holders.with(Vec::is_empty) && !is_group.get()).then(|| view! {
                <li class="member-row"><span class="marker none" aria-hidden="true"></span><span class="quiet">{dynamic(no_holder)}</span></li>
            }))}
            {rows(holders)}
            {dynamic(move || more(holders, held_by, if is_group.get() { "marker present" } else { "marker holds" }))}
            {rows(waiters)}
            {dynamic(move || more(waiters, blocked, "marker waits"))}
        </ol>
        {dynamic(move || (blocked.get() == 0 && !is_group.get()).then(|| absence_note("No waiters")))}
    }
}

fn member_row(
    lock: Memo<Option<Lock>>,
    member: Memo<Option<Member>>,
    findings: Memo<Vec<Finding>>,
    index: ReadSignal<usize>,
    several_holders: Memo<bool>,
) -> AnyView {
    let holds = Memo::new(move |_| {
        member
            .read()
            .as_ref()
            .is_some_and(|member| member.state == MemberState::Holding)
    });

    let router = expect_context::<Router>();
    let marker_class = move || match member.read().as_ref().map(|member| member.state) {
        Some(MemberState::Holding) => "marker holds",
        Some(MemberState::Present) => "marker present",
        _ => "marker waits",
    };

    let position = move || match member.read().as_ref() {
        Some(member) if member.state != MemberState::Holding => {
            text::member_position(index.get(), member.state)
        }
        _ => text::holder_word(lock.read().as_ref().map(|lock| lock.kind)).to_owned(),
    };

    // The lock knows when its first holder acquired it. The znode only tells when it started to wait.
    let since = move || {
        let first = holds.get() && index.get() == 0;
        let held = first.then(|| lock.read().as_ref()?.held_since).flatten();
        held.or_else(|| member.read().as_ref().map(|member| member.created))
    };

    let is_locked = Memo::new(move |_| {
        member
            .read()
            .as_ref()
            .is_some_and(|member| !member.has_stat())
    });

    let is_seen =
        move || index.get() == 0 && lock.read().as_ref().is_some_and(|lock| lock.held_seen);

    // Without a stat, the tenure may be longer or shorter than the time since the znode was first seen.
    let since = move || since().filter(|_| !(holds.get() && is_locked.get()) || is_seen());

    let bound = move || match (holds.get(), is_locked.get()) {
        (true, false) if !is_seen() => Some(("≤ ", text::HELD_NOT_SEEN)),
        (false, true) => Some(("≥ ", text::FIRST_SEEN)),
        _ => None,
    };

    let state_word = move || {
        let kind = lock.read().as_ref().map(|lock| lock.kind);
        match member.read().as_ref().map(|member| member.state) {
            Some(MemberState::Holding) => kind.map_or("", text::holding_word),
            Some(state) => text::state_word(state),
            None => "",
        }
    };

    let watched = move || {
        let member = member.read();
        let path = member.as_ref()?.waits_for.as_ref()?;
        let name = path.name();
        let end = name
            .char_indices()
            .rev()
            .nth(9)
            .map_or(0, |(start, _)| start);
        let name = if end > 0 {
            format!("…{}", &name[end..])
        } else {
            name.to_owned()
        };
        Some(view! { <span class="quiet mono" title=path.to_string()>"watches " {name}</span> })
    };

    let session = move || {
        let session = member.read().as_ref()?.session?.to_string();
        let href = router.live_href(Page::Session(session.clone()));
        Some(
            view! { <span class="mono session"><a href=href>{session.clone()}</a> <CopyButton value=session what="session ID"/></span> },
        )
    };

    let has_session = move || {
        member
            .read()
            .as_ref()
            .is_some_and(|member| member.session.is_some())
    };

    let client = move || {
        member
            .read()
            .as_ref()
            .and_then(|member| member.client.clone())
            .map(|client| format!("@ {client}"))
    };

    let mode = move || {
        member
            .read()
            .as_ref()
            .and_then(|member| text::mode(member.mode))
    };

    let name = member
        .read_untracked()
        .as_ref()
        .map(|member| member.path.to_string())
        .unwrap_or_default();
    let path = name.clone();

    // A short word. The full sentence is above, and in the tooltip.
    let own_path = path.clone();
    let own_findings = Memo::new(move |_| {
        let names = |finding: &&Finding| {
            finding
                .members
                .iter()
                .any(|member| member.as_str() == own_path)
        };

        findings
            .read()
            .iter()
            .filter(names)
            .cloned()
            .collect::<Vec<_>>()
    });

    let level = move || {
        own_findings.with(|own_findings| level_of_codes(own_findings, &[HELD_LONG, WAITING_LONG]))
    };

    let own_findings = move || {
        let word = |finding: &Finding| {
            let level = level_of(finding.severity);
            let class = format!("member-problem {}", level_class(level));
            view! {
                <span class=class title=finding.sentence.clone() data-testid="member-finding" data-code=finding.code.clone()>
                    {level_mark(level)} {text::short_finding(&finding.code)}
                </span>
            }
        };

        own_findings.with(|own_findings| {
            (!own_findings.is_empty())
                .then(|| view! { <span class="member-problems">{own_findings.iter().map(word).collect_view()}</span> })
        })
    };

    let release_button = move || {
        (holds.get() && several_holders.get()).then(|| release_member(RELEASE, lock, member))
    };

    view! {
        <li class="member-row" class:holds=holds data-testid=move || if holds.get() { "holder" } else { "waiter" } data-path=path>
            <span class=marker_class aria-hidden="true"></span>
            <span class="place num">{dynamic(position)}</span>
            <span class="who">
                <span class="strong" title=name>{text_of(member, member_name)}</span>
                <span class="mono soft">{dynamic(client)}</span>
                {dynamic(move || mode().map(|mode| view! { <span class="chip">{mode}</span> }))}
            </span>
            <span class="span num" title=move || bound().map(|(_, hint)| hint)>
                <span class="quiet">{dynamic(state_word)}" "</span>
                {dynamic(move || bound().map(|(sign, _)| sign))}
                {elapsed_with_level(since, level)}
            </span>
            {dynamic(session)}
            {dynamic(move || (is_locked.get() && !has_session()).then(|| view! { <span class="session">{locked_chip()}</span> }))}
            {dynamic(watched)}
            {dynamic(release_button)}
            {dynamic(move || (is_locked.get() && has_session()).then(|| view! { <span class="member-problems">{locked_chip()}</span> }))}
            {dynamic(own_findings)}
        </li>
    }
    .into_any()
}
