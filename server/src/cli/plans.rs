//! Plans and comparisons as text.

use zooscope_protocol::action::job::{
    ItemPlan, Job, JobAction, JobRequest, QueueFilter, SelectedJob, Selection,
};
use zooscope_protocol::action::operation::PlanRequest;
use zooscope_protocol::action::{
    ExcludedZnode, OperationPlan, Preview, Restore, Transaction, Work,
};
use zooscope_protocol::text::duration::format_duration;
use zooscope_protocol::tree::compare::{
    Comparison, ComparisonCounts, DifferenceKind, ShownData, TreeSource, ZnodeDifference,
};
use zooscope_protocol::{Action, Bytes, Step};

use super::changes::{DATA_WIDTH, data_changes, data_size, new_data};
use super::completeness::undecided_phrase;
use super::item_list::item_data;
use super::terminal::{STANDARD_WIDTH, Stream, Tone, break_data, one_line, pad, width, wrap};

pub(super) const MAX_LISTED_ZNODES: usize = 20;
const LABEL_WIDTH: usize = 7;
const SHORT_DIGEST_CHARS: usize = 12;

/// The lines of a plan, each with a label at its left.
struct PlanText {
    text: String,
    stream: Stream,
}

/// Formats a plan as text, wrapped to the width of `stream`.
pub(super) fn describe(
    request: &PlanRequest,
    plan: &OperationPlan,
    cluster: &str,
    is_verbose: bool,
    stream: Stream,
) -> String {
    let title = format!("Plan: {} in cluster {cluster}", purpose(request, plan));
    let mut text = PlanText {
        text: Tone::Heading.paint(stream.wrap(&one_line(&title))) + "\n",
        stream,
    };

    match &plan.work {
        Work::Transaction(work) => text.add_transaction(work),
        Work::Job(work) => text.add_job(work),
    }
    text.add_skipped(&plan.excluded, plan.excluded_count() as usize);

    let effects = plan.effects.iter();
    let effects = effects.filter(|effect| is_verbose || !effect.code().is_detail());
    text.add_sentences("Effect", Tone::Muted, effects);
    text.add_sentences("Risk", Tone::Warning, &plan.warnings);
    text.add_sentences("Note", Tone::Muted, &plan.notes);
    if is_verbose && let Some(work) = plan.transaction() {
        text.add_sentences("Check", Tone::Muted, &work.guards);
    }

    text.text
}

/// Describes what a plan does, for its title. An undo is named by the action or job that it undoes,
/// because the scope of an undone move is only the common ancestor of both sides.
fn purpose(request: &PlanRequest, plan: &OperationPlan) -> String {
    let scope = &plan.scope;
    let source = plan.job().and_then(transfer_source).unwrap_or_default();

    match request {
        PlanRequest::Action(Action::Restore(Restore { audit_id, .. })) => {
            format!("undo the action {audit_id}")
        }
        PlanRequest::Job(JobRequest {
            select: Selection::Job(SelectedJob { job, .. }),
            ..
        }) => format!("undo the job {job:.SHORT_DIGEST_CHARS$}"),
        PlanRequest::Job(JobRequest {
            action,
            select: Selection::Queue(QueueFilter { queue, .. }),
            ..
        }) => match action {
            JobAction::DeadLetter {} => format!("move items of {queue} to the dead letters"),
            JobAction::Replay {} => format!("bring back dead letters from {queue}"),
            JobAction::Delete {} => format!("delete items of {queue}"),
            _ => format!("requeue items of {queue}"),
        },
        PlanRequest::Job(job) => format!("{} {scope}", job.action.kind()),
        PlanRequest::Action(Action::SetData(_)) => format!("set the data of {scope}"),
        PlanRequest::Action(Action::DeleteTree(_)) => format!("delete the subtree {scope}"),
        // These actions name their target, because the scope of an action on an item is the whole
        // queue.
        PlanRequest::Action(Action::Delete(target)) => format!("delete {}", target.path),
        PlanRequest::Action(Action::GiveBack(action)) => format!("requeue {}", action.target.path),
        PlanRequest::Action(Action::DeadLetter(action)) => {
            format!("move {} to the dead letters", action.target.path)
        }
        PlanRequest::Action(Action::Replay(target)) => format!("requeue {}", target.path),
        PlanRequest::Action(action) => format!("{} {source}{scope}", action.kind()),
    }
}

