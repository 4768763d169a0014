//! Locks, and the pages of sorted lists.

use axum::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_model::views::ListPosition;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::{LockBody, Page};
use zooscope_protocol::lock::LockSort;
use zooscope_protocol::view::Deadlock;

use super::Problem;
use super::extractors::{Query, TimeQuery, VisibleCluster, parse_limit, parse_path};
use crate::clock;

/// How many holders and waiters of each lock a list contains.
const LISTED_MEMBERS: usize = 100;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(bound = "Sort: JsonSchema + Default")]
pub(super) struct ListQuery<Sort> {
    #[serde(default)]
    pub(super) q: String,
    #[serde(default)]
    pub(super) sort: Sort,
    pub(super) limit: Option<u32>,
    pub(super) after: Option<String>,
    pub(super) at: Option<Timestamp>,
}

pub(super) async fn list(
    cluster: VisibleCluster,
    Query(query): Query<ListQuery<LockSort>>,
) -> Result<Json<Page<LockBody>>, Problem> {
    let limit = parse_limit(query.limit, 500)?;
    if query.at.is_none() {
        cluster.request_sessions();
    }

    let revision = cluster.revision_at(query.at).await?;
    let positions = revision.lock_positions(&query.q, query.sort);
    let (page, next) = page(&positions, query.after.as_deref(), limit)?;
    let now = query.at.unwrap_or_else(clock::now);
    let locks = page
        .iter()
        .filter_map(|(_, path)| revision.lock(path, LISTED_MEMBERS));

    Ok(Json(Page {
        revision: revision.id(),
        total: positions.len() as u64,
        items: locks.map(|lock| LockBody::at(lock, now)).collect(),
        next,
    }))
}

/// The part of a list after a cursor, and the cursor for the next page.
///
/// A cursor is the sort key and path of the previous row, such as `-3,-1,0/locks/a`. It stays valid if that row is deleted. Lists sorted
/// by path have no key.
pub(super) fn page<'a>(
    positions: &'a [ListPosition],
    after: Option<&str>,
    limit: usize,
) -> Result<(&'a [ListPosition], Option<String>), Problem> {
    let start = match after {
        None => 0,
        Some(cursor) => {
            let (key, path) = cursor.split_at(cursor.find('/').unwrap_or(0));
            let path = parse_path(path)?;
            let key: Vec<i64> = key
                .split(',')
                .filter_map(|number| number.parse().ok())
                .collect();

            let current_key = || {
                positions
                    .iter()
                    .find(|(_, listed)| *listed == path)
                    .map_or([0; 3], |(key, _)| *key)
            };
            let last = (key.try_into().unwrap_or_else(|_| current_key()), path);
            positions.partition_point(|position| *position <= last)
        }
    };

    let end = positions.len().min(start + limit);
    let next = positions[start..end]
        .last()
        .filter(|_| end < positions.len())
        .map(|(key, path)| match key {
            [0, 0, 0] => path.to_string(),
            [first, second, third] => format!("{first},{second},{third}{path}"),
        });
    Ok((&positions[start..end], next))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LockQuery {
    path: String,
    at: Option<Timestamp>,
}

/// One lock with all its members.
pub(super) async fn get(
    cluster: VisibleCluster,
    Query(LockQuery { path, at }): Query<LockQuery>,
) -> Result<Json<LockBody>, Problem> {
    let path = parse_path(&path)?;
    let no_lock = || Problem::from(cluster.missing_lock(&path));

    // Don't query watches unless the path is a lock.
    cluster
        .revision_at(at)
        .await?
        .lock(&path, 0)
        .ok_or_else(no_lock)?;

    let revision = cluster.revision_with_watches(&path, at).await?;
    let lock = revision.lock(&path, usize::MAX).ok_or_else(no_lock)?;
    let (remedies, cures) = revision.remedies(&path);

    Ok(Json(LockBody {
        detection_reason: revision.lock_detection_reason(&path),
        remedies: Some(remedies),
        cures: Some(cures),
        ..LockBody::at(lock, at.unwrap_or_else(clock::now))
    }))
}

pub(super) async fn deadlocks(
    cluster: VisibleCluster,
    Query(TimeQuery { at }): Query<TimeQuery>,
) -> Result<Json<Vec<Deadlock>>, Problem> {
    Ok(Json(cluster.revision_at(at).await?.deadlocks()))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ZnodePath;

    use super::*;

    #[test]
    fn page_continues_after_a_deleted_row() {
        let position = |key, path| ([key, 0, 0], ZnodePath::parse(path).unwrap());
        for rows in [
            [
                position(-9, "/c"),
                position(-5, "/a"),
                position(-5, "/d"),
                position(7, "/b"),
            ],
            [
                position(0, "/a"),
                position(0, "/b"),
                position(0, "/c"),
                position(0, "/d"),
            ],
        ] {
            let (first, next) = page(&rows, None, 2).unwrap();
            assert_eq!(first, &rows[..2]);
            assert_eq!(page(&rows, next.as_deref(), 2).unwrap(), (&rows[2..], None));

            let without = [rows[0].clone(), rows[2].clone(), rows[3].clone()];
            assert_eq!(
                page(&without, next.as_deref(), 2).unwrap(),
                (&rows[2..], None)
            );

            let path = rows[1].1.as_str();
            assert_eq!(
                page(&rows, Some(path), 2).unwrap().0,
                &rows[2..],
                "a path is a cursor, too"
            );
        }

        assert!(page(&[], Some("nowhere"), 2).is_err());
    }
}
