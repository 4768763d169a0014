//! Patterns of znode paths: `*` stands for one segment or a part of one, `**` for any number of
//! segments, also none.
//!
//! A path is matched segment by segment. A bit set holds the reachable positions in the pattern, as
//! in an NFA. Matching never backtracks, and a tree walk can skip subtrees that cannot match.

use std::fmt;

use crate::{PathError, ZnodePath};

/// The suffix that turns the name of a queue into the name of its dead-letter directory. A pattern
/// that covers a queue also covers that directory.
pub(crate) const DEAD_LETTER_SUFFIX: &str = "-dead-letter";

/// A pattern of paths, for example `/app/*/locks/**`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PathPattern {
    text: ZnodePath,
    segments: Vec<Segment>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Segment {
    Any,
    /// One segment, see [`glob_matches`].
    One(String),
}

/// How far the segments of a path match a pattern. Bit `i` is set if the path so far can match the
/// first `i` segments of the pattern. Several bits can be set, because `**` matches any number of
/// segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PatternProgress(u128);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathPatternError {
    #[error("{0}; write a path from the root, for example `/app/locks/*`")]
    Path(#[from] PathError),
    #[error(
        "`**` stands for whole segments; write it alone between slashes, or write a single `*`"
    )]
    Stars,
    #[error("a pattern has at most {} segments", PathPattern::MAX_SEGMENTS)]
    TooLong,
}

impl PathPattern {
    pub const MAX_SEGMENTS: usize = 100;

    /// # Errors
    /// If the text is not a valid path, has `**` inside a longer segment, or has more than
    /// [`Self::MAX_SEGMENTS`] segments.
    pub fn parse(text: &str) -> Result<Self, PathPatternError> {
        // A star is a valid character of a path.
        let text = ZnodePath::parse(text)?;
        let segment = |text: &str| match text {
            "**" => Ok(Segment::Any),
            text if text.contains("**") => Err(PathPatternError::Stars),
            text => Ok(Segment::One(text.to_owned())),
        };

        let segments = text
            .segments()
            .map(segment)
            .collect::<Result<Vec<_>, _>>()?;
        if segments.len() > Self::MAX_SEGMENTS {
            return Err(PathPatternError::TooLong);
        }
        Ok(Self { text, segments })
    }

    /// Parses a filter as users type it: a path without a star also stands for everything below it.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::parse`].
    pub fn parse_filter(text: &str) -> Result<Self, PathPatternError> {
        let text = text.trim_end_matches('/');
        let descendants = if text.contains('*') { "" } else { "/**" };
        Self::parse(&format!("{text}{descendants}"))
    }

    /// Returns a pattern that also matches everything below the paths that this one matches.
    pub fn with_descendants(mut self) -> Self {
        if self.segments.last() != Some(&Segment::Any) {
            self.segments.push(Segment::Any);
            self.text = self.text.child("**").unwrap_or(self.text);
        }
        self
    }

    /// Returns the text of the pattern as a path, in which each star is an ordinary character.
    pub fn as_path(&self) -> &ZnodePath {
        &self.text
    }

    pub fn matches(&self, path: &ZnodePath) -> bool {
        self.accepts(
            path.segments()
                .fold(self.start(), |progress, name| self.step(progress, name)),
        )
    }

    /// Returns whether the path matches, either directly or with a dead-letter directory read as
    /// the name of its queue. For example, `/a/q/*` covers `/a/q-dead-letter/x`.
    pub fn covers(&self, path: &ZnodePath) -> bool {
        self.accepts(path.segments().fold(self.start(), |progress, name| {
            self.covering_step(progress, name)
        }))
    }

    /// Whether the pattern covers the path or one of its ancestors.
    pub fn covers_tree_of(&self, path: &ZnodePath) -> bool {
        let mut progress = self.start();
        self.accepts(progress)
            || path.segments().any(|name| {
                progress = self.covering_step(progress, name);
                self.accepts(progress)
            })
    }

    /// Returns whether the pattern covers `top`, or can match a path below `top`.
    pub fn may_cover_within(&self, top: &ZnodePath) -> bool {
        let step = |progress, name| self.covering_step(progress, name);
        self.covers(top) || !top.segments().fold(self.start(), step).is_dead_end()
    }

