//! Colour and line width of the output.
//!
//! Text is always painted. [`Stream::adapt`] removes the colours again if the stream has none.
//! Untrusted text must go through [`one_line`] before it is painted, measured or wrapped.

use std::fmt::Display;
use std::io::Write as _;

use anstream::{AutoStream, ColorChoice};
use anstyle::{AnsiColor, Style};
use console::{Term, measure_text_width};
use tracing::Level;
use zooscope_protocol::Severity;
use zooscope_protocol::text::escape::{escape_invisible, is_invisible};

/// The line width for a pipe or a file, and the maximum line width for sentences on a terminal.
pub(crate) const STANDARD_WIDTH: usize = 100;
/// The smallest width that output is wrapped to. A narrower terminal breaks the lines itself.
const MIN_WIDTH: usize = 60;
/// The fewest columns that a hanging indent leaves for the text.
const MIN_TEXT_WIDTH: usize = 30;
const ESCAPE: char = '\x1b';

/// The role of a piece of text. A colour only repeats what the words or signs say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Heading,
    /// Labels, hints and the lines of a tree.
    Muted,
    /// A path or a command that the output is about.
    Name,
    /// A success, or an added line in a diff.
    Good,
    Warning,
    /// A bad state, an error, or a removed line in a diff.
    Bad,
}

impl Tone {
    /// Returns the style of this tone. Only colours of the terminal's own palette are used, because
    /// they suit its background.
    pub(crate) const fn style(self) -> Style {
        match self {
            Self::Heading => Style::new().bold(),
            Self::Muted => Style::new().dimmed(),
            Self::Name => AnsiColor::Cyan.on_default(),
            Self::Good => AnsiColor::Green.on_default(),
            Self::Warning => AnsiColor::Yellow.on_default(),
            Self::Bad => AnsiColor::Red.on_default(),
        }
    }

    pub(crate) fn paint(self, text: impl Display) -> String {
        let style = self.style();
        format!("{style}{text}{style:#}")
    }
}

impl From<Severity> for Tone {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Info => Self::Name,
            Severity::Warn => Self::Warning,
            Severity::Critical => Self::Bad,
        }
    }
}

/// Turns on escape sequences in the classic Windows console, which otherwise shows them as text.
/// Asking whether colours are supported does that as a side effect.
pub(crate) fn enable_colours() {
    for terminal in [Term::stdout(), Term::stderr()] {
        terminal.features().colors_supported();
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Stream {
    Output,
    Error,
}

impl Stream {
    /// Returns the width of the terminal, or `None` if the stream is a pipe or a file.
    pub(crate) fn terminal_width(self) -> Option<usize> {
        let terminal = match self {
            Self::Output => Term::stdout(),
            Self::Error => Term::stderr(),
        };
        let columns = || {
            let size = terminal.size_checked();
            size.map_or(STANDARD_WIDTH, |(_, columns)| columns.into())
        };

        terminal.is_term().then(|| columns().max(MIN_WIDTH))
    }

    /// Returns the line width for tables.
    pub(crate) fn width(self) -> usize {
        self.terminal_width().unwrap_or(STANDARD_WIDTH)
    }

    /// Returns the line width for sentences.
    pub(crate) fn text_width(self) -> usize {
        self.width().min(STANDARD_WIDTH)
    }

    /// Wraps sentences for this stream. See [`wrap`].
    pub(crate) fn wrap(self, text: &str) -> String {
        wrap(text, self.text_width())
    }

    /// Wraps a message only for a terminal, because a log needs it on one line.
    pub(crate) fn wrap_message(self, text: &str) -> String {
        match self.terminal_width() {
            Some(_) => self.wrap(text),
            None => text.to_owned(),
        }
    }

    /// Removes the colours, unless this is a terminal and `NO_COLOR` is not set.
    pub(crate) fn adapt(self, text: &str) -> String {
        let choice = match self {
            Self::Output => AutoStream::choice(&std::io::stdout()),
            Self::Error => AutoStream::choice(&std::io::stderr()),
        };

        match choice {
            ColorChoice::Never => unpainted(text),
            _ => text.to_owned(),
        }
    }
}

/// Prints a message on the standard error.
pub(crate) fn note(text: &str) {
    note_as(Level::INFO, text);
}

fn note_as(level: Level, text: &str) {
    let line = crate::telemetry::as_json(level, text)
        .unwrap_or_else(|| Stream::Error.adapt(&Stream::Error.wrap_message(text)) + "\n");
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Prints a warning on the standard error. The text may be untrusted.
pub(crate) fn warn(text: impl Display) {
    let label = Tone::Warning.paint("Warning:");
    note_as(
        Level::WARN,
        &format!("{label} {}", one_line(&text.to_string())),
    );
}

/// Prints an error on the standard error. The text may be untrusted, and keeps its line breaks.
pub(crate) fn error(text: &str) {
    let label = Tone::Bad.paint("zooscope:");
    note_as(Level::ERROR, &format!("{label} {}", escape_invisible(text)));
}

/// Like [`note`], for data and commands, whose lines must stay as they are.
pub(crate) fn note_unwrapped(text: &str) {
    let line = Stream::Error.adapt(text) + "\n";
    let _ = std::io::stderr().write_all(line.as_bytes());
}

/// Escapes untrusted text, so that text from ZooKeeper cannot control the terminal or imitate
/// another row.
pub(crate) fn one_line(text: &str) -> String {
    escape_invisible(text).replace(['\n', '\r', '\t'], " ")
}

/// Escapes and wraps untrusted sentences for the standard output, and ends them with a line break.
pub(crate) fn paragraph(text: &str) -> String {
    Stream::Output.wrap(&one_line(text)) + "\n"
}

/// Escapes the invisible characters in JSON. JSON allows most of them in strings, but the output
/// may go to a terminal.
pub(crate) fn visible_json(json: &str) -> String {
    let mut visible = String::with_capacity(json.len());
    for c in json.chars() {
        if !is_invisible(c) {
            visible.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            visible += &format!("\\u{unit:04x}");
        }
    }
    visible
}

/// The text without the colours of [`Tone::paint`].
pub(crate) fn unpainted(text: &str) -> String {
    // A colour sequence starts with the escape character, and ends with the next `m`.
    let mut pieces = text.split(ESCAPE);
    let start = pieces.next().unwrap_or_default();
    let rest = pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, text)| text));

    std::iter::once(start).chain(rest).collect()
}

