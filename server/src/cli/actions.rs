//! The commands `release` and `undo`, and the steps that all commands share when they change
//! znodes: show a plan, prompt for the required input, execute the plan, and report the result.

use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal as _};

use anyhow::Context as _;
use clap::Args;
use serde_json::{Value, json};
use zooscope_host::secret::random_id;
use zooscope_host::{TERMINAL_FILE, signals};
use zooscope_protocol::action::job::{JobAction, JobRequest, SelectedJob, Selection};
use zooscope_protocol::action::operation::{
    ApprovalRequired, Operation, OperationPlanBody, PlanRequest,
};
use zooscope_protocol::action::refusal::{Reason, TreeRefusal};
use zooscope_protocol::action::{ExecutionResult, OperationPlan, Restore};
use zooscope_protocol::api::command::{CreatePlan, ExecutePlan};
use zooscope_protocol::api::request::{LockRequest, NodeRequest};
use zooscope_protocol::api::{ExecuteRequest, LockBody};
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::{Action, Node, Outcome, RefusalCode, SessionId, Step, Target, ZnodePath};

use super::client::{Client, ConnectionFlags, from_json, hide_direct_flags};
use super::completeness::{
    CompletenessFlag, Omissions, OrderFlag, with_accepting_flag, with_reference,
};
use super::lock_argument::LockArgument;
use super::plans::describe;
use super::source::Source;
use super::table::cell;
use super::terminal::{Stream, Tone, note_unwrapped};
use super::views::holder;
use super::{Failure, jobs, one_line, print};

const CANCELLED: &str = "cancelled; nothing was changed";
const NOTHING_TO_WRITE: &str = "nothing to write";

#[derive(Debug, Args)]
#[command(mut_args(hide_direct_flags))]
pub(crate) struct ActionFlags {
    /// Only show the plan.
    #[arg(long)]
    dry_run: bool,
    /// Execute the plan without asking. A plan that cannot be undone may still need --confirm.
    #[arg(long, short)]
    yes: bool,
    /// Also show the final checks of the plan, and what other libraries do after it.
    #[arg(long)]
    verbose: bool,
    /// The reason for the audit log. It is optional, except in production or if a policy requires
    /// one.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// The confirmation that the plan asks for, such as the name of the lock.
    #[arg(long, value_name = "TEXT")]
    confirm: Option<String>,
    /// The ticket, if a policy requires one.
    #[arg(long, value_name = "ID")]
    ticket: Option<String>,
    /// Print the JSON of the API: the result, or with --dry-run the plan.
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) connection: ConnectionFlags,
}

impl ActionFlags {
    /// Returns whether the plan is executed without a question or a confirmation text.
    pub(super) fn is_unchecked(&self) -> bool {
        self.yes && self.confirm.is_none() && !self.dry_run
    }
}

/// The state in which an accepted request to execute a plan has ended.
enum Execution {
    /// Nothing was executed, because a second person must approve the plan.
    AwaitsApproval,
    /// The console has executed a single action within the request.
    Action,
    /// The console has started this job, and the job has ended since.
    Job(Box<Operation>),
}

/// The texts that a successful command prints at its end.
struct Summary {
    last_line: String,
    /// The arguments of the `zooscope` command that undoes the change.
    undo_arguments: Option<String>,
}

/// Runs `zooscope release`: finds the one holder that the arguments select, releases it, and prints
/// who holds the lock afterwards.
pub(super) async fn release(
    lock: &LockArgument,
    session: Option<SessionId>,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let client = connect_for_action(flags, None).await?;
    let path = lock.resolve(&client).await?;
    let node = read_live_node(&client, path).await?;

    let read_lock = async |path: &ZnodePath| {
        let path = path.clone();
        client.read(&LockRequest { path, at: None }).await
    };

    // The path may name the lock itself, or the znode of one of its members.
    let lock_path = match &node.part_of {
        Some(lock) if node.recipe.is_none() => &lock.path,
        _ => path,
    };
    let lock = read_lock(lock_path).await?.lock;

    let mut holders = lock.holders.iter().filter(|member| {
        (lock.path == *path || member.path == *path)
            && session.is_none_or(|session| member.session == Some(session))
    });
    let no_holder = "the lock has no such holder; `zooscope who` lists its holders (not_holder)";
    let target = Target::from(holders.next().context(no_holder)?);
    if holders.next().is_some() {
        let message = "the lock has several holders; choose one with --session, or name its znode";
        return Err(Failure::usage(message));
    }

    execute_action(&client, Action::Release(target), flags).await?;

    // The release has succeeded, so a failure to read the lock again is not an error.
    if !flags.dry_run
        && !flags.json
        && let Ok(LockBody { lock, .. }) = read_lock(&lock.path).await
        && client.is_live()
    {
        print(if lock.is_free() {
            "Nobody holds the lock at this moment. A client that waits or polls may take it at once.\n".to_owned()
        } else {
            format!("Now held by {}.\n", holder(&lock))
        })?;
    }

    Ok(())
}

