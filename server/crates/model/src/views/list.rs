//! Cuts a page out of a sorted list of locks or queues.

use zooscope_protocol::ZnodePath;
use zooscope_protocol::stream::view::{ListCursor, ListPage, ListQuery};

use crate::saturating_u32;

/// The place of a lock or queue in a sorted list: its sort key, then its path.
pub(super) type ListPosition = ([i64; 3], ZnodePath);

/// Returns one page of a list. `positions` must be sorted, and already filtered by the text of the
/// query. `row` is called only for the paths on the page.
pub(super) fn page<T, S>(
    query: &ListQuery<'_, S>,
    mut positions: Vec<ListPosition>,
    row: impl Fn(&ZnodePath) -> Option<T>,
) -> ListPage<T> {
    if let Some(patterns) = query.paths {
        positions.retain(|(_, path)| patterns.iter().any(|pattern| pattern.matches(path)));
    }

    let start = query
        .after
        .map_or(0, |cursor| index_after(&positions, cursor));
    let end = positions.len().min(start.saturating_add(query.limit));
    let page = &positions[start..end];
    let has_more = end < positions.len();
    let last = if has_more { page.last() } else { None };

    ListPage {
        total: saturating_u32(positions.len()),
        rows: page.iter().filter_map(|(_, path)| row(path)).collect(),
        next: last.map(|(key, path)| ListCursor {
            key: Some(*key),
            path: path.clone(),
        }),
    }
}

/// Returns the index of the first position after a cursor. A cursor that is only a path uses the
/// present sort key of that path.
fn index_after(positions: &[ListPosition], cursor: &ListCursor) -> usize {
    let present_key = || {
        let listed = positions.iter().find(|(_, path)| *path == cursor.path);
        listed.map_or([0; 3], |(key, _)| *key)
    };

    let last = (cursor.key.unwrap_or_else(present_key), cursor.path.clone());
    positions.partition_point(|position| *position <= last)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the page of two rows after a cursor, and the next cursor, both as text.
    fn two_after(rows: &[(i64, &str)], cursor: Option<&str>) -> (Vec<String>, Option<String>) {
        let position = |(key, path): &(i64, &str)| ([*key, 0, 0], ZnodePath::parse(path).unwrap());
        let cursor = cursor.map(|text| text.parse().unwrap());
        let query = ListQuery {
            after: cursor.as_ref(),
            ..ListQuery::first("", (), 2)
        };

        let page = page(&query, rows.iter().map(position).collect(), |path| {
            Some(path.to_string())
        });
        (page.rows, page.next.as_ref().map(ToString::to_string))
    }

    #[test]
    fn page_continues_after_a_deleted_row() {
        for rows in [
            [(-9, "/c"), (-5, "/a"), (-5, "/d"), (7, "/b")],
            [(0, "/a"), (0, "/b"), (0, "/c"), (0, "/d")],
        ] {
            let paths = rows.map(|(_, path)| path.to_owned());
            let (first, next) = two_after(&rows, None);
            assert_eq!(first, paths[..2]);

            // The second page has the last two rows and no further cursor. It must stay the same if
            // `rows[1]`, at which the cursor points, is deleted.
            let second = (paths[2..].to_vec(), None);
            assert_eq!(two_after(&rows, next.as_deref()), second);
            assert_eq!(
                two_after(&[rows[0], rows[2], rows[3]], next.as_deref()),
                second
            );
            assert_eq!(
                two_after(&rows, Some(&paths[1])),
                second,
                "a path is a cursor, too"
            );
        }

        assert!("nowhere".parse::<ListCursor>().is_err());
    }
}
