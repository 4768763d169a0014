//! Renders one lane: a client's past holds and waits, the bar of its current hold or wait, and its
//! place in the line.

use leptos::prelude::*;
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::text::duration::{Bound, Elapsed};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Finding, Lock, LockKind, MemberState, SessionId, Severity};

use crate::components::{
    CopyButton, Icon, RELEASE, duration, dynamic, icon, icon_button, level_class, level_mark,
    level_of, locked_chip, name_text, path_suffix, percent, release_member, time_shapes, when,
};
use crate::format::{Level, UNKNOWN, format_number};
use crate::panels::lanes::state::LockState;
use crate::router::{Page, Router};
use crate::text;
use crate::timeline::{Lane, LaneKey, Place, bars, is_long_hold, is_long_wait};

/// The role that a client has at the right end of its lane.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Absent,
    Member,
    Holder,
    Blocker(Severity),
    Waiter,
    BlockedWaiter,
}

impl Role {
    fn class(self) -> &'static str {
        match self {
            Self::Absent => "lane",
            Self::Member | Self::Holder => "lane holds",
            Self::Blocker(_) => "lane holds blocks",
            Self::Waiter => "lane waits",
            Self::BlockedWaiter => "lane waits blocked",
        }
    }

    fn testid(self) -> &'static str {
        match self {
            Self::Absent => "past-client",
            Self::Member => "member",
            Self::Holder | Self::Blocker(_) => "holder",
            Self::Waiter | Self::BlockedWaiter => "waiter",
        }
    }

    fn level(self) -> Level {
        match self {
            Self::Blocker(severity) => level_of(severity),
            Self::BlockedWaiter => Level::Warn,
            Self::Absent | Self::Member | Self::Holder | Self::Waiter => Level::Ok,
        }
    }
}

/// The state of one lane. All methods read signals.
#[derive(Clone, Copy)]
pub(super) struct LaneRow {
    state: LockState,
    lane: Memo<Option<Lane>>,
    place: Memo<Option<Place>>,
    role: Memo<Role>,
}

impl LaneRow {
    pub(super) fn new(state: LockState, lanes: Memo<Vec<Lane>>, key: LaneKey) -> Self {
        let lane = Memo::new(move |_| lanes.read().iter().find(|lane| lane.key == key).cloned());
        let place = Memo::new(move |_| lane.read().as_ref()?.place.clone());

        let role = Memo::new(move |_| {
            let blame = state.blame.read();
            match &*place.read() {
                None => Role::Absent,
                Some(place) if place.is_waiting() && blame.are_waiters_blocked => {
                    Role::BlockedWaiter
                }
                Some(place) if place.is_waiting() => Role::Waiter,
                Some(place) if place.member.state == MemberState::Present => Role::Member,
                Some(place) => blame
                    .severity_of(&place.member.path)
                    .map_or(Role::Holder, Role::Blocker),
            }
        });

        Self {
            state,
            lane,
            place,
            role,
        }
    }

