//! The headline of a problem and the sentence below it. They are sent in parts, so that a screen
//! can colour them and run their clocks.

use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::text::duration::Elapsed;

/// What a screen says first about a problem: at most 25 words, without advice.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Summary {
    /// The headline, in at most eight words and without a full stop. If the list is empty, the name
    /// of the problem serves as the headline.
    pub headline: Vec<Phrase>,
    /// The text below the headline, in whole sentences. It may be empty.
    pub detail: Vec<Phrase>,
}

/// A part of a sentence. The parts are joined without spaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Phrase {
    Text(String),
    /// The name of the client that causes the problem.
    Blocker(String),
    /// The path of a znode, or a placeholder if it is hidden.
    Path(String),
    /// The number of clients that are waiting for the lock.
    WaiterCount(u32),
    TimeHeld(Elapsed),
    LongestWait(Elapsed),
    /// The sentence about the action that ended the problem.
    Fix(String),
}

impl Summary {
    pub const MAX_HEADLINE_WORDS: usize = 8;

    pub fn phrases(&self) -> impl Iterator<Item = &Phrase> {
        self.headline.iter().chain(&self.detail)
    }

    /// Returns the headline and the detail in one line, and computes running durations at `now`.
    pub fn text(&self, now: Timestamp) -> String {
        let headline = Phrase::join(&self.headline, now);
        let detail = Phrase::join(&self.detail, now);

        match (headline.is_empty(), detail.is_empty()) {
            (true, _) => detail,
            (false, true) => format!("{headline}."),
            (false, false) => format!("{headline}. {detail}"),
        }
    }

    /// Appends a sentence to the detail.
    pub fn add_sentence(&mut self, sentence: impl IntoIterator<Item = Phrase>) {
        if !self.detail.is_empty() {
            self.detail.push(" ".into());
        }
        self.detail.extend(sentence);
    }
}

/// Uses a short sentence as the headline. A longer sentence becomes the detail, which is shown
/// below the name of the problem.
impl From<String> for Summary {
    fn from(sentence: String) -> Self {
        if sentence.split(' ').count() > Self::MAX_HEADLINE_WORDS {
            return Self {
                headline: Vec::new(),
                detail: vec![sentence.into()],
            };
        }

        Self {
            headline: vec![sentence.strip_suffix('.').unwrap_or(&sentence).into()],
            detail: Vec::new(),
        }
    }
}

impl Phrase {
    /// Joins the phrases into plain text, and computes running durations at `now`.
    pub fn join(phrases: &[Self], now: Timestamp) -> String {
        let text = |phrase: &Self| match phrase {
            Self::Text(text) | Self::Blocker(text) | Self::Path(text) | Self::Fix(text) => {
                text.clone()
            }
            Self::WaiterCount(count) => count.to_string(),
            Self::TimeHeld(elapsed) | Self::LongestWait(elapsed) => elapsed.text(now),
        };
        phrases.iter().map(text).collect()
    }
}

impl From<String> for Phrase {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Phrase {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}
