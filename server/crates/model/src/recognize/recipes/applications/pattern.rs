//! Patterns for the znodes of an application. A pattern is a relative path, in which a segment that
//! ends with `*` matches all longer names with that prefix. The empty pattern matches the starting
//! znode itself.

use zooscope_protocol::{ZnodePath, Zxid};

use crate::tree::{Tree, Znode};

pub(super) fn segments(pattern: &str) -> impl Iterator<Item = &str> {
    pattern.split_terminator('/')
}

pub(super) fn matches_name(segment: &str, name: &str) -> bool {
    match segment.strip_suffix('*') {
        Some(prefix) => name.len() > prefix.len() && name.starts_with(prefix),
        None => name == segment,
    }
}

/// Whether a relative path matches the pattern.
pub(super) fn matches(pattern: &str, path: &str) -> bool {
    leads_to(pattern, path) && segments(pattern).count() == segments(path).count()
}

/// Whether a relative path matches the pattern or its first segments.
pub(super) fn leads_to(pattern: &str, path: &str) -> bool {
    let mut expected = segments(pattern);
    segments(path).all(|name| {
        expected
            .next()
            .is_some_and(|segment| matches_name(segment, name))
    })
}

/// Whether a matching znode below `znode` passes a test. Each wildcard tries at most `limit`
/// children.
pub(super) fn any(
    znode: &Znode,
    pattern: &str,
    limit: usize,
    test: fn(&str, &Znode) -> bool,
) -> bool {
    let (segment, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
    children(znode, segment)
        .take(limit)
        .any(|(name, child)| match rest {
            "" => test(name, child),
            _ => any(child, rest, limit, test),
        })
}

/// The top of a left-out subtree below `znode` in which a znode may match. Each wildcard tries at
/// most `limit` children.
pub(super) fn left_out(
    path: &ZnodePath,
    znode: &Znode,
    pattern: &str,
    limit: usize,
) -> Option<ZnodePath> {
    let (segment, rest) = pattern.split_once('/')?;
    let tried = children(znode, segment).take(limit);

    tried
        .filter(|(_, child)| child.is_partial())
        .find_map(|(name, child)| {
            let path = path.child(name).ok()?;
            match child.left_out(&path) {
                Some(top) => top.may_have_children().then_some(path),
                None => left_out(&path, child, rest, limit),
            }
        })
}

/// Whether no znode matches, and none can be hidden in a directory that the console may not read or
/// leaves out.
pub(super) fn is_absent(znode: &Znode, pattern: &str) -> bool {
    let (segment, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
    znode.shows_children()
        && children(znode, segment).all(|(_, child)| !rest.is_empty() && is_absent(child, rest))
}

/// Whether a matching znode could be in a left-out subtree.
pub(super) fn is_left_out(znode: &Znode, pattern: &str) -> bool {
    if pattern.is_empty() || !znode.is_partial() {
        return false;
    }

    let (segment, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
    znode.is_left_out() || children(znode, segment).any(|(_, child)| is_left_out(child, rest))
}

/// Returns all matching znodes at or below `znode`, with their paths.
pub(super) fn find<'a>(
    path: &ZnodePath,
    znode: &'a Znode,
    pattern: &str,
) -> Vec<(ZnodePath, &'a Znode)> {
    let mut found = vec![(path.clone(), znode)];
    for segment in segments(pattern) {
        let mut next = Vec::new();
        for (path, znode) in found {
            let with_path = |(name, child)| Some((path.child(name).ok()?, child));
            next.extend(children(znode, segment).filter_map(with_path));
        }
        found = next;
    }
    found
}

/// The last transaction that may have created, written or deleted a znode that matches one of the
/// patterns. `None` if a stat is missing.
pub(super) fn last_change(znode: &Znode, patterns: &[&str]) -> Option<Zxid> {
    patterns.iter().try_fold(Zxid(0), |mut last, pattern| {
        if pattern.is_empty() {
            return Some(last.max(znode.last_write()?));
        }

        let (segment, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
        // A match may have been created or deleted here if the segment is a wildcard, or if its
        // child is missing. So the last change of the children counts too.
        if segment.ends_with('*') || znode.child(segment).is_none() {
            last = last.max(znode.last_child_change()?);
        }
        children(znode, segment).try_fold(last, |last, (_, child)| {
            Some(last.max(last_change(child, &[rest])?))
        })
    })
}

/// The paths at or below `top` that match one of the patterns.
pub(super) fn paths(tree: &Tree, top: &ZnodePath, patterns: &[&str]) -> Vec<ZnodePath> {
    let Some(znode) = tree.get(top) else {
        return Vec::new();
    };

    let found = patterns
        .iter()
        .flat_map(|pattern| find(top, znode, pattern));
    found.map(|(path, _)| path).collect()
}

/// Returns the children that match one segment of a pattern, with their names.
fn children<'a: 's, 's>(
    znode: &'a Znode,
    segment: &'s str,
) -> impl Iterator<Item = (&'s str, &'a Znode)> {
    let prefix = segment.strip_suffix('*');
    let exact = prefix.is_none().then(|| znode.child(segment)).flatten();
    let prefixed = prefix.into_iter().flat_map(move |prefix| {
        let later = znode.children_after(prefix);
        later.take_while(move |(name, _)| name.starts_with(prefix))
    });

    let prefixed = prefixed.map(|(name, child)| -> (&'s str, &'a Znode) { (name, child) });
    exact
        .map(|child| (segment, child))
        .into_iter()
        .chain(prefixed)
}