    /// Returns a memo of one part of the client's place in the line.
    fn select<T: PartialEq + Send + Sync + 'static>(
        self,
        part: fn(&Place) -> Option<T>,
    ) -> Memo<Option<T>> {
        Memo::new(move |_| part(self.place.read().as_ref()?))
    }

    fn is_first(self) -> bool {
        self.place
            .read()
            .as_ref()
            .is_some_and(|place| place.index == 0)
    }

    /// Whether the console has no stat for the client's znode, as when its ACL forbids reading it.
    fn is_private(self) -> bool {
        self.place
            .read()
            .as_ref()
            .is_some_and(|place| !place.member.has_stat())
    }

    /// Returns how long the client has held or waited. The first holder and the first waiter use
    /// the lock's own durations, so that they agree with the list of locks and with the problem.
    fn elapsed(self) -> Option<Elapsed> {
        let place = self.place.read();
        let place = place.as_ref()?;
        let lock = self.state.lock.read();
        let first_of = lock.as_ref().filter(|_| place.index == 0);

        let has_stat = place.member.has_stat();
        let bound = if has_stat {
            Bound::Exact
        } else {
            Bound::AtLeast
        };
        let since_creation = Elapsed::running(place.member.created, bound);

        match place.member.state {
            MemberState::Holding => match first_of.filter(|lock| lock.held_since.is_some()) {
                Some(lock) => lock.time_held(),
                None => {
                    HoldStart::new(place.is_acquisition_recorded, has_stat).time_held(place.since)
                }
            },
            MemberState::Present => Some(since_creation),
            MemberState::Waiting | MemberState::Pending => first_of
                .and_then(Lock::longest_wait)
                .or(Some(since_creation)),
        }
    }

    fn duration_testid(self) -> Option<&'static str> {
        let testid = match self.role.get() {
            Role::Holder | Role::Blocker(_) => "held-for",
            Role::Waiter | Role::BlockedWaiter => "longest-wait",
            Role::Absent | Role::Member => return None,
        };
        self.is_first().then_some(testid)
    }

    /// Returns the findings about this client's znode. Those about a long hold or wait are left
    /// out, because the bar already shows them.
    fn findings(self) -> Vec<Finding> {
        let place = self.place.read();
        let lock = self.state.lock.read();
        let Some((place, lock)) = place.as_ref().zip(lock.as_ref()) else {
            return Vec::new();
        };

        let is_shown = |finding: &&Finding| {
            finding.members.contains(&place.member.path)
                && !is_long_hold(finding)
                && !is_long_wait(finding)
        };
        lock.findings.iter().filter(is_shown).cloned().collect()
    }

    /// Whether this client waits for the client in the lane above. A line then connects the two
    /// lanes.
    fn is_linked(self, above: Memo<Option<LaneKey>>) -> bool {
        self.place
            .read()
            .as_ref()
            .is_some_and(|place| place.waits_for.is_some() && place.waits_for == above.get())
    }

    /// Describes what the client watches, but only if the servers have reported that watch.
    fn watch(self) -> Option<String> {
        let place = self.place.read();
        let place = place
            .as_ref()
            .filter(|place| place.member.is_watch_reported)?;

        let znode = place.member.waits_for.as_ref()?;
        Some(match &place.waits_for {
            Some((client, _)) => format!("watches {client}"),
            None => format!("watches {}", path_suffix(znode.as_str())),
        })
    }
}

/// Renders one lane. `above` is the key of the lane above it.
pub(super) fn lane_row(
    row: LaneRow,
    key: LaneKey,
    above: Memo<Option<LaneKey>>,
    selected: RwSignal<Option<LaneKey>>,
    blocker_bars: AnyView,
) -> AnyView {
    let LaneRow {
        state, lane, role, ..
    } = row;
    let path = row.select(|place| Some(place.member.path.to_string()));

    let shapes = move || {
        let range = state.recording.range.get();
        let lane = lane.read();
        let Some(lane) = lane.as_ref() else {
            return Vec::new();
        };

        let spans = [
            ("past-wait", &lane.waits),
            ("past-long-wait", &lane.long_waits),
            ("past-hold", &lane.holds),
            ("past-long-hold", &lane.long_holds),
            ("failed-attempt", &lane.failed_attempts),
        ];
        let used = spans.into_iter().filter(|(_, spans)| !spans.is_empty());
        used.map(|(class, spans)| (class, bars(range, spans)))
            .collect()
    };

    view! {
        <div class=move || role.get().class() data-testid=move || role.get().testid() data-path=move || path.get()>
            <div class="lane-chart">
                {time_shapes(Vec::new, shapes, Vec::new)}
                {blocker_bars}
                {when(move || role.get() != Role::Absent, move || present_bar(row, above))}
            </div>
            {client_cells(row, key, above, selected)}
        </div>
    }
    .into_any()
}

