//! The page of one queue: its state or why it is slow, its timeline, its items, and the options.

mod add_item;
mod backlog;
mod consumers;
mod context;
mod counts;
mod head;
mod item_panel;
mod items;
mod left;
mod menu;
mod options;
mod search;
mod selection_bar;
mod times;

use leptos::prelude::*;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Confidence, DeadLetterOrigin, Finding, FindingCode, FindingScope, QueueKind, Severity,
    ZnodePath,
};

use crate::components::{
    DetailState, FilterField, Icon, absence_state, detection_note, dynamic, error_state,
    finding_list, guess_buttons, latest, loading_state, local_seconds, protection_note, tab_bar,
    team_note, unless_left_out, when,
};
use crate::format::format_number;
use crate::pages::queues::queue::add_item::{put_button, put_dialog};
use crate::pages::queues::queue::backlog::{Slowness, backlog_panel};
use crate::pages::queues::queue::context::QueueContext;
use crate::pages::queues::queue::items::ListPage;
use crate::pages::queues::queue::menu::item_menu;
use crate::pages::queues::queue::search::FILTER_KEY;
use crate::panels::list::FIRST_ROWS;
use crate::panels::problem::parts::ProblemMemo;
use crate::panels::problem::subject::use_own_problem;
use crate::panels::problem::tools::problem_tools;
use crate::panels::queue_timeline::{QueuePicture, SampledQueue, timeline_panel};
use crate::panels::waiting::selection_note;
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
    slowness: Slowness,
    context: QueueContext,
    /// The state of the dead-letter queue, or `None` if this queue has none that the user may see.
    dead_letters: Option<QueueContext>,
    /// Whether the dead-letter queue may have the dead letters of other queues.
    is_shared: Memo<bool>,
    /// False for a dead-letter queue, which has no consumers.
    is_consumed: bool,
    tab: Memo<Tab>,
    open_item: Memo<Option<String>>,
}

pub(crate) fn queue_page(path: String) -> AnyView {
    let Ok(znode) = ZnodePath::parse(&path) else {
        return error_state("No queue at this path", "There is no page at this address.");
    };

    let own_problem = use_own_problem(FindingScope::Queue(znode.clone()));
    let sampled = SampledQueue::follow(znode, FIRST_ROWS);
    let picture = QueuePicture::follow(sampled, None);
    let slowness = Slowness::follow(picture);

    let detail = Memo::new(move |_| match *sampled.queue.read() {
        _ if sampled.is_loading() || slowness.is_awaited.get() => DetailState::Loading,
        None if slowness.story.read().is_none() => DetailState::Missing,
        _ => DetailState::Found,
    });
    let top = move || match detail.get() {
        DetailState::Loading => loading_state(*sampled.view, 6),
        DetailState::Missing => {
            let absence =
                || absence_state(Icon::QUEUE, "No queue at this path", text::NO_QUEUE_BODY);
            untrack(|| unless_left_out(sampled.path.get_value(), absence))
        }
        DetailState::Found => untrack(|| head::headline(picture, slowness, own_problem)),
    };
    let has_panels = Memo::new(move |_| {
        let has_past = picture.has_past.get() || slowness.story.read().is_some();
        has_past && detail.get() != DetailState::Loading
    });

    // The dead letters stay on the page if the queue is deleted.
    let directory = latest(move || sampled.inspect(|detail| detail.dead_letters.clone())?);
    let panels = move || {
        let directory = has_panels.get().then(|| directory.get())?;
        Some(untrack(|| {
            Panels::new(picture, slowness, directory).view(own_problem)
        }))
    };

    view! {
        <section class="page scrolls lock-page queue-page" aria-label=path data-testid="queue-page">
            {head::breadcrumb(picture, slowness, own_problem)}
            <div class="body">
                {selection_note(slowness.profile)}
                {dynamic(top)}
                {warnings(sampled)}
                {dynamic(panels)}
                {when(move || !has_panels.get(), move || problem_tools(own_problem))}
                {background(sampled)}
            </div>
        </section>
    }
    .into_any()
}

