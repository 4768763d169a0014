//! Reasons about servers that the console cannot see. A *scenario* is one possible set of servers
//! that are up. Evidence rules scenarios out, and a value, such as the number of running servers,
//! is known if it is the same in all that remain.

use std::collections::BTreeSet;

/// The maximum number of unseen servers for which all scenarios are enumerated. Each unseen server
/// doubles the number of scenarios.
const MAX_UNSEEN: usize = 10;

/// The ids of the servers that are up.
pub(super) type Scenario = BTreeSet<u64>;

/// The scenarios that are still possible. There is always at least one.
#[derive(Debug, Clone)]
pub(super) struct Scenarios {
    all: Vec<Scenario>,
    /// Whether all scenarios were enumerated. With too many unseen servers, only the worst and the
    /// best case are kept, and evidence is not applied to them.
    is_complete: bool,
}

impl Scenarios {
    pub(super) fn new(up: Scenario, unseen: &[u64]) -> Self {
        if unseen.len() > MAX_UNSEEN {
            let best = up.iter().chain(unseen).copied().collect();
            return Self {
                all: vec![up, best],
                is_complete: false,
            };
        }

        let mut all = vec![up];
        for id in unseen {
            for mut scenario in all.clone() {
                scenario.insert(*id);
                all.push(scenario);
            }
        }
        Self {
            all,
            is_complete: true,
        }
    }

    /// Keeps only the scenarios that fit a piece of evidence. Evidence that fits no remaining
    /// scenario is ignored, so apply the most reliable evidence first.
    pub(super) fn require(&mut self, fits: impl Fn(&Scenario) -> bool) {
        if self.is_complete && self.all.iter().any(&fits) {
            self.all.retain(fits);
        }
    }

    /// Computes a value for each scenario, and returns it if it is the same in all of them.
    pub(super) fn known<T: PartialEq>(&self, value: impl Fn(&Scenario) -> T) -> Option<T> {
        let mut values = self.all.iter().map(value);
        let first = values.next()?;
        values.all(|other| other == first).then_some(first)
    }

    /// The least and the greatest number of servers that are up.
    pub(super) fn bounds(&self) -> (usize, usize) {
        let sizes = || self.all.iter().map(Scenario::len);
        (
            sizes().min().unwrap_or_default(),
            sizes().max().unwrap_or_default(),
        )
    }
}
