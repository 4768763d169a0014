//! Formats tables that fit the terminal. Cells are never truncated: a cell that does not fit moves
//! to a line of its own.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::terminal::{Stream, Tone, hang, one_line, pad, width, wrap};

const GAP: &str = "  ";
/// A cell up to this width is usually a number, a time or an ID. Such a cell moves to its own line
/// only as a last resort.
const SHORT_CELL_WIDTH: usize = 23;

/// A choice of widths for the columns that were considered so far. A column with the width 0 is
/// left out.
#[derive(Clone, Default)]
struct Layout {
    widths: Vec<usize>,
    /// A penalty for the cells that do not fit these widths, and so move to their own lines.
    cost: usize,
}

/// Formats a table for the standard output. The cells may be coloured, and must not have line
/// breaks.
pub(super) fn table<const N: usize>(
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    fit(headings, &rows.collect::<Vec<_>>(), Stream::Output.width())
}

/// Formats a value as it appears in JSON, but without quotes.
pub(super) fn cell(value: impl Serialize) -> String {
    match json!(value) {
        Value::Null => "-".to_owned(),
        Value::String(text) => one_line(&text),
        other => one_line(&other.to_string()),
    }
}

fn fit<const N: usize>(headings: [&str; N], rows: &[[String; N]], columns: usize) -> String {
    let widths = choose_widths(headings, rows, columns);
    let heading = Tone::Heading.paint(grid_line(headings, &widths));

    let rows = rows
        .iter()
        .map(|row| row_lines(headings, row, &widths, columns));
    heading + "\n" + &rows.collect::<String>()
}

/// Formats one row. A first cell that is too long gets a line above the row, as in `df`. Other long
/// cells get lines below the row, together with their headings.
fn row_lines<const N: usize>(
    headings: [&str; N],
    row: &[String; N],
    widths: &[usize],
    columns: usize,
) -> String {
    let mut cells = row.each_ref().map(String::as_str);
    let mut above = String::new();
    let mut below = String::new();

    for (index, (cell, room)) in cells.iter_mut().zip(widths).enumerate() {
        if width(cell) <= *room {
            continue;
        }

        if index == 0 {
            above = wrap(cell, columns) + "\n";
            *cell = "";
        } else {
            let label = format!("{GAP}{}{GAP}", Tone::Muted.paint(headings[index]));
            below += &(hang(&label, cell, columns) + "\n");
            *cell = "";
        }
    }

    format!("{above}{}\n{below}", grid_line(cells, widths))
}

fn grid_line<const N: usize>(cells: [&str; N], widths: &[usize]) -> String {
    let shown = cells.iter().zip(widths).filter(|(_, room)| **room > 0);
    let padded: Vec<String> = shown.map(|(cell, room)| pad(cell, *room)).collect();
    padded.join(GAP).trim_end().to_owned()
}

/// Returns the column widths with the lowest cost that fit. This is solved like a knapsack problem:
/// for each total width, only the cheapest layout is extended by the next column.
fn choose_widths<const N: usize>(
    headings: [&str; N],
    rows: &[[String; N]],
    columns: usize,
) -> Vec<usize> {
    let mut layouts = BTreeMap::from([(0, Layout::default())]);

    for (index, heading) in headings.into_iter().enumerate() {
        let cells = rows.iter().map(|row| width(&row[index]));
        let mut extended: BTreeMap<usize, Layout> = BTreeMap::new();

        for (room, cost) in choices(width(heading), cells, index == 0, columns) {
            let gap = if index == 0 || room == 0 {
                0
            } else {
                GAP.len()
            };

            for (used, layout) in &layouts {
                let total = used + gap + room;
                let cost = layout.cost + cost;
                if total <= columns && extended.get(&total).is_none_or(|best| cost < best.cost) {
                    let widths = [&layout.widths[..], &[room]].concat();
                    extended.insert(total, Layout { widths, cost });
                }
            }
        }
        layouts = extended;
    }

    let cheapest = layouts.into_values().min_by_key(|layout| layout.cost);
    cheapest.map_or_else(|| vec![0; N], |layout| layout.widths)
}

