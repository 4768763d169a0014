//! Decides when a changed value is highlighted. Values that change constantly are not, because a
//! flickering page is hard to read and slow to draw.

/// A change is highlighted only if the value was unchanged for this long. The value must match
/// `--fade` in the style sheet.
const MIN_QUIET_MS: i64 = 600;

/// The highlight state of one value. `count` increases each time a highlight begins, so that the
/// page can restart its animation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Highlight {
    pub count: u32,
    changed_at: i64,
}

impl Highlight {
    pub fn new(now: i64) -> Self {
        Self {
            count: 0,
            changed_at: now,
        }
    }

    /// Records a change of the value. The change starts a highlight only if the value had not
    /// changed for [`MIN_QUIET_MS`], and the page is not busy with many updates.
    #[must_use]
    pub fn changed(self, now: i64, is_page_busy: bool) -> Self {
        let was_quiet = !is_page_busy && !(0..MIN_QUIET_MS).contains(&(now - self.changed_at));
        Self {
            count: self.count.wrapping_add(u32::from(was_quiet)),
            changed_at: now,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_changes_highlight_once() {
        let start = 1_700_000_000_000;
        let first = Highlight::new(start - MIN_QUIET_MS).changed(start, false);
        assert_eq!(first.count, 1);
        assert_eq!(Highlight::new(start).changed(start + 1, false).count, 0);
        assert_eq!(first.changed(start + MIN_QUIET_MS, true).count, 1);

        let again = (1..100).fold(first, |highlight, step| {
            highlight.changed(start + step * (MIN_QUIET_MS - 1), false)
        });
        assert_eq!(again.count, 1);
        assert_eq!(again.changed(start + 100 * MIN_QUIET_MS, false).count, 2);
    }
}