fn selection_phrase(selection: &QueueFilter) -> String {
    let items = match selection.taken {
        Some(true) => "taken items",
        Some(false) => "waiting items",
        None => "items",
    };

    match (selection.newest, &selection.filter) {
        (Some(count), Some(filter)) => format!("the newest {count} {items} that match {filter}"),
        (Some(count), None) => format!("the newest {count} {items}"),
        (None, Some(filter)) => format!("{items} that match {filter}"),
        (None, None) => format!("all {items}"),
    }
}

/// Describes how fast a job processes its items, and how long that takes.
fn pace_phrase(job: &Job, items: &ItemPlan) -> String {
    let mut limits = Vec::new();
    if let Some((rate, millis)) = items.pace.per_second.zip(job.duration_ms()) {
        let time = format_duration(millis);
        limits.push(format!("at most {rate} a second, which takes about {time}"));
    }
    if let Some(depth) = items.pace.while_below {
        limits.push(format!("pauses while {depth} or more items wait"));
    }
    if limits.is_empty() {
        limits.push("as fast as possible".to_owned());
    }

    if let Some(rate) = items.proposed_rate {
        limits.push(format!("the consumers can manage --per-second {rate}"));
    }
    limits.join("; ")
}

fn transfer_source(job: &Job) -> Option<String> {
    let transfer = job.transfer.as_ref()?;
    let path = &transfer.comparison.as_ref()?.source_path;

    Some(match &transfer.request.from {
        TreeSource::Subtree {
            cluster: Some(cluster),
            ..
        } => format!("{path} of cluster {cluster} to "),
        _ => format!("{path} to "),
    })
}

impl PlanText {
    fn add_transaction(&mut self, work: &Transaction) {
        // The steps delete children first, so they are reversed to list parents first.
        let deleted = work.steps.iter().rev().filter_map(Step::deletes);
        self.add_paths("Deletes", deleted.clone(), deleted.count());

        let owners = work.deleted_znodes().filter_map(|znode| {
            let session = znode.session?;
            Some(match &znode.identity {
                Some(identity) => format!("{identity} (session {session})"),
                None => format!("session {session}"),
            })
        });
        self.add_sentences("Owner", Tone::Muted, owners.take(MAX_LISTED_ZNODES));

        if matches!(work.action, Action::Restore(_)) {
            let written = work.steps.iter().filter_map(|step| match step {
                Step::SetData { path, .. } | Step::SetAcl { path, .. } => Some(path),
                step => step.creates(),
            });
            self.add_paths("Writes", written.clone(), written.count());
        }

        let data = match work.preview.as_deref() {
            Some(Preview { before, after, .. }) => match (before, after) {
                (Some(before), Some(after)) => data_changes(before, after),
                (None, Some(new)) => new_data(new),
                (old, None) => old.iter().flat_map(data_lines).collect(),
            },
            None if work.data_masked => vec!["It is masked, and so not shown.".to_owned()],
            None => Vec::new(),
        };
        self.add_lines("Data", data);
    }

    fn add_job(&mut self, job: &Job) {
        if let Some(items) = &job.items {
            return self.add_items(job, items);
        }

        let changes = format!("{} (transactions: {})", job.count, job.batches);
        self.add_lines("Changes", [changes]);

        let transfer = job.transfer.as_ref();
        let Some(comparison) = transfer.and_then(|transfer| transfer.comparison.as_ref()) else {
            return self.add_paths("", &job.selected, job.count as usize);
        };

        self.add_sentences("Compare", Tone::Muted, [summary(comparison)]);
        let differences = comparison.items.iter().take(MAX_LISTED_ZNODES);
        self.add_lines("", differences.map(difference_line));
    }

    fn add_items(&mut self, job: &Job, items: &ItemPlan) {
        self.add_sentences(
            "Filter",
            Tone::Muted,
            items.filter.as_ref().map(selection_phrase),
        );

        let count = format!(
            "{} of {} selected (transactions: {})",
            job.count, items.matching, job.batches
        );
        self.add_lines("Items", [count]);
        for item in &items.samples {
            let path = Tone::Name.paint(one_line(item.path.as_str()));
            let data = item_data(item);
            let pieces = break_data(&data, DATA_WIDTH).into_iter().map(str::to_owned);
            self.add_lines("", std::iter::once(path).chain(pieces));
        }
        if let more @ 1.. = (job.count as usize).saturating_sub(items.samples.len()) {
            self.add_lines("", [Tone::Muted.paint(format!("… and {more} more"))]);
        }

        self.add_sentences("Pace", Tone::Muted, [pace_phrase(job, items)]);
        self.add_sentences("Leaves", Tone::Warning, undecided_phrase(items.undecided));
    }

