//! The search for znodes by name, data and other properties.

use serde::{Deserialize, Serialize};

use crate::{Timestamp, ZnodePath};

/// A page of matches, and how much was searched for it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SearchPage {
    /// The znodes that match, each directory before its children.
    pub items: Vec<SearchMatch>,
    /// How many znodes were searched for this page, including those that a `path:` excludes.
    pub searched: u64,
    /// The number of searched znodes that could still match, because only the first 4,096 bytes of
    /// their data were searched.
    pub truncated: u64,
    /// How many znodes were read from ZooKeeper to search all their data.
    pub read: u64,
    /// The size of the data that was read, in bytes.
    pub read_bytes: u64,
    /// The number of subtrees on this page that could contain a match, but are excluded from the
    /// mirror by `leave_out`. The znodes below their roots were not searched.
    pub left_out: u64,
    /// The root of the first left-out subtree that could contain a match.
    pub first_left_out: Option<ZnodePath>,
    /// The number of all znodes that are not left out.
    pub total: u64,
    /// The value of `after` for the next page. That page may have no matches. `None` if all znodes
    /// were searched.
    pub next: Option<ZnodePath>,
}

/// A znode that matches.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SearchMatch {
    pub path: ZnodePath,
    /// The match in its name.
    pub name: Option<Excerpt>,
    /// The match in its data.
    pub data: Option<Excerpt>,
    /// The size of its data in bytes.
    pub size: i32,
    /// When its data last changed.
    pub changed: Timestamp,
}

/// A match and the text around it, at most 200 characters. Invalid UTF-8 is replaced.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "SearchExcerpt"))]
pub struct Excerpt {
    /// The text before the match.
    pub before: String,
    pub matched: String,
    /// The text after the match.
    pub after: String,
}
