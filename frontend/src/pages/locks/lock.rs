//! The page of one lock: its blocker or why it is slow, its timeline, the distributions of its
//! holds and waits, and the options.

mod clients;
mod distribution;
mod head;
mod holds;

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::UnknownWatches;
use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Confidence, Finding, FindingCode, FindingScope, Lock, LockKind, ZnodePath,
};

use crate::components::{
    DetailState, Icon, SettingStart, absence_state, blind_spots, button, command_line_copies,
    detection_note, dynamic, error_state, footnote, guess_buttons, limit_note, loading_state,
    protection_note, section, setting_button, team_note, unless_lock_left_out, when,
};
use crate::pages::locks::summed_durations::{profile_durations, thinned_durations};
use crate::panels::cells::watcher_row;
use crate::panels::explanation::{ChosenTime, MIN_SUMMED, SlowStory};
use crate::panels::lanes::{LanesOptions, LockState, lanes_panel};
use crate::panels::problem::parts::ProblemMemo;
use crate::panels::problem::subject::use_own_problem;
use crate::panels::problem::tools::problem_tools;
use crate::panels::profile::{Period, Profile, ProfileChoice};
use crate::panels::waiting::selection_note;
use crate::panels::{events, remedies};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{is_long_hold, is_long_wait};

const MAX_CLIENTS: u32 = 13;

/// Why the lock is slow, and how the page shows that.
#[derive(Clone, Copy)]
struct Slowness {
    profile: Profile,
    /// The explanation of the lock's slowness. It is `None` unless the lock is slow and not stuck.
    story: Memo<Option<SlowStory>>,
    /// Whether the timeline shows sums instead of single turns.
    is_wide: Memo<bool>,
    /// Whether the recording has kept only the longest holds in a part of the timeline's range.
    is_thinned: Memo<bool>,
    period: Memo<Period>,
    /// Whether the page is still waiting for the profile. It waits so that its layout does not
    /// change a moment after it appears.
    is_awaited: Memo<bool>,
}

impl Slowness {
    fn follow(state: LockState, path: ZnodePath) -> Self {
        let rewind = expect_context::<Rewind>();
        let time = ChosenTime::of_page();

        // In a thinned period the profile also supplies the distributions.
        let is_thinned = Memo::new(move |_| !state.recording.thinned.read().is_empty());
        let period = Memo::new(move |_| time.period(is_thinned.get()));
        let profile = Profile::follow(move || {
            state.has_holds().then(|| ProfileChoice {
                path: Some(path.clone()),
                period: period.get(),
                limit: MAX_CLIENTS,
                ..ProfileChoice::default()
            })
        });

        let is_stuck = Memo::new(move |_| {
            let held = state.lock.read().as_ref().and_then(Lock::time_held);
            head::is_stuck(state) && !rewind.selects_before(held.map(|held| held.since))
        });
        let any_story = SlowStory::follow(profile);
        let story = Memo::new(move |_| any_story.get().filter(|_| !is_stuck.get()));
        // A stuck lock always shows single turns, and so does one whose waiters cannot be summed.
        let is_wide = Memo::new(move |_| {
            let requests = profile.with(|profile| {
                let is_seen = profile.figures.waiting.is_some() && !profile.may_be_election;
                is_seen.then(|| profile.figures.requests.unwrap_or(0))
            });
            let is_slow = story.read().is_some();

            !is_stuck.get()
                && (is_slow || requests.is_some())
                && time.shows_sums(is_slow, requests >= Some(MIN_SUMMED))
        });

        Self {
            profile,
            story,
            is_wide,
            is_thinned,
            period,
            is_awaited: Memo::new(move |_| {
                profile.is_awaited.get() && !is_stuck.get() && state.has_holds()
            }),
        }
    }
}

