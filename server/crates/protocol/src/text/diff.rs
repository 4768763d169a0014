//! Differences between two texts, and merges of two changed versions of a text.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use crate::text::escape::escape_invisible;
use crate::text::padding::text_without_padding;

/// The maximum number of edits that the diff searches for, because the search takes quadratic time.
/// A text with more differences is shown as completely replaced.
const MAX_EDITS: usize = 1_000;
/// The maximum indentation of JSON members, which bounds the memory use for deeply nested JSON.
const MAX_INDENTATION: usize = 30;
/// Unchanged lines shown before and after each change.
const CONTEXT: usize = 3;
const MAX_CHANGED: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiffKind {
    Same,
    Removed,
    Added,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiffLine {
    pub kind: DiffKind,
    /// The text of the line, without its line ending and with invisible characters escaped. If only
    /// the white space of the line has changed, the white space is made visible too.
    pub text: String,
}

/// Compares two texts line by line. Single-line JSON is first split so that each member is on a
/// line of its own.
pub fn diff_lines(before: &str, after: &str) -> Vec<DiffLine> {
    let before = split_lines(before);
    let after = split_lines(after);
    let mut lines = Vec::new();

    let mut next_before = 0;
    let mut next_after = 0;

    for (same_before, same_after) in common_lines(&before, &after) {
        let removed = &before[next_before..same_before];
        lines.extend(replacement(removed, &after[next_after..same_after]));
        lines.push(DiffLine {
            kind: DiffKind::Same,
            text: before[same_before].display(),
        });

        next_before = same_before + 1;
        next_after = same_after + 1;
    }

    lines.extend(replacement(&before[next_before..], &after[next_after..]));
    lines
}

/// Returns the diff lines for a block of replaced lines. If a removed and an added line differ only
/// in white space, they would look the same, so their white space is made visible.
fn replacement(removed: &[Line<'_>], added: &[Line<'_>]) -> Vec<DiffLine> {
    let sides = [
        (DiffKind::Removed, removed, added),
        (DiffKind::Added, added, removed),
    ];

    let mut lines = Vec::new();
    for (kind, own, others) in sides {
        let others: HashSet<String> = others.iter().map(Line::without_white_space).collect();

        lines.extend(own.iter().map(|line| {
            let text = match others.contains(&line.without_white_space()) {
                true => line.display_white_space(),
                false => line.display(),
            };
            DiffLine { kind, text }
        }));
    }
    lines
}

/// Returns which lines to fold in a run of `length` lines of the same kind. `is_first` and
/// `is_last` say whether the run is at the start or the end of the diff.
pub fn folded_range(kind: DiffKind, length: usize, is_first: bool, is_last: bool) -> Range<usize> {
    let folded = match kind {
        DiffKind::Same => {
            let start = if is_first { 0 } else { CONTEXT };
            start..length.saturating_sub(if is_last { 0 } else { CONTEXT })
        }
        DiffKind::Removed | DiffKind::Added => MAX_CHANGED..length,
    };

    // A fold takes up one line itself, so folding a single line gains nothing.
    if folded.len() > 1 { folded } else { 0..0 }
}

/// Reports changed line endings, which the diff cannot show.
pub fn line_end_note(before: &str, after: &str) -> Option<&'static str> {
    if before.is_empty() || after.is_empty() {
        return None;
    }

    let has_crlf = after.contains("\r\n");
    if has_crlf != before.contains("\r\n") {
        return Some(match has_crlf {
            true => "Line ends change from LF to CRLF.",
            false => "Line ends change from CRLF to LF.",
        });
    }

    let has_final_break = after.ends_with('\n');
    (has_final_break != before.ends_with('\n')).then_some(match has_final_break {
        true => "A line break is added at the end.",
        false => "The line break at the end is removed.",
    })
}

/// The same part of three versions of a text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergeRegion {
    pub original: RegionText,
    pub theirs: RegionText,
    pub yours: RegionText,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionText {
    pub text: String,
    /// The lines of the region, formatted like [`DiffLine::text`].
    pub lines: Vec<String>,
}

impl RegionText {
    fn append(&mut self, mut other: Self) {
        self.text.push_str(&other.text);
        self.lines.append(&mut other.lines);
    }
}

