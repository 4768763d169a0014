//! Plans and comparisons as text.

use zooscope_protocol::action::{ExcludedZnode, OperationPlan, Preview, Transaction, Work};
use zooscope_protocol::compare::TreeSource;
use zooscope_protocol::compare::{
    Comparison, ComparisonCounts, DifferenceKind, ShownData, ZnodeDifference,
};
use zooscope_protocol::fact::{Fact, Statement};
use zooscope_protocol::job::Job;
use zooscope_protocol::{Bytes, TeamNote, ZnodePath};

use super::one_line;
use super::views::cell;

pub(super) const MAX_LISTED_ZNODES: usize = 20;

pub(super) fn describe(plan: &OperationPlan, cluster: &str, is_verbose: bool) -> String {
    let mut text = match &plan.work {
        Work::Transaction(work) => describe_action(work, &plan.scope, cluster),
        Work::Job(work) => describe_job(work, &plan.scope, cluster),
    };

    let mut effects = plan.effects.clone();
    effects.retain(|effect| is_verbose || !effect.code().is_detail());

    text += &skipped(&plan.excluded, plan.excluded_count() as usize);
    text += &labelled("Effect", &effects);
    text += &labelled("Risk", &plan.warnings);
    text += &notes(&plan.notes);
    if is_verbose && let Some(work) = plan.transaction() {
        text += &labelled("Check", &work.guards);
    }

    text
}

fn describe_action(plan: &Transaction, scope: &ZnodePath, cluster: &str) -> String {
    let kind = plan.action.kind();
    let mut text = format!("Plan: {kind} {} in cluster {cluster}\n", cell(scope));
    for znode in plan.deleted_znodes() {
        text += &format!("  Deletes  {}\n", cell(&znode.path));
        if let Some(session) = znode.session {
            text += &format!("  Owner    {} (session {session})\n", cell(&znode.identity));
        }
    }

    if let Some(Preview { before, after, .. }) = plan.preview.as_deref() {
        let labels = if before.is_some() && after.is_some() {
            ["Before", "After"]
        } else {
            ["Data"; 2]
        };
        for (label, data) in labels.into_iter().zip(before.iter().chain(after)) {
            text += &format!("  {label:7}  {}\n", data_line(data));
        }
    }

    text
}

fn describe_job(plan: &Job, scope: &ZnodePath, cluster: &str) -> String {
    let comparison = plan
        .transfer
        .as_ref()
        .and_then(|transfer| transfer.comparison.as_ref());
    let source = plan
        .transfer
        .as_ref()
        .zip(comparison)
        .map(|(transfer, comparison)| {
            let path = one_line(comparison.source_path.as_str());
            match &transfer.request.from {
                TreeSource::Subtree {
                    cluster: Some(cluster),
                    ..
                } => format!("{path} of cluster {} to ", one_line(cluster)),
                _ => format!("{path} to "),
            }
        });

    let mut text = format!(
        "Plan: {} {}{} in cluster {cluster}\n  Changes  {} (transactions: {})\n",
        plan.action.kind(),
        source.unwrap_or_default(),
        one_line(scope.as_str()),
        plan.count,
        plan.batches
    );

    if let Some(comparison) = comparison {
        text += &format!("  Compare  {}\n", summary(comparison));
        for difference in comparison.items.iter().take(MAX_LISTED_ZNODES) {
            text += &format!("           {}", difference_line(difference));
        }
    } else {
        for path in plan.selected.iter().take(MAX_LISTED_ZNODES) {
            text += &format!("           {}\n", one_line(path.as_str()));
        }
    }

    text
}

fn notes(notes: &[TeamNote]) -> String {
    let line = |note: &TeamNote| format!("  Note     {}\n", one_line(&note.to_string()));
    notes.iter().map(line).collect()
}

/// `count` includes the znodes that are not listed.
fn skipped(znodes: &[ExcludedZnode], count: usize) -> String {
    if count == 0 {
        return String::new();
    }

    let mut text = format!("  Skips    {count}\n");
    for znode in znodes.iter().take(MAX_LISTED_ZNODES) {
        let line = format!("{}: {}", znode.path, znode.refusal);
        text += &format!("           {}\n", one_line(&line));
    }
    text
}

/// The start of the data, with its size.
fn data_line(data: &ShownData) -> String {
    const MAX_BYTES: usize = 200;

    let Some(Bytes(bytes)) = &data.bytes else {
        return "null".to_owned();
    };
    let start = &bytes[..bytes.len().min(MAX_BYTES)];
    let text = one_line(&String::from_utf8_lossy(start));
    let rest = if start.len() < data.size as usize {
        "…"
    } else {
        ""
    };
    let unit = if data.size == 1 { "byte" } else { "bytes" };
    format!("\"{text}{rest}\" ({} {unit})", data.size)
}

fn labelled<F: Fact>(label: &str, statements: &[Statement<F>]) -> String {
    let line =
        |statement: &Statement<F>| format!("  {label:7}  {}\n", one_line(&statement.to_string()));
    statements.iter().map(line).collect()
}

pub(super) fn difference_line(difference: &ZnodeDifference) -> String {
    let label = match difference.kind {
        DifferenceKind::OnlyInSource => "only in source",
        DifferenceKind::OnlyInTarget => "only in target",
        DifferenceKind::Data => "data",
        DifferenceKind::Acl => "ACL",
        DifferenceKind::DataAndAcl => "data and ACL",
        DifferenceKind::Counter => "lower counter",
        DifferenceKind::Unknown => "unknown",
    };
    format!("{label:14}  {}\n", one_line(difference.path.as_str()))
}

pub(super) fn summary(comparison: &Comparison) -> String {
    let ComparisonCounts {
        only_in_source,
        only_in_target,
        different,
        unknown,
        lower_counter,
        same,
    } = comparison.counts;
    let acls = if comparison.acls_compared {
        ""
    } else {
        " ACLs were not compared."
    };
    let counters = match lower_counter {
        0 => String::new(),
        count => format!("{count} with a lower sequence counter, "),
    };

    format!(
        "{only_in_source} only in source, {only_in_target} only in target, {different} different, {counters}\
         {unknown} masked or unreadable, {same} the same.{acls}"
    )
}
