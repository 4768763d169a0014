//! The headline of a slow lock or family.

use std::collections::BTreeSet;

use leptos::prelude::*;
use zooscope_protocol::history::contention::WaitExplanation;

use crate::components::dynamic;
use crate::format::escape_invisible;
use crate::panels::profile::Profile;
use crate::router::{Page, Router};
use crate::state::browser_time_ms;
use crate::text;

/// The average number of waiters from which a lock counts as slow. Below it, the lock gets an
/// explanation only if its waiting has changed.
const MIN_WAITING: f64 = 0.05;
/// How long a headline keeps its figures, as long as its cause stays the same.
const MIN_LIFE_MS: i64 = 30_000;

/// The explanation of why a lock or family is slow, together with the sentences that the page shows
/// for it.
#[derive(Clone, PartialEq)]
pub(super) struct SlowStory {
    explanation: WaitExplanation,
    sentences: String,
    /// Identifies the choice of lock, period and filter for which the story was made.
    choice_number: u32,
    made_at_ms: i64,
}

impl SlowStory {
    /// Returns a memo with the explanation of the profile's lock or family. It is `None` unless
    /// that lock or family is slow.
    pub(super) fn follow(profile: Profile) -> Memo<Option<Self>> {
        Memo::new(move |before: Option<&Option<Self>>| {
            let before = before.and_then(Option::as_ref);
            let (explanation, waiting) =
                profile.with(|it| Some((it.explanation.clone()?, it.figures.waiting)))?;

            // A lock that is already slow gets a lower threshold, so that its page does not keep
            // switching between two layouts.
            let least = MIN_WAITING / if before.is_some() { 2.0 } else { 1.0 };
            if explanation.change.is_none() && waiting.is_none_or(|it| it < least) {
                return None;
            }

            let next = Self {
                sentences: text::slow_sentences(&explanation, waiting, profile.times()?),
                explanation,
                choice_number: profile.choice_number.get(),
                made_at_ms: browser_time_ms(),
            };
            Some(
                before
                    .filter(|it| it.outlasts(&next))
                    .cloned()
                    .unwrap_or(next),
            )
        })
    }

    /// Whether this story stays on the page instead of `next`. It stays if both say essentially the
    /// same and it is younger than [`MIN_LIFE_MS`], so that the figures don't change while the user
    /// reads them.
    fn outlasts(&self, next: &Self) -> bool {
        let gist = |story: &Self| {
            let code = story.explanation.main_code();
            let clients = story.blamed_clients().clone();
            (
                story.choice_number,
                code,
                clients,
                story.is_ongoing_change(),
            )
        };
        gist(self) == gist(next) && next.made_at_ms - self.made_at_ms < MIN_LIFE_MS
    }

    pub(super) fn blamed_clients(&self) -> &BTreeSet<String> {
        &self.explanation.blamed_clients
    }

    pub(super) fn is_ongoing_change(&self) -> bool {
        let change = self.explanation.change.as_ref();
        change.is_some_and(|change| change.until.is_none())
    }

    fn headline(&self) -> AnyView {
        let headline = text::slow_headline(&self.explanation);
        // Of several clients, none is marked, because the unmarked ones would look healthy.
        let is_one_client = self.blamed_clients().len() == 1;
        let client = self.explanation.client.as_deref();
        let client = client.filter(|name| is_one_client && headline.starts_with(name));
        let (client, rest) = headline.split_at(client.map_or(0, str::len));

        view! { <span class="client warn">{escape_invisible(client)}</span> {escape_invisible(rest)} }.into_any()
    }

    /// Returns the page of the other lock that the explanation names, and the label for a link to
    /// it.
    fn other_page(&self) -> Option<(Page, &'static str)> {
        let path = self.explanation.other_lock.as_ref()?.to_string();
        Some(match path.contains('*') {
            true => (Page::Family(path), "Open that family"),
            false => (Page::Lock(path), "Open that lock"),
        })
    }
}

pub(super) fn slow_answer(story: Memo<Option<SlowStory>>) -> AnyView {
    let router = expect_context::<Router>();
    let other_page = Memo::new(move |_| story.read().as_ref()?.other_page());
    let link = move || {
        let (page, label) = other_page.get()?;
        Some(view! { <a class="link" href=router.live_href(page)>{label}</a> })
    };
    let sentences = move || {
        story
            .read()
            .as_ref()
            .map(|it| escape_invisible(&it.sentences))
    };

    view! {
        <p class="lock-headline" data-testid="slow-headline">{dynamic(move || story.read().as_ref().map(SlowStory::headline))}</p>
        <p class="slow-sentences" data-testid="slow-sentences">{sentences} " " {dynamic(link)}</p>
    }
    .into_any()
}
