//! The page of one queue: its state, its timeline, its items, and the options.

mod add_item;
mod context;
mod head;
mod item_panel;
mod items;
mod left;
mod menu;
mod options;
mod selection_bar;
mod times;

use leptos::prelude::*;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Confidence, DeadLetterOrigin, Finding, FindingCode, FindingScope, Severity, ZnodePath,
};

use crate::components::{
    DetailState, FilterField, Icon, absence_state, detection_note, dynamic, error_state,
    finding_list, guess_buttons, limit_note, loading_state, local_seconds, protection_note,
    tab_bar, team_note, unless_left_out, when,
};
use crate::format::format_number;
use crate::pages::queues::queue::add_item::{put_button, put_dialog};
use crate::pages::queues::queue::context::QueueContext;
use crate::pages::queues::queue::menu::item_menu;
use crate::pages::queues::queue::selection_bar::FILTER_KEY;
use crate::panels::problem::parts::ProblemMemo;
use crate::panels::problem::subject::use_own_problem;
use crate::panels::problem::tools::problem_tools;
use crate::panels::queue_timeline::{QueuePicture, SampledQueue, timeline_panel};
use crate::router::{Router, UrlOption};
use crate::text;

#[derive(Clone, Copy, PartialEq)]
enum Tab {
    Items,
    Left,
    DeadLetters,
}

/// The tabs, in the order of the variants of [`Tab`].
#[rustfmt::skip]
static TABS: [UrlOption<Tab>; 3] = [
    UrlOption { value: Tab::Items, in_url: "items", label: "In the queue" },
    UrlOption { value: Tab::Left, in_url: "left", label: "Left recently" },
    UrlOption { value: Tab::DeadLetters, in_url: "dead-letters", label: "Dead letters" },
];

#[derive(Clone, Copy)]
struct Panels {
    picture: QueuePicture,
    context: QueueContext,
    /// The state of the dead-letter queue, or `None` if this queue is itself a dead-letter queue.
    dead_letters: Option<QueueContext>,
    tab: Memo<Tab>,
    open_item: Memo<Option<String>>,
}

pub(crate) fn queue_page(path: String) -> AnyView {
    let Ok(znode) = ZnodePath::parse(&path) else {
        return error_state("No queue at this path", "There is no page at this address.");
    };

    let own_problem = use_own_problem(FindingScope::Queue(znode.clone()));
    let context = QueueContext::follow(znode);
    let sampled = context.sampled;
    let picture = QueuePicture::follow(sampled, None);

    let detail = Memo::new(move |_| match *context.queue.read() {
        _ if sampled.is_loading() => DetailState::Loading,
        None => DetailState::Missing,
        Some(_) => DetailState::Found,
    });
    let top = move || match detail.get() {
        DetailState::Loading => loading_state(*sampled.view, 6),
        DetailState::Missing => {
            let absence =
                || absence_state(Icon::QUEUE, "No queue at this path", text::NO_QUEUE_BODY);
            untrack(|| unless_left_out(context.path.get_value(), absence))
        }
        DetailState::Found => untrack(|| head::headline(picture, own_problem)),
    };
    let has_panels = move || picture.has_past.get() && detail.get() != DetailState::Loading;

    view! {
        <section class="page scrolls lock-page queue-page" aria-label=path data-testid="queue-page">
            {head::breadcrumb(picture, own_problem)}
            <div class="body">
                {dynamic(top)}
                {warnings(sampled)}
                {when(has_panels, move || Panels::new(picture, context).view(own_problem))}
                {when(move || !has_panels(), move || problem_tools(own_problem))}
                {background(sampled)}
            </div>
        </section>
    }
    .into_any()
}