pub(crate) fn lock_page(path: String) -> AnyView {
    let Ok(path) = ZnodePath::parse(&path) else {
        return error_state("No lock at this path", "There is no page at this address.");
    };

    let state = LockState::follow(&path, None);
    let own_problem = use_own_problem(FindingScope::Lock(path.clone()));
    let slowness = Slowness::follow(state, path.clone());
    let detail = Memo::new(move |_| match (&*state.line.read(), &*state.lock.read()) {
        (None, _) => DetailState::Loading,
        _ if slowness.is_awaited.get() => DetailState::Loading,
        (Some(_), None) if slowness.story.read().is_none() => DetailState::Missing,
        (Some(_), _) => DetailState::Found,
    });

    let missing_path = path.clone();
    let top = move || match detail.get() {
        DetailState::Loading => loading_state(*state.view, 6),
        DetailState::Missing => untrack(|| missing_lock(state, missing_path.clone())),
        DetailState::Found => untrack(|| head::headline(state, slowness)),
    };

    // Many locks have their directory deleted whenever they are free. The page must still show
    // their past.
    let has_past = move || state.has_past.get() || slowness.story.read().is_some();
    let has_panels = move || has_past() && detail.get() != DetailState::Loading;
    let own_path = path.clone();

    view! {
        <section class="page scrolls lock-page" aria-label=path.to_string() data-testid="lock-page">
            {head::breadcrumb(state, &path, own_problem)}
            <div class="body">
                {selection_note(slowness.profile)}
                {dynamic(top)}
                {warnings(state, slowness, &path)}
                {when(has_panels, move || panels(state, slowness, &own_path, own_problem))}
                {when(move || !has_panels(), move || problem_tools(own_problem))}
                {background(state, &path)}
            </div>
        </section>
    }
    .into_any()
}

fn missing_lock(state: LockState, path: ZnodePath) -> AnyView {
    let can_load_past =
        move || !state.has_past.get() && state.recording.recorded_since.get().is_some();
    let past_button = move || {
        button("show-past", "View history", move || {
            state.has_past.set(true);
        })
    };
    let absence = || absence_state(Icon::LOCK, "No lock at this path", text::NO_LOCK_BODY);

    view! {
        <div class="lock-missing">
            {unless_lock_left_out(path, absence)}
            {when(can_load_past, past_button)}
        </div>
    }
    .into_any()
}

/// Renders the reason why the lock may really be another recipe, with buttons to answer. It renders
/// nothing if the answer would make no difference.
fn kind_question(state: LockState, path: ZnodePath) -> AnyView {
    // A question consists of the reason for the doubt, and the console's guess that the user can
    // confirm or deny. Without a guess, the user is asked to choose the kind.
    let question = Memo::new(move |_| {
        let (lock, blame) = (state.lock.read(), state.blame.read());
        let lock = lock.as_ref().filter(|lock| lock.protection.is_none())?;

        match lock.kind {
            LockKind::Group | LockKind::Barrier => None,
            _ if blame.doubt == Some(HoldDoubt::Guess) => {
                Some((HoldDoubt::Guess.sentence(), Some(DeclaredKind::Mutex)))
            }
            // The console has seen signs that several clients share this lock. No buttons are
            // offered, because declaring the lock a mutex would overrule that observation.
            _ if blame.doubt == Some(HoldDoubt::Sharing) => None,
            _ if lock.kind_evidence == KindEvidence::Declaration => None,
            LockKind::Election if lock.confidence == Confidence::Likely => {
                Some((text::LIKELY_LOCK, Some(DeclaredKind::Election)))
            }
            _ if lock.confidence == Confidence::Likely => {
                Some((text::LIKELY_LOCK, Some(DeclaredKind::Mutex)))
            }
            _ if lock.kind_evidence == KindEvidence::Missing && blame.severity.is_some() => {
                Some((text::kind_reason(lock)?, None))
            }
            _ => None,
        }
    });

    dynamic(move || {
        let (reason, guess) = question.get()?;
        let answers = match guess {
            Some(guess) => guess_buttons(&path, guess),
            None => setting_button("choose-kind", "Say which it is…", SettingStart::at(&path)),
        };
        Some(view! { <p class="footnote kind-mark" data-testid="kind-question">{reason} {answers}</p> })
    })
    .into_any()
}

/// Renders the warnings that the operator must read before acting, other than the headline.
fn warnings(state: LockState, slowness: Slowness, path: &ZnodePath) -> AnyView {
    let lock = state.lock;

    // The sums have their own share of attempts that give up, which is that of another period.
    let is_in_picture = move |finding: &Finding| {
        let is_explained = slowness.is_wide.get() && slowness.story.read().is_some();
        let is_overload = finding.code() == FindingCode::Overloaded;
        is_long_hold(finding) || is_long_wait(finding) || is_overload && is_explained
    };

    let note = Memo::new(move |_| {
        let lock = lock.read();
        let mut findings = lock.as_ref()?.findings.iter();
        findings
            .find(|finding| is_in_picture(finding))?
            .note
            .clone()
    });
    let protection =
        Memo::new(move |_| Some(lock.read().as_ref()?.protection.as_ref()?.to_string()));
    let findings = Memo::new(move |_| {
        let lock = lock.read();
        let findings = lock.iter().flat_map(|lock| &lock.findings);
        findings
            .filter(|finding| !is_in_picture(finding))
            .cloned()
            .collect::<Vec<_>>()
    });

    let doubt = move || {
        let sentence = state
            .blame
            .read()
            .doubt
            .filter(|doubt| *doubt != HoldDoubt::Guess)?
            .sentence();
        Some(view! { <p class="quiet footnote" data-testid="hold-doubt">{sentence}</p> })
    };

    view! {
        {dynamic(doubt)}
        {dynamic(move || note.read().as_deref().map(team_note))}
        {dynamic(move || protection.get().map(protection_note))}
        {holds::expired_holder_note(state)}
        {remedies::findings_with_fixes(state.line, path, findings)}
        {kind_question(state, path.clone())}
    }
    .into_any()
}