impl Panels {
    fn new(picture: QueuePicture, slowness: Slowness, directory: Option<ZnodePath>) -> Self {
        let router = expect_context::<Router>();
        let clock = picture.recording.clock;

        let sampled = picture.sampled;
        let kind = sampled.queue.read().as_ref().map(|queue| queue.kind);
        let is_consumed = kind != Some(QueueKind::DeadLetter);
        let letters = directory
            .filter(|_| is_consumed)
            .map(|directory| SampledQueue::follow(directory, FIRST_ROWS));

        let tab = Memo::new(move |_| {
            // The recording has only the items that have left the queue.
            let is_recording = clock.moment.get().is_some() && clock.files().is_none();
            match router.option("tab", &TABS) {
                _ if is_recording && router.query("tab").is_empty() => Tab::Left,
                Tab::DeadLetters if letters.is_none() => Tab::Items,
                tab => tab,
            }
        });
        let open_item =
            Memo::new(move |_| Some(router.query("item")).filter(|item| !item.is_empty()));

        let list_in = |queue, own_tab: Tab, origin| {
            QueueContext::new(queue, Memo::new(move |_| tab.get() == own_tab), origin)
        };
        let is_shared = Memo::new(move |_| {
            letters.is_some_and(|letters| may_be_shared(letters, &sampled.path.read_value()))
        });
        let origin = Signal::derive(move || is_shared.get().then(|| sampled.path.get_value()));

        Self {
            picture,
            slowness,
            context: list_in(sampled, Tab::Items, Signal::stored(None)),
            dead_letters: letters.map(|letters| list_in(letters, Tab::DeadLetters, origin)),
            is_shared,
            is_consumed,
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
            slowness,
            context,
            dead_letters,
            is_consumed,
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

        let timeline = move || match slowness.is_wide.get() {
            true => untrack(|| backlog_panel(slowness)),
            false => untrack(|| timeline_panel(picture, None, dead_letters.map(|it| it.sampled))),
        };

        view! {
            <div class="queue-panels" class:with-item=move || open_item.read().is_some()>
                {is_consumed.then(|| dynamic(timeline))}
                {problem_tools(problem)}
                {self.tables()}
                <div class="queue-side">
                    {dynamic(item)}
                    {is_consumed.then(|| times::times_panel(picture, slowness))}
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
            Tab::Items => item_count(self.context)?,
            Tab::Left => self
                .picture
                .waits
                .last_value(|waits| waits.since.map(|_| format_number(waits.count)))??,
            Tab::DeadLetters if self.is_shared.get() => {
                format!("{}, shared", item_count(self.dead_letters?)?)
            }
            Tab::DeadLetters => item_count(self.dead_letters?)?,
        };
        let since = match tab {
            Tab::Left => self.picture.waits.last_value(|waits| waits.since)?,
            Tab::Items | Tab::DeadLetters => None,
        };
        let hint = since.map(|since| format!("Recorded since {}", local_seconds(since)));

        Some(view! { <span class="pill num" title=hint>{count}</span> }.into_any())
    }

    fn tables(self) -> AnyView {
        let router = expect_context::<Router>();
        let Self {
            picture,
            context,
            is_consumed,
            tab,
            open_item,
            ..
        } = self;

        let tabs = if self.dead_letters.is_some() {
            &TABS[..]
        } else {
            &TABS[..2]
        };
        let choose = move |tab: Tab| {
            if let Some(route) = router.route_untracked() {
                router.replace(
                    route
                        .with("item", "")
                        .with("tab", TABS[tab as usize].in_url),
                );
            }
        };
        let page = ListPage {
            queue: context.path,
            open_item,
            is_shared: Memo::new(move |_| tab.get() == Tab::DeadLetters && self.is_shared.get()),
        };
        let table = move || match (tab.get(), self.shown_dead_letters()) {
            (_, Some(dead_letters)) => untrack(|| items::item_list(dead_letters, page, true)),
            (Tab::Left, None) => untrack(|| left::left_list(picture, open_item)),
            (_, None) => untrack(|| items::item_list(context, page, !is_consumed)),
        };
        let tab_id = move || format!("tab-{}", TABS[tab.get() as usize].in_url);

        let is_unclaimed = Memo::new(move |_| is_consumed && !picture.has_claims.get());
        let is_left = Memo::new(move |_| tab.get() == Tab::Left);
        let filter = move || {
            let is_left = is_left.get();
            untrack(|| filter_field(is_left))
        };

        view! {
            <section class="panel queue-items" class:unclaimed=is_unclaimed>
                <div class="item-tools">
                    {tab_bar("Items", tabs, tab, choose, move |tab| self.badge(tab))}
                    {dynamic(filter)}
                    {is_consumed.then(|| put_button(context))}
                </div>
                <div class="item-table" role="tabpanel" aria-labelledby=tab_id>{dynamic(table)}</div>
            </section>
        }
        .into_any()
    }
}

/// Renders the filter. Items that have left the queue are found only by their names.
fn filter_field(is_left: bool) -> AnyView {
    let (hint, label, syntax) = match is_left {
        true => ("Find an item", "Filter items by name", None),
        false => (
            "Filter: tenant=acme older:1h",
            "Filter items",
            Some(text::ITEM_FILTER_SYNTAX),
        ),
    };

    view! {
        <div class="item-filter" title=syntax>
            <FilterField key=FILTER_KEY testid="item-filter" hint=hint label=label/>
        </div>
    }
    .into_any()
}

/// Returns the number of items, such as `223`, or `41 of 223` with a filter. Reactive.
fn item_count(context: QueueContext) -> Option<String> {
    let depth = context.queue.read().as_ref()?.depth;
    Some(match context.search.matches.get() {
        Some(matches) => {
            let depth = format_number(matches.depth.into());
            format!("{} of {depth}", matches.count_text())
        }
        None => format_number(depth.into()),
    })
}

/// Whether `letters` may include dead letters that are not from `queue`. The letters that are not
/// loaded count as the queue's own only in the directory that is named after it. Reactive.
fn may_be_shared(letters: SampledQueue, queue: &ZnodePath) -> bool {
    let own_directory = format!("{queue}{}", DeadLetterOrigin::DIRECTORY_SUFFIX);
    let is_own_directory = letters.path.read_value().as_str() == own_directory;

    let is_shared = letters.inspect(|detail| {
        let depth = detail.queue.as_ref().map_or(0, |queue| queue.depth);
        let has_more = depth as usize > detail.items.len();
        let has_foreign = detail
            .items
            .iter()
            .any(|item| match &item.dead_letter_origin {
                Some(letter) => letter.queue != *queue,
                None => !is_own_directory,
            });
        has_foreign || has_more && !is_own_directory
    });
    is_shared == Some(true)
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
        {dynamic(move || explanation.get().map(detection_note))}
    }
    .into_any()
}
