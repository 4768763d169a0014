//! The sorted lists of locks and of queues, and their pages.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::{PathError, PathPattern, ZnodePath};

/// Selects one page of the locks or queues. `S` is their order.
#[derive(Debug, Clone, Copy)]
pub struct ListQuery<'a, S> {
    /// Only rows that contain this text, ignoring case. An empty text matches all rows.
    pub text: &'a str,
    /// Selects only the rows whose path matches one of these patterns. `None` selects all rows.
    pub paths: Option<&'a [PathPattern]>,
    pub sort: S,
    /// The last row of the previous page. `None` for the first page.
    pub after: Option<&'a ListCursor>,
    /// The maximum number of rows.
    pub limit: usize,
}

impl<'a, S> ListQuery<'a, S> {
    /// The first page of the rows that contain a text.
    pub fn first(text: &'a str, sort: S, limit: usize) -> Self {
        Self {
            text,
            paths: None,
            sort,
            after: None,
            limit,
        }
    }
}

/// The last row of a page, written as its sort key and path, such as `-3,-1,0/locks/a`. It stays
/// valid if that row is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListCursor {
    /// The sort key of the row. If it is `None`, the row's current key is used. Lists sorted by
    /// path have no key.
    pub key: Option<[i64; 3]>,
    pub path: ZnodePath,
}

impl FromStr for ListCursor {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Self, PathError> {
        let (key, path) = text.split_at(text.find('/').unwrap_or(0));
        let key: Vec<i64> = key
            .split(',')
            .filter_map(|number| number.parse().ok())
            .collect();

        Ok(Self {
            key: key.try_into().ok(),
            path: ZnodePath::parse(path)?,
        })
    }
}

impl fmt::Display for ListCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.key {
            None | Some([0, 0, 0]) => write!(f, "{}", self.path),
            Some([first, second, third]) => write!(f, "{first},{second},{third}{}", self.path),
        }
    }
}

/// The answer to a [`ListQuery`].
#[derive(Debug, Clone, PartialEq)]
pub struct ListPage<T> {
    /// The number of all matches, on this page and on others.
    pub total: u32,
    pub rows: Vec<T>,
    /// The cursor for the next page. `None` on the last page.
    pub next: Option<ListCursor>,
}

/// The locks or queues that match a query.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct SortedList<T, S> {
    pub sort: S,
    /// The number of all matches, regardless of the limit.
    pub total: u32,
    /// The first matching rows, up to the limit.
    pub rows: Vec<T>,
}

impl<T, S> SortedList<T, S> {
    /// Turns the first page into the content of a frame. The sort order is included because the
    /// frontend needs it to apply deltas.
    pub fn new(page: ListPage<T>, sort: S) -> Self {
        Self {
            sort,
            total: page.total,
            rows: page.rows,
        }
    }
}

impl<T: Redact> Redact for ListPage<T> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.rows.redact(reader);
    }
}

impl<T: Redact, S> Redact for SortedList<T, S> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.rows.redact(reader);
    }
}