    /// Lists the znodes that the plan leaves out. `count` is their total, including those that are
    /// not in `znodes`.
    fn add_skipped(&mut self, znodes: &[ExcludedZnode], count: usize) {
        if count == 0 {
            return;
        }

        let listed = znodes.iter().take(MAX_LISTED_ZNODES);
        let listed = listed.map(|znode| format!("{}: {}", znode.path, znode.refusal));
        self.add_sentences("Skips", Tone::Warning, [count]);
        self.add_sentences("", Tone::Muted, listed);
    }

    /// Lists paths under a label. `count` is their total, including those that are not in `paths`.
    fn add_paths(&mut self, label: &str, paths: impl IntoIterator<Item: ToString>, count: usize) {
        let listed = paths.into_iter().take(MAX_LISTED_ZNODES);
        let mut lines: Vec<String> = listed.map(|path| one_line(&path.to_string())).collect();

        if let more @ 1.. = count.saturating_sub(lines.len()) {
            lines.push(Tone::Muted.paint(format!("… and {more} more")));
        }
        self.add_lines(label, lines);
    }

    /// Adds sentences, each of them escaped, wrapped and preceded by the label.
    fn add_sentences(
        &mut self,
        label: &str,
        tone: Tone,
        sentences: impl IntoIterator<Item: ToString>,
    ) {
        for sentence in sentences {
            let line = labelled(label, tone, &one_line(&sentence.to_string()));
            self.text += &(self.stream.wrap(&line) + "\n");
        }
    }

    /// Adds lines with the label beside the first one. The lines must already be escaped.
    fn add_lines(&mut self, label: &str, lines: impl IntoIterator<Item = String>) {
        for (index, line) in lines.into_iter().enumerate() {
            let label = if index == 0 { label } else { "" };
            self.text += &(wrap(&labelled(label, Tone::Muted, &line), STANDARD_WIDTH) + "\n");
        }
    }
}

fn labelled(label: &str, tone: Tone, text: &str) -> String {
    let label = match label {
        "" => String::new(),
        label => tone.paint(label),
    };
    format!("  {}  {text}", pad(&label, LABEL_WIDTH))
}

/// Returns the lines that show the beginning of the data and its size.
fn data_lines(data: &ShownData) -> Vec<String> {
    const MAX_BYTES: usize = 200;

    let Some(Bytes(bytes)) = &data.bytes else {
        return vec![data_size(data)];
    };
    let start = &bytes[..bytes.len().min(MAX_BYTES)];
    let text = one_line(&String::from_utf8_lossy(start));
    let rest = if start.len() < data.size as usize {
        "…"
    } else {
        ""
    };

    let quoted = format!("\"{text}{rest}\"");
    let size = format!("({})", data_size(data));
    let line = format!("{quoted} {size}");
    if width(&line) <= DATA_WIDTH {
        return vec![line];
    }

    let pieces = break_data(&quoted, DATA_WIDTH);
    pieces
        .into_iter()
        .map(str::to_owned)
        .chain([size])
        .collect()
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
        DifferenceKind::LeftOut => "left out below",
    };
    let path = Tone::Name.paint(one_line(difference.path.as_str()));
    format!("{label:14}  {path}")
}

pub(super) fn summary(comparison: &Comparison) -> String {
    let ComparisonCounts {
        only_in_source,
        only_in_target,
        different,
        unknown,
        lower_counter,
        left_out,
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

    let subtrees = match left_out {
        0 => String::new(),
        1 => " 1 subtree is left out, and was not compared.".to_owned(),
        count => format!(" {count} subtrees are left out, and were not compared."),
    };

    format!(
        "{only_in_source} only in source, {only_in_target} only in target, {different} different, {counters}\
         {unknown} masked or unreadable, {same} the same.{subtrees}{acls}"
    )
}
