//! The commands that change one znode: `create`, `set` and `rm`.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::operation::PlanRequest;
use zooscope_protocol::action::refusal::{Reason, ZnodeRefusal};
use zooscope_protocol::action::{Create, CreateMode, SetData};
use zooscope_protocol::text::duration::parse_duration;
use zooscope_protocol::{Action, Bytes, RefusalCode, ZnodePath};

use super::actions::{
    ActionFlags, connect_for_action, execute, execute_action, read_live_node, target_of,
};
use super::completeness::CompletenessFlag;
use super::item_jobs::SelectionFlags;
use super::typed_path::TypedPath;
use super::{Failure, one_line};

const STANDARD_INPUT: &str = "-";

#[derive(Debug, Args)]
pub(crate) struct CreateFlags {
    /// The path of the new znode.
    #[arg(value_parser = TypedPath::parse)]
    path: TypedPath,
    #[command(flatten)]
    data: DataFlags,
    #[command(flatten)]
    mode: ModeFlags,
    #[command(flatten)]
    action: ActionFlags,
}

#[derive(Debug, Args)]
#[command(mut_arg("data", |data| data.required_unless_present("file")))]
pub(crate) struct SetFlags {
    /// The path of the znode.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: ZnodePath,
    #[command(flatten)]
    data: DataFlags,
    /// Only write if the data still has this version, as `stat` prints it.
    #[arg(long, value_name = "VERSION")]
    if_version: Option<i32>,
    #[command(flatten)]
    action: ActionFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveFlags {
    /// The path of the znode, or with --where or --all of the queue.
    #[arg(value_parser = TypedPath::parse)]
    path: TypedPath,
    /// Also delete everything below it.
    #[arg(long, short, conflicts_with_all = ["filter", "all"])]
    recursive: bool,
    #[command(flatten)]
    selection: SelectionFlags,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    action: ActionFlags,
}

#[derive(Debug, Args)]
struct DataFlags {
    /// The data, or - to read it from the standard input.
    #[arg(allow_negative_numbers = true)]
    data: Option<OsString>,
    /// Read the data from this file, byte for byte.
    #[arg(long, conflicts_with = "data")]
    file: Option<PathBuf>,
    /// Accept an empty standard input. It is otherwise refused, because a command that fails
    /// earlier in a pipe prints nothing.
    #[arg(long)]
    allow_empty: bool,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
struct ModeFlags {
    /// Let ZooKeeper append a number to the name.
    #[arg(long)]
    sequential: bool,
    /// Let ZooKeeper delete the znode after its last child.
    #[arg(long)]
    container: bool,
    /// Let ZooKeeper delete the znode if it has no children and is unchanged for this long, such as
    /// 30m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Duration>,
}

pub(super) async fn create(flags: &CreateFlags) -> Result<(), Failure> {
    // To ZooKeeper, `/queue/` means a child whose name is only the number, not `/queue0000000001`.
    let TypedPath { path, has_slash } = &flags.path;
    if *has_slash && flags.mode.sequential {
        return Err(Failure::usage(format!(
            "--sequential needs a name after the last slash, as in `{}/item-`",
            one_line(path.as_str())
        )));
    }

    let action = Action::Create(Create {
        path: path.clone(),
        data: flags.data.read()?,
        mode: flags.mode.chosen(),
    });

    let client = connect_for_action(&flags.action, None).await?;
    execute_action(&client, action, &flags.action).await
}

pub(super) async fn set(flags: &SetFlags) -> Result<(), Failure> {
    let data = flags.data.read()?;
    let client = connect_for_action(&flags.action, None).await?;
    let node = read_live_node(&client, &flags.path).await?;

    // If the stat is unknown, skip this check and let the console's refusal name the real cause.
    if let Some(expected) = flags.if_version
        && node.stat.is_known()
        && node.stat.version != expected
    {
        return Err(Failure::runtime(format!(
            "nothing was changed; `{}` has version {}, not {expected} ({})",
            one_line(node.path.as_str()),
            node.stat.version,
            RefusalCode::Changed
        )));
    }

    // The target makes the console write only if this znode still has this version.
    let target = target_of(&node);
    let action = Action::SetData(SetData { target, data });
    execute_action(&client, action, &flags.action).await
}

pub(super) async fn remove(flags: &RemoveFlags) -> Result<(), Failure> {
    let path = &flags.path.path;
    if flags.recursive {
        flags.path.check_deletion(&flags.action)?;
    }

    let job = flags.selection.job(path, None, None)?;
    let client = connect_for_action(&flags.action, None).await?;
    if let Some(job) = job {
        let action = JobAction::Delete {};
        return job
            .run(&client, action, flags.completeness, &flags.action)
            .await;
    }

    let node = read_live_node(&client, path).await?;

    // A znode without children always uses `delete`, because only that action accepts a queue item
    // or a znode that the console cannot read.
    let action = match flags.recursive && node.stat.num_children > 0 {
        true => Action::DeleteTree(target_of(&node)),
        false => Action::Delete(target_of(&node)),
    };

    let request = PlanRequest::Action(action);
    let result = execute(&client, &request, flags.completeness, &flags.action).await;
    result.map_err(|failure| match failure.fact.as_deref() {
        Some(Reason::Znode(ZnodeRefusal::HasChildren { .. })) if !flags.recursive => {
            Failure::runtime(format!(
                "`{}` has children; add --recursive to delete them too ({})",
                one_line(node.path.as_str()),
                RefusalCode::NotEmpty
            ))
        }
        _ => failure,
    })
}

impl DataFlags {
    fn read(&self) -> Result<Bytes, Failure> {
        let file = match (&self.data, &self.file) {
            (Some(data), _) if data == STANDARD_INPUT => Path::new(STANDARD_INPUT),
            (Some(data), _) => return Ok(Bytes(data.as_encoded_bytes().to_vec())),
            (None, Some(file)) => file.as_path(),
            (None, None) => return Ok(Bytes::default()),
        };

        let is_standard_input = file.as_os_str() == STANDARD_INPUT;
        let (name, data) = match is_standard_input {
            true => ("the standard input".into(), read_limited(std::io::stdin())),
            false => (
                file.to_string_lossy(),
                File::open(file).and_then(read_limited),
            ),
        };
        let data = data.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;

        // A pipe can also have a path, such as `/dev/stdin` or the shell's `<(…)`.
        let is_pipe = is_standard_input || !file.is_file();
        if data.is_empty() && is_pipe && !self.allow_empty {
            return Err(Failure::usage(format!(
                "nothing was changed, because {name} is empty; to write empty data, add --allow-empty"
            )));
        }
        if data.len() > SetData::MAX_DATA {
            return Err(Failure::usage(format!(
                "{name} has more than {} bytes, which is the limit for a znode",
                SetData::MAX_DATA
            )));
        }
        Ok(Bytes(data))
    }
}

/// Reads the input up to one byte beyond the size limit. It stops there because a pipe may never
/// end.
fn read_limited(source: impl Read) -> std::io::Result<Vec<u8>> {
    let mut data = Vec::new();
    let limit = SetData::MAX_DATA as u64 + 1;

    source.take(limit).read_to_end(&mut data)?;
    Ok(data)
}

impl ModeFlags {
    fn chosen(&self) -> CreateMode {
        match self.ttl {
            Some(ttl) => CreateMode::Ttl(ttl.as_millis().try_into().unwrap_or(u64::MAX)),
            None if self.sequential => CreateMode::Sequential,
            None if self.container => CreateMode::Container,
            None => CreateMode::Persistent,
        }
    }
}
