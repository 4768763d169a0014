//! Why an upload, a comparison or a download of saved znodes is refused.

use crate::fact::{Verbatim, fact};

reasons!(
    #[code(FileRefusalKind)]
    /// Why an upload, a comparison or a download of saved znodes is refused.
    pub enum FileRefusal {
        /// Lines are counted after decompression, from 1.
        InvalidFile { line: u64, defect: FileDefect } => BadBody,
        UploadMemoryFull { line: u64 } => TooLarge,
        UploadNotAllowed => Forbidden,
        TooManyUploads => Busy,
        NoSuchUpload => NotFound,
        TooManyComparisons => Busy,
        OneSourceRequired => BadRequest,
        /// `path` is the one in the request or the file.
        SourceEphemeral { path: Verbatim } => NotAllowed,
        ZnodeOutsideTarget => BadRequest,
        OneActionRequired => BadRequest,
        DownloadNeedsAdmin => Forbidden,
        NothingToDownload => NotFound,
    }
);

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
        /// A line of zkui that is not `PARENT=NAME=VALUE`.
        InvalidProperty,
        /// A line of zkui that deletes a znode.
        DeletesProperty,
    }
);
