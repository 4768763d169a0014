//! Prints the measurements as text and Markdown.

use std::fmt::Write as _;
use std::path::Path;
use std::{fs, io};

/// The table goes between these lines of a Markdown file.
const MARKERS: (&str, &str) = ("<!-- bench: begin -->", "<!-- bench: end -->");
const COLUMNS: [&str; 6] = ["what", "measured", "reference", "ratio", "target", ""];

#[derive(Debug, Clone)]
pub(crate) struct Row {
    name: String,
    measured: String,
    /// From the same run.
    reference: String,
    /// Measured divided by reference.
    ratio: Option<f64>,
    target: String,
    /// The first target, and why it was lowered.
    lowered: Option<(&'static str, &'static str)>,
    met: bool,
    is_against_other_build: bool,
}

impl Row {
    pub(crate) fn new(
        name: impl Into<String>,
        measured: String,
        target: impl Into<String>,
        met: bool,
    ) -> Self {
        let name = name.into();
        let target = target.into();
        Self {
            name,
            measured,
            reference: String::new(),
            ratio: None,
            target,
            lowered: None,
            met,
            is_against_other_build: false,
        }
    }

    pub(crate) fn with_reference(self, reference: String, ratio: Option<f64>) -> Self {
        Self {
            reference,
            ratio,
            ..self
        }
    }

    pub(crate) fn lowered_from(self, first_target: &'static str, reason: &'static str) -> Self {
        Self {
            lowered: Some((first_target, reason)),
            ..self
        }
    }

    /// Keeps the row out of the README, whose readers do not have that build.
    pub(crate) fn against_other_build(self) -> Self {
        Self {
            is_against_other_build: true,
            ..self
        }
    }

    pub(crate) fn belongs_in_readme(&self) -> bool {
        !self.is_against_other_build
    }

    /// The row's name, if it missed its target.
    pub(crate) fn missed(&self) -> Option<&str> {
        (!self.met).then_some(&self.name)
    }

    fn cells(&self) -> [String; 6] {
        let ratio = self.ratio.map_or_else(String::new, |ratio| match ratio {
            ..0.1 => format!("{ratio:.3}"),
            0.1..10.0 => format!("{ratio:.2}"),
            _ => format!("{ratio:.0}"),
        });
        let met = if self.met { "met" } else { "missed" };

        [
            self.name.clone(),
            self.measured.clone(),
            self.reference.clone(),
            ratio,
            self.target.clone(),
            met.to_owned(),
        ]
    }
}

pub(crate) fn markdown<'a>(rows: impl IntoIterator<Item = &'a Row>, machine: &str) -> String {
    let mut text = format!(
        "Measured on {machine}.\n\n| {} | first target, and why it was lowered |\n|{}\n",
        COLUMNS.join(" | "),
        "---|".repeat(COLUMNS.len() + 1)
    );
    for row in rows {
        let lowered = row.lowered.map_or_else(String::new, |(first, reason)| {
            format!("**{first}**. {reason}")
        });
        let _ = writeln!(text, "| {} | {lowered} |", row.cells().join(" | "));
    }
    text
}

pub(crate) fn plain(rows: &[Row]) -> String {
    let lines: Vec<[String; 6]> = std::iter::once(COLUMNS.map(str::to_owned))
        .chain(rows.iter().map(Row::cells))
        .collect();

    let width = |column: usize| {
        lines
            .iter()
            .map(|line| line[column].chars().count())
            .max()
            .unwrap_or(0)
    };

    let widths: Vec<usize> = (0..COLUMNS.len()).map(width).collect();
    lines.iter().fold(String::new(), |mut text, line| {
        let cells = line
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:width$}"));
        let _ = writeln!(text, "{}", cells.collect::<Vec<_>>().join("  ").trim_end());
        text
    })
}

pub(crate) fn replace_between_markers(file: &Path, table: &str) -> io::Result<()> {
    let text = fs::read_to_string(file)?;
    let begin = text.find(MARKERS.0).map(|at| at + MARKERS.0.len());
    let end = text.find(MARKERS.1);
    match begin.zip(end) {
        Some((begin, end)) if begin <= end => fs::write(
            file,
            format!("{}\n\n{table}\n{}", &text[..begin], &text[end..]),
        ),
        _ => Err(io::Error::other(format!(
            "{} has no markers for the table: add the lines `{}` and `{}`",
            file.display(),
            MARKERS.0,
            MARKERS.1
        ))),
    }
}

pub(crate) fn describe_machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        let value = text
            .lines()
            .find(|line| line.starts_with(name))?
            .split(':')
            .nth(1)?;
        Some(value.trim().to_owned())
    };

    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let model = field(&read("/proc/cpuinfo"), "model name")
        .unwrap_or_else(|| "an unknown processor".to_owned());
    let memory = field(&read("/proc/meminfo"), "MemTotal")
        .and_then(|text| text.trim_end_matches(" kB").parse::<f64>().ok())
        .map_or_else(String::new, |kib| format!(", {:.0} GiB", kib / 1_048_576.0));

    let kernel = read("/proc/sys/kernel/osrelease");
    let load = read("/proc/loadavg");
    let load = load.split(' ').next().unwrap_or_default();
    format!(
        "{cores} cores of {model}{memory}, Linux {}, everything on one machine (load before: {load})",
        kernel.trim()
    )
}