/// Returns the widths that a column can have, each with its cost. `heading` and `cells` are the
/// widths of the column's texts, and `columns` is the width of the terminal.
///
/// The cost of a width is the sum of the penalties for the cells that don't fit into it. A cell of
/// the first column has the lowest penalty, and a short cell of another column the highest.
fn choices(
    heading: usize,
    cells: impl Iterator<Item = usize>,
    is_first: bool,
    columns: usize,
) -> BTreeMap<usize, usize> {
    // `costs` maps each cell width to the summed penalties of the cells with that width. All cells
    // that are wider than the terminal share one key.
    let mut costs: BTreeMap<usize, usize> = BTreeMap::new();
    for cell in cells {
        *costs.entry(cell.min(columns + 1)).or_default() += match cell {
            _ if is_first => 2,
            ..=SHORT_CELL_WIDTH => 10,
            _ => 3,
        };
    }

    // A room is a width of the column. Only the widths that just fit a cell or the heading are
    // worth trying.
    let mut rooms: Vec<usize> = costs.keys().map(|cell| heading.max(*cell)).collect();
    if is_first || rooms.is_empty() {
        rooms.push(heading);
    }

    let cost = |room: usize| costs.range(room + 1..).map(|(_, cost)| cost).sum::<usize>();
    let mut choices: BTreeMap<_, _> = rooms.into_iter().map(|room| (room, cost(room))).collect();
    if !is_first {
        // Leaving a column out always costs something, so that even a table without rows keeps its
        // headings.
        choices.insert(0, cost(0) + 1);
    }
    choices
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::terminal::unpainted;
    use super::*;

    const HEADINGS: [&str; 3] = ["LOCK", "HOLDER", "WAITERS"];

    fn lines(rows: &[[&str; 3]], columns: usize) -> Vec<String> {
        let rows: Vec<_> = rows.iter().map(|row| row.map(str::to_owned)).collect();
        let text = unpainted(&fit(HEADINGS, &rows, columns));
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn wide_and_painted_cells_stay_aligned() {
        let painted = Tone::Bad.paint("ann");
        assert_eq!(
            lines(&[["/订单", &painted, "1"], ["/mail", "张三", "22"]], 100),
            [
                "LOCK   HOLDER  WAITERS",
                "/订单  ann     1",
                "/mail  张三    22"
            ]
        );
        assert_eq!(lines(&[], 100), ["LOCK  HOLDER  WAITERS"]);
    }

    #[test]
    fn long_path_stands_above_its_row_only_if_it_must() {
        let path = "/services/payments/locks/nightly-settlement";
        let rows = [["/mail", "ann", "1"], [path, "bob", "2"]];

        assert_eq!(lines(&rows, 60)[2], format!("{path}  bob     2"));
        assert_eq!(
            lines(&rows, 59),
            [
                "LOCK   HOLDER  WAITERS",
                "/mail  ann     1",
                path,
                "       bob     2"
            ]
        );
    }

    #[test]
    fn other_long_cells_follow_their_row() {
        let holder = "settlement-worker-5d8f7c9b64-x2x9q.payments.svc";
        let long = ["/pay", holder, "2"];
        let moved = format!("  HOLDER  {holder}");

        assert_eq!(
            lines(&[["/mail", "ann", "1"], long], 60)[1..],
            ["/mail  ann     1", "/pay           2", &moved]
        );
        assert_eq!(lines(&[long], 60), ["LOCK  WAITERS", "/pay  2", &moved]);
    }

    proptest! {
        #[test]
        fn tables_fit_and_keep_each_cell_whole(
            rows in prop::collection::vec(prop::array::uniform3("[a-z/锁]{1,70}"), 0..6),
            columns in 60..140_usize,
        ) {
            let text = unpainted(&fit(HEADINGS, &rows, columns));

            for line in text.lines() {
                prop_assert!(width(line) <= columns || !line.contains(' '), "{}", text);
            }
            for cell in rows.iter().flatten() {
                prop_assert!(text.split_whitespace().any(|word| word == cell), "{}", text);
            }
        }
    }
}
