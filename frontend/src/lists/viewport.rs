//! Decides which rows of a long list are rendered.

use std::ops::Range;

/// Extra rows above and below the visible ones, so that fast scrolling shows no gaps.
const OVERSCAN: usize = 8;

/// Returns the indexes of the rows to render, out of `count`. `top` is the scroll position and
/// `height` is the height of the scrolling container, both in pixels.
pub fn visible(count: usize, row_height: f64, top: f64, height: f64) -> Range<usize> {
    if count == 0 || row_height <= 0.0 {
        return 0..0;
    }

    let first = (top.max(0.0) / row_height).floor() as usize;
    let shown = (height.max(0.0) / row_height).ceil() as usize + 1;

    // If the list has become shorter, show its end until the browser scrolls.
    let first = first.min(count.saturating_sub(1));
    let end = first
        .saturating_add(shown)
        .saturating_add(OVERSCAN)
        .min(count);
    first.saturating_sub(OVERSCAN)..end
}

/// Returns the scroll position that brings a row into view, or `None` if the row is already
/// visible.
pub fn scroll_to(index: usize, row_height: f64, top: f64, height: f64) -> Option<f64> {
    let start = index as f64 * row_height;
    let end = (index + 1) as f64 * row_height;

    if start < top {
        Some(start)
    } else if end > top + height {
        Some((end - height).max(0.0))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_visible_rows_are_rendered() {
        assert_eq!(visible(100_000, 32.0, 0.0, 640.0), 0..29);
        let middle = visible(100_000, 32.0, 32_000.0, 640.0);
        assert_eq!(middle, 992..1029);
        assert_eq!(visible(3, 32.0, 0.0, 640.0), 0..3);
        assert_eq!(visible(0, 32.0, 0.0, 640.0), 0..0);
    }

    #[test]
    fn shortened_list_shows_its_end() {
        let range = visible(5, 32.0, 10_000.0, 320.0);
        assert_eq!(range.end, 5);
        assert!(!range.is_empty());
    }

    #[test]
    fn scrolling_moves_the_least() {
        assert_eq!(scroll_to(5, 32.0, 0.0, 320.0), None);
        assert_eq!(scroll_to(10, 32.0, 0.0, 320.0), Some(32.0));
        assert_eq!(scroll_to(2, 32.0, 320.0, 320.0), Some(64.0));
    }
}