    /// Returns the progress at the root, before any segment has been matched.
    pub fn start(&self) -> PatternProgress {
        self.skip_any(1)
    }

    /// The progress after one more segment.
    pub fn step(&self, progress: PatternProgress, name: &str) -> PatternProgress {
        self.step_if(progress, |glob| glob_matches(glob, name))
    }

    /// Like [`Self::step`], but a dead-letter directory also matches as the name of its queue.
    pub fn covering_step(&self, progress: PatternProgress, name: &str) -> PatternProgress {
        let queues = || {
            std::iter::successors(Some(name), |name: &&str| {
                name.strip_suffix(DEAD_LETTER_SUFFIX)
            })
        };
        self.step_if(progress, |glob| {
            queues().any(|name| glob_matches(glob, name))
        })
    }

    /// Whether the segments so far match the whole pattern.
    pub fn accepts(&self, progress: PatternProgress) -> bool {
        progress.0 & (1 << self.segments.len()) != 0
    }

    /// Whether a path below the segments so far can match.
    pub fn accepts_below(&self, progress: PatternProgress) -> bool {
        progress.0 & !(1 << self.segments.len()) != 0
    }

    /// The number of bytes that are not stars. A larger number means a more specific pattern.
    pub fn literal_length(&self) -> usize {
        self.text
            .segments()
            .map(|segment| segment.replace('*', "").len())
            .sum()
    }

    /// The path before the first segment with a star. All paths that match are at or below it.
    pub fn literal_prefix(&self) -> ZnodePath {
        let literal = self
            .text
            .segments()
            .take_while(|segment| !segment.contains('*'));
        literal.fold(ZnodePath::root(), |path, name| {
            path.child(name).unwrap_or(path)
        })
    }

    fn step_if(
        &self,
        progress: PatternProgress,
        matches: impl Fn(&str) -> bool,
    ) -> PatternProgress {
        if progress.is_dead_end() {
            return progress;
        }

        let next = self
            .segments
            .iter()
            .enumerate()
            .fold(0, |next, (at, segment)| {
                let here = progress.0 & (1 << at);
                match segment {
                    _ if here == 0 => next,
                    Segment::Any => next | here,
                    Segment::One(glob) if matches(glob) => next | here << 1,
                    Segment::One(_) => next,
                }
            });
        self.skip_any(next)
    }

    /// Adds the position after each reachable `**`, because `**` can also match no segment.
    fn skip_any(&self, positions: u128) -> PatternProgress {
        PatternProgress(self.segments.iter().enumerate().fold(
            positions,
            |positions, (at, segment)| {
                let here = positions & (1 << at);
                if *segment == Segment::Any {
                    positions | here << 1
                } else {
                    positions
                }
            },
        ))
    }
}

impl PatternProgress {
    /// Whether neither this path nor any below it can match.
    pub fn is_dead_end(self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for PathPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.text, f)
    }
}