/// Runs `zooscope undo` for a whole job, or else for the action with this audit ID.
pub(super) async fn undo(
    audit_id: Option<String>,
    job: Option<String>,
    completeness: CompletenessFlag,
    OrderFlag { allow_reorder }: OrderFlag,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let request = match job {
        Some(job) => PlanRequest::Job(JobRequest::new(
            JobAction::Restore {},
            Selection::Job(SelectedJob { job, allow_reorder }),
        )),
        None => PlanRequest::Action(Action::Restore(Restore {
            audit_id: audit_id.unwrap_or_default(),
            allow_reorder,
        })),
    };

    let client = connect_for_action(flags, None).await?;
    execute(&client, &request, completeness, flags).await
}

pub(super) async fn connect_for_action(
    flags: &ActionFlags,
    source_cluster: Option<&str>,
) -> Result<Client, Failure> {
    let client = Client::connect_with_source(&flags.connection, true, source_cluster).await?;
    client.wait_for_mirror().await?;
    Ok(client)
}

/// Reads a znode without its data. Fails if the console has no live data for the cluster.
pub(super) async fn read_live_node(client: &Client, path: &ZnodePath) -> Result<Node, Failure> {
    let request = NodeRequest {
        path: path.clone(),
        bytes: Some(0),
        at: None,
    };
    let body = client.read(&request).await;

    match client.take_source().await {
        Some(source) if !source.freshness.is_live() => Err(source.refusal()),
        _ => Ok(body?.node),
    }
}

pub(super) fn target_of(node: &Node) -> Target {
    Target {
        path: node.path.clone(),
        czxid: node.stat.czxid,
        version: node.stat.version,
        session: node.stat.owner(),
    }
}

/// Calls [`execute`] for a command that never leaves znodes out, and therefore has no
/// `--allow-incomplete` flag.
pub(super) async fn execute_action(
    client: &Client,
    action: Action,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let request = PlanRequest::Action(action);
    execute(client, &request, CompletenessFlag::default(), flags).await
}

/// Plans a change, lets the operator review and confirm it, executes it, and reports the result.
///
/// With `--json`, the answer of the API is printed before the result is judged. A script therefore
/// gets the JSON even if the command then fails, for example because a job is incomplete.
pub(super) async fn execute(
    client: &Client,
    request: &PlanRequest,
    completeness: CompletenessFlag,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    // Request the plan.
    let answer = match client.write(&CreatePlan { dry_run: false }, request).await {
        Ok(answer) => answer.value,
        Err(failure) => return report_refusal(failure, completeness, flags),
    };
    let body: OperationPlanBody = from_json(&answer)?;

    // Say how fresh the data behind the plan is. A dry run then prints the plan and ends.
    let source = Source::required(client.take_source().await)?;
    source.report(flags.json);
    if flags.dry_run {
        let output = if flags.json {
            source.json_line(answer)
        } else {
            describe(
                request,
                &body.plan,
                &client.cluster,
                flags.verbose,
                Stream::Output,
            )
        };
        return print(output).map(drop);
    }

    // Show the plan on the standard error, and prompt for the input that it requires.
    let description = describe(
        request,
        &body.plan,
        &client.cluster,
        flags.verbose,
        Stream::Error,
    );
    note_unwrapped(&description);
    let request = ask_for_input(&body, flags)?;

    // Execute the plan. A job would continue without this process, so Ctrl-C is caught before the
    // request that starts the job.
    let interrupt = body.plan.is_job().then(signals::interrupted);
    let command = ExecutePlan {
        id: body.plan.digest.clone(),
    };
    let answer = match client.write(&command, &request).await {
        Ok(answer) => answer.value,
        Err(failure) => return report_refusal(failure, completeness, flags),
    };
    let (execution, answer) = wait_for_end(client, answer, interrupt).await?;

    // Report the result.
    if flags.json {
        let source = client.take_source().await.unwrap_or(source);
        print(source.json_line(answer.clone()))?;
    }

    let summary = summarize(client, execution, answer, &body.plan, completeness).await?;
    if flags.json {
        return Ok(());
    }
    print_summary(summary, body.requirements.undo, flags)
}

