use super::refusal::assert_refusals;
use crate::ZnodePath;
use crate::fact::Verbatim;
use crate::tree::export::OmissionReason;

#[test]
fn file_refusals() {
    use crate::action::refusal::FileDefect::*;
    use crate::action::refusal::FileRefusal::*;

    let defects = [
        UnknownFormat,
        DamagedGzip,
        Truncated,
        InvalidJson {
            column: 12,
            error: Verbatim::new("missing field `path`"),
        },
        WrongChecksum,
        TextAfterEnd,
        NoZnodes,
        TooManyZnodes { max: 2_000_000 },
        TextTooLarge { max_bytes: 1 << 31 },
        ZnodeTooLarge { max_bytes: 1 << 21 },
        PathOutsideTop,
        PathTooDeep { max: 256 },
        DuplicatePath,
        ParentMissing,
        ParentEphemeral,
        AmbiguousData,
        InvalidAcl,
        InvalidCounter,
        InvalidProperty,
        DeletesProperty,
        InvalidText,
        InvalidLineEnds,
    ];

    let mut examples = Vec::from(defects.map(|defect| InvalidFile { line: 7, defect }));
    examples.extend([
        UploadMemoryFull { line: 7 },
        UploadNotAllowed,
        NoSuchUpload,
        TooManyComparisons,
        OneSourceRequired,
        SourceEphemeral {
            path: Verbatim::new("/app/leader"),
        },
        ZnodeOutsideTarget,
        OneActionRequired,
        DownloadNeedsAdmin,
        NothingToDownload,
        ExportIncomplete {
            path: ZnodePath::parse("/shop/config").unwrap().into(),
            reason: OmissionReason::Unreadable,
            more: 2,
        },
    ]);
    assert_refusals("file_refusals", examples);
}
