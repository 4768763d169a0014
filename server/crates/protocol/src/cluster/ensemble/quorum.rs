//! ZooKeeper's rule for a quorum, from the text of `/zookeeper/config`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The members of an ensemble by id, and the weight of their votes. It has no members for a
/// standalone server.
///
/// A quorum has more than half of the weight in more than half of the groups
/// (`QuorumHierarchical.containsQuorum`). Without `group.` lines, all voters are one group with
/// equal weights.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QuorumRule {
    voters: BTreeSet<u64>,
    observers: BTreeSet<u64>,
    /// Each group maps server ids to weights. Groups with a total weight of 0 are left out, because
    /// ZooKeeper ignores them.
    groups: Vec<BTreeMap<u64, u32>>,
}

impl QuorumRule {
    /// Reads the lines `server.ID=…`, `group.N=ID:ID…` and `weight.ID=N`, and ignores all others.
    /// `None` if one of them is invalid.
    pub fn parse(config: &str) -> Option<Self> {
        let entries = |prefix: &'static str| {
            let lines = config.lines();
            lines.filter_map(move |line| line.trim().strip_prefix(prefix)?.split_once('='))
        };
        let id = |text: &str| text.trim().parse::<u64>().ok();

        let mut rule = Self::default();
        for (member, addresses) in entries("server.") {
            let quorum_address = addresses.split(';').next()?;
            match quorum_address.ends_with(":observer") {
                true => rule.observers.insert(id(member)?),
                false => rule.voters.insert(id(member)?),
            };
        }

        let mut weights = BTreeMap::new();
        for (member, weight) in entries("weight.") {
            weights.insert(id(member)?, weight.trim().parse::<u32>().ok()?);
        }

        let mut groups: Vec<BTreeSet<u64>> = entries("group.")
            .map(|(_, members)| members.split(':').map(id).collect())
            .collect::<Option<_>>()?;
        if groups.is_empty() {
            groups.push(rule.voters.clone());
        }

        for group in groups {
            let votes: BTreeMap<u64, u32> = group
                .intersection(&rule.voters)
                .map(|id| (*id, weights.get(id).copied().unwrap_or(1)))
                .collect();
            if votes.values().any(|weight| *weight > 0) {
                rule.groups.push(votes);
            }
        }
        Some(rule)
    }

    /// Returns the ids of the voting members, including those with the weight 0.
    pub fn voters(&self) -> &BTreeSet<u64> {
        &self.voters
    }

    /// The voters and the observers, in ascending order.
    pub fn members(&self) -> Vec<u64> {
        self.voters.union(&self.observers).copied().collect()
    }

    pub fn is_member(&self, id: u64) -> bool {
        self.voters.contains(&id) || self.observers.contains(&id)
    }

    /// Whether the servers that are up can elect a leader.
    pub fn is_quorum(&self, is_up: impl Fn(u64) -> bool) -> bool {
        self.tolerated_losses(is_up).is_some()
    }

    /// Returns how many running servers can fail in the worst case without losing the quorum, or
    /// `None` if there is no quorum now.
    pub fn tolerated_losses(&self, is_up: impl Fn(u64) -> bool) -> Option<u32> {
        let mut losses: Vec<u32> = self
            .groups
            .iter()
            .map(|group| losses_to_end_majority(group, &is_up))
            .collect();
        losses.sort_unstable();

        // The quorum is lost when at most half of the groups keep their majority. In the worst
        // case, the groups that need the fewest failures lose it first.
        let weakest = losses.iter().take(self.groups.len().div_ceil(2));
        weakest.sum::<u32>().checked_sub(1)
    }
}

/// Returns the fewest server failures that cost a group its majority, by assuming that the servers
/// with the highest weights fail first.
fn losses_to_end_majority(group: &BTreeMap<u64, u32>, is_up: impl Fn(u64) -> bool) -> u32 {
    let half = group.values().copied().map(u64::from).sum::<u64>() / 2;

    let up = group.iter().filter(|(id, _)| is_up(**id));
    let mut weights: Vec<u64> = up.map(|(_, weight)| u64::from(*weight)).collect();
    weights.sort_unstable_by_key(|weight| Reverse(*weight));

    let mut left: u64 = weights.iter().sum();
    let mut losses = 0;
    for weight in weights {
        if left > half {
            left -= weight;
            losses += 1;
        }
    }
    losses
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tolerated(voters: u64, more: &str, out: &[u64]) -> Option<u32> {
        let line = |id| format!("server.{id}=zk{id}:2888:3888:participant;0.0.0.0:2181\n");
        let config = (1..=voters).map(line).collect::<String>() + more;
        let rule = QuorumRule::parse(&config).unwrap();
        rule.tolerated_losses(|id| !out.contains(&id))
    }

    #[test]
    fn majority_ignores_observers() {
        let observer = "server.9=zk9:2888:3888:observer;0.0.0.0:2181";
        assert_eq!(tolerated(3, observer, &[9]), Some(1));
        assert_eq!(tolerated(3, observer, &[1]), Some(0));
        assert_eq!(tolerated(4, observer, &[1, 2]), None);
        assert_eq!(tolerated(5, "", &[]), Some(2));
        assert_eq!(tolerated(0, "", &[]), None);
    }

    #[test]
    fn weights_decide_inside_a_group() {
        let weights = "group.1=1:2:3:4:5\nweight.4=0\nweight.5=0";
        assert_eq!(tolerated(5, weights, &[4, 5]), Some(1));
        assert_eq!(tolerated(5, weights, &[1]), Some(0));
        assert_eq!(tolerated(5, weights, &[1, 2]), None);
        assert_eq!(tolerated(3, "group.1=1:2:3\nweight.1=5", &[]), Some(0));
    }

    #[test]
    fn quorum_needs_most_groups() {
        let groups = "group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9";
        assert_eq!(tolerated(9, groups, &[]), Some(3));
        assert_eq!(tolerated(9, groups, &[3, 6, 7, 8, 9]), Some(0));
        assert_eq!(tolerated(9, groups, &[2, 3, 5, 6]), None);

        let weightless = "group.1=1:2:3\ngroup.2=4\nweight.4=0";
        assert_eq!(tolerated(4, weightless, &[4]), Some(1));
    }

    #[test]
    fn invalid_line_gives_no_rule() {
        for config in ["server.x=a:1:2", "weight.1=-1", "group.1=1:x"] {
            assert_eq!(QuorumRule::parse(config), None, "{config}");
        }
    }
}