/// Renders the bar of the current hold or wait. A line to the lane above means that this client
/// waits for that one. The line is solid if the servers report the watch.
fn present_bar(row: LaneRow, above: Memo<Option<LaneKey>>) -> AnyView {
    let LaneRow {
        state, place, role, ..
    } = row;
    let since = row.select(|place| Some(place.since));
    let left =
        Memo::new(move |_| Some(percent(state.recording.range.get().position(since.get()?))));

    let overdue = Memo::new(move |_| {
        let is_blocker = matches!(role.get(), Role::Blocker(_)) && row.is_first();
        let lock = state.lock.read();
        text::overdue_hold(lock.as_ref().filter(|_| is_blocker)?, state.now())
    });

    let link = Memo::new(move |_| {
        let place = place.read();
        let next_to_awaited = place.as_ref().filter(|_| row.is_linked(above));
        match next_to_awaited.map(|place| place.member.is_watch_reported) {
            Some(true) => "lane-link watched",
            Some(false) => "lane-link expected",
            None => "lane-link",
        }
    });

    let number = row.select(|place| place.is_waiting().then(|| place.index + 1));
    // The knot is the badge at the right end of the bar. It shows a waiter's place in the line, or
    // an icon for a holder.
    let knot = move || match (number.get(), state.kind.get()) {
        (Some(number), _) => format_number(number as u64).into_any(),
        (None, LockKind::Election | LockKind::Group | LockKind::Barrier) => {
            icon(Icon::PERSON).into_any()
        }
        (None, _) => icon(Icon::LOCK).into_any(),
    };
    let role_name = move || match number.get() {
        Some(_) => state.words().waiting,
        None => state.words().holding,
    };

    view! {
        <span class="lane-bar" style:left=move || left.get().unwrap_or_default()>
            <span class="lane-note">{move || overdue.get()}</span>
        </span>
        <span class=move || link.get()></span>
        <span class="lane-knot num"><span class="hidden-label">{role_name}</span> {dynamic(knot)}</span>
    }
    .into_any()
}

fn client_cells(
    row: LaneRow,
    key: LaneKey,
    above: Memo<Option<LaneKey>>,
    selected: RwSignal<Option<LaneKey>>,
) -> AnyView {
    let LaneRow {
        state, lane, role, ..
    } = row;
    let name = client_name(&key.0);

    // A client without a name is already labelled with its address, so the host is not repeated.
    let client = key.0.clone();
    let host = Memo::new(move |_| {
        let lane = lane.read();
        match lane.as_ref()?.address.as_deref() {
            Some(address) if address == client || host_of(address) == client => None,
            Some(address) => Some(host_of(address).to_owned()),
            None => Some(UNKNOWN.to_owned()),
        }
    });
    let is_private = Memo::new(move |_| row.is_private());
    let host_cell = move || match is_private.get() {
        true => locked_chip(),
        false => host.get().into_any(),
    };

    let own_mode = row.select(|place| text::mode(place.member.mode));
    let tag = Memo::new(move |_| {
        let is_next = matches!(role.get(), Role::Waiter | Role::BlockedWaiter) && row.is_first();
        let mode = own_mode
            .get()
            .filter(|_| state.kind.get() == LockKind::ReadWrite);
        mode.or(is_next.then_some("next"))
    });
    let findings = Memo::new(move |_| row.findings());
    let marks = move || findings.read().first().map(finding_mark);

    // A watch needs a label only if no line to the lane above shows it.
    let watch = Memo::new(move |_| row.watch().filter(|_| !row.is_linked(above)));
    let watch_label = move || {
        let watch = watch.get()?;
        let title = watch.clone();
        Some(view! { <span class="lane-watch" title=title data-testid="watch">{watch}</span> })
    };

    let own_key = key.clone();
    let is_selected = Memo::new(move |_| selected.read().as_ref() == Some(&own_key));
    let toggle = move |_| selected.set((!is_selected.get_untracked()).then(|| key.clone()));
    let time_testid = Memo::new(move |_| row.duration_testid());
    let time = move || duration(move || row.elapsed(), move || role.get().level());

    view! {
        <button type="button" class="lane-client" aria-expanded=move || is_selected.get().to_string() on:click=toggle>
            <span class="lane-name">
                {name}
                {dynamic(move || tag.get().map(|tag| view! { <span class="chip">{tag}</span> }))}
                {dynamic(marks)}
            </span>
            <span class="lane-host" title=move || host.get()>{dynamic(host_cell)}</span>
            <span class="lane-time" data-testid=move || time_testid.get()>
                {when(move || role.get() != Role::Absent, time)}
            </span>
            {dynamic(watch_label)}
        </button>
    }
    .into_any()
}