/// Whether a name matches a pattern in which `*` stands for any text.
pub fn glob_matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let Some(mut name) = name.strip_prefix(first) else {
        return false;
    };

    let mut parts = rest.split('*');
    let last = parts.next_back().unwrap_or_default();

    // The first occurrence of a part leaves the most room for the next ones, so there is no need to
    // backtrack.
    for part in parts {
        match name.split_once(part) {
            Some((_, after)) => name = after,
            None => return false,
        }
    }

    name.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    #[test]
    fn stars_match_within_and_across_segments() {
        for (pattern, matching, other) in [
            ("/", &["/"][..], &["/a"][..]),
            (
                "/app/locks",
                &["/app/locks"],
                &["/app/locks/a", "/app", "/app/lock", "/App/locks"],
            ),
            ("/app/*", &["/app/a"], &["/app", "/app/a/b"]),
            (
                "/app/lock-*",
                &["/app/lock-", "/app/lock-a"],
                &["/app/lock"],
            ),
            ("/app/lock-*-x", &["/app/lock-a-x"], &["/app/lock-x"]),
            ("/app/*a*b*", &["/app/xaxbx"], &["/app/xbxax"]),
            ("/app/aba*aba", &["/app/abaaba"], &["/app/ababa"]),
            ("/ab*b", &["/abb"], &["/ab"]),
            (
                "/jobs/*/item-*",
                &["/jobs/mail/item-7"],
                &["/jobs/mail/other"],
            ),
            (
                "/**/item-*7",
                &["/jobs/mail/item-17"],
                &["/jobs/mail/item-18"],
            ),
            ("/é*", &["/éa"], &["/e"]),
            ("/**", &["/", "/anything/at/all"], &[]),
            ("/app/**", &["/app", "/app/a/b/c"], &["/apps/a"]),
            (
                "/**/locks/*",
                &["/locks/a", "/a/b/locks/c"],
                &["/a/b/locks"],
            ),
            ("/**/locks/**/x", &["/a/locks/b/locks/x"], &["/a/locks/b/y"]),
            ("/**/secret/**", &["/x/y/secret/z"], &["/x/y/secrets/z"]),
            (
                "/a/*-lock/**/x",
                &["/a/my-lock/x", "/a/my-lock/1/2/x"],
                &["/a/my-lock/1/2/y"],
            ),
        ] {
            let parsed = PathPattern::parse(pattern).unwrap();
            for (paths, expected) in [(matching, true), (other, false)] {
                for text in paths {
                    assert_eq!(parsed.matches(&path(text)), expected, "{pattern} on {text}");
                    assert_eq!(parsed.covers(&path(text)), expected, "{pattern} on {text}");
                }
            }
        }
    }

    #[test]
    fn pattern_of_queue_covers_its_dead_letters() {
        for (pattern, text, expected) in [
            ("/a/q/**", "/a/q-dead-letter", true),
            ("/a/q/**", "/a/q-dead-letter/letter-1/origin", true),
            ("/a/q/*", "/a/q-dead-letter/letter-1", true),
            ("/a/q/**", "/a/q-dead-letter-dead-letter/letter-1", true),
            ("/a/**", "/a-dead-letter/letter-1", true),
            ("/a/q-dead-letter/**", "/a/q/entry-1", false),
            ("/a/q/**", "/a/other-q-dead-letter/letter-1", false),
        ] {
            let parsed = PathPattern::parse(pattern).unwrap();
            assert_eq!(parsed.covers(&path(text)), expected, "{pattern} on {text}");
            assert_eq!(
                parsed.covers_tree_of(&path(&format!("{text}/below"))),
                expected,
                "{pattern} on {text}"
            );
            assert!(!parsed.matches(&path(text)), "{pattern} on {text}");
        }
    }

    #[test]
    fn walk_stops_where_nothing_can_match() {
        let pattern = PathPattern::parse("/app/*/locks").unwrap();
        assert!(pattern.step(pattern.start(), "other").is_dead_end());
        let app = pattern.step(pattern.start(), "app");
        assert!(!app.is_dead_end());
        let locks = pattern.step(pattern.step(app, "a"), "locks");
        assert!(pattern.accepts(locks));
        assert!(pattern.step(locks, "below").is_dead_end());
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for wrong in ["", "app", "/app/", "/a//b", "/a/../b", "/./b"] {
            assert!(
                matches!(PathPattern::parse(wrong), Err(PathPatternError::Path(_))),
                "{wrong}"
            );
        }

        for wrong in ["/app/a**", "/app/***", "/a**/b"] {
            assert_eq!(
                PathPattern::parse(wrong),
                Err(PathPatternError::Stars),
                "{wrong}"
            );
        }

        assert!(PathPattern::parse(&"/**".repeat(PathPattern::MAX_SEGMENTS)).is_ok());
        let long = "/a".repeat(PathPattern::MAX_SEGMENTS + 1);
        assert_eq!(PathPattern::parse(&long), Err(PathPatternError::TooLong));
    }

    #[test]
    fn literal_parts_are_measured() {
        let literal = |pattern: &str| {
            let pattern = PathPattern::parse(pattern).unwrap();
            (
                pattern.literal_length(),
                pattern.literal_prefix().to_string(),
            )
        };
        assert_eq!(literal("/jobs/ma*/x"), (7, "/jobs".to_owned()));
        assert_eq!(literal("/**"), (0, "/".to_owned()));
    }

    #[test]
    fn many_stars_match_in_linear_time() {
        let pattern = PathPattern::parse(&format!("/{}b", "*a".repeat(200))).unwrap();
        assert!(!pattern.matches(&path(&format!("/{}", "a".repeat(20_000)))));
    }
}
