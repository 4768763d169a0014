//! Prints the measurements as text and Markdown.

use std::fmt::Write as _;
use std::path::Path;
use std::{fs, io};

/// The table goes between these lines of a Markdown file.
const MARKERS: (&str, &str) = ("<!-- bench: begin -->", "<!-- bench: end -->");
const COLUMNS: [&str; 6] = ["what", "measured", "reference", "ratio", "target", ""];

#[derive(Debug, Clone)]
pub(crate) struct Row {
    /// The argument of `make bench` that measures this row again, such as `fleet`.
    argument: Option<&'static str>,
    name: String,
    measured: String,
    /// The figure that the measurement is compared with. It comes from the same run.
    reference: String,
    /// The measured value divided by the reference.
    ratio: Option<f64>,
    target: String,
    kind: TargetKind,
    met: bool,
}

#[derive(Debug, Clone)]
enum TargetKind {
    /// A target that says how fast or small the console should be.
    Goal,
    /// A target that was derived from measurements, and only guards against regressions.
    Limit { reason: String },
    /// The row has no target for its time. It compares the time on a large cluster with that on a
    /// small one, and is missed only if the work fails.
    Growth,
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
            argument: None,
            name,
            measured,
            reference: String::new(),
            ratio: None,
            target,
            kind: TargetKind::Goal,
            met,
        }
    }

    /// Sets the argument of the row, unless it already has one.
    pub(crate) fn with_argument(self, argument: &'static str) -> Self {
        Self {
            argument: self.argument.or(Some(argument)),
            ..self
        }
    }

    pub(crate) fn with_reference(self, reference: String, ratio: Option<f64>) -> Self {
        Self {
            reference,
            ratio,
            ..self
        }
    }

    /// Marks the target as a limit. `reason` says in whole sentences why it is no goal.
    pub(crate) fn into_limit(self, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self {
            kind: TargetKind::Limit { reason },
            ..self
        }
    }

    pub(crate) fn into_growth(self) -> Self {
        Self {
            kind: TargetKind::Growth,
            ..self
        }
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
        let verdict = match (&self.kind, self.met) {
            (TargetKind::Goal, true) => "reached",
            (TargetKind::Goal, false) => "MISSED",
            (TargetKind::Limit { .. }, true) => "within",
            (TargetKind::Limit { .. }, false) => "EXCEEDED",
            (TargetKind::Growth, true) => "",
            (TargetKind::Growth, false) => "FAILED",
        };

        [
            self.name.clone(),
            self.measured.clone(),
            self.reference.clone(),
            ratio,
            self.target.clone(),
            verdict.to_owned(),
        ]
    }
}

/// Returns the tables of the goals, of the limits and of the growth.
pub(crate) fn markdown(rows: &[Row], introduction: &str) -> String {
    let mut goals = Vec::new();
    let mut limits = Vec::new();
    let mut growth = Vec::new();
    for row in rows {
        let argument = row.argument.unwrap_or_default();
        let line = format!("| `{argument}` | {} |", row.cells().join(" | "));
        match &row.kind {
            TargetKind::Goal => goals.push(line),
            TargetKind::Limit { reason } => limits.push(format!("{line} {reason} |")),
            TargetKind::Growth => {
                let [name, large, small, ratio, ..] = row.cells();
                growth.push(format!("| {name} | {small} | {large} | {ratio} |"));
            }
        }
    }

    let is_missed_goal = |row: &&Row| matches!(row.kind, TargetKind::Goal) && !row.met;
    let missed = rows.iter().filter(is_missed_goal).count();
    let reached = goals.len() - missed;

    let columns = COLUMNS.join(" | ");
    let rule = "---|".repeat(COLUMNS.len() + 1);
    let [goals, limits, growth] = [goals, limits, growth].map(|lines| lines.join("\n"));
    format!(
        "{introduction}\n\n\
         ### Goals: {reached} reached, {missed} missed\n\n\
         | row | {columns} |\n|{rule}\n{goals}\n\n\
         ### Limits that only guard against regressions\n\n\
         | row | {columns} | why it is a limit |\n|{rule}---|\n{limits}\n\n\
         ### Growth of commands and pages\n\n\
         | what | small | large | ratio |\n|---|---|---|---|\n{growth}\n"
    )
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

/// Replaces the text between the [`MARKERS`] of a file.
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