/// Renders the name of a client. Only a long name is split into parts, so that it can be truncated
/// in the middle.
fn client_name(name: &str) -> AnyView {
    const MAX_SHORT_CHARS: usize = 20;

    let whole = name.to_owned();
    match name.chars().count() <= MAX_SHORT_CHARS {
        true => view! { <span class="short-name">{whole}</span> }.into_any(),
        false => name_text(name).into_any(),
    }
}

fn finding_mark(finding: &Finding) -> AnyView {
    let title = text::plain(&finding.statement.to_string());
    view! { <span class="lane-finding" title=title>{level_mark(level_of(finding.severity))}</span> }
        .into_any()
}

/// The address, the session, the znode and the findings of the selected client.
pub(super) fn client_details(
    row: LaneRow,
    name: &str,
    selected: RwSignal<Option<LaneKey>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let LaneRow {
        state, lane, place, ..
    } = row;

    let client = name.to_owned();
    let address = Memo::new(move |_| {
        lane.read()
            .as_ref()?
            .address
            .clone()
            .filter(|address| *address != client)
    });
    let address_fact = move || {
        let address = address.get()?;
        Some(
            view! { <span class="fact mono">{address.clone()} <CopyButton value=address what="address"/></span> },
        )
    };
    let session = Memo::new(move |_| lane.read().as_ref()?.session);

    let znode = row.select(|place| Some(place.member.path.to_string()));
    let znode_link = move || {
        let path = znode.get()?;
        let href = router.live_href(Page::Tree(Some(path.clone())));
        Some(view! { <a class="link" href=href title=path>"Open znode"</a> })
    };

    let watch = Memo::new(move |_| row.watch());
    let findings = Memo::new(move |_| row.findings());
    let member = Memo::new(move |_| Some(place.read().as_ref()?.member.clone()));

    // Only one of several holders gets a release button here. A sole holder is released with the
    // page's own button.
    let is_one_of_several = move || {
        let has_several = state
            .lock
            .read()
            .as_ref()
            .is_some_and(|lock| lock.held_by > 1);
        has_several && matches!(row.role.get(), Role::Holder | Role::Blocker(_))
    };

    view! {
        <div class="lane-details" data-testid="client-details">
            <span class="strong">{client_name(name)}</span>
            {dynamic(address_fact)}
            {dynamic(move || session.get().map(session_fact))}
            {dynamic(move || watch.get().map(|watch| view! { <span class="soft">{watch}</span> }))}
            {dynamic(znode_link)}
            {dynamic(move || findings.read().iter().map(finding_word).collect_view())}
            <span class="spacer"></span>
            {when(is_one_of_several, move || release_member(RELEASE, state.lock, member))}
            {icon_button("Close details", Icon::CLOSE, None, move || selected.set(None))}
        </div>
    }
    .into_any()
}

pub(crate) fn session_fact(session: SessionId) -> AnyView {
    let session = session.to_string();
    let href = expect_context::<Router>().live_href(Page::Session(session.clone()));

    view! {
        <span class="fact">
            "Session" <a class="link mono" href=href>{session.clone()}</a> <CopyButton value=session what="session ID"/>
        </span>
    }
    .into_any()
}

fn finding_word(finding: &Finding) -> AnyView {
    let level = level_of(finding.severity);

    view! {
        <span class=format!("fact {}", level_class(level)) title=text::plain(&finding.statement.to_string())>
            {level_mark(level)} {finding.code().names().label}
        </span>
    }
    .into_any()
}
