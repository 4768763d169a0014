//! The top of a queue's page: where it is, its state or why it is slow, and the item that causes
//! its problem.

use leptos::prelude::*;
use leptos::task::spawn_local;
use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::text::duration::{Bound, Elapsed, format_usual_claim};
use zooscope_protocol::tree::queue::Claim;
use zooscope_protocol::{FindingCode, QueueState, Timestamp};

use super::backlog::Slowness;
use crate::components::{
    Icon, LinkSubject, application_chip, configured_links, copy_text, duration, dynamic, elapsed,
    guarded_button, icon, level_class, level_mark, mute_pill, named_client_link, path_links, prose,
    recipe_facts, settings_button, short_time, text_of, when,
};
use crate::format::{Level, NamedClient};
use crate::panels::cells::places_beside_name;
use crate::panels::explanation::{SlowStory, slow_answer};
use crate::panels::lanes::session_fact;
use crate::panels::problem::parts::{ProblemMemo, REPORT_COPIED, queue_fix};
use crate::panels::problem::subject::details_page;
use crate::panels::queue_timeline::QueuePicture;
use crate::router::{Page, Route, Router, SELECTED};
use crate::state::{ClusterState, Toasts};
use crate::text;
use crate::timeline::Selection;

pub(super) fn breadcrumb(
    picture: QueuePicture,
    slowness: Slowness,
    own_problem: ProblemMemo,
) -> AnyView {
    let router = expect_context::<Router>();
    let path = picture.sampled.path.with_value(ToString::to_string);

    let recipe = picture.sampled.select(|detail| {
        let queue = detail.queue.as_ref()?;
        Some((
            queue.kind,
            queue.recipe.clone(),
            queue.confidence,
            queue.application.clone(),
        ))
    });
    let recipe_pills = move || {
        let (kind, names, confidence, application) = recipe.get()?;
        let facts = recipe_facts(text::queue_kind(kind), &names, confidence);
        Some(view! { <span class="pill">{facts}</span> {application_chip(application.as_deref())} })
    };

    let state = picture
        .sampled
        .select(|detail| detail.queue.as_ref()?.state);
    let problem = Memo::new(move |_| own_problem.get().or_else(|| picture.problem.get()));
    let problem_href = move || Some(router.href(details_page(problem.read().as_ref()?)?));
    let state_pill = move || {
        let (label, level) =
            text::queue_badge(state.get()?, picture.level.get(), slowness.is_behind());
        // The explanation of another time does not tell whether the queue is behind now.
        if level.is_none() && !slowness.profile.is_current() && slowness.story.read().is_some() {
            return None;
        }
        Some(view! {
            <a class=format!("pill {}", level.map_or("", level_class)) href=problem_href>
                {level.map(level_mark)} <span data-testid="queue-state">{label}</span>
            </a>
        })
    };

    // A problem has its own report, which includes the explanation.
    let has_only_story = move || slowness.story.read().is_some() && own_problem.read().is_none();

    let list_href = move || router.route().map(|route| route.list().href());
    let tree_href = router.live_href(Page::Tree(Some(path.clone())));

    view! {
        <header class="lock-crumbs">
            <a class="link" href=list_href data-key="Escape">"Queues"</a>
            {icon(Icon::CHEVRON)}
            <h1>{path_links(&path)}</h1>
            {dynamic(recipe_pills)}
            {dynamic(state_pill)}
            {mute_pill(problem)}
            <span class="spacer"></span>
            {when(has_only_story, move || report_button(picture, slowness))}
            {settings_button(&path)}
            <a class="button small" href=tree_href>{icon(Icon::TREE)} "Open in Tree"</a>
        </header>
    }
    .into_any()
}

/// Renders the button that copies the explanation, with a link to the time that it is about.
fn report_button(picture: QueuePicture, slowness: Slowness) -> AnyView {
    let (router, toasts) = (expect_context::<Router>(), expect_context::<Toasts>());
    let report = move || {
        let path = picture.sampled.path.with_value(ToString::to_string);
        let range = slowness.profile.times()?.range;
        let selection = Selection {
            range,
            axis: slowness.profile.axis()?,
        };
        let route = Route::new(&router.cluster(), Page::Queue(path.clone()));
        let url =
            window().location().origin().ok()? + &route.with(SELECTED, &selection.to_url()).href();

        let facts = present_facts(picture, slowness);
        Some(slowness.story.get()?.report(&path, range, &facts, &url))
    };

    let copy = move || {
        if let Some(report) = untrack(report) {
            spawn_local(async move { copy_text(toasts, &report, REPORT_COPIED).await });
        }
    };
    guarded_button("copy-report", "Copy report", || None, copy)
}

