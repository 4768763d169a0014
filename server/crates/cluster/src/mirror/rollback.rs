//! Notices that an ensemble has lost transactions that the mirror had seen.

use zooscope_model::{Difference, Tree, Znode};
use zooscope_protocol::{Stat, ZnodePath, Zxid};

/// Whether a znode is in an older state than before. The ensemble's zxid alone does not show this:
/// after a restore, an election or new writes may have raised it again by the time the console
/// connects.
pub(super) fn has_older_znode(before: &Tree, after: &Tree, differences: &[Difference]) -> bool {
    differences.iter().any(|Difference { path, .. }| {
        let znode = after.get(path);
        znode.is_some_and(|znode| went_back(before, path, &znode.stat()))
    })
}

/// Returns whether a stat that was just read is older than the znode's stat in the tree.
pub(super) fn went_back(tree: &Tree, path: &ZnodePath, new: &Stat) -> bool {
    let old = tree.get(path).map(Znode::stat);
    old.is_some_and(|old| old.is_known() && new.is_known() && is_older(new, &old))
}

fn is_older(new: &Stat, old: &Stat) -> bool {
    if new.czxid != old.czxid {
        return new.czxid < old.czxid;
    }

    // The counters wrap around.
    let has_fewer = |new: i32, old: i32| new.wrapping_sub(old) < 0;

    // Compare versions only if the znode was ever written. A server in an ensemble sets the version
    // of `/zookeeper/config` to -1 without a transaction (seen in 3.9.6).
    let was_written = old.mzxid != Zxid(0);
    // Don't compare `cversion` once a directory has used up its sequence numbers. The server then
    // stops counting creations, so each new child lowers the `cversion` that it reports.
    let counts_children = new.children_created() != i32::MAX.cast_unsigned();
    // A lower `cversion` is not a rollback if `pzxid` and the number of creations are unchanged. A
    // server computes `cversion` from its number of children, so a child that one server lacks
    // counts as deleted there (seen in 3.9.6). A real deletion would also have changed `pzxid`.
    let has_same_history =
        new.pzxid == old.pzxid && new.children_created() == old.children_created();

    new.mzxid < old.mzxid
        || was_written && has_fewer(new.version, old.version)
        || counts_children && !has_same_history && has_fewer(new.cversion, old.cversion)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joining_an_ensemble_is_no_rollback() {
        let standalone = Stat::default();
        let member = Stat {
            version: -1,
            ..standalone
        };
        assert!(!is_older(&member, &standalone));
    }

    #[test]
    fn child_after_the_last_sequence_number_is_no_rollback() {
        let with_children = |num_children: i32| Stat {
            cversion: i32::MAX.wrapping_mul(2).wrapping_sub(num_children),
            num_children,
            ..Stat::default()
        };
        assert!(!is_older(&with_children(2), &with_children(1)));
    }

    #[test]
    fn returning_child_is_a_rollback_only_if_it_was_deleted() {
        let complete = Stat {
            cversion: 2,
            num_children: 2,
            pzxid: Zxid(4),
            ..Stat::default()
        };
        let on_damaged_member = Stat {
            cversion: 3,
            num_children: 1,
            ..complete
        };
        let after_deletion = Stat {
            pzxid: Zxid(5),
            ..on_damaged_member
        };

        assert!(!is_older(&complete, &on_damaged_member));
        assert!(is_older(&complete, &after_deletion));
    }

    #[test]
    fn older_state_of_a_znode_is_recognised() {
        let old = Stat {
            czxid: Zxid(5),
            mzxid: Zxid(7),
            version: 2,
            cversion: i32::MAX,
            ..Stat::default()
        };

        assert!(!is_older(&old, &old));
        assert!(
            !is_older(
                &Stat {
                    cversion: i32::MIN,
                    ..old
                },
                &old
            ),
            "the counter has wrapped around"
        );
        assert!(
            !is_older(
                &Stat {
                    czxid: Zxid(9),
                    version: 0,
                    cversion: 0,
                    ..old
                },
                &old
            ),
            "it was recreated"
        );
        assert!(is_older(
            &Stat {
                czxid: Zxid(3),
                ..old
            },
            &old
        ));
        assert!(is_older(
            &Stat {
                mzxid: Zxid(6),
                ..old
            },
            &old
        ));
        assert!(
            is_older(
                &Stat {
                    mzxid: Zxid(1 << 32),
                    version: 1,
                    ..old
                },
                &old
            ),
            "written in a new epoch"
        );
        assert!(is_older(&Stat { cversion: 8, ..old }, &old));
    }
}