/// Returns the number of terminal columns that a line takes. Colours take none, and a Chinese
/// character takes two.
pub(crate) fn width(line: &str) -> usize {
    measure_text_width(line)
}

/// Adds spaces up to this width.
pub(crate) fn pad(text: &str, columns: usize) -> String {
    text.to_owned() + &" ".repeat(columns.saturating_sub(width(text)))
}

/// Breaks long lines at spaces. A continuation has the same indent as its line. If the line begins
/// with a label and two spaces, the continuation is aligned with the text after them.
///
/// A word is never broken, so that a path can be copied. A word that does not fit after the indent
/// gets a smaller indent.
pub(crate) fn wrap(text: &str, columns: usize) -> String {
    let lines = text.split('\n').map(|line| wrap_line(line, columns));
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, columns: usize) -> String {
    if width(line) <= columns {
        return line.to_owned();
    }

    let (label, text) = split_label(line, columns.saturating_sub(MIN_TEXT_WIDTH));
    hang(label, text, columns)
}

/// Formats a label and one line of text, which is wrapped beside the label as in [`wrap`].
pub(crate) fn hang(label: &str, text: &str, columns: usize) -> String {
    let indent = width(label);

    let mut lines = Vec::new();
    let mut current = label.to_owned();
    let mut used = indent;
    for (index, word) in text.split(' ').enumerate() {
        let space = if index == 0 { "" } else { " " };
        let word_width = width(word);

        if used + space.len() + word_width <= columns {
            current.extend([space, word]);
            used += space.len() + word_width;
        } else if !word.is_empty() {
            let margin = indent.min(columns.saturating_sub(word_width));
            lines.push(current);
            current = " ".repeat(margin) + word;
            used = margin + word_width;
        }
    }
    lines.push(current);

    let lines = lines.iter().map(|line| line.trim_end());
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    lines.join("\n")
}

/// Breaks data into pieces that fit the columns. Unlike [`wrap`], it breaks after any character,
/// because spaces in data matter. Returns at least one piece.
pub(crate) fn break_data(text: &str, columns: usize) -> Vec<&str> {
    let mut pieces = Vec::new();
    let mut start = 0;
    let mut used = 0;

    for (index, c) in text.char_indices() {
        let needed = width(c.encode_utf8(&mut [0; 4]));
        if used + needed > columns {
            pieces.push(&text[start..index]);
            (start, used) = (index, 0);
        }
        used += needed;
    }

    pieces.push(&text[start..]);
    pieces
}

/// Splits a line after its label and the spaces that follow it. A line whose label is missing or
/// wider than `max_width` is split after its indent. If even the indent is too wide, it is dropped.
fn split_label(line: &str, max_width: usize) -> (&str, &str) {
    let content = line.trim_start_matches(' ');
    let after_label = content
        .split_once("  ")
        .map(|(_, text)| text.trim_start_matches(' '));

    after_label
        .into_iter()
        .chain([content])
        .map(|text| line.split_at(line.len() - text.len()))
        .find(|(label, _)| width(label) <= max_width)
        .unwrap_or(("", content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_line_continues_beside_its_label() {
        let label = Tone::Name.paint("--json");
        let text = format!("  {label}  {}\n\nEnd\n", ["word"; 10].join(" "));

        assert_eq!(
            unpainted(&wrap(&text, 44)),
            "  --json  word word word word word word word\n          word word word\n\nEnd\n"
        );
        assert_eq!(wrap(&text, 59), text);
    }

    #[test]
    fn long_word_stays_whole_and_moves_left() {
        let path = "/a".repeat(9);
        assert_eq!(
            hang("Note  ", &format!("see {path} now"), 20),
            format!("Note  see\n  {path}\n      now")
        );

        let path = "/a".repeat(30);
        assert_eq!(hang("Note  ", &path, 20), format!("Note\n{path}"));
    }

    #[test]
    fn chinese_characters_take_two_columns() {
        assert_eq!(wrap("订单 订单 订单", 10), "订单 订单\n订单");
        assert_eq!(break_data("a订单 b", 4), ["a订", "单 b"]);
        assert_eq!(pad("订单", 5), "订单 ");
    }

    #[test]
    fn untrusted_text_has_no_escape_sequences() {
        let name = one_line("a\x1b[31mb\u{9b}m\nc");
        assert_eq!(name, r"a\u{1b}[31mb\u{9b}m c");
        assert_eq!(unpainted(&Tone::Bad.paint(&name)), name);
        assert_eq!(visible_json("\"\u{9b}é\""), r#""\u009bé""#);
    }
}
