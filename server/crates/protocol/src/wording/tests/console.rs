use super::assert_sentences;
use crate::api::FreezeNotice;
use crate::fact::Verbatim;
use crate::stream::frame::CloseReason;

#[test]
fn freeze_notices() {
    let by = || Verbatim::new("ann");
    let reason = || Verbatim::new("a migration");

    let examples = vec![
        FreezeNotice::Frozen {
            by: by(),
            reason: reason(),
        },
        FreezeNotice::FrozenUnsaved {
            by: by(),
            reason: reason(),
        },
    ];
    assert_sentences("freeze_notices", examples);
}

#[test]
fn close_reasons() {
    let examples = vec![
        CloseReason::ConsoleStopping,
        CloseReason::SignedOut,
        CloseReason::EncodingFailed,
        CloseReason::TooManyPages,
        CloseReason::TooManyBrowsers,
    ];
    assert_sentences("close_reasons", examples);
}