impl Panels {
    fn new(picture: QueuePicture, context: QueueContext) -> Self {
        let router = expect_context::<Router>();
        let clock = picture.recording.clock;

        let path = format!(
            "{}{}",
            context.path.get_value(),
            DeadLetterOrigin::DIRECTORY_SUFFIX
        );
        let path = ZnodePath::parse(&path)
            .ok()
            .filter(|_| !context.is_dead_letter_queue());
        let dead_letters = path.map(QueueContext::follow);

        let tab = Memo::new(move |_| {
            // The recording has only the items that have left the queue.
            let is_recording = clock.moment.get().is_some() && clock.files().is_none();
            match router.option("tab", &TABS) {
                _ if is_recording && router.query("tab").is_empty() => Tab::Left,
                Tab::DeadLetters if dead_letters.is_none() => Tab::Items,
                tab => tab,
            }
        });
        let open_item =
            Memo::new(move |_| Some(router.query("item")).filter(|item| !item.is_empty()));

        Self {
            picture,
            context,
            dead_letters,
            tab,
            open_item,
        }
    }

    /// Returns the state of the dead-letter queue while its tab is open. Reactive.
    fn shown_dead_letters(self) -> Option<QueueContext> {
        self.dead_letters
            .filter(|_| self.tab.get() == Tab::DeadLetters)
    }

    fn view(self, problem: ProblemMemo) -> AnyView {
        let Self {
            picture,
            context,
            dead_letters,
            open_item,
            ..
        } = self;

        let item = move || {
            let name = open_item.get()?;
            let dead_letters = self.shown_dead_letters();

            Some(untrack(|| match dead_letters {
                Some(dead_letters) => item_panel::item_panel(dead_letters, name, None),
                None => item_panel::item_panel(
                    context,
                    name.clone(),
                    Some(left::story(picture, context, name)),
                ),
            }))
        };

        // Only a dead-letter queue has no `dead_letters` of its own, and such a queue has no
        // consumers.
        let is_consumed = dead_letters.is_some();

        view! {
            <div class="queue-panels" class:with-item=move || open_item.read().is_some()>
                {is_consumed.then(|| timeline_panel(picture, None, dead_letters.map(|context| context.sampled)))}
                {problem_tools(problem)}
                {self.tables()}
                <div class="queue-side">
                    {dynamic(item)}
                    {is_consumed.then(|| times::times_panel(picture))}
                    {is_consumed.then(|| options::options_panel(picture, context))}
                </div>
            </div>
            {item_menu(context)}
            {dead_letters.map(item_menu)}
            {put_dialog(context)}
        }
        .into_any()
    }

    /// Renders what follows the label of a tab. Reactive.
    fn badge(self, tab: Tab) -> Option<AnyView> {
        let count = match tab {
            Tab::Items => u64::from(self.context.queue.read().as_ref()?.depth),
            Tab::Left => self
                .picture
                .waits
                .last_value(|waits| waits.since.map(|_| waits.count))??,
            Tab::DeadLetters => u64::from(self.dead_letters?.queue.read().as_ref()?.depth),
        };
        let since = match tab {
            Tab::Left => self.picture.waits.last_value(|waits| waits.since)?,
            Tab::Items | Tab::DeadLetters => None,
        };
        let hint = since.map(|since| format!("Recorded since {}", local_seconds(since)));

        Some(view! { <span class="pill num" title=hint>{format_number(count)}</span> }.into_any())
    }

    fn tables(self) -> AnyView {
        let router = expect_context::<Router>();
        let Self {
            picture,
            context,
            tab,
            open_item,
            ..
        } = self;
        let is_consumed = self.dead_letters.is_some();

        let tabs = if is_consumed { &TABS[..] } else { &TABS[..2] };
        let choose = move |tab: Tab| {
            if let Some(route) = router.route_untracked() {
                router.replace(
                    route
                        .with("item", "")
                        .with("tab", TABS[tab as usize].in_url),
                );
            }
        };
        let table = move || match (tab.get(), self.shown_dead_letters()) {
            (_, Some(dead_letters)) => untrack(|| items::item_list(dead_letters, open_item, true)),
            (Tab::Left, None) => untrack(|| left::left_list(picture, open_item)),
            (_, None) => untrack(|| items::item_list(context, open_item, !is_consumed)),
        };
        let tab_id = move || format!("tab-{}", TABS[tab.get() as usize].in_url);

        // For dead letters, the consumer column shows their age instead.
        let is_unclaimed = Memo::new(move |_| {
            is_consumed && tab.get() != Tab::DeadLetters && !picture.has_claims.get()
        });

        view! {
            <section class="panel queue-items" class:unclaimed=is_unclaimed>
                <div class="item-tools">
                    {tab_bar("Items", tabs, tab, choose, move |tab| self.badge(tab))}
                    <FilterField
                        key=FILTER_KEY
                        testid="item-filter"
                        hint="Find an item"
                        label="Filter items by name, and those that are still there also by data or reason"
                    />
                    {is_consumed.then(|| put_button(context))}
                </div>
                <div class="item-table" role="tabpanel" aria-labelledby=tab_id>{dynamic(table)}</div>
            </section>
        }
        .into_any()
    }
}

