//! Describes events in words. The page, the command line and the filter share these texts, so the
//! filter finds what the reader sees.

use std::fmt;

use super::meaning::{Count, Meaning, Step, Successor, Value};
use super::{ContenderEnd, Event, EventKind};
use crate::fact::{Client, counted};
use crate::text::duration::{format_duration, format_short_duration};
use crate::{LockKind, MemberState};

/// The description of an event, displayed as `SUMMARY (DETAIL)`. It contains unescaped text from
/// clients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description {
    /// The parts of the summary. Empty if the console knows only the kind and the path of the
    /// event.
    pub summary: Vec<(Emphasis, String)>,
    details: Vec<String>,
}

/// The kind of a part of a summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emphasis {
    Plain,
    /// A sentence of a note, in which backticks mark code.
    Note,
    Client,
    Znode,
    Data,
    RemovedData,
    AddedData,
}

impl EventKind {
    /// Returns the kind of event as one word in lower case.
    pub fn label(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Deleted => "deleted",
            Self::DataChanged => "changed",
            Self::Gap => "gap",
            Self::Status => "connection",
            Self::Action => "action",
            Self::Cause => "cause",
        }
    }
}

impl Description {
    /// Describes an event, which the caller must have redacted.
    pub fn of(event: &Event) -> Self {
        let mut description = Self::default();

        if let Some(note) = &event.note {
            description.add(Emphasis::Note, &note.to_string());
        }
        if let Some(meaning) = &event.meaning {
            description.add_meaning(event.kind, meaning);
        }
        description
    }

    /// Returns the details that are shown below the summary. The text may be empty.
    pub fn detail(&self) -> String {
        self.details.join("; ")
    }

    fn add(&mut self, emphasis: Emphasis, text: &str) -> &mut Self {
        if !text.is_empty() {
            self.summary.push((emphasis, text.to_owned()));
        }
        self
    }

    fn text(&mut self, text: &str) -> &mut Self {
        self.add(Emphasis::Plain, text)
    }

    fn client(&mut self, client: &Client) -> &mut Self {
        self.add(Emphasis::Client, &client.subject())
    }

    /// Appends a detail. The details are joined into one line, so only the first one gets a capital
    /// letter.
    fn add_detail(&mut self, detail: &str) {
        let mut detail = detail.to_owned();
        if let Some(first) = detail.get_mut(..1).filter(|_| self.details.is_empty()) {
            first.make_ascii_uppercase();
        }
        self.details.push(detail);
    }

    fn add_duration(&mut self, label: &str, millis: Option<u64>) {
        if let Some(duration) = millis.map(duration_text) {
            self.add_detail(&format!("{label} {duration}"));
        }
    }

    fn add_meaning(&mut self, kind: EventKind, meaning: &Meaning) {
        let cause = meaning.end.and_then(cause);
        if let Some(cause) = &cause {
            match meaning.step {
                Some(_) => self.add_detail(cause),
                None => _ = self.text("The znode ").text(cause),
            }
        }

        if let Some(step) = &meaning.step {
            self.add_step(kind, step);
        }
        if let Some(value) = &meaning.value {
            self.add_value(value);
        }
    }

    fn add_step(&mut self, kind: EventKind, step: &Step) {
        match step {
            Step::Unread if kind == EventKind::DataChanged => {
                self.add_detail("replaced before the console could read it");
            }
            Step::Unread => self.add_detail("too short-lived for the console to read"),
            Step::Written { version, skipped } => {
                self.add_detail(&format!("version {version}"));
                if *skipped > 0 {
                    let versions = counted(*skipped, "version");
                    self.add_detail(&format!("{versions} before it not read"));
                }
            }
            Step::Arrived { .. } | Step::Left { .. } => self.add_lock_step(step),
            Step::ItemAdded { depth, .. } => self.text("Item added").add_depth(depth),
            Step::ItemTaken { item, consumer, .. } => {
                self.client(consumer).text(" takes ");
                self.add(Emphasis::Znode, item.name());
            }
            Step::ClaimEnded {
                item,
                consumer,
                duration_ms,
                is_returned,
                ..
            } => {
                self.client(consumer).text(" no longer has ");
                self.add(Emphasis::Znode, item.name());
                self.add_duration("after", *duration_ms);
                if *is_returned {
                    self.add_detail("the item stays in the queue");
                }
            }
            Step::ItemLeft {
                consumer,
                age_ms,
                depth,
                ..
            } => {
                self.text("Item left");
                if let Some(consumer) = &consumer.0 {
                    self.text(", taken by ").client(consumer);
                }
                self.add_duration("after", *age_ms);
                self.add_depth(depth);
            }
        }
    }

    fn add_lock_step(&mut self, step: &Step) {
        match step {
            Step::Arrived {
                kind,
                client,
                state,
                ahead,
                ..
            } => {
                let words = LockWords::of(*kind);
                self.client(client).text(" ").text(match state {
                    Some(MemberState::Holding) => words.holds,
                    Some(MemberState::Waiting | MemberState::Pending) => words.waits,
                    Some(MemberState::Present) => "joins the group",
                    None => "joins the line",
                });

                match ahead.number() {
                    Some(0) if *kind != LockKind::Election => self.add_detail("it was free"),
                    Some(0) | None => {}
                    Some(1) => self.add_detail("next in line"),
                    Some(place) => self.add_detail(&format!("number {place} in line")),
                }
            }
            Step::Left {
                kind,
                client,
                state,
                duration_ms,
                successors,
                is_handover,
                has_lease,
                remaining,
                ..
            } => {
                let words = LockWords::of(*kind);
                let successors = successors.0.as_slice();
                if *is_handover && !successors.is_empty() {
                    self.text(words.subject).text(" passes from ");
                    self.client(client).text(" to ").add_clients(successors);
                } else if *has_lease {
                    self.client(client).text(" has got its lease");
                } else {
                    self.add_departure(client, *state, successors, &words);
                }

                let has_held = *state == Some(MemberState::Holding);
                self.add_duration(if has_held { "held for" } else { "waited" }, *duration_ms);
                if let [Successor { client, waited_ms }] = successors
                    && let Some(waited) = waited_ms.map(duration_text)
                {
                    let name = client.subject();
                    self.details.push(format!("{name} waited {waited}"));
                }
                if remaining.number() == Some(0) {
                    self.add_detail(words.is_free);
                }
            }
            _ => {}
        }
    }