#[derive(PartialEq)]
enum ChangedBy {
    Nobody,
    You,
    Them,
    BothAlike,
    BothDifferently,
}

impl MergeRegion {
    pub fn is_unchanged(&self) -> bool {
        self.changed_by() == ChangedBy::Nobody
    }

    /// Returns the merged text of the region, or `None` if both sides changed it in different ways.
    pub fn merged(&self) -> Option<&RegionText> {
        match self.changed_by() {
            ChangedBy::Nobody | ChangedBy::You | ChangedBy::BothAlike => Some(&self.yours),
            ChangedBy::Them => Some(&self.theirs),
            ChangedBy::BothDifferently => None,
        }
    }

    fn changed_by(&self) -> ChangedBy {
        if self.theirs == self.original && self.yours == self.original {
            ChangedBy::Nobody
        } else if self.theirs == self.original {
            ChangedBy::You
        } else if self.yours == self.original {
            ChangedBy::Them
        } else if self.yours == self.theirs {
            ChangedBy::BothAlike
        } else {
            ChangedBy::BothDifferently
        }
    }
}

/// Performs a three-way merge. The lines of `original` that have a counterpart in both other
/// versions serve as anchors, and each anchor and each stretch between anchors becomes a region.
/// Neighbouring regions are joined if the same sides have changed them. The regions cover all three
/// texts, in order.
pub fn merge_lines(original: &str, theirs: &str, yours: &str) -> Vec<MergeRegion> {
    let texts = [original, theirs, yours].map(split_lines);
    let [original, theirs, yours] = &texts;
    let in_yours: HashMap<usize, usize> = paired_lines(original, yours).into_iter().collect();
    let in_all = paired_lines(original, theirs)
        .into_iter()
        .filter_map(|(line, in_theirs)| Some([line, in_theirs, *in_yours.get(&line)?]));

    // A position has one line number for each of `texts`.
    let mut regions: Vec<MergeRegion> = Vec::new();
    let mut push = |start: [usize; 3], end: [usize; 3]| {
        let text = |version: usize| region_text(&texts[version][start[version]..end[version]]);
        let region = MergeRegion {
            original: text(0),
            theirs: text(1),
            yours: text(2),
        };

        match regions
            .last_mut()
            .filter(|last| last.changed_by() == region.changed_by())
        {
            Some(last) => {
                last.original.append(region.original);
                last.theirs.append(region.theirs);
                last.yours.append(region.yours);
            }
            None => regions.push(region),
        }
    };

    let mut next = [0; 3];

    for line in in_all {
        if line != next {
            push(next, line);
        }
        next = line.map(|index| index + 1);
        push(line, next);
    }

    let end = [original.len(), theirs.len(), yours.len()];
    if next != end {
        push(next, end);
    }
    regions
}

/// Returns pairs of line numbers that correspond in both texts: the unchanged lines, and the lines
/// of a block that was replaced by equally many lines. Pairing the replaced lines lets the merge
/// combine changes of both sides to adjacent lines.
fn paired_lines(before: &[Line], after: &[Line]) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    let mut next_before = 0;
    let mut next_after = 0;
    let end = (before.len(), after.len());

    for (in_before, in_after) in common_lines(before, after).into_iter().chain([end]) {
        let removed = next_before..in_before;
        let added = next_after..in_after;

        if removed.len() == added.len() {
            // A line without a line ending must stay last, so pair two lines only if both or
            // neither have one.
            let has_line_end = |line: &Line| line.text.ends_with('\n');
            let is_replaced = |(removed, added): &(usize, usize)| {
                has_line_end(&before[*removed]) == has_line_end(&after[*added])
            };
            pairs.extend(removed.zip(added).filter(is_replaced));
        }

        pairs.push((in_before, in_after));
        next_before = in_before + 1;
        next_after = in_after + 1;
    }

    pairs.pop();
    pairs
}