/// Interprets the answer to an execution request. If the request has started a job, this follows
/// the job to its end.
///
/// `interrupt` is `Some` exactly if the plan is a job. The returned JSON is the finished operation
/// for a job, and otherwise the unchanged `answer`.
async fn wait_for_end(
    client: &Client,
    answer: Value,
    interrupt: Option<impl Future<Output = ()>>,
) -> Result<(Execution, Value), Failure> {
    if from_json::<ApprovalRequired>(&answer).is_ok() {
        return Ok((Execution::AwaitsApproval, answer));
    }
    let Some(interrupt) = interrupt else {
        return Ok((Execution::Action, answer));
    };

    let job = Box::new(from_json::<Operation>(&answer)?);
    let operation: &Operation = &job;
    let answer = jobs::follow(client, operation, interrupt).await?;
    Ok((Execution::Job(job), answer))
}

/// Decides whether the command has succeeded, and returns its summary if it has. `answer` is the
/// JSON from [`wait_for_end`].
async fn summarize(
    client: &Client,
    execution: Execution,
    answer: Value,
    plan: &OperationPlan,
    completeness: CompletenessFlag,
) -> Result<Summary, Failure> {
    match execution {
        Execution::AwaitsApproval => Err(Failure::runtime(
            "another person must approve this on the Approvals page; then repeat the command (needs_approval)",
        )),
        Execution::Action => {
            let result: ExecutionResult = from_json(&answer)?;
            let omissions = Omissions::of_plan(plan);
            let is_done = result.outcome == Outcome::Done;
            Ok(Summary {
                last_line: last_line_of_action(&result, plan, &omissions, completeness)?,
                undo_arguments: undo_arguments_of_action(plan, &result).filter(|_| is_done),
            })
        }
        Execution::Job(job) => Ok(Summary {
            last_line: jobs::report(client, &job, plan, &answer, completeness).await?,
            undo_arguments: Some(format!("undo --job {}", job.digest)),
        }),
    }
}

/// Prints the last line, followed by the command that undoes the change if the operator may run it.
fn print_summary(summary: Summary, can_undo: bool, flags: &ActionFlags) -> Result<(), Failure> {
    print(summary.last_line + "\n")?;

    if can_undo && let Some(arguments) = summary.undo_arguments {
        let connection = flags.connection.repeated();
        let hint = format!("To undo: zooscope {arguments}{connection}");
        note_unwrapped(&Tone::Muted.paint(one_line(&hint)));
    }
    Ok(())
}

/// Returns the arguments of the command that undoes a single action. A move to the dead letters is
/// undone by requeueing the dead letter.
fn undo_arguments_of_action(plan: &OperationPlan, result: &ExecutionResult) -> Option<String> {
    match plan.transaction().map(|work| &work.action) {
        Some(Action::DeadLetter(_)) => {
            let letter = quote_for_shell(result.created.as_ref()?.as_str());
            Some(format!("requeue {letter}"))
        }
        _ => Some(format!("undo {}", result.audit_id)),
    }
}

/// Returns a refusal as the failure of the command, unless it only says that there is nothing to
/// write. That case is reported as a success, so that a script can run twice.
fn report_refusal(
    failure: Failure,
    completeness: CompletenessFlag,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let different = match failure.fact.as_deref() {
        Some(&Reason::Tree(TreeRefusal::NothingToWrite { different, .. })) => different,
        _ if failure.refusal == Some(RefusalCode::SameData) => 0,
        _ => return Err(with_accepting_flag(failure)),
    };

    note!("{}", failure.message);

    // Znodes that differ but are not written still make the result incomplete.
    let omissions = Omissions {
        missing: different,
        ..Omissions::default()
    };
    let last_line = omissions.last_line(NOTHING_TO_WRITE, completeness)?;

    let output = match flags.json {
        true => json!({"operation": null}).to_string(),
        false => last_line,
    };
    print(output + "\n").map(drop)
}

/// Collects the reason, the ticket and the confirmation from the flags, and prompts for each one
/// that is required but missing.
fn ask_for_input(body: &OperationPlanBody, flags: &ActionFlags) -> Result<ExecuteRequest, Failure> {
    let reason = if body.requirements.reason {
        let advice = "--reason with the reason for this action";
        ask(&flags.reason, advice, "Reason")?
    } else {
        flags.reason.clone().unwrap_or_default()
    };

    let tickets = &body.requirements.tickets;
    let ticket = if tickets.is_empty() {
        flags.ticket.clone()
    } else {
        let example = tickets.join(" and ");
        let advice = format!("--ticket with a ticket like {example}");
        let prompt = format!("Ticket like {example}");
        Some(ask(&flags.ticket, &advice, &prompt)?)
    };

    let confirm = ask_for_confirmation(body, flags)?;

    Ok(ExecuteRequest {
        idempotency_key: random_id(),
        reason,
        ticket,
        confirm,
    })
}

