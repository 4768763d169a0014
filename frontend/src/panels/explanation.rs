//! Why a lock, a family or a queue is slow: the period that is explained, and the headline.

use std::collections::BTreeSet;

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::text::escape::escape_markdown;

use crate::components::{dynamic, footnote, linked_names};
use crate::panels::lanes::LOCK_SPANS;
use crate::panels::profile::{Period, Profile};
use crate::router::{LOCK_SPAN, Page, Router, SPAN};
use crate::state::{CHART_SPANS, Rewind, browser_time_ms};
use crate::text;
use crate::timeline::{HOUR_MS, Selection, TimeRange};

/// A timeline has two forms. Up to this time span it always shows single holds or items. Over a
/// longer span it may show the summed waiting time instead.
const MAX_NARROW_SPAN_MS: i64 = HOUR_MS / 6;
/// With fewer holds or items than this, a timeline shows sums only if it is slow, because they can
/// be told apart in any range.
pub(crate) const MIN_SUMMED: u64 = 100;
/// The average number of waiters from which a lock counts as slow. Below it, the lock gets an
/// explanation only if its waiting has changed.
const MIN_WAITING: f64 = 0.05;
/// How long a headline keeps its figures, as long as its cause stays the same.
const MIN_LIFE_MS: i64 = 30_000;

/// The time that the user has chosen on the page of a lock or queue. All methods read signals.
#[derive(Clone, Copy)]
pub(crate) struct ChosenTime {
    router: Router,
    rewind: Rewind,
}

impl ChosenTime {
    pub(crate) fn of_page() -> Self {
        Self {
            router: expect_context(),
            rewind: expect_context(),
        }
    }

    fn span(self) -> Option<i64> {
        self.router.option(LOCK_SPAN, &LOCK_SPANS)
    }

    /// Returns the period to explain. A short zoom has too little to compare, so it is explained
    /// within the hour around it, unless the page `needs_exact_zoom` for other figures.
    pub(crate) fn period(self, needs_exact_zoom: bool) -> Period {
        match (self.rewind.zoom.get(), self.rewind.selection.get()) {
            (Some(zoom), _) if needs_exact_zoom || zoom.span_ms() > MAX_NARROW_SPAN_MS => {
                Period::Fixed(zoom)
            }
            (Some(zoom), _) => Period::Selected(Selection::of(zoom)),
            (None, Some(selection)) => Period::Selected(selection),
            (None, None) => {
                let span = (self.span()).unwrap_or_else(|| self.router.option(SPAN, &CHART_SPANS));
                Period::Last(span.max(HOUR_MS))
            }
        }
    }

    /// Whether the timeline shows sums. It does for a selected time, for a long span of something
    /// that is slow or busy, and without any choice if it is slow.
    pub(crate) fn shows_sums(self, is_slow: bool, is_busy: bool) -> bool {
        match self
            .rewind
            .zoom
            .get()
            .map(TimeRange::span_ms)
            .or(self.span())
        {
            _ if self.rewind.selection.read().is_some() => true,
            Some(span) => span > MAX_NARROW_SPAN_MS && (is_slow || is_busy),
            None => is_slow,
        }
    }
}

/// The explanation of why a lock, a family or a queue is slow, as the page shows it.
#[derive(Clone, PartialEq)]
pub(crate) struct SlowStory {
    headline: String,
    sentences: String,
    advice: String,
    /// The number of the main cause's code.
    code: Option<u8>,
    blamed_clients: BTreeSet<String>,
    /// Another lock or family that the causes name.
    other_lock: Option<ZnodePath>,
    is_ongoing_change: bool,
    /// Identifies the choice of path, period and filter for which the story was made.
    choice_number: u32,
    made_at_ms: i64,
}

impl SlowStory {
    /// Returns a memo with the explanation of the profile's lock, family or queue. It is `None`
    /// unless that is slow.
    pub(crate) fn follow(profile: Profile) -> Memo<Option<Self>> {
        Memo::new(move |before: Option<&Option<Self>>| {
            let before = before.and_then(Option::as_ref);
            let next = Self::of(profile, before.is_some())?;
            Some(
                before
                    .filter(|it| it.outlasts(&next))
                    .cloned()
                    .unwrap_or(next),
            )
        })
    }