    fn add_departure(
        &mut self,
        client: &Client,
        state: Option<MemberState>,
        successors: &[Successor],
        words: &LockWords,
    ) {
        self.client(client).text(" ").text(match state {
            Some(MemberState::Holding) => words.stops_holding,
            Some(MemberState::Waiting | MemberState::Pending) => words.stops_waiting,
            Some(MemberState::Present) => "leaves the group",
            None => "leaves the line",
        });

        for Successor { client, .. } in successors {
            self.text("; ").client(client).text(" ").text(words.holds);
        }
    }

    fn add_clients(&mut self, successors: &[Successor]) {
        for (index, Successor { client, .. }) in successors.iter().enumerate() {
            if index > 0 {
                self.text(", ");
            }
            self.client(client);
        }
    }

    fn add_depth(&mut self, depth: &Count) {
        match depth.number() {
            Some(0) => self.add_detail("the queue is empty"),
            Some(depth) => self.add_detail(&format!("{depth} in the queue")),
            None => {}
        }
    }

    fn add_value(&mut self, value: &Value) {
        if !self.summary.is_empty() {
            self.text(" ");
        }

        match value {
            Value::Whole(text) => _ = self.add(Emphasis::Data, text),
            Value::Unchanged => _ = self.text("The same data again"),
            Value::Difference {
                context,
                removed,
                added,
                others,
            } => {
                self.add_difference(context, removed, added);
                if *others > 0 {
                    self.add_detail(&counted(*others, "more difference"));
                }
            }
        }
    }

    /// Appends a change of data as `CONTEXT old → new`. A pure addition is written as
    /// `CONTEXT + new`, and a pure removal as `CONTEXT − old`.
    fn add_difference(&mut self, context: &str, removed: &str, added: &str) {
        self.add(Emphasis::Data, context);
        let space = if context.is_empty() || context.ends_with(' ') {
            ""
        } else {
            " "
        };

        match (removed, added) {
            ("", _) => self.text(space).text("+ "),
            (_, "") => self.text(space).text("− "),
            _ => self,
        };
        self.add(Emphasis::RemovedData, removed);
        if !removed.is_empty() && !added.is_empty() {
            self.text(" → ");
        }
        self.add(Emphasis::AddedData, added);
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (_, text) in &self.summary {
            f.write_str(text)?;
        }

        match (self.summary.is_empty(), self.details.is_empty()) {
            (_, true) => Ok(()),
            (true, false) => f.write_str(&self.detail()),
            (false, false) => write!(f, " ({})", self.detail()),
        }
    }
}

/// Formats a duration. Below 100 ms it uses a finer format, because tenths of a second would show
/// `0.0 s`.
fn duration_text(millis: u64) -> String {
    match millis {
        ..100 => format_short_duration(millis),
        _ => format_duration(millis),
    }
}

/// The words that describe events at one kind of lock. For example, a client "holds the lock" of a
/// mutex, but "is the leader" of an election.
struct LockWords {
    subject: &'static str,
    holds: &'static str,
    stops_holding: &'static str,
    waits: &'static str,
    stops_waiting: &'static str,
    is_free: &'static str,
}

impl LockWords {
    fn of(kind: LockKind) -> Self {
        let lock = Self {
            subject: "The lock",
            holds: "holds the lock",
            stops_holding: "no longer holds the lock",
            waits: "waits",
            stops_waiting: "stops waiting",
            is_free: "the lock is free",
        };

        match kind {
            LockKind::Mutex | LockKind::ReadWrite | LockKind::Group => lock,
            LockKind::Semaphore | LockKind::Lease => Self {
                subject: "A lease",
                holds: "holds a lease",
                stops_holding: "no longer holds a lease",
                ..lock
            },
            LockKind::Election => Self {
                subject: "The leadership",
                holds: "is the leader",
                stops_holding: "is no longer the leader",
                waits: "stands by",
                stops_waiting: "no longer stands by",
                is_free: "no candidate is left",
            },
            LockKind::Barrier => Self {
                holds: "passes the barrier",
                stops_holding: "leaves the barrier",
                ..lock
            },
        }
    }
}

/// Returns the end of a sentence that says why a znode was deleted, such as "was removed by an
/// operator". Returns `None` for an ordinary release.
fn cause(end: ContenderEnd) -> Option<String> {
    let text = match end {
        ContenderEnd::Released | ContenderEnd::ReleasedOrClosed => return None,
        ContenderEnd::SessionClosed => "went with its session, which was closed",
        ContenderEnd::SessionEnded => "went with its session",
        ContenderEnd::Expired => "went with its session, which expired",
        ContenderEnd::ConsoleAction => "was removed by an operator",
        ContenderEnd::DeletedBy(session) => {
            return Some(format!("was deleted by session {session}"));
        }
    };
    Some(text.to_owned())
}