/// Lets the operator confirm the plan. Returns the confirmation text, which is empty if the plan
/// needs none and none was given.
fn ask_for_confirmation(body: &OperationPlanBody, flags: &ActionFlags) -> Result<String, Failure> {
    let confirmation = &body.plan.confirm;
    let text = one_line(&confirmation.expected);
    if body.requirements.typed {
        let advice = format!("--confirm with the text {text}");
        return ask(&flags.confirm, &advice, &format!("Type {text} to confirm"));
    }

    // A script may pass `--confirm` even if the plan does not require it, to make sure of the
    // target or the number of items.
    if let Some(given) = &flags.confirm {
        return match confirmation.accepts(given) {
            true => Ok(given.clone()),
            false => Err(Failure::usage(format!(
                "nothing was changed; this plan needs --confirm with the text {text}"
            ))),
        };
    }

    // An operator who was asked for a reason has had the time to read the plan.
    let was_asked = body.requirements.reason && flags.reason.is_none();
    if flags.yes || was_asked || body.requirements.one_click {
        return Ok(String::new());
    }

    let answer = ask(
        &None,
        "--yes to execute this plan",
        "Execute this plan? [y/N]",
    )?;
    match answer.to_lowercase().as_str() {
        "y" | "yes" => Ok(String::new()),
        _ => Err(Failure::runtime(CANCELLED)),
    }
}

/// Returns the last line of the output for a single action. Fails if the action was refused, is
/// incomplete, or has an unknown outcome.
fn last_line_of_action(
    result: &ExecutionResult,
    plan: &OperationPlan,
    omissions: &Omissions,
    flag: CompletenessFlag,
) -> Result<String, Failure> {
    let audit_id = &result.audit_id;
    let action = plan.transaction().map(|work| &work.action);

    match (result.outcome, &result.refusal) {
        (Outcome::Done, _) if omissions.is_empty() => {
            let done = Tone::Good.paint("Done");
            Ok(match (action, &result.created) {
                // A script needs the number of a sequential znode.
                (Some(Action::Create(_)), Some(path)) => {
                    format!("{done}: created {}. Audit entry: {audit_id}", cell(path))
                }
                _ => format!("{done}. Audit entry: {audit_id}"),
            })
        }
        (Outcome::Done, _) => {
            // The transaction is atomic, so all of its changes were made. The filtered steps are
            // auxiliary and don't count as changes.
            let steps = plan.transaction().map_or(&[][..], |work| &work.steps);
            let count = steps
                .iter()
                .filter(|step| !matches!(step, Step::TryLock { .. } | Step::RaiseCounter { .. }))
                .count();

            let line = omissions.last_line(&format!("{count} of {count}"), flag);
            with_reference(line, &format!("Audit entry: {audit_id}"))
        }
        // The console compares long data only during the execution, so it may find out this late
        // that there is nothing to write.
        (Outcome::Refused, Some(refusal)) if refusal.code == RefusalCode::SameData => {
            omissions.last_line(NOTHING_TO_WRITE, flag)
        }
        (Outcome::Refused, Some(refusal)) => Err(Failure::runtime(format!(
            "{} ({})",
            cell(refusal.to_string()),
            cell(refusal.code)
        ))),
        _ => Err(Failure::runtime(format!(
            "the outcome is not known yet; see the audit entry {audit_id}"
        ))),
    }
}

/// Returns the value of a flag, or prompts for it if the flag is missing. Without a terminal, this
/// fails with `advice` on which flag to add.
fn ask(given: &Option<String>, advice: &str, prompt: &str) -> Result<String, Failure> {
    if let Some(given) = given {
        return Ok(given.clone());
    }
    let Some(mut terminal) = open_terminal() else {
        return Err(Failure::usage(format!("nothing was changed; add {advice}")));
    };

    eprint!("{prompt}: ");
    let mut line = String::new();
    match terminal.read_line(&mut line) {
        Ok(1..) => Ok(line.trim().to_owned()),
        _ => Err(Failure::runtime(CANCELLED)),
    }
}

/// Opens the input from which answers are read. If the standard input is a pipe, as for
/// `set PATH -`, this opens the terminal directly, so that an operator who sees the plan can still
/// answer.
fn open_terminal() -> Option<Box<dyn BufRead>> {
    if std::io::stdin().is_terminal() {
        return Some(Box::new(std::io::stdin().lock()));
    }
    if !std::io::stderr().is_terminal() {
        return None;
    }

    let terminal = File::open(TERMINAL_FILE).ok()?;
    Some(Box::new(BufReader::new(terminal)))
}