    fn of(profile: Profile, was_slow: bool) -> Option<Self> {
        let times = profile.times()?;
        let is_lasting = profile.change().is_some_and(|(_, until)| until.is_none());
        let is_ongoing_change = is_lasting && (profile.is_current() || times.is_followed);
        let (choice_number, made_at_ms) = (profile.choice_number.get(), browser_time_ms());

        if let Some(explanation) = profile.with_queue(|queue| queue.explanation.clone()) {
            return Some(Self {
                sentences: text::backlog_sentences(&explanation, times),
                code: explanation.main_code().map(|code| code as u8),
                headline: explanation.headline,
                advice: explanation.advice,
                blamed_clients: explanation.blamed_consumers,
                other_lock: explanation.lock,
                is_ongoing_change,
                choice_number,
                made_at_ms,
            });
        }

        let (explanation, waiting) =
            profile.with(|it| Some((it.explanation.clone()?, it.figures.waiting)))?;
        // A lock that is already slow gets a lower threshold, so that its page does not keep
        // switching between two layouts.
        let least = MIN_WAITING / if was_slow { 2.0 } else { 1.0 };
        let is_slow = explanation.change.is_some() || waiting.is_some_and(|it| it >= least);

        is_slow.then(|| Self {
            headline: text::slow_headline(&explanation),
            sentences: text::slow_sentences(&explanation, waiting, times),
            code: explanation.main_code().map(|code| code as u8),
            advice: explanation.advice,
            blamed_clients: explanation.blamed_clients,
            other_lock: explanation.other_lock,
            is_ongoing_change,
            choice_number,
            made_at_ms,
        })
    }

    /// Whether this story stays on the page instead of `next`. It stays if both say essentially the
    /// same and it is younger than [`MIN_LIFE_MS`], so that the figures don't change while the user
    /// reads them.
    fn outlasts(&self, next: &Self) -> bool {
        let gist = |story: &Self| (story.choice_number, story.code, story.is_ongoing_change);
        gist(self) == gist(next)
            && self.blamed_clients == next.blamed_clients
            && next.made_at_ms - self.made_at_ms < MIN_LIFE_MS
    }

    pub(crate) fn blamed_clients(&self) -> &BTreeSet<String> {
        &self.blamed_clients
    }

    pub(crate) fn is_ongoing_change(&self) -> bool {
        self.is_ongoing_change
    }

    /// Returns the story as Markdown for a ticket. `range` is the time that it explains.
    pub(crate) fn report(
        &self,
        path: &str,
        range: TimeRange,
        facts: &[String],
        url: &str,
    ) -> String {
        let TimeRange { from, to } = range;
        let paragraphs = [
            &format!("{path}: {}", self.headline),
            &self.sentences,
            &facts.join(" · "),
            &self.advice,
            &format!("Recorded from {from:#} to {to:#}."),
        ];
        let paragraphs = paragraphs.into_iter().filter(|text| !text.is_empty());
        let text = Vec::from_iter(paragraphs.map(|text| escape_markdown(text))).join("\n\n");
        format!("# {text}\n\n<{url}>\n")
    }

    /// Returns the page of the other lock that the explanation names, and the label for a link to
    /// it.
    fn other_page(&self) -> Option<(Page, &'static str)> {
        let path = self.other_lock.as_ref()?.to_string();
        Some(match path.contains('*') {
            true => (Page::Family(path), "Open that family"),
            false => (Page::Lock(path), "Open that lock"),
        })
    }
}

pub(crate) fn slow_answer(story: Memo<Option<SlowStory>>) -> AnyView {
    let router = expect_context::<Router>();
    let other_page = Memo::new(move |_| story.read().as_ref()?.other_page());
    let link = move || {
        let (page, label) = other_page.get()?;
        Some(
            view! { <a class="link" href=router.live_href(page) data-testid="other-lock">{label}</a> },
        )
    };
    let linked = move |part: fn(&SlowStory) -> &String| {
        dynamic(move || {
            let story = story.get()?;
            Some(linked_names(
                &text::with_whole_durations(part(&story)),
                &story.blamed_clients,
            ))
        })
    };

    view! {
        <p class="lock-headline" data-testid="slow-headline">{linked(|story| &story.headline)}</p>
        <p class="slow-sentences" data-testid="slow-sentences">{linked(|story| &story.sentences)} " " {dynamic(link)}</p>
    }
    .into_any()
}

/// Renders what an operator can do about the main cause.
pub(crate) fn advice_note(profile: Profile, story: Memo<Option<SlowStory>>) -> AnyView {
    let note = Memo::new(move |_| {
        let label = match profile.change() {
            Some((_, Some(_))) => "If it happens again",
            _ => "What to do",
        };
        Some(format!("{label}: {}", story.read().as_ref()?.advice))
    });
    dynamic(move || note.get().map(footnote)).into_any()
}
