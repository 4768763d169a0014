//! Why an upload, a comparison or a download of saved znodes is refused.

use crate::action::refusal::{FileDefect, FileRefusal};
use crate::wording::Wording;

const MIB: u64 = 1024 * 1024;

impl Wording for FileRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::InvalidFile { line, defect } => {
                &format!("line {line} of the file: {}", defect.sentence())
            }
            Self::UploadMemoryFull { line } => &format!(
                "the memory for uploads is full at line {line} of the file; try again later, export a smaller subtree, or raise \
                 `limits.upload_mib`"
            ),
            Self::UploadNotAllowed => {
                "uploads need the role operator, or a rule that allows `create`"
            }
            Self::TooManyUploads => "too many uploads are running; try again in a moment",
            Self::NoSuchUpload => "you have no upload with this ID; upload the file again",
            Self::TooManyComparisons => "too many comparisons are running; try again in a moment",
            Self::OneSourceRequired => {
                "give either `upload`, or `source` and optionally `source_cluster`"
            }
            Self::SourceEphemeral { path } => &format!(
                "`{}` is ephemeral; only persistent znodes are compared and copied",
                path.text()
            ),
            Self::ZnodeOutsideTarget => "`znode` must be at or below `path`",
            Self::OneActionRequired => "give either `audit_id` or `job`",
            Self::DownloadNeedsAdmin => "only administrators can download saved znodes",
            Self::NothingToDownload => {
                "the audit log has no saved znodes for this action in this cluster"
            }
        };
        sentence.to_owned()
    }
}

impl Wording for FileDefect {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::UnknownFormat => "this is no export of Zooscope, ZooNavigator, zkui or zk-shell",
            Self::DamagedGzip => "the compressed data is damaged",
            Self::Truncated => "the file ends too early; export it again",
            Self::InvalidJson { column, error } => &format!("{} at column {column}", error.text()),
            Self::WrongChecksum => {
                "the checksum or the number of znodes is wrong, so the file was changed after the export"
            }
            Self::TextAfterEnd => "there is more text after the checksum",
            Self::NoZnodes => "the file has no znodes",
            Self::TooManyZnodes { max } => {
                &format!("a file may have at most {max} znodes; export smaller subtrees")
            }
            Self::TextTooLarge { max_bytes } => &format!(
                "a file may have at most {} MiB after decompression; export smaller subtrees",
                max_bytes / MIB
            ),
            Self::ZnodeTooLarge { max_bytes } => {
                &format!("one znode may take at most {} MiB", max_bytes / MIB)
            }
            Self::PathOutsideTop => "the path is outside the exported subtree",
            Self::PathTooDeep { max } => &format!("the path has more than {max} segments"),
            Self::DuplicatePath => "the path occurs twice",
            Self::ParentMissing => "the znode does not come after its parent",
            Self::ParentEphemeral => "the parent of the znode is ephemeral",
            Self::AmbiguousData => {
                "a znode needs exactly one of `text`, `base64`, `null` and `omitted`"
            }
            Self::InvalidAcl => {
                "the ACL is empty, or has an entry without a scheme or with unknown permissions"
            }
            Self::InvalidProperty => "a line of zkui must have the form `/PARENT=NAME=VALUE`",
            Self::DeletesProperty => {
                "the line deletes a znode, which an import does not do; remove the line"
            }
            Self::InvalidCounter => "`children_created` is higher than ZooKeeper can count",
        };
        sentence.to_owned()
    }
}
