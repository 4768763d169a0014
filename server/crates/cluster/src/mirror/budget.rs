//! Shares one read budget among the mirror, the large znodes and the users.
//!
//! Each read costs its account some time of the budget, which is then that account's *debt*. Every
//! second pays off one second of debt in all. An account waits only for its own debt, so a user's
//! large read does not delay the next read of a lock.

use std::time::Duration;

use tokio::time::Instant;

/// A debt below this many seconds counts as paid.
const MIN_DEBT: f64 = 1e-6;

/// The part of the console that pays for a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Account {
    /// The scan, the updates and the background checks.
    Mirror,
    /// The updates of znodes that are known to be large.
    LargeZnodes,
    /// The reads for pages, commands and plans.
    Users,
}

#[derive(Debug)]
pub(super) struct Budget {
    balances: [Balance; Account::COUNT],
    settled_at: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Balance {
    /// The account's part of the budget while all accounts use it. The part of an idle account goes
    /// to the others.
    share: f64,
    /// The debt in seconds. It is negative if a read in flight has been paid in advance.
    debt: f64,
    is_reading: bool,
}

impl Account {
    pub(super) const COUNT: usize = 3;
}

impl Budget {
    pub(super) fn new(now: Instant) -> Self {
        let balance = |share| Balance {
            share,
            debt: 0.0,
            is_reading: false,
        };

        Self {
            // The shares are in the order of the variants of `Account`.
            balances: [0.625, 0.125, 0.25].map(balance),
            settled_at: now,
        }
    }

    /// Returns `None` if the account may read now, which it may with a debt of up to `credit`.
    /// Otherwise, returns the earliest time at which to ask again.
    pub(super) fn due(
        &mut self,
        account: Account,
        credit: Duration,
        now: Instant,
    ) -> Option<Instant> {
        self.settle(now);
        let excess = self.balances[account as usize].debt - credit.as_secs_f64();
        (excess > MIN_DEBT).then(|| now + Duration::from_secs_f64(excess))
    }

    pub(super) fn is_reading(&self) -> bool {
        self.balances.iter().any(|balance| balance.is_reading)
    }

    /// Notes that a read is sent. Its cost is not known yet, but the time until its answer already
    /// counts towards it.
    pub(super) fn begin_read(&mut self, account: Account, now: Instant) {
        self.settle(now);
        self.balances[account as usize].is_reading = true;
    }

    pub(super) fn end_read(&mut self, account: Account, cost: Duration, now: Instant) {
        self.settle(now);
        let balance = &mut self.balances[account as usize];
        balance.is_reading = false;
        balance.debt = (balance.debt + cost.as_secs_f64()).max(0.0);
    }

    /// Divides the time since the last call among the active accounts, by their shares. When an
    /// account has paid its debt, the rest of the time is divided among the others.
    fn settle(&mut self, now: Instant) {
        let mut seconds = now.saturating_duration_since(self.settled_at).as_secs_f64();
        self.settled_at = self.settled_at.max(now);

        for _ in 0..Account::COUNT {
            let active = || self.balances.iter().filter(|balance| balance.is_active());
            let shares: f64 = active().map(|balance| balance.share).sum();
            let until_paid = active()
                .filter(|balance| !balance.is_reading)
                .map(|balance| balance.debt * shares / balance.share);
            let step = until_paid.fold(seconds, f64::min);

            for balance in self.balances.iter_mut().filter(|it| it.is_active()) {
                balance.debt -= step * balance.share / shares;
            }
            seconds -= step;
        }
    }
}

impl Balance {
    fn is_active(&self) -> bool {
        self.is_reading || self.debt > MIN_DEBT
    }
}

#[cfg(test)]
mod tests {
    use super::Account::{LargeZnodes, Mirror, Users};
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// Lets accounts read whenever they may for ten seconds, each with its cost in milliseconds.
    /// Returns the percentage of the budget that each one has used.
    fn compete<const N: usize>(readers: [(Account, u32); N]) -> [u32; N] {
        let start = Instant::now();
        let mut budget = Budget::new(start);
        let mut used_ms = [0; N];

        for now in (0..10_000).map(|millis| start + MILLISECOND * millis) {
            for ((account, cost), used_ms) in readers.into_iter().zip(&mut used_ms) {
                if budget.due(account, 2 * MILLISECOND, now).is_none() {
                    budget.begin_read(account, now);
                    budget.end_read(account, MILLISECOND * cost, now);
                    *used_ms += cost;
                }
            }
        }
        used_ms.map(|millis| millis / 100)
    }

    #[test]
    fn accounts_together_stay_within_one_budget() {
        assert_eq!(compete([(Users, 50)]), [100]);
        assert_eq!(compete([(Mirror, 2), (Users, 50)]), [71, 29]);
        assert_eq!(
            compete([(Mirror, 2), (LargeZnodes, 10), (Users, 10)]),
            [62, 12, 25]
        );
    }

    #[test]
    fn debt_of_a_user_does_not_delay_the_mirror() {
        let now = Instant::now();
        let mut budget = Budget::new(now);
        budget.end_read(Users, 50 * MILLISECOND, now);

        assert_eq!(budget.due(Mirror, Duration::ZERO, now), None);
        assert!(budget.due(Users, Duration::ZERO, now).is_some());
    }

    #[test]
    fn time_in_flight_pays_for_one_read_only() {
        let start = Instant::now();
        let now = start + 50 * MILLISECOND;
        let mut budget = Budget::new(start);
        for account in [Mirror, Users] {
            budget.begin_read(account, start);
        }
        for account in [Mirror, Users] {
            budget.end_read(account, 50 * MILLISECOND, now);
        }

        let debt: f64 = budget.balances.iter().map(|balance| balance.debt).sum();
        assert!((debt - 0.05).abs() < MIN_DEBT, "{debt}");
    }
}