pub(super) fn headline(
    picture: QueuePicture,
    slowness: Slowness,
    own_problem: ProblemMemo,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let QueuePicture {
        sampled,
        level,
        stuck_claim,
        ..
    } = picture;

    let blocker = Memo::new(move |_| {
        Some(NamedClient::of_member(
            &stuck_claim.read().as_ref()?.consumer,
        ))
    });
    let predicate = move || match sampled.items_with(FindingCode::TakenLong).len() {
        0 | 1 => " is stuck on one item",
        _ => " has one of several stuck items",
    };
    let harm = Memo::new(move |_| listing_harm(picture.problem.read().as_ref()?));
    let sentence = move || match (harm.get(), blocker.get()) {
        (Some(harm), _) => harm.into_any(),
        (None, Some(client)) => {
            let class = format!("client {}", level_class(level.get()));
            view! { <span class=class data-testid="blocker">{named_client_link(client)}</span> {predicate} }.into_any()
        }
        (None, None) => text_of(sampled.queue, text::queue_sentence).into_any(),
    };
    let is_urgent = move || level.get() == Level::Critical;

    let as_of = sampled.select(|detail| detail.queue.as_ref()?.as_of);
    let age = move || {
        let time = short_time(as_of.get()?);
        Some(view! { <span data-testid="queue-as-of">"Figures as of " <b>{time}</b></span> })
    };

    let story = slowness.story;
    let is_slow = Memo::new(move |_| story.read().is_some());
    let present = move || {
        view! {
            <p class="lock-headline" data-testid="queue-headline">
                {move || cluster.is_outdated().then_some("Last known state: ")}
                {dynamic(sentence)}
            </p>
            <p class="lock-facts" data-testid="queue-facts">
                {dynamic(age)}
                {suspect_link(picture)}
                {when(move || blocker.read().is_some(), move || claim_time(picture))}
                {when(move || blocker.read().is_none(), move || state_facts(picture))}
                {consumer_facts(stuck_claim)}
            </p>
        }
    };
    let emblem = move || {
        let has_slowed = story
            .read()
            .as_ref()
            .is_some_and(SlowStory::is_ongoing_change);
        let least = if has_slowed || slowness.is_behind() {
            Level::Warn
        } else {
            Level::Ok
        };
        format!("emblem level-{}", level_class(level.get().max(least)))
    };

    view! {
        <div class="lock-head">
            <span class=emblem>{icon(Icon::QUEUE)}</span>
            <div class="lock-answer">
                {when(move || !is_slow.get(), present)}
                {when(move || is_slow.get(), move || (slow_answer(story), backlog_facts(picture, slowness)))}
            </div>
            <div class="lock-action" class:urgent=is_urgent>{queue_fix(sampled.path.get_value(), own_problem)}</div>
        </div>
    }
    .into_any()
}

/// Returns what a slow queue has to work off, and what it needs for that. Reactive.
fn present_facts(picture: QueuePicture, slowness: Slowness) -> Vec<String> {
    let (profile, queue) = (slowness.profile, picture.sampled.queue.read());
    let is_wanted = slowness.is_behind()
        || profile.is_current() && profile.change().is_some_and(|(_, until)| until.is_none());
    let facts = profile.with_queue(|ranked| Some(text::backlog_facts(ranked, queue.as_ref()?)));
    facts.filter(|_| is_wanted).unwrap_or_default()
}

/// Renders [`present_facts`], and the limit that the queue exceeds.
fn backlog_facts(picture: QueuePicture, slowness: Slowness) -> AnyView {
    let facts = Memo::new(move |_| {
        let problem = picture.problem.read();
        let over_limit = problem.as_ref().filter(|problem| {
            matches!(
                problem.finding.code(),
                FindingCode::QueueTooDeep | FindingCode::ItemWaitsLong
            )
        });
        let over_limit =
            over_limit.map(|it| it.summary.text(Timestamp(picture.recording.clock.now())));
        let facts = present_facts(picture, slowness).into_iter();
        Vec::from_iter(facts.chain(over_limit.as_deref().map(text::plain)))
    });

    let spans = move || {
        Vec::from_iter(
            facts
                .get()
                .into_iter()
                .map(|fact| view! { <span>{fact}</span> }),
        )
    };
    view! { <p class="lock-facts" data-testid="backlog-facts">{dynamic(spans)}</p> }.into_any()
}