fn region_text(lines: &[Line]) -> RegionText {
    RegionText {
        text: lines.iter().map(|line| line.text).collect(),
        lines: lines.iter().map(Line::display).collect(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Line<'a> {
    /// The text of the line, including its line ending.
    text: &'a str,
    /// How far a member of single-line JSON is indented.
    depth: usize,
}

impl Line<'_> {
    fn display(&self) -> String {
        let text = if self.depth > 0 {
            self.text.trim()
        } else {
            self.text.trim_end_matches('\n')
        };

        self.indented(text)
    }

    fn display_white_space(&self) -> String {
        let mut text = String::new();
        for character in self.text.trim_end_matches('\n').chars() {
            match character {
                ' ' => text.push('·'),
                other if other.is_whitespace() => text.extend(other.escape_default()),
                other => text.push(other),
            }
        }

        self.indented(&text)
    }

    fn indented(&self, text: &str) -> String {
        "  ".repeat(self.depth.min(MAX_INDENTATION)) + &escape_invisible(text)
    }

    fn without_white_space(&self) -> String {
        self.text.split_whitespace().collect()
    }
}

fn split_lines(text: &str) -> Vec<Line<'_>> {
    let is_single_line = !text.trim_end().contains('\n');
    let content = text_without_padding(text).trim();
    let is_array = content.starts_with("[{") || content.starts_with('[') && content.ends_with(']');

    if is_single_line && (content.starts_with('{') || is_array) {
        return split_json(text);
    }
    text.split_inclusive('\n')
        .map(|text| Line { text, depth: 0 })
        .collect()
}

/// Splits single-line JSON at the places where pretty-printed JSON would have line breaks.
fn split_json(text: &str) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;

    let mut end_line = |end: usize, depth: usize| {
        if start < end {
            lines.push(Line {
                text: &text[start..end],
                depth,
            });
            start = end;
        }
    };

    let mut in_string = false;
    let mut escaped = false;

    for (index, character) in text.bytes().enumerate() {
        if in_string {
            in_string = escaped || character != b'"';
            escaped = character == b'\\' && !escaped;
            continue;
        }

        match character {
            b'"' => in_string = true,
            b',' => end_line(index + 1, depth),
            b'{' | b'[' => {
                end_line(index + 1, depth);
                depth += 1;
            }
            b'}' | b']' => {
                end_line(index, depth);
                depth = depth.saturating_sub(1);
            }
            _ => {}
        }
    }

    end_line(text.len(), depth);
    lines
}

/// The positions of lines that both texts contain, in order.
pub fn common_lines<T: PartialEq>(before: &[T], after: &[T]) -> Vec<(usize, usize)> {
    fn is_same<T: PartialEq>((before, after): &(&T, &T)) -> bool {
        before == after
    }

    let start = before.iter().zip(after).take_while(is_same).count();
    let before = &before[start..];
    let after = &after[start..];

    let from_end = before.iter().rev().zip(after.iter().rev());
    let end = from_end.take_while(is_same).count();
    let before = &before[..before.len() - end];
    let after = &after[..after.len() - end];

    let between = common_lines_between(before, after).into_iter();
    let between = between.map(|(in_before, in_after)| (start + in_before, start + in_after));
    let before_end = start + before.len();
    let after_end = start + after.len();

    (0..start)
        .map(|line| (line, line))
        .chain(between)
        .chain((0..end).map(|line| (before_end + line, after_end + line)))
        .collect()
}

/// Returns the positions of the lines that both texts have in common, or nothing if the texts
/// differ by more than [`MAX_EDITS`] edits. An edit removes or adds one line.
///
/// This is the algorithm of Myers, “An O(ND) difference algorithm and its variations” (1986). For
/// 0, 1, 2… edits, it finds how far into both texts that many edits can lead, where equal lines
/// cost nothing. The first number that reaches the end of both texts is the smallest.
///
/// We don't use the crate `similar` (3.3), because it can limit its work only by a clock. For two
/// unrelated texts of 1 MB with short lines it took 2 to 13 seconds, where this search gives up
/// after 10 ms.
fn common_lines_between<T: PartialEq>(before: &[T], after: &[T]) -> Vec<(usize, usize)> {
    // `reached[edits][removed]` is the furthest line of `before` after `edits` edits, of which
    // `removed` are removals. The other `edits - removed` edits add lines, so `line` in `before`
    // corresponds to `line + edits - 2 * removed` in `after`.
    let mut reached: Vec<Vec<usize>> = Vec::new();

    for edits in 0..=MAX_EDITS {
        let mut row = Vec::with_capacity(edits + 1);

        for removed in 0..=edits {
            let mut line = after_edit(reached.last(), removed);
            let same = |line: usize| {
                before
                    .get(line)
                    .is_some_and(|before| after.get(line + edits - 2 * removed) == Some(before))
            };

            while same(line) {
                line += 1;
            }

            row.push(line);
            if line >= before.len() && line + edits - 2 * removed >= after.len() {
                reached.push(row);
                return trace_back(&reached, removed);
            }
        }

        reached.push(row);
    }

    Vec::new()
}