/// Whether a finding is suitable for the headline, which has room for only one finding.
fn suits_headline(finding: &Finding) -> bool {
    let is_state = matches!(
        finding.code(),
        FindingCode::TakenLong
            | FindingCode::PoisonLoop
            | FindingCode::StuckHead
            | FindingCode::NoConsumer
            | FindingCode::QueueGrows
            | FindingCode::QueueTooDeep
            | FindingCode::ItemWaitsLong
    );
    is_state && is_warning(finding)
}

fn is_warning(finding: &Finding) -> bool {
    finding.severity >= Severity::Warn
}

/// Renders the findings that `is_wanted` accepts, except those that the headline already states.
/// Their team notes are left out, because [`warnings`] shows the note once.
fn findings(sampled: SampledQueue, is_wanted: fn(&Finding) -> bool) -> AnyView {
    let findings = sampled.select(move |detail| {
        let all = detail.queue.iter().flat_map(|queue| &queue.findings);
        let states = all.clone().filter(|finding| suits_headline(finding));
        let mut codes = states.map(Finding::code);
        // A finding counts as stated by the headline only if all findings that suit the headline
        // have the same code.
        let only_state = codes
            .next()
            .filter(|first| codes.all(|code| code == *first));
        let is_in_headline =
            |finding: &Finding| suits_headline(finding) && Some(finding.code()) == only_state;

        let without_note = |finding: &Finding| Finding {
            note: None,
            ..finding.clone()
        };
        all.filter(|finding| is_wanted(finding) && !is_in_headline(finding))
            .map(without_note)
            .collect::<Vec<_>>()
    });

    dynamic(move || findings.with(|findings| finding_list(findings))).into_any()
}

/// Renders the warnings that the operator must read before acting, other than the headline.
fn warnings(sampled: SampledQueue) -> AnyView {
    let note = sampled.select(|detail| {
        detail
            .queue
            .as_ref()?
            .findings
            .iter()
            .find_map(|finding| finding.note.clone())
    });
    let protection =
        sampled.select(|detail| Some(detail.queue.as_ref()?.protection.as_ref()?.to_string()));
    let guessed = sampled.select(|detail| {
        let queue = detail.queue.as_ref()?;
        (queue.confidence == Confidence::Likely && queue.protection.is_none())
            .then(|| queue.path.clone())
    });
    let question = move || {
        let answers = guess_buttons(&guessed.get()?, DeclaredKind::Queue);
        Some(
            view! { <p class="footnote kind-mark" data-testid="kind-question">{text::LIKELY_QUEUE} {answers}</p> },
        )
    };

    view! {
        {dynamic(question)}
        {dynamic(move || note.read().as_deref().map(team_note))}
        {dynamic(move || protection.get().map(protection_note))}
        {findings(sampled, is_warning)}
    }
    .into_any()
}

/// Renders the remaining findings with their evidence, and how the console recognised the queue.
fn background(sampled: SampledQueue) -> AnyView {
    let explanation =
        sampled.select(|detail| detail.detection_reason.as_ref().map(ToString::to_string));

    view! {
        {findings(sampled, |finding| !is_warning(finding))}
        {limit_note("A claim", sampled.select(|detail| detail.queue.as_ref()?.claim_limit))}
        {limit_note("A pause", sampled.select(|detail| detail.queue.as_ref()?.pause_limit))}
        {dynamic(move || explanation.get().map(detection_note))}
    }
    .into_any()
}
