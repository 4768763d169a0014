//! Chooses the rows of the Overview's contention map, which shows for each lock when clients
//! waited.

use zooscope_protocol::Timestamp;
use zooscope_protocol::stream::view::Overview;

use crate::lists::{LockLine, is_in_use};

/// Returns at most `limit` rows, in the same order as the list of locks: first the locks with a
/// problem, then the `ranked` rows, then the overview's families, and then other locks that are in
/// use. `ranked` is the ranking of locks and families by their waiting time.
pub fn contention_lines(
    overview: &Overview,
    ranked: &[LockLine],
    now: Timestamp,
    limit: usize,
) -> Vec<LockLine> {
    let (troubled, mut others): (Vec<_>, Vec<_>) =
        overview.top_locks.iter().partition(|it| it.has_problem());
    others.retain(|lock| is_in_use(lock, now));
    others.sort_by_key(|lock| &lock.path);

    // One row is reserved for the top of the ranking, however many locks have a problem.
    let room = limit.saturating_sub(usize::from(!ranked.is_empty()));
    let troubled = troubled.into_iter().take(room);
    let families = overview.top_families.iter();
    let candidates = (troubled.map(|lock| LockLine::Lock(lock.path.clone())))
        .chain(ranked.iter().cloned())
        .chain(families.map(|family| LockLine::Family(family.pattern.clone())))
        .chain(others.iter().map(|lock| LockLine::Lock(lock.path.clone())));

    let mut lines = Vec::new();
    for line in candidates {
        if lines.len() < limit && !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::finding::HarmLevel;
    use zooscope_protocol::{Lock, ZnodePath};

    use super::*;

    #[test]
    fn ranking_follows_the_problems_and_precedes_held_locks() {
        let path = |text| ZnodePath::parse(text).unwrap();
        let lock = |name, harm_level| Lock {
            path: path(name),
            harm_level,
            held_by: 1,
            ..Lock::default()
        };
        let overview = Overview {
            top_locks: vec![
                lock("/stuck", HarmLevel::Warn),
                lock("/held", HarmLevel::None),
            ],
            ..Overview::default()
        };
        let [stuck, worst, next, held] =
            ["/stuck", "/worst", "/next", "/held"].map(|name| LockLine::Lock(path(name)));
        let ranked = [worst.clone(), stuck.clone(), next.clone()];

        let lines = |limit| contention_lines(&overview, &ranked, Timestamp(0), limit);
        assert_eq!(lines(2), [stuck.clone(), worst.clone()]);
        assert_eq!(lines(10), [stuck, worst, next, held]);
    }
}