/// Returns the furthest position in `before` that one more edit can reach, if the edits then
/// include `removed` removals. `previous` is the row of `reached` for one edit less. Adding a line
/// keeps the position in `before`, and removing one advances it.
fn after_edit(previous: Option<&Vec<usize>>, removed: usize) -> usize {
    let Some(previous) = previous else { return 0 };
    let by_adding = previous.get(removed).copied();
    let by_removing = removed.checked_sub(1).map(|removed| previous[removed] + 1);
    by_adding.max(by_removing).unwrap_or(0)
}

/// Walks back from the end of both texts through the table `reached` of [`common_lines_between`],
/// one edit at a time, and collects the equal lines that follow each edit. `removed` is the number
/// of removals on the path that reached the end.
fn trace_back(reached: &[Vec<usize>], mut removed: usize) -> Vec<(usize, usize)> {
    let mut common = Vec::new();

    for edits in (0..reached.len()).rev() {
        let previous = edits.checked_sub(1).map(|edits| &reached[edits]);
        let start = after_edit(previous, removed);
        common.extend(
            (start..reached[edits][removed])
                .rev()
                .map(|line| (line, line + edits - 2 * removed)),
        );
        if previous.is_some_and(|previous| previous.get(removed) != Some(&start)) {
            removed -= 1;
        }
    }

    common.reverse();
    common
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Summarizes the diff in the form `=a -b +c`.
    fn summary(before: &str, after: &str) -> String {
        let sign = |kind| match kind {
            DiffKind::Same => '=',
            DiffKind::Removed => '-',
            DiffKind::Added => '+',
        };

        let lines = diff_lines(before, after);
        lines
            .iter()
            .map(|line| format!("{}{}", sign(line.kind), line.text))
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn join(
        regions: &[MergeRegion],
        version: impl Fn(&MergeRegion) -> Option<&RegionText>,
    ) -> Option<String> {
        regions
            .iter()
            .map(|region| Some(version(region)?.text.as_str()))
            .collect()
    }

    fn merged(original: &str, theirs: &str, yours: &str) -> Option<String> {
        join(&merge_lines(original, theirs, yours), MergeRegion::merged)
    }

    fn text() -> impl Strategy<Value = String> {
        let line = prop::sample::select(vec!["a\n", "b\n", "c\r\n", "\n", "  d\n"]);
        let end = prop::sample::select(vec!["", "a", "{\"k\":1,\"l\":[2,{}]}"]);
        (prop::collection::vec(line, 0..12), end).prop_map(|(lines, end)| lines.concat() + end)
    }

    #[test]
    fn smallest_difference_is_found() {
        assert_eq!(summary("a\nb\nc\n", "a\nx\nc\n"), "=a -b +x =c");
        assert_eq!(
            summary("a\nb\nc\na\nb\nb\na\n", "c\nb\na\nb\na\nc\n"),
            "-a -b =c +b =a =b -b =a +c"
        );
        assert_eq!(summary("", "a"), "+a");
        assert_eq!(summary("a", "a\n"), "-a +a");
        assert_eq!(summary("", ""), "");
    }

    #[test]
    fn single_line_json_is_compared_by_member() {
        let before = r#"{"a":1,"b":{"c":"x,}"}}"#;
        let after = r#"{"a":1,"b":{"c":"y"}}"#;
        assert_eq!(
            summary(before, after),
            r#"={ =  "a":1, =  "b":{ -    "c":"x,}" +    "c":"y" =  } =}"#
        );
    }

    #[test]
    fn single_line_array_is_compared_by_element() {
        assert_eq!(summary("[1,2]", "[1,3]"), "=[ =  1, -  2 +  3 =]");
    }

    #[test]
    fn white_space_is_shown_if_only_it_has_changed() {
        assert_eq!(summary("a b\n", "a\tb \r\n"), r"-a·b +a\tb·\r");
        assert_eq!(summary("[1,2]", "[1, 2]"), "=[ =  1, -  2 +  ·2 =]");
        assert_eq!(summary("a b\n", "a c\n"), "-a b +a c");
    }

    #[test]
    fn deeply_nested_json_is_compared() {
        const LEVELS: usize = 100_000;

        let nested = |inner: &str| format!("{{{}{inner}{}", "[".repeat(LEVELS), "]".repeat(LEVELS));
        let lines = diff_lines(&nested("1"), &nested("2"));
        assert_eq!(
            lines
                .iter()
                .filter(|line| line.kind != DiffKind::Same)
                .count(),
            2
        );
        assert!(lines.iter().all(|line| line.text.len() < 100));
    }

    #[test]
    fn very_different_texts_are_replaced() {
        let text = |from: usize| {
            (from..from + 50_000)
                .map(|line| format!("{line}\n"))
                .collect::<String>()
        };

        let lines = diff_lines(&text(0), &text(50_000));
        assert_eq!(
            (lines.len(), lines[0].kind, lines[50_000].kind),
            (100_000, DiffKind::Removed, DiffKind::Added)
        );
    }

    #[test]
    fn changes_of_one_side_are_merged() {
        let original = r#"{"max_batch":200,"retry_limit":5,"timeout_ms":3000}"#;
        let theirs = original.replace("200", "500");
        let yours = original.replace("3000", "5000");
        assert_eq!(
            merged(original, &theirs, &yours),
            Some(theirs.replace("3000", "5000"))
        );

        assert_eq!(
            merged(original, &theirs, &original.replace("200", "100")),
            None
        );
    }

    #[test]
    fn neighbouring_changes_are_merged() {
        assert_eq!(
            merged("a\nb\nc\n", "A\nb\nC\n", "a\nB\nc\n").as_deref(),
            Some("A\nB\nC\n")
        );
        assert_eq!(
            merged("a\nb\n", "b\nc\n", "a\nB\n").as_deref(),
            Some("B\nc\n")
        );
        assert_eq!(
            merged("a\nb\n", "a\nB", "a\nb\nc\n"),
            None,
            "`B` and `c` would be on one line"
        );
        assert_eq!(merged("a\n", "a\nb\n", "a\nc\n"), None);
        let both = merge_lines("a\nb\nc\n", "1\n2\nc\n", "3\n4\nc\n");
        assert_eq!(both.len(), 2, "one choice for neighbouring conflicts");
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]

        #[test]
        fn diff_contains_both_texts(before in text(), after in text()) {
            let lines = diff_lines(&before, &after);
            for (text, other) in [(&before, DiffKind::Added), (&after, DiffKind::Removed)] {
                let found: Vec<_> = lines.iter().filter(|line| line.kind != other).map(|line| line.text.clone()).collect();
                let expected = split_lines(text);

                prop_assert_eq!(found.len(), expected.len());
                for (found, line) in found.iter().zip(expected) {
                    prop_assert!([line.display(), line.display_white_space()].contains(found));
                }
            }
        }

        #[test]
        fn merge_contains_all_texts(original in text(), theirs in text(), yours in text()) {
            let regions = merge_lines(&original, &theirs, &yours);
            prop_assert_eq!(join(&regions, |region| Some(&region.original)), Some(original));
            prop_assert_eq!(join(&regions, |region| Some(&region.theirs)), Some(theirs));
            prop_assert_eq!(join(&regions, |region| Some(&region.yours)), Some(yours));
        }

        #[test]
        fn merge_with_unchanged_side_is_the_other(original in text(), changed in text()) {
            prop_assert_eq!(merged(&original, &changed, &original), Some(changed.clone()));
            prop_assert_eq!(merged(&original, &original, &changed), Some(changed.clone()));
            prop_assert_eq!(merged(&original, &changed, &changed), Some(changed));
        }
    }
}