fn panels(state: LockState, slowness: Slowness, path: &ZnodePath, problem: ProblemMemo) -> AnyView {
    let Slowness {
        profile,
        is_wide,
        is_thinned,
        period,
        ..
    } = slowness;
    let lanes_path = path.clone();
    let timeline = move || match is_wide.get() {
        true => untrack(|| clients::clients_panel(state, profile, slowness.story)),
        false => {
            let options = LanesOptions {
                has_span_control: true,
                story: None,
            };
            state.has_past.set(true);
            untrack(|| lanes_panel(state, &lanes_path, options))
        }
    };
    let has_turns = move || state.has_holds() && !is_wide.get();
    let lock = path.to_string();
    let remedy_path = path.clone();

    let family = Memo::new(move |_| state.lock.read().as_ref()?.family.clone());
    let summed = move || dynamic(move || thinned_durations(profile, family.get(), period));

    let unknown_watches =
        Memo::new(move |_| UnknownWatches::note(&state.line.read().as_ref()?.unknown_watches));
    let watches_note =
        |note: String| view! { <p class="quiet footnote" data-testid="unknown-watches">{note}</p> };

    view! {
        {dynamic(timeline)}
        {problem_tools(problem)}
        {watchers(state)}
        <div class="lock-panels">
            {when(move || is_wide.get(), move || profile_durations(profile))}
            {when(move || has_turns() && !is_thinned.get(), move || distribution::distributions(state))}
            {when(move || has_turns() && is_thinned.get(), summed)}
            {when(move || !state.may_be_shared(), move || remedies::remedy_section(state.line, &remedy_path))}
        </div>
        {dynamic(move || unknown_watches.get().map(watches_note))}
        {when(move || has_turns() && state.recording.recorded_since.get().is_some(), move || holds::recorded_holds(state, lock.clone()))}
    }
    .into_any()
}

/// Renders the waiters of a lock that consists of a single znode. They have no lanes, because their
/// waits cannot be measured.
fn watchers(state: LockState) -> AnyView {
    let watchers = Memo::new(move |_| {
        let line = state.line.read();
        let lock = line.as_ref().and_then(|line| line.lock.as_ref());
        lock.map(|lock| lock.watchers.clone()).unwrap_or_default()
    });

    when(
        move || !watchers.read().is_empty(),
        move || {
            let rows = move || watchers.read().iter().map(watcher_row).collect_view();
            let list = view! { <ul class="lines watchers">{dynamic(rows)}</ul> {footnote(text::WATCHING_WAITERS)} };
            section("Waiting clients", (), list)
        },
    )
    .into_any()
}

/// Renders the lock's recent events, and how the console recognised the lock.
fn background(state: LockState, path: &ZnodePath) -> AnyView {
    let lock = state.lock;

    let explanation = Memo::new(move |_| {
        Some(
            state
                .line
                .read()
                .as_ref()?
                .detection_reason
                .as_ref()?
                .to_string(),
        )
    });
    let kind_reason = Memo::new(move |_| {
        // `kind_question` already shows the reason in this case, so it is not repeated here.
        let is_asked = |lock: &&Lock| {
            lock.kind_evidence == KindEvidence::Missing && state.blame.read().severity.is_some()
        };
        text::kind_reason(lock.read().as_ref().filter(|lock| !is_asked(lock))?)
    });

    view! {
        {limit_note("A hold", Memo::new(move |_| lock.read().as_ref()?.hold_limit))}
        {events::recent_events(path.clone(), 8)}
        {when(move || lock.read().is_some(), blind_spots)}
        {dynamic(move || kind_reason.get().map(footnote))}
        {dynamic(move || explanation.get().map(detection_note))}
        {command_line_copies(path.as_str())}
    }
    .into_any()
}
