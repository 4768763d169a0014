//! Why the model cannot make a plan.

use crate::action::refusal::PlanRefusal;
use crate::wording::Wording;

impl Wording for PlanRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::NotItem { path } => format!("`{}` is not an item of a known queue", path.text()),
        }
    }
}