/// Returns what a list of items above the limit does to the consumers, if that is the problem.
fn listing_harm(problem: &ProblemRow) -> Option<String> {
    let headline = &problem.summary.headline;
    let has_harm = problem.finding.code() == FindingCode::ListSize && !headline.is_empty();
    has_harm.then(|| Phrase::join(headline, Timestamp(0)))
}

/// Renders a link to the item that causes the problem. The item may be far down in the table, and
/// on a phone the table is below the fold.
fn suspect_link(picture: QueuePicture) -> AnyView {
    let router = expect_context::<Router>();
    let name = Memo::new(move |_| picture.suspect_item());
    let href = move || Some(picture.sampled.item_href(router, &name.get()?));

    let link = move || {
        view! {
            <span class="fact">
                "Item"
                <a class="link mono" href=href title=move || name.get() data-testid="suspect-item">
                    {move || name.get().as_deref().map(text::item_suffix)}
                </a>
            </span>
        }
    };
    when(move || name.read().is_some(), link).into_any()
}

fn claim_time(picture: QueuePicture) -> AnyView {
    let usual = move || {
        let millis = picture.sampled.queue.read().as_ref()?.usual_claim_ms?;
        Some(format!(
            ", typically done in {}",
            format_usual_claim(millis)
        ))
    };

    view! { <span>"Taken " <b>{elapsed(move || picture.began.get())}</b> " ago" {usual}</span> }
        .into_any()
}

fn state_facts(picture: QueuePicture) -> AnyView {
    let queue = picture.sampled.queue;
    let state = Memo::new(move |_| queue.read().as_ref()?.state);

    // The rates are averages, so they hide that the consumers have stopped. The consumers may even
    // have stopped before the console started.
    let stall = Memo::new(move |_| {
        Some(Elapsed::running(
            queue.read().as_ref()?.stalled_since?,
            Bound::AtLeast,
        ))
    });
    let stall_fact = move || view! { <span>"Nothing out for " <b>{duration(move || stall.get(), || Level::Ok)}</b></span> };

    let detail = Memo::new(move |_| match &*picture.problem.read() {
        Some(problem) if problem.finding.code() == FindingCode::NoConsumer => None,
        // The problem's summary is not used here, because it says how often the item has come back.
        // It rounds that number down, which would contradict the exact count under "Left recently".
        Some(problem)
            if problem.finding.code() == FindingCode::PoisonLoop && !picture.has_claims.get() =>
        {
            Some("An item with the same data comes back".to_owned())
        }
        // The headline of the page has already said what the summary's headline says.
        Some(problem)
            if listing_harm(problem).is_some()
                || picture.sampled.items_with(FindingCode::PoisonLoop).len() > 1
                    && !problem.summary.detail.is_empty() =>
        {
            Some(Phrase::join(&problem.summary.detail, Timestamp(0)))
        }
        Some(problem) => Some(
            problem
                .summary
                .text(Timestamp(picture.recording.clock.now())),
        ),
        None if state.get() == Some(QueueState::NotKnownYet) => {
            Some("Too early to say whether it keeps up".to_owned())
        }
        None => queue.read().as_ref()?.state_detail(),
    });
    let hides_consumers = move || state.get().is_some() && !picture.has_claims.get();

    view! {
        {dynamic(move || detail.get().map(|detail| view! { <span>{prose(&detail)}</span> }))}
        {when(move || stall.get().is_some(), stall_fact)}
        {when(hides_consumers, || view! { <span class="quiet">"This queue doesn’t show its consumers"</span> })}
    }
    .into_any()
}

/// Where the consumer of a claim runs, with the links to its session and its logs.
pub(super) fn consumer_facts(claim: Memo<Option<Claim>>) -> AnyView {
    let place = Memo::new(move |_| {
        places_beside_name(&claim.read().as_ref()?.consumer)
            .into_iter()
            .next()
    });
    let place_fact = move || {
        let (label, value) = place.get()?;
        Some(
            view! { <span class="fact">{icon(Icon::SERVERS)} {label} <span class="mono">{value}</span></span> },
        )
    };

    let session = Memo::new(move |_| claim.read().as_ref()?.consumer.session);
    let subject = move || {
        let claim = claim.read();
        let consumer = &claim.as_ref()?.consumer;
        Some(LinkSubject {
            clients: vec![consumer.into()],
            since: Some(consumer.created),
            until: None,
        })
    };

    view! {
        {dynamic(place_fact)}
        {dynamic(move || session.get().map(session_fact))}
        {configured_links(subject)}
    }
    .into_any()
}
