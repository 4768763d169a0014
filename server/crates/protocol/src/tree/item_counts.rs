//! Counts of the items that a filter cannot judge, and of the matching items by a field.

use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::fact::counted;

/// The numbers of items for which a filter or a count has no answer, by reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UndecidedItems {
    /// Items with more data than the mirror keeps, which was not read.
    pub unread: u32,
    /// Items whose data is masked, is denied by an ACL, or cannot be decoded to its end.
    pub unreadable: u32,
    /// Znodes with several messages, of which only some match.
    pub partly_matching: u32,
    /// Items that the console has not watched since they arrived.
    pub unknown_attempts: u32,
}

/// The matching items, counted by the value of one field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FieldCounts {
    pub field: String,
    /// The ten most frequent values, starting with the most frequent one.
    pub values: Vec<ValueCount>,
    /// The number of further values.
    pub other_values: u32,
    /// The number of items with one of the further values.
    pub other_items: u32,
    /// The number of items without the field.
    pub missing: u32,
    /// The matching items whose value is not known.
    pub undecided: UndecidedItems,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValueCount {
    /// The value, cut to 200 characters.
    pub value: String,
    pub count: u32,
    /// The term of a filter that selects exactly these items, such as `tenant=acme`. `None` if the
    /// value is too long for a filter.
    pub term: Option<String>,
}

impl AddAssign for UndecidedItems {
    fn add_assign(&mut self, other: Self) {
        self.unread += other.unread;
        self.unreadable += other.unreadable;
        self.partly_matching += other.partly_matching;
        self.unknown_attempts += other.unknown_attempts;
    }
}

impl UndecidedItems {
    pub fn total(&self) -> u32 {
        self.unread + self.unreadable + self.partly_matching + self.unknown_attempts
    }

    /// Returns one phrase for each reason, such as `3 items with unreadable data`.
    pub fn phrases(&self) -> Vec<String> {
        let reasons = [
            (self.unread, "with long data that was not read"),
            (self.unreadable, "with unreadable data"),
            (self.partly_matching, "with several messages that differ"),
            (self.unknown_attempts, "with unknown attempts"),
        ];
        let present = reasons.into_iter().filter(|(count, _)| *count > 0);
        present
            .map(|(count, reason)| format!("{} {reason}", counted(count, "item")))
            .collect()
    }
}
