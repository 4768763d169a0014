//! The bookmarks and recent paths of one user in one cluster, and their stored form.

use serde::{Deserialize, Serialize};
use zooscope_protocol::{Timestamp, ZnodePath};

pub const MAX_BOOKMARKS: usize = 50;
const MAX_VISITS: usize = 12;
/// If the user goes from a directory to a znode below it within this time, they were only passing
/// through. The directory is then removed from the recent paths.
const PASSING_MS: i64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visit {
    pub path: ZnodePath,
    /// The time of the visit, by the browser's clock.
    pub at: Timestamp,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PathHistory {
    /// The bookmarks, in the order in which they were added.
    bookmarks: Vec<ZnodePath>,
    /// The visited paths, the newest first.
    visits: Vec<Visit>,
}

/// The error for adding a bookmark when there are already [`MAX_BOOKMARKS`].
#[derive(Debug, PartialEq, Eq)]
pub struct TooManyBookmarks;

impl PathHistory {
    /// Reads the JSON of [`Self::to_json`]. Damaged entries are left out, and the others are kept.
    pub fn from_json(json: &str) -> Self {
        let stored: serde_json::Value = serde_json::from_str(json).unwrap_or_default();
        let entries = |name: &str| stored[name].as_array().into_iter().flatten();
        let mut history = Self::default();

        for path in entries("bookmarks").filter_map(|entry| ZnodePath::deserialize(entry).ok()) {
            let _ = history.set_bookmark(&path, true);
        }

        let visits = entries("visits").filter_map(|entry| Visit::deserialize(entry).ok());
        for visit in visits.take(MAX_VISITS) {
            if history.visits.iter().all(|known| known.path != visit.path) {
                history.visits.push(visit);
            }
        }

        history
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    pub fn bookmarks(&self) -> &[ZnodePath] {
        &self.bookmarks
    }

    /// Returns the recent visits, the newest first. Bookmarked paths and the open znode are left
    /// out.
    pub fn recent(&self, open_path: Option<&str>) -> impl Iterator<Item = &Visit> {
        self.visits.iter().filter(move |visit| {
            Some(visit.path.as_str()) != open_path && !self.bookmarks.contains(&visit.path)
        })
    }

    pub fn set_bookmark(
        &mut self,
        path: &ZnodePath,
        is_bookmarked: bool,
    ) -> Result<(), TooManyBookmarks> {
        if !is_bookmarked {
            self.bookmarks.retain(|known| known != path);
        } else if !self.bookmarks.contains(path) {
            if self.bookmarks.len() >= MAX_BOOKMARKS {
                return Err(TooManyBookmarks);
            }
            self.bookmarks.push(path.clone());
        }

        Ok(())
    }

    pub fn visit(&mut self, path: ZnodePath, at: Timestamp) {
        let was_on_the_way = |last: &Visit| {
            path.is_within(&last.path) && at.0.saturating_sub(last.at.0) < PASSING_MS
        };
        if self.visits.first().is_some_and(was_on_the_way) {
            self.visits.remove(0);
        }

        self.visits.retain(|known| known.path != path);
        self.visits.insert(0, Visit { path, at });
        self.visits.truncate(MAX_VISITS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn recent<'a>(history: &'a PathHistory, open_path: Option<&'a str>) -> Vec<&'a str> {
        let visits = history.recent(open_path);
        visits.map(|visit| visit.path.as_str()).collect()
    }

    #[test]
    fn recent_paths_omit_bookmarks_and_the_open_znode() {
        let mut history = PathHistory::default();
        for name in ["/a", "/b", "/c", "/a", "/d"] {
            history.visit(path(name), Timestamp(0));
        }
        assert_eq!(recent(&history, None), ["/d", "/a", "/c", "/b"]);

        history.set_bookmark(&path("/c"), true).unwrap();
        assert_eq!(recent(&history, Some("/d")), ["/a", "/b"]);
        assert_eq!(PathHistory::from_json(&history.to_json()), history);
    }

    #[test]
    fn directories_on_the_way_are_not_recent() {
        let mut history = PathHistory::default();
        history.visit(path("/a"), Timestamp(0));
        history.visit(path("/a/b"), Timestamp(PASSING_MS - 1));
        history.visit(path("/a/b/c"), Timestamp(3 * PASSING_MS));

        assert_eq!(recent(&history, None), ["/a/b/c", "/a/b"]);
    }

    #[test]
    fn both_lists_are_bounded() {
        let mut history = PathHistory::default();
        for number in 0..MAX_BOOKMARKS {
            let bookmark = path(&format!("/b{number}"));
            history.set_bookmark(&bookmark, true).unwrap();
            history.visit(path(&format!("/v{number}")), Timestamp(0));
        }

        assert_eq!(recent(&history, None).len(), MAX_VISITS);
        assert_eq!(
            history.set_bookmark(&path("/more"), true),
            Err(TooManyBookmarks)
        );
        assert_eq!(history.set_bookmark(&path("/b0"), true), Ok(()));
        assert_eq!(history.bookmarks().len(), MAX_BOOKMARKS);
    }

    #[test]
    fn damaged_entries_are_left_out() {
        for json in ["", "{", "[]", "7", r#"{"bookmarks": 1, "visits": {}}"#] {
            assert_eq!(PathHistory::from_json(json), PathHistory::default());
        }

        let json = r#"{"bookmarks": ["/a", "no path", 3, "/a", "/b"], "visits": [{"path": "/c"}]}"#;
        let history = PathHistory::from_json(json);
        assert_eq!(history.bookmarks(), [path("/a"), path("/b")]);
        assert!(recent(&history, None).is_empty());
    }
}
