//! Detects that the counter in the leader's zxid is about to overflow. At `0xffffffff`, the leader
//! resigns (`Leader.propose`).

use std::time::{Duration, Instant};

use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::Period;
use zooscope_protocol::finding::load::ZxidRunsOut;
use zooscope_protocol::{FindingFact, Zxid};

use super::lag::epoch;
use super::round::Round;

/// The highest value of the counter. It is also the mask for the counter, which is the lower 32
/// bits of a zxid.
const LAST: i64 = 0xffff_ffff;
/// The minimum time over which the write rate is measured. A shorter burst of writes says little
/// about the next day.
const MIN_MEASUREMENT: Duration = Duration::from_secs(60);
/// The counter is considered to be at its end within this many transactions of the maximum. A very
/// busy ensemble writes that many in about two rounds.
const END_MARGIN: i64 = 100_000;

#[derive(Debug, Default)]
pub(super) struct ZxidCounter {
    last_tenth: Option<LastTenth>,
    /// Whether an earlier run of the console has reported the finding, and this run has not seen
    /// the leader's counter yet.
    is_resumed: bool,
}

/// The state of an epoch that has used more than 90 % of its zxid counter.
#[derive(Debug)]
struct LastTenth {
    leader: String,
    /// The first zxid that was seen in the last tenth, and when it was seen. The write rate is
    /// measured from there.
    first: (Zxid, Instant),
    /// The number of transactions that remain until the counter overflows.
    left: i64,
    ends_in: Option<Period>,
    /// Whether the finding is reported. Once set, this stays set, so that the finding does not come
    /// and go with the load.
    is_reported: bool,
}

impl ZxidCounter {
    /// Continues the finding of an earlier run, which has already measured the write rate.
    pub(super) fn resume(&mut self) {
        self.is_resumed = true;
    }

    pub(super) fn observe(&mut self, round: &Round) {
        let Some((name, leader)) = round.leader() else {
            // The console may be unable to reach the new leader, so a newer epoch on any server
            // ends the finding.
            let newest = round
                .statistics()
                .filter_map(|(_, found)| found.zxid.map(epoch))
                .max();
            self.last_tenth
                .take_if(|known| newest > Some(epoch(known.first.0)));
            return;
        };
        let Some(zxid) = leader.zxid else { return };

        let known = self
            .last_tenth
            .take()
            .filter(|known| epoch(known.first.0) == epoch(zxid));
        let was_reported = std::mem::take(&mut self.is_resumed)
            || known.as_ref().is_some_and(|known| known.is_reported);
        let left = LAST - (zxid.0 & LAST);
        if left > LAST / 10 {
            return;
        }

        let first = known
            .as_ref()
            .map_or((zxid, leader.at), |known| known.first);
        let ends_in = estimate(left, zxid.0 - first.0.0, leader.at.duration_since(first.1));
        let is_near = left <= LAST / 1_000 || matches!(ends_in, Some(Period::Hour | Period::Day));

        self.last_tenth = Some(LastTenth {
            leader: name.to_owned(),
            first,
            left,
            ends_in,
            is_reported: is_near || was_reported,
        });
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.last_tenth
            .as_ref()
            .is_some_and(|known| known.left <= END_MARGIN)
    }

    pub(super) fn fact(&self) -> Option<FindingFact> {
        let known = self.last_tenth.as_ref().filter(|known| known.is_reported)?;
        Some(FindingFact::from(ZxidRunsOut {
            leader: Verbatim::new(&known.leader),
            percent: u32::try_from((LAST - known.left) * 100 / LAST).ok()?,
            ends_in: known.ends_in,
        }))
    }
}

/// Returns the period within which the `left` zxids will run out, given that `used` zxids were used
/// in the time `elapsed`. Returns `None` if the rate is unknown, or if the zxids last for more than
/// a week.
fn estimate(left: i64, used: i64, elapsed: Duration) -> Option<Period> {
    if elapsed < MIN_MEASUREMENT || used <= 0 {
        return None;
    }

    let hours = left as f64 / used as f64 * elapsed.as_secs_f64() / 3_600.0;
    match hours {
        ..=1.0 => Some(Period::Hour),
        ..=24.0 => Some(Period::Day),
        ..=168.0 => Some(Period::Week),
        _ => None,
    }
}
