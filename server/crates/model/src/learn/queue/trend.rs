//! The recent depths of a queue, for its sparkline.

const MAX_POINTS: usize = 60;
const MAX_TICKS_PER_POINT: u64 = 4;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct DepthTrend {
    /// The depths at equal intervals, the oldest first.
    pub(crate) depths: Vec<u32>,
    ticks: u64,
}

impl DepthTrend {
    /// Adds a point if one is due. At first each tick adds a point. Whenever the trend is full, the
    /// interval between points doubles, up to a limit.
    pub(super) fn tick(&mut self, depth: u32) {
        let interval_at = |tick: u64| {
            let interval = (tick / MAX_POINTS as u64 + 1).next_power_of_two();
            interval.min(MAX_TICKS_PER_POINT)
        };

        let interval = interval_at(self.ticks);
        if interval > interval_at(self.ticks.saturating_sub(1)) {
            self.depths = self.depths.iter().copied().step_by(2).collect();
        }

        if self.ticks.is_multiple_of(interval) {
            self.depths.push(depth);
            let surplus = self.depths.len().saturating_sub(MAX_POINTS);
            self.depths.drain(..surplus);
        }
        self.ticks += 1;
    }
}
