//! Texts about comparisons, imports, copies and moves.

use zooscope_protocol::tree::compare::{ShownData, TreeSource, Upload};

use crate::format::{format_size, visible_name};
use crate::text::many;

pub const COMPARE_BODY: &str =
    "Compare a subtree of any cluster, or an export, with a subtree of this cluster.";
pub const NOT_COMPARED: &str = "Ephemeral znodes, times and versions are not compared.";

pub fn tree_source(source: &TreeSource) -> String {
    match source {
        TreeSource::Upload { .. } => "Uploaded file".to_owned(),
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
    let source = tree_source(&TreeSource::Subtree {
        cluster: upload.cluster.clone(),
        path: upload.path.clone(),
    });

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

pub const EXPORT_LEFT_OUT: &str = "This is not a complete backup. A part of the subtree is left out, and the file only marks its place.";
