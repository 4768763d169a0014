//! Says what has really happened in a story, and judges an explanation by it.

use std::fmt::Display;

use zooscope_protocol::Timestamp;

const MAX_ONSET_ERROR_MS: u64 = 90_000;

pub(super) trait Story: Sync {
    fn name(&self) -> String;

    fn play(&self, seed: u64) -> Outcome;
}

/// `C` is the code of a cause.
pub(super) struct Truth<C> {
    /// The main causes that are right. `None` stands for no explanation.
    pub(super) causes: Vec<Option<C>>,
    /// The causes that are true as well, and may come before the main one.
    pub(super) companions: Vec<C>,
    /// The clients, values or locks that the main cause must name, sorted. All other clients are
    /// healthy.
    pub(super) culprits: &'static [&'static str],
    pub(super) change: Change,
    /// Whether any cause after the main one is wrong.
    pub(super) is_alone: bool,
}

/// What an explanation must say about the change.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Change {
    Absent,
    Lasts,
    Ended,
    /// The change has a beginning, and chance decides whether it has ended.
    Began,
    /// The change is too small or too gradual to have a time.
    Optional,
}

/// The explanation of a lock or a queue.
pub(super) struct Answer<C> {
    pub(super) causes: Vec<Cause<C>>,
    /// The beginning and the end of the change.
    pub(super) change: Option<(Timestamp, Option<Timestamp>)>,
}

pub(super) struct Cause<C> {
    pub(super) code: C,
    pub(super) clients: Vec<String>,
    /// The values, locks or priorities that the cause names.
    pub(super) others: Vec<String>,
    pub(super) sentence: String,
}

pub(super) struct Outcome {
    /// The wrong answer in a few words, or `None` if the answer is right.
    pub(super) mistake: Option<String>,
    pub(super) names_healthy: bool,
    /// Whether the change is dated well. `None` if the story has no time to find.
    pub(super) is_on_time: Option<bool>,
    /// Whether the number of needed consumers is near the truth. `None` if none is given.
    pub(super) is_need_near: Option<bool>,
    pub(super) sentences: String,
}

impl<C: Copy + PartialEq + Display> Truth<C> {
    /// Returns the truth of a change that lasts until the end.
    pub(super) fn new(cause: C, culprits: &'static [&'static str]) -> Self {
        Self {
            causes: vec![Some(cause)],
            companions: Vec::new(),
            culprits,
            change: Change::Lasts,
            is_alone: false,
        }
    }

    /// Returns the truth of a story in which nothing changes, and nobody is to blame.
    pub(super) fn calm() -> Self {
        Self {
            causes: vec![None],
            companions: Vec::new(),
            culprits: &[],
            change: Change::Absent,
            is_alone: false,
        }
    }

    pub(super) fn or(mut self, cause: C) -> Self {
        self.causes.push(Some(cause));
        self
    }

    pub(super) fn alone(mut self) -> Self {
        self.is_alone = true;
        self
    }

    pub(super) fn with(self, change: Change) -> Self {
        Self { change, ..self }
    }

    /// `began` is the true beginning of the change.
    pub(super) fn judge(&self, answer: &Answer<C>, began: Timestamp) -> Outcome {
        let mut clients = answer.causes.iter().flat_map(|cause| &cause.clients);
        let names_healthy = clients.any(|client| !self.culprits.contains(&client.as_str()));

        let is_dated = !matches!(self.change, Change::Absent | Change::Optional);
        let error_ms = answer.change.map(|(since, _)| since.0 - began.0);
        let is_on_time = error_ms.is_some_and(|it| it.unsigned_abs() <= MAX_ONSET_ERROR_MS);

        let mut sentences = Vec::from_iter(answer.causes.iter().map(|it| it.sentence.clone()));
        sentences.extend(error_ms.map(|it| format!("The onset is off by {} s.", it / 1_000)));
        Outcome {
            mistake: self.mistake(answer, names_healthy),
            names_healthy,
            is_on_time: is_dated.then_some(is_on_time),
            is_need_near: None,
            sentences: sentences.join(" "),
        }
    }

    fn mistake(&self, answer: &Answer<C>, names_healthy: bool) -> Option<String> {
        let is_main = |cause: &&Cause<C>| !self.companions.contains(&cause.code);
        let main = answer.causes.iter().find(is_main);
        let named = main
            .iter()
            .flat_map(|it| it.clients.iter().chain(&it.others));
        let mut named = Vec::from_iter(named.map(String::as_str));
        named.sort_unstable();

        let has_ended = answer.change.map(|(_, until)| until.is_some());
        let remark = match (self.change, has_ended) {
            _ if !self.causes.contains(&main.map(|cause| cause.code)) => "",
            _ if named != self.culprits => ", other culprits",
            _ if names_healthy => ", and a healthy client",
            _ if self.is_alone && answer.causes.len() > 1 => ", and another cause",
            (Change::Absent, Some(_)) => ", with a change",
            (Change::Lasts | Change::Ended | Change::Began, None) => ", without a change",
            (Change::Lasts, Some(true)) => ", ended",
            (Change::Ended, Some(false)) => ", not ended",
            _ => return None,
        };

        let first = main.or(answer.causes.first());
        let code = first.map_or("nothing".to_owned(), |cause| cause.code.to_string());
        Some(code + remark)
    }
}
