//! Texts about comparisons, imports, copies and moves.

use zooscope_protocol::tree::compare::{ShownData, TreeSource, Upload};
use zooscope_protocol::tree::export::ExportSummary;

use crate::format::{format_size, visible_name};
use crate::text::many;

pub const COMPARE_BODY: &str =
    "Compare a subtree of any cluster, or an export, with a subtree of this cluster.";
pub const COMPARE_AGAIN: &str = "The form has changed. Press Compare to see its differences.";
pub const NOT_COMPARED: &str = "Ephemeral znodes, times and versions are not compared.";

pub fn tree_source(source: &TreeSource, file_name: Option<&str>) -> String {
    match source {
        TreeSource::Upload { .. } => {
            file_name.map_or_else(|| "Uploaded file".to_owned(), visible_name)
        }
        TreeSource::Subtree { cluster, path } => {
            let path = visible_name(path.as_str());
            match cluster {
                Some(cluster) => format!("{path} in {cluster}"),
                None => path,
            }
        }
    }
}

pub fn upload_summary(upload: &Upload) -> String {
    let znodes = many(upload.znodes, "znode", "znodes");
    let subtree = TreeSource::Subtree {
        cluster: upload.cluster.clone(),
        path: upload.path.clone(),
    };
    let source = tree_source(&subtree, None);

    match upload.has_acls {
        true => format!("{znodes} of {source}, with ACLs"),
        false => format!("{znodes} of {source}, without ACLs"),
    }
}

/// Formats the size of a value as `null`, `empty` or `1.5 kB`.
pub fn data_size(data: &ShownData) -> String {
    match (&data.bytes, data.size) {
        (None, _) => "null".to_owned(),
        (Some(_), 0) => "empty".to_owned(),
        (Some(_), size) => format_size(size.into()),
    }
}

pub const EXPORT_INCOMPLETE: &str = "This is not a complete backup.";
pub const UPLOAD_INCOMPLETE: &str = "This file is an incomplete export.";
pub const DOWNLOAD_INCOMPLETE: &str = "Download incomplete file";
pub const EXPORT_ABORTED: &str = "The export was aborted, and nothing was saved. Either a connection failed, or the file would lack \
    data or an ACL. Only administrators get the password hashes in ACLs.";

pub fn export_size(summary: &ExportSummary) -> String {
    let znodes = many(summary.znodes, "znode", "znodes");
    let size = format_size(summary.bytes);

    match summary.has_acls {
        true => format!("{znodes}, {size}, with their ACLs"),
        false => format!("{znodes}, {size}, without their ACLs"),
    }
}

pub fn incomplete_export_saved(name: &str) -> String {
    format!("`{name}` is not a complete backup. Its last line lists the omissions.")
}

/// Names the first files and folders that the upload of a folder has skipped.
pub fn skipped_files(names: &[String]) -> String {
    const MAX_NAMED: usize = 10;

    let named: Vec<_> = names
        .iter()
        .take(MAX_NAMED)
        .map(|name| visible_name(name))
        .collect();
    let named = named.join(", ");
    match names.len().saturating_sub(MAX_NAMED) {
        0 => format!("Skipped as hidden or backup files: {named}."),
        more => format!("Skipped as hidden or backup files: {named} and {more} more."),
    }
}
