//! The state of the console itself: a freeze, and the end of a stream.

use super::Wording;
use crate::api::FreezeNotice;
use crate::stream::frame::CloseReason;

impl Wording for FreezeNotice {
    fn sentence(&self) -> String {
        let (Self::Frozen { by, reason } | Self::FrozenUnsaved { by, reason }) = self;
        let caveat = match self {
            Self::Frozen { .. } => "",
            Self::FrozenUnsaved { .. } => " (not saved to disk, so a restart may lift the freeze)",
        };

        format!("{} froze all actions: {}{caveat}", by.text(), reason.text())
    }
}

impl Wording for CloseReason {
    fn sentence(&self) -> String {
        match self {
            Self::ConsoleStopping => "the console is being stopped".into(),
            Self::SignedOut => "your session has ended; sign in again".into(),
            Self::EncodingFailed => "the console cannot encode a frame; see its log".into(),
            Self::TooManyPages => "you have too many pages of this console open; close one".into(),
            Self::TooManyBrowsers => "too many browsers are connected; close one".into(),
        }
    }
}
