//! Shows a severity as an icon, a word and a colour.

use leptos::prelude::*;
use zooscope_protocol::finding::{Figure, HarmLevel};
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::{Finding, Lock, Severity};

use crate::components::{Icon, icon};
use crate::format::Level;

pub(crate) fn level_of(severity: Severity) -> Level {
    match severity {
        Severity::Info => Level::Info,
        Severity::Warn => Level::Warn,
        Severity::Critical => Level::Critical,
    }
}

pub(crate) fn worst_level(findings: &[Finding]) -> Level {
    findings
        .iter()
        .map(|finding| level_of(finding.severity))
        .max()
        .unwrap_or(Level::Ok)
}

/// Returns the severity of a problem. The command line, alerts and reports show the same severity.
pub(crate) fn problem_level(problem: &ProblemRow) -> Level {
    level_of(problem.finding.severity)
}

/// The level of the problem that a lock belongs to.
pub(crate) fn lock_level(lock: &Lock) -> Level {
    match lock.harm_level {
        HarmLevel::None => worst_level(&lock.findings),
        harm => harm_level(harm),
    }
}

pub(crate) fn harm_level(harm: HarmLevel) -> Level {
    match harm {
        HarmLevel::None => Level::Ok,
        HarmLevel::Info => Level::Info,
        HarmLevel::Warn => Level::Warn,
        HarmLevel::Critical | HarmLevel::Deadlock | HarmLevel::EnsembleDown => Level::Critical,
    }
}

pub(crate) fn figure_level(findings: &[Finding], figure: Figure) -> Level {
    let matching = findings
        .iter()
        .filter(|finding| finding.profile().figure == Some(figure));
    matching
        .map(|finding| level_of(finding.severity))
        .max()
        .unwrap_or(Level::Ok)
}

pub(crate) fn level_class(level: Level) -> &'static str {
    match level {
        Level::Ok => "ok",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Critical => "critical",
    }
}

pub(crate) fn level_name(level: Level) -> &'static str {
    match level {
        Level::Warn => "warning",
        Level::Ok | Level::Info | Level::Critical => level_class(level),
    }
}

pub(crate) fn level_icon(level: Level) -> Option<Icon> {
    match level {
        Level::Ok => None,
        Level::Info => Some(Icon::INFO),
        Level::Warn => Some(Icon::WARN),
        Level::Critical => Some(Icon::CRITICAL),
    }
}

/// Renders the icon of a severity. It renders nothing for `Level::Ok`.
pub(crate) fn level_mark(level: Level) -> impl IntoView + use<> {
    let class = level_class(level);
    let name = level_name(level);

    level_icon(level).map(|symbol| {
        view! {
            <span class=format!("mark {class}") title=name>
                {icon(symbol)}
                <span class="hidden-label">{name}</span>
            </span>
        }
    })
}

/// Renders the icon for something that the console could not check. `reason` is the tooltip, such
/// as "not checked".
pub(crate) fn unknown_mark(reason: &'static str) -> AnyView {
    view! {
        <span class="mark unknown" title=reason>
            {icon(Icon::UNKNOWN)}
            <span class="hidden-label">{reason}</span>
        </span>
    }
    .into_any()
}

pub(crate) fn level_pill(level: Level) -> AnyView {
    let class = format!("pill severity {}", level_class(level));
    view! { <span class=class>{level_icon(level).map(icon)} {level_name(level)}</span> }.into_any()
}
