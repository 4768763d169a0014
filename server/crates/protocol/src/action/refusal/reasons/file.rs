//! Why an export, an upload, a comparison or a download of saved znodes is refused.

use crate::fact::{FactPath, Verbatim, Wording, counted, fact};
use crate::tree::export::OmissionReason;

const MIB: u64 = 1024 * 1024;
const KNOWN_FORMATS: &str = "an export from Zooscope, ZooNavigator, zkui or zk-shell";

reasons! {
    #[code(FileRefusalKind)]
    /// Why an export, an upload, a comparison or a download of saved znodes is refused.
    pub enum FileRefusal {
        /// Lines are counted after decompression, from 1.
        #[refusal(BadBody, "line {line} of the file: {}", defect.sentence())]
        InvalidFile { line: u64, defect: FileDefect },

        #[refusal(
            TooLarge,
            "the upload memory limit was reached at line {line} of the file; try again later, export a smaller subtree, or raise \
             `limits.upload_mib` or the memory limit of the console"
        )]
        UploadMemoryFull { line: u64 },

        #[refusal(Forbidden, "to upload a file, you need the operator role")]
        UploadNotAllowed,

        #[refusal(NotFound, "this upload was not found; upload the file again")]
        NoSuchUpload,

        #[refusal(Busy, "too many comparisons are running; try again in a moment")]
        TooManyComparisons,

        #[refusal(BadRequest, "give either `upload`, or `source` and optionally `source_cluster`")]
        OneSourceRequired,

        /// `path` is the path as given in the request or the file.
        #[refusal(NotAllowed, "`{path}` is ephemeral; only persistent znodes can be compared or copied")]
        SourceEphemeral { path: Verbatim },

        #[refusal(BadRequest, "`znode` must be at or below `path`")]
        ZnodeOutsideTarget,

        #[refusal(BadRequest, "give either `audit_id` or `job`")]
        OneActionRequired,

        #[refusal(Forbidden, "only administrators can download saved znodes")]
        DownloadNeedsAdmin,

        #[refusal(NotFound, "the audit log has no saved znodes for this action in this cluster")]
        NothingToDownload,

        /// `path` is the first omitted znode, and `more` counts the others.
        #[refusal(Incomplete, export_incomplete(path, *reason, *more))]
        ExportIncomplete { path: FactPath, reason: OmissionReason, more: u64 },
    }
}

fn export_incomplete(path: &FactPath, reason: OmissionReason, more: u64) -> String {
    let others = match more {
        0 => String::new(),
        _ => format!(", with omissions at {}", counted(more, "more znode")),
    };

    format!(
        "the export would be incomplete: `{}` {}{others}; `allow_incomplete=true` exports the rest",
        path.text(),
        reason.predicate()
    )
}

fact!(
    /// The first error in an uploaded file.
    pub enum FileDefect {
        UnknownFormat,
        DamagedGzip,
        Truncated,
        /// `column` counts bytes, from 1.
        InvalidJson {
            column: u64,
            error: Verbatim,
        },
        WrongChecksum,
        TextAfterEnd,
        NoZnodes,
        TooManyZnodes {
            max: u64,
        },
        TextTooLarge {
            max_bytes: u64,
        },
        ZnodeTooLarge {
            max_bytes: u64,
        },
        PathOutsideTop,
        PathTooDeep {
            max: u64,
        },
        DuplicatePath,
        ParentMissing,
        ParentEphemeral,
        AmbiguousData,
        InvalidAcl,
        InvalidCounter,
        /// A line in a zkui file does not have the form `PARENT=NAME=VALUE`.
        InvalidProperty,
        /// A line in a zkui file deletes a znode.
        DeletesProperty,
        /// The line is neither UTF-8 nor UTF-16 with a byte order mark.
        InvalidText,
        /// The lines end with a carriage return alone.
        InvalidLineEnds,
    }
);

impl Wording for FileDefect {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::UnknownFormat => &format!("this is not {KNOWN_FORMATS}"),
            Self::InvalidText => "the text is not UTF-8; save the file as UTF-8",
            Self::InvalidLineEnds => "the lines end with CR alone; save the file with LF or CRLF",
            Self::DamagedGzip => "the compressed data is damaged",
            Self::Truncated => "the file is truncated; export it again",
            Self::InvalidJson { column, error } => &format!(
                "{} at column {column}; the file must be {KNOWN_FORMATS}",
                error.text()
            ),
            Self::WrongChecksum => {
                "the checksum or the number of znodes is wrong, so the file was changed after the export"
            }
            Self::TextAfterEnd => "there is more text after the checksum",
            Self::NoZnodes => "the file has no znodes",
            Self::TooManyZnodes { max } => {
                &format!("a file can contain at most {max} znodes; export smaller subtrees")
            }
            Self::TextTooLarge { max_bytes } => &format!(
                "a file can be at most {} MiB after decompression; export smaller subtrees",
                max_bytes / MIB
            ),
            Self::ZnodeTooLarge { max_bytes } => {
                &format!("a znode can be at most {} MiB", max_bytes / MIB)
            }
            Self::PathOutsideTop => "the path is outside the exported subtree",
            Self::PathTooDeep { max } => &format!("the path has more than {max} segments"),
            Self::DuplicatePath => "the path occurs twice",
            Self::ParentMissing => "the znode is listed without its parent, or before it",
            Self::ParentEphemeral => "the parent of the znode is ephemeral",
            Self::AmbiguousData => {
                "a znode needs exactly one of `text`, `base64`, `null` and `omitted`"
            }
            Self::InvalidAcl => {
                "the ACL is empty, or has an entry without a scheme or with unknown permissions"
            }
            Self::InvalidProperty => &format!(
                "a line of a zkui export must have the form `/PARENT=NAME=VALUE`; the file must be {KNOWN_FORMATS}"
            ),
            Self::DeletesProperty => {
                "the line deletes a znode, which imports do not support; remove the line"
            }
            Self::InvalidCounter => "`children_created` is higher than ZooKeeper can count",
        };
        sentence.to_owned()
    }
}
