//! Decides whether the server at a doubtful address belongs to the ensemble. A guessed port, or a
//! loopback address that is seen from another machine, may lead to a server of another ensemble.
//!
//! Ensembles have no id, and `srvr` is often the only query that a server allows. So the evidence
//! is the zxid: that of a member moves in step with those of the other members.

use std::ops::RangeInclusive;

use zooscope_protocol::Zxid;

/// The most rounds for which a server must be in step before it counts. One round is too few for a
/// server that has been out of step, because the zxids of two young ensembles can cross.
const MAX_DOUBT: u32 = 10;

/// The zxids of a server in the last two rounds.
#[derive(Debug, Default)]
pub(super) struct Progress {
    earlier: Option<Zxid>,
    latest: Option<Zxid>,
}

/// The evidence about an address that does not count as a member yet.
#[derive(Debug, Default)]
pub(super) struct Probation {
    progress: Progress,
    /// The number of rounds out of step, less the rounds in step since then.
    doubt: u32,
}

impl Progress {
    pub(super) fn record(&mut self, zxid: Option<Zxid>) {
        self.earlier = std::mem::replace(&mut self.latest, zxid);
    }

    /// Returns the zxids that the server has passed since the last round, within its current epoch.
    fn range(&self) -> Option<RangeInclusive<Zxid>> {
        let latest = self.latest?;
        let is_same_epoch = |earlier: &Zxid| earlier.0 >> 32 == latest.0 >> 32;
        let earlier = self.earlier.filter(is_same_epoch).unwrap_or(latest);
        Some(earlier.min(latest)..=latest)
    }
}

impl Probation {
    /// Records the zxid that the address has reported in this round, and returns whether its server
    /// now counts as a member. `members` is the progress of the servers that count already.
    pub(super) fn admits(&mut self, zxid: Option<Zxid>, members: &Progress) -> bool {
        self.progress.record(zxid);
        let Some((own, others)) = self.progress.range().zip(members.range()) else {
            return false;
        };

        let is_in_step = own.start() <= others.end() && others.start() <= own.end();
        self.doubt = if is_in_step {
            self.doubt.saturating_sub(1)
        } else {
            (self.doubt + 1).min(MAX_DOUBT)
        };
        self.doubt == 0
    }

    /// Returns whether the address has answered with zxids that do not fit the ensemble.
    pub(super) fn is_suspect(&self) -> bool {
        self.doubt > 0
    }

    /// Returns whether a second answer could admit the server. In a busy ensemble, the first
    /// answers of two members are rarely equal.
    pub(super) fn needs_second_answer(&self) -> bool {
        self.doubt == 1 && self.progress.latest.is_some() && self.progress.earlier.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCH: i64 = 1 << 32;

    /// Returns the round in which a server is admitted. Each round has its zxid and the members'.
    fn admitted_in(rounds: impl IntoIterator<Item = (i64, i64)>) -> Option<usize> {
        let mut probation = Probation::default();
        let mut members = Progress::default();

        rounds.into_iter().position(|(own, others)| {
            members.record(Some(Zxid(others)));
            probation.admits(Some(Zxid(own)), &members)
        })
    }

    #[test]
    fn member_is_admitted_by_its_second_answer() {
        assert_eq!(admitted_in([(7, 7)]), Some(0));
        assert_eq!(admitted_in([(103, 100), (198, 200)]), Some(1));
    }

    #[test]
    fn member_that_has_caught_up_is_admitted() {
        let lagging = std::iter::repeat_n((5, 900), 50);
        let rounds = lagging.chain(std::iter::repeat_n((900, 900), 20));
        assert_eq!(admitted_in(rounds), Some(59));
    }

    #[test]
    fn server_of_another_ensemble_is_not_admitted() {
        assert_eq!(admitted_in([(7, 9); 20]), None);

        let crossing = (0..100).map(|round| (round * 10, 500));
        assert_eq!(admitted_in(crossing), None);

        let election = [(EPOCH + 90, EPOCH + 5), (EPOCH + 90, 2 * EPOCH)];
        assert_eq!(admitted_in(election), None);
    }
}
