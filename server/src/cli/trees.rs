//! The commands for whole subtrees: `export`, `diff`, `import` and `copy`.

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use axum::body::Bytes;
use clap::Args;
use serde_json::json;
use zooscope_host::private;
use zooscope_protocol::action::operation::PlanRequest;
use zooscope_protocol::action::{AclSource, DifferentZnodes, SurplusZnodes, Transfer};
use zooscope_protocol::api::request::{CompareRequest, CompareZnodeRequest, ExportRequest};
use zooscope_protocol::tree::compare::{Comparison, DifferenceKind, TreeSource, Upload};
use zooscope_protocol::{Action, View, ZnodePath};

use super::actions::{ActionFlags, connect_for_action, execute};
use super::changes::znode_changes;
use super::client::{Client, ConnectionFlags, Observer, from_json};
use super::completeness::{CompletenessFlag, Omissions, OrderFlag};
use super::files::FilesFlags;
use super::folder::FolderFlag;
use super::moment::Moment;
use super::plans::{difference_line, summary};
use super::source::Source;
use super::terminal::{Stream, wrap};
use super::typed_path::TypedPath;
use super::{Failure, folder, one_line, print};
use crate::compare::MAX_DEFAULT_ACLS;
use crate::tree_file::{MAX_FILE_BYTES, TrailerReader};

/// The limit on znodes whose changed lines are shown, because each of them costs a request.
const MAX_DETAILED_ZNODES: u64 = 100;

#[derive(Debug, Args)]
pub(crate) struct ExportFlags {
    /// The top znode.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: ZnodePath,
    /// The file to write. Default: the standard output.
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Whether to include ACLs. Default: up to 10,000 znodes.
    #[arg(long, value_name = "BOOL")]
    acl: Option<bool>,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    files: FilesFlags,
    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Args)]
