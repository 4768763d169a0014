//! The path of a znode.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

/// The path separator as a string pattern. On texts as short as paths, an array is faster than a
/// single `char`, which calls `memchr` and `memcmp`.
const SLASH: [char; 1] = ['/'];

/// An absolute path that ZooKeeper's `PathUtils.validatePath` (3.8) accepts: it starts with `/`,
/// has no empty, `.` or `..` segment, no trailing `/` except for the root, and no control
/// character.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(transparent)]
pub struct ZnodePath(Arc<str>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    #[error("a znode path must start with '/'")]
    NotAbsolute,
    #[error("a znode path must not contain '//' or end with '/'")]
    EmptySegment,
    #[error("a znode path must not contain a '.' or '..' segment")]
    Relative,
    #[error("a znode path must not contain control or private-use characters")]
    Character,
    #[error("a znode path must be at most {} bytes long", ZnodePath::MAX_BYTES)]
    TooLong,
    #[error(
        "a znode whose path is longer than {} bytes cannot be opened; it is listed in its parent, and deleted with it",
        ZnodePath::MAX_OPEN_BYTES
    )]
    TooLongToOpen,
}

impl ZnodePath {
    /// The maximum length. ZooKeeper only limits the size of a request, by default to 1 MiB.
    pub const MAX_BYTES: usize = 1024 * 1024;
    /// The maximum length of a path that can be opened. Longer ones don't fit into the URLs that
    /// browsers and proxies accept.
    pub const MAX_OPEN_BYTES: usize = 4096;

    pub fn root() -> Self {
        Self(Arc::from("/"))
    }

    /// # Errors
    /// If ZooKeeper would reject the path, or it is longer than [`Self::MAX_BYTES`].
    #[inline]
    pub fn parse(text: &str) -> Result<Self, PathError> {
        if text.len() > Self::MAX_BYTES {
            return Err(PathError::TooLong);
        }
        let Some(rest) = text.strip_prefix('/') else {
            return Err(PathError::NotAbsolute);
        };

        if !rest.is_empty() {
            rest.split(SLASH).try_for_each(check_segment)?;
        }
        Ok(Self(Arc::from(text)))
    }

    /// Parses the path of a znode that a user wants to see.
    ///
    /// # Errors
    /// Fails if [`Self::parse`] or [`Self::check_openable`] fails.
    pub fn parse_openable(text: &str) -> Result<Self, PathError> {
        let path = Self::parse(text)?;
        path.check_openable()?;
        Ok(path)
    }

    /// Like [`Self::parse_openable`], for a path that a user has typed, which may end with a slash.
    ///
    /// # Errors
    /// Fails if [`Self::parse_openable`] fails without that slash.
    pub fn parse_typed(text: &str) -> Result<Self, PathError> {
        Self::parse_openable(without_trailing_slash(text))
    }

    /// Checks that the path is short enough to be opened.
    ///
    /// # Errors
    /// Returns [`PathError::TooLongToOpen`] if the path is longer than [`Self::MAX_OPEN_BYTES`].
    pub fn check_openable(&self) -> Result<(), PathError> {
        if self.0.len() > Self::MAX_OPEN_BYTES {
            return Err(PathError::TooLongToOpen);
        }
        Ok(())
    }

    /// The path of the child with this name.
    ///
    /// # Errors
    /// If `name` is not exactly one valid segment, or the path would be longer than
    /// [`Self::MAX_BYTES`].
    #[inline]
    pub fn child(&self, name: &str) -> Result<Self, PathError> {
        if name.contains('/') {
            return Err(PathError::EmptySegment);
        }

        check_segment(name)?;
        let mut text = String::with_capacity(self.0.len() + 1 + name.len());
        if !self.is_root() {
            text.push_str(&self.0);
        }

        text.push('/');
        text.push_str(name);
        if text.len() > Self::MAX_BYTES {
            return Err(PathError::TooLong);
        }
        Ok(Self(Arc::from(text)))
    }

