//! The frontend gets the code and the sentence of a refusal, so it does not compile the reasons.

use serde::{Deserialize, Serialize};

use super::RefusalCode;
use crate::access::redact::nothing_to_redact;
use crate::fact::{Fact, Wording};

/// An empty stand-in for the reason of a refusal. The real enum is compiled only with the feature
/// `facts`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reason {}

nothing_to_redact!(Reason);

impl Fact for Reason {
    type Code = RefusalCode;

    fn code(&self) -> RefusalCode {
        match *self {}
    }
}

impl Wording for Reason {
    fn sentence(&self) -> String {
        match *self {}
    }
}