#[command(allow_missing_positional = true)]
pub(crate) struct DiffFlags {
    /// The top znode of the source. With --from, the default is the path of the target.
    #[arg(value_parser = ZnodePath::parse_typed, required_unless_present_any = ["file", "from"])]
    source: Option<ZnodePath>,
    /// The top znode of the target.
    #[arg(value_parser = ZnodePath::parse_typed)]
    target: ZnodePath,
    /// The cluster of the source. Default: that of the target.
    #[arg(long, value_name = "NAME", conflicts_with = "from")]
    source_cluster: Option<String>,
    /// Use this export or folder as the source.
    #[arg(long, conflicts_with_all = ["source", "source_cluster"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    folder: FolderFlag,
    /// Whether to compare ACLs. Default: up to 10,000 znodes.
    #[arg(long, value_name = "BOOL")]
    acl: Option<bool>,
    /// Print the JSON of the API on one line, with the additional key `freshness`.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    files: FilesFlags,
    /// Use this moment in the files as the target. 0s is their end.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true, requires = "from", conflicts_with = "file")]
    target_at: Option<Moment>,
    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ImportFlags {
    /// An export of Zooscope, ZooNavigator, zkui or zk-shell, or a folder of plain files.
    file: PathBuf,
    /// The new path of its top znode. Default: its path in the file, or the name of the folder
    /// below the root.
    #[arg(value_parser = TypedPath::parse)]
    target: Option<TypedPath>,
    #[command(flatten)]
    folder: FolderFlag,
    #[command(flatten)]
    transfer: TransferFlags,
}

#[derive(Debug, Args)]
pub(crate) struct CopyFlags {
    /// The top znode of the source.
    #[arg(value_parser = TypedPath::parse)]
    source: TypedPath,
    /// Its new path.
    #[arg(value_parser = TypedPath::parse)]
    target: TypedPath,
    /// The cluster of the source. Default: that of the target.
    #[arg(long, value_name = "NAME")]
    source_cluster: Option<String>,
    /// Delete the copied znodes at the source.
    #[arg(long = "move", conflicts_with = "delete_surplus")]
    is_move: bool,
    #[command(flatten)]
    transfer: TransferFlags,
}

#[derive(Debug, Args)]
struct TransferFlags {
    /// Replace znodes that are different in the target. By default they are left out.
    #[arg(long)]
    replace: bool,
    /// Delete znodes that exist only in the target.
    #[arg(long)]
    delete_surplus: bool,
    /// Give new znodes the ACL of their parent, and keep existing ACLs.
    #[arg(long)]
    inherit_acls: bool,
    /// Treat sequential znodes with the same name on both sides as one item, so that only one of
    /// them remains.
    #[arg(long)]
    merge_items: bool,
    #[command(flatten)]
    order: OrderFlag,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    action: ActionFlags,
}

pub(super) async fn export(flags: &ExportFlags) -> Result<(), Failure> {
    if flags.output.is_none() && std::io::stdout().is_terminal() {
        return Err(Failure::usage(
            "an export is compressed; add --output FILE, or redirect the output",
        ));
    }

    let client = connect(&flags.files, &flags.connection, None, &flags.path).await?;
    let mut trailer = TrailerReader::default();
    let (file, source) = read_export(&client, &flags.path, flags.acl, &mut |piece| {
        trailer.add(piece);
    })
    .await?;
    let trailer = trailer.finish().context("the export is damaged")?;

    match &flags.output {
        Some(path) => {
            save(path, &file).with_context(|| format!("cannot write {}", path.display()))?;
        }
        None => drop(super::print_bytes(file)?),
    }
    source.report(false);

    for path in &trailer.left_out.paths {
        note!(
            "  {}: its data or its ACL is masked, unreadable or unknown, and znodes below it may be missing",
            one_line(path.as_str())
        );
    }
    for path in &trailer.children_left_out.paths {
        note!(
            "  {}: the znodes below it are left out",
            one_line(path.as_str())
        );
    }

    if flags.acl.is_none() && trailer.znodes > MAX_DEFAULT_ACLS {
        note!("The file has no ACLs, because the subtree is large. --acl true includes them.");
    }

    let omissions = Omissions {
        missing: trailer.left_out.count,
        subtrees: trailer.children_left_out.count,
        ephemerals: trailer.ephemerals,
        ..Omissions::default()
    };

    // The count in the file's trailer also includes the unreadable and the ephemeral znodes.
    let saved = trailer
        .znodes
        .saturating_sub(omissions.missing + omissions.ephemerals);
    note!(
        "{}",
        omissions.last_line(&format!("{saved} saved"), flags.completeness)?
    );
    Ok(())
}

/// Opens the files if there are any, or else waits for the live cluster.
async fn connect(
    files: &FilesFlags,
    connection: &ConnectionFlags,
    source_cluster: Option<&str>,
    focus: &ZnodePath,
) -> Result<Client, Failure> {
    files.check_at_has_files()?;
    if files.from.is_empty() {
        return connect_live(connection, source_cluster, focus).await;
    }

    connection.check_no_server()?;
    Client::open_files(connection, files.load_known_tree(files.at.as_ref()).await?).await
}

async fn connect_live(
    connection: &ConnectionFlags,
    source_cluster: Option<&str>,
    focus: &ZnodePath,
) -> Result<Client, Failure> {
    let client = Client::connect_for(connection, false, source_cluster, focus).await?;
    client.wait_for_mirror().await?;
    Ok(client)
}

/// Downloads an export, even an incomplete one. Its last line says what it lacks.
async fn read_export(
    client: &Client,
    path: &ZnodePath,
    acl: Option<bool>,
    observe: Observer<'_>,
) -> Result<(Bytes, Source), Failure> {
    let request = ExportRequest {
        path: path.clone(),
        acl,
        at: None,
        zxid: None,
        allow_incomplete: Some(true),
    };

    let file = client.download(&request, observe).await;
    with_source(client, file).await
}

/// Writes an export to a file that only the user can read. If that fails, an earlier export stays
/// intact.
fn save(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    // In a shared folder, another user's link or pipe would decide where the data goes.
    if private::is_foreign(path) {
        return Err(std::io::Error::other(
            "it belongs to another user; choose another name",
        ));
    }

    // A device or a pipe is written directly, because renaming a temporary file would replace it.
    if path.metadata().is_ok_and(|file| !file.is_file()) {
        return std::fs::write(path, bytes);
    }

    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let folder = path.parent().unwrap_or(Path::new("."));
    let mut file = tempfile::Builder::new().make_in(folder, private::create_new)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// The two sides of a comparison.
struct Sides {
    target: Client,
    /// The ID of the uploaded source. It is set if the source is not a subtree in the target's
    /// console.
    upload: Option<String>,
    /// The description of the source's files, if the source is read from a data directory.
    source_files: Option<Source>,
}

async fn open_sides(flags: &DiffFlags) -> Result<Sides, Failure> {
    if !flags.files.from.is_empty() && flags.file.is_none() {
        return open_sides_from_files(flags).await;
    }

    let source_cluster = flags.source_cluster.as_deref();
    let source = flags.source.as_ref().unwrap_or(&flags.target);
    let mut ancestors = std::iter::successors(Some(flags.target.clone()), ZnodePath::parent);
    let common_top = ancestors
        .find(|top| source.is_within(top))
        .unwrap_or_else(ZnodePath::root);

    let target = connect(&flags.files, &flags.connection, source_cluster, &common_top).await?;
    let upload = match &flags.file {
        Some(file) => Some(upload(&target, file, flags.folder).await?.id),
        None => None,
    };

    Ok(Sides {
        target,
        upload,
        source_files: None,
    })
}

/// Exports the source from the files, and uploads it to the console of the target.
async fn open_sides_from_files(flags: &DiffFlags) -> Result<Sides, Failure> {
    let open = async |at: Option<&Moment>| {
        Client::open_files(&flags.connection, flags.files.load_known_tree(at).await?).await
    };

    let path = flags.source.as_ref().unwrap_or(&flags.target);
    let source = open(flags.files.at.as_ref()).await?;
    let (file, source_files) = read_export(&source, path, flags.acl, &mut |_| {}).await?;

    let target = match &flags.target_at {
        Some(at) => {
            flags.connection.check_no_server()?;
            open(Some(at)).await?
        }
        None => connect_live(&flags.connection, None, &flags.target).await?,
    };
    let upload: Upload = from_json(&target.upload(None, file.into()).await?)?;

    Ok(Sides {
        target,
        upload: Some(upload.id),
        source_files: Some(source_files),
    })
}

pub(super) async fn diff(flags: &DiffFlags) -> Result<(), Failure> {
    let Sides {
        target: client,
        upload,
        source_files,
    } = open_sides(flags).await?;

    let request = CompareRequest {
        path: flags.target.clone(),
        source: match upload {
            Some(_) => None,
            None => flags.source.clone(),
        },
        source_cluster: flags.source_cluster.clone(),
        upload,
        acl: flags.acl,
        after: None,
        limit: Some(View::MAX_ROWS),
    };
    let read = async {
        let comparison = read_comparison(&client, request.clone()).await?;
        let text = match flags.json {
            true => String::new(),
            false => describe_differences(&client, &request, &comparison).await?,
        };
        Ok::<_, Failure>((comparison, text))
    };
    let ((comparison, text), source) = with_source(&client, read.await).await?;

    if flags.json {
        let mut body = json!(comparison);
        if let Some(source_files) = &source_files {
            body["source_files"] = json!(source_files.files);
        }
        print(source.json_line(body))?;
    } else {
        print(text)?;
        note!("{}", summary(&comparison));
        explain_changed_lines(&comparison);
    }

    for side in source_files.iter().chain([&source]) {
        side.report(flags.json);
    }

    if comparison.items.is_empty() {
        return Ok(());
    }

    let counts = &comparison.counts;
    let missing = counts.only_in_source + counts.only_in_target;
    let message = match missing + counts.different + counts.lower_counter {
        0 => "some znodes could not be compared".to_owned(),
        1 => "1 znode differs".to_owned(),
        count => format!("{count} znodes differ"),
    };
    Err(Failure {
        exit_code: 3,
        ..Failure::runtime(message)
    })
}

/// Formats a line for each difference, followed by the changed lines of that znode.
async fn describe_differences(
    client: &Client,
    request: &CompareRequest,
    comparison: &Comparison,
) -> Result<String, Failure> {
    let mut text = String::new();
    let mut detailed = 0;

    for difference in &comparison.items {
        text += &(wrap(&difference_line(difference), Stream::Output.width()) + "\n");

        let is_changed = matches!(
            difference.kind,
            DifferenceKind::Data | DifferenceKind::Acl | DifferenceKind::DataAndAcl
        );
        if !is_changed || detailed == MAX_DETAILED_ZNODES {
            continue;
        }
        detailed += 1;

        let request = CompareZnodeRequest {
            path: request.path.clone(),
            source: request.source.clone(),
            source_cluster: request.source_cluster.clone(),
            upload: request.upload.clone(),
            znode: difference.path.clone(),
        };
        let compared = client.read(&request).await?;
        for line in znode_changes(&compared, difference.kind) {
            text += &format!("  {line}\n");
        }
    }

    Ok(text)
}

fn explain_changed_lines(comparison: &Comparison) {
    let different = comparison.counts.different;
    if different > 0 {
        note!("Lines with - are in the source, and lines with + in the target.");
    }
    if different > MAX_DETAILED_ZNODES {
        note!(
            "Changed lines are shown for the first {MAX_DETAILED_ZNODES} different znodes. For the others, compare a smaller subtree."
        );
    }
}

/// Reads all pages of a comparison, and merges them into one. The console repeats the comparison
/// for each page.
async fn read_comparison(
    client: &Client,
    mut request: CompareRequest,
) -> Result<Comparison, Failure> {
    let mut comparison = client.read(&request).await?;

    while comparison.next.is_some() {
        request.after = comparison.next;
        let page = client.read(&request).await?;

        if page.counts != comparison.counts {
            return Err(Failure::runtime(
                "the znodes changed while their differences were listed; try again, or compare a smaller subtree",
            ));
        }
        comparison.items.extend(page.items);
        comparison.next = page.next;
    }

    Ok(comparison)
}

/// Returns an answer together with its [`Source`], which says how fresh the data is. If the mirror
/// was not up to date, this fails with the mirror's status, which explains more than a refusal of
/// the request would.
async fn with_source<T>(
    client: &Client,
    answer: Result<T, Failure>,
) -> Result<(T, Source), Failure> {
    match client.take_source().await {
        Some(source) if !source.is_current() => Err(source.refusal()),
        source => Ok((answer?, Source::required(source)?)),
    }
}

pub(super) async fn import(flags: &ImportFlags) -> Result<(), Failure> {
    let target = flags.target.as_ref();
    let target = target.map(|it| flags.transfer.target(it)).transpose()?;

    let client = connect_for_action(&flags.transfer.action, None).await?;
    let Upload { id, path, .. } = upload(&client, &flags.file, flags.folder).await?;

    let from = TreeSource::Upload { upload: id };
    let transfer = flags.transfer.request(from, target.unwrap_or(path));
    let request = PlanRequest::Action(Action::Import(transfer));

    execute(
        &client,
        &request,
        flags.transfer.completeness,
        &flags.transfer.action,
    )
    .await
}

pub(super) async fn copy(flags: &CopyFlags) -> Result<(), Failure> {
    let target = flags.transfer.target(&flags.target)?;
    if flags.is_move {
        flags.source.check_deletion(&flags.transfer.action)?;
    }

    let source_cluster = flags.source_cluster.as_deref();
    let client = connect_for_action(&flags.transfer.action, source_cluster).await?;

    let from = TreeSource::Subtree {
        cluster: flags.source_cluster.clone(),
        path: flags.source.path.clone(),
    };
    let transfer = flags.transfer.request(from, target);
    let action = if flags.is_move {
        Action::Move(transfer)
    } else {
        Action::Copy(transfer)
    };

    execute(
        &client,
        &PlanRequest::Action(action),
        flags.transfer.completeness,
        &flags.transfer.action,
    )
    .await
}

/// Uploads a file or a folder, and says what it lacks.
async fn upload(client: &Client, path: &Path, flag: FolderFlag) -> Result<Upload, Failure> {
    let file = match path.is_dir() {
        true => folder::read(path, flag).map_err(|error| Failure::usage(format!("{error:#}")))?,
        false => read_file(path).await?,
    };
    let name = path.file_name().map(|name| name.display().to_string());
    let upload: Upload = from_json(&client.upload(name, file).await?)?;

    let omitted = &upload.omitted;
    if !omitted.is_empty() {
        note!("The file is an incomplete export:");
    }
    for znode in &omitted.first {
        note!(
            "  {} {}",
            one_line(znode.path.as_str()),
            znode.reason.predicate()
        );
    }
    if omitted.unnamed() > 0 {
        note!("  and {} more", omitted.unnamed());
    }
    Ok(upload)
}

async fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    let name = path.display();
    if path
        .metadata()
        .is_ok_and(|file| file.len() > MAX_FILE_BYTES)
    {
        return Err(Failure::usage(format!(
            "{name} has more than {MAX_FILE_BYTES} bytes; compress it with gzip, or export smaller subtrees"
        )));
    }

    let file = tokio::fs::read(path).await;
    file.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))
}

impl TransferFlags {
    fn target(&self, typed: &TypedPath) -> Result<ZnodePath, Failure> {
        if self.delete_surplus {
            typed.check_deletion(&self.action)?;
        }
        Ok(typed.path.clone())
    }

    fn request(&self, from: TreeSource, to: ZnodePath) -> Transfer {
        Transfer {
            from,
            to,
            different: if self.replace {
                DifferentZnodes::Replace
            } else {
                DifferentZnodes::Keep
            },
            surplus: if self.delete_surplus {
                SurplusZnodes::Delete
            } else {
                SurplusZnodes::Keep
            },
            acls: if self.inherit_acls {
                AclSource::Inherit
            } else {
                AclSource::Source
            },
            merge_items: self.merge_items,
            allow_reorder: self.order.allow_reorder,
        }
    }
}