    /// Whether a text is a valid name of a znode.
    #[inline]
    pub fn is_name(text: &str) -> bool {
        !text.contains('/') && check_segment(text).is_ok()
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    #[inline]
    pub fn is_root(&self) -> bool {
        self.0.len() == 1
    }

    /// The last segment. Empty for the root.
    #[inline]
    pub fn name(&self) -> &str {
        &self.0[self.last_slash() + 1..]
    }

    /// The path of the parent; `None` for the root.
    #[inline]
    pub fn parent(&self) -> Option<Self> {
        if self.is_root() {
            return None;
        }
        match self.last_slash() {
            0 => Some(Self::root()),
            at => Some(Self(Arc::from(&self.0[..at]))),
        }
    }

    /// Returns the segments of the path, starting at the root. The root itself has no segments.
    #[inline]
    pub fn segments(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.0.split(SLASH).filter(|segment| !segment.is_empty())
    }

    /// The number of segments: 0 for the root.
    #[inline]
    pub fn depth(&self) -> usize {
        self.segments().count()
    }

    /// Returns this path as it would be after moving the subtree `from` to `to`. Returns `None` if
    /// the path is not within `from`, or if the result would be too long.
    pub fn rebased(&self, from: &Self, to: &Self) -> Option<Self> {
        if self == from {
            return Some(to.clone());
        }
        if !self.is_within(from) {
            return None;
        }

        let relative = &self.0[from.0.trim_end_matches('/').len()..];
        let text = [to.0.trim_end_matches('/'), relative].concat();
        (text.len() <= Self::MAX_BYTES).then(|| Self(Arc::from(text)))
    }

    /// Whether this is `ancestor` or below it.
    #[inline]
    pub fn is_within(&self, ancestor: &Self) -> bool {
        ancestor.is_root()
            || self
                .0
                .strip_prefix(&*ancestor.0)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    #[inline]
    fn last_slash(&self) -> usize {
        self.0.bytes().rposition(|byte| byte == b'/').unwrap_or(0)
    }
}

/// Removes the slash that users often type after a path or a pattern. A doubled slash stays
/// invalid, because it usually comes from an empty variable in a script.
pub fn without_trailing_slash(text: &str) -> &str {
    let stripped = text.strip_suffix('/');
    stripped
        .filter(|path| !path.is_empty() && !path.ends_with('/'))
        .unwrap_or(text)
}

#[inline]
fn check_segment(segment: &str) -> Result<(), PathError> {
    match segment {
        "" => Err(PathError::EmptySegment),
        "." | ".." => Err(PathError::Relative),
        // Fast path for common names.
        _ if segment.bytes().all(|byte| matches!(byte, b' '..=b'~')) => Ok(()),
        _ if segment.chars().any(is_forbidden) => Err(PathError::Character),
        _ => Ok(()),
    }
}

/// The characters that ZooKeeper's `PathUtils.validatePath` refuses.
fn is_forbidden(c: char) -> bool {
    matches!(c, '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..='\u{ffff}')
}

impl Ord for ZnodePath {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        compare_bytes(self.0.as_bytes(), other.0.as_bytes())
    }
}

impl PartialOrd for ZnodePath {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Compares bytes in the same order as `str` and byte slices do. This function skips equal bytes
/// eight at a time, because musl's `memcmp` compares them one by one.
#[inline]
pub fn compare_bytes(mut left: &[u8], mut right: &[u8]) -> Ordering {
    // In an unoptimised build, the loop below is slower than the standard comparison.
    if cfg!(debug_assertions) && !cfg!(test) {
        return left.cmp(right);
    }

    while let (Some((a, after_a)), Some((b, after_b))) = (
        left.split_first_chunk::<8>(),
        right.split_first_chunk::<8>(),
    ) {
        if a != b {
            return u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b));
        }
        (left, right) = (after_a, after_b);
    }
    left.iter().cmp(right)
}

impl std::borrow::Borrow<str> for ZnodePath {
    #[inline]
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Default for ZnodePath {
    fn default() -> Self {
        Self::root()
    }
}

impl fmt::Display for ZnodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ZnodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl std::str::FromStr for ZnodePath {
    type Err = PathError;

    fn from_str(text: &str) -> Result<Self, PathError> {
        Self::parse(text)
    }
}

impl<'de> Deserialize<'de> for ZnodePath {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_path_is_refused_with_reason() {
        let cases = [
            ("", PathError::NotAbsolute),
            ("locks", PathError::NotAbsolute),
            ("/locks/", PathError::EmptySegment),
            ("//locks", PathError::EmptySegment),
            ("/a/../b", PathError::Relative),
            ("/a/.", PathError::Relative),
            ("/a\0b", PathError::Character),
            ("/a\u{85}", PathError::Character),
            ("/\u{e000}", PathError::Character),
        ];
        for (text, error) in cases {
            assert_eq!(ZnodePath::parse(text), Err(error), "{text:?}");
        }

        assert_eq!(
            ZnodePath::parse(&"/a".repeat(600_000)),
            Err(PathError::TooLong)
        );
    }

    #[test]
    fn typed_path_may_end_with_one_slash() {
        for (typed, path) in [("/locks/a/", "/locks/a"), ("/a ", "/a "), ("/", "/")] {
            assert_eq!(ZnodePath::parse_typed(typed).unwrap().as_str(), path);
        }
        for typed in ["//", "/a//"] {
            assert_eq!(ZnodePath::parse_typed(typed), Err(PathError::EmptySegment));
        }
    }

    #[test]
    fn parent_child_and_ancestor_of_path() {
        let path = ZnodePath::parse("/app/locks/billing").unwrap();
        assert_eq!(path.name(), "billing");
        assert_eq!(path.parent().unwrap().as_str(), "/app/locks");
        assert_eq!(path.depth(), 3);
        assert_eq!(
            ZnodePath::parse("/app").unwrap().parent(),
            Some(ZnodePath::root())
        );
        assert_eq!(ZnodePath::root().parent(), None);
        assert_eq!(ZnodePath::root().child("app").unwrap().as_str(), "/app");
        assert!(path.is_within(&ZnodePath::parse("/app/locks").unwrap()));
        assert!(path.is_within(&ZnodePath::root()));
        assert!(!path.is_within(&ZnodePath::parse("/app/lock").unwrap()));
        assert_eq!(path.child("a/b"), Err(PathError::EmptySegment));
    }

    #[test]
    fn texts_are_ordered_like_str() {
        let texts = [
            "",
            "/a",
            "/locks/a",
            "/locks/b",
            "/locks/a/",
            "/locks/a/order-10",
            "/locks/a/order-2",
            "/löcks/a",
            "/zocks/0",
        ];

        for (a, b) in texts.iter().flat_map(|a| texts.map(|b| (*a, b))) {
            assert_eq!(
                compare_bytes(a.as_bytes(), b.as_bytes()),
                a.cmp(b),
                "{a} and {b}"
            );
        }
    }
}
