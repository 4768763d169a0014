//! Why the model cannot make a plan.

use crate::fact::FactPath;

reasons!(
    #[code(PlanRefusalKind)]
    /// Why the state of the cluster does not allow an action.
    pub enum PlanRefusal {
        NotItem { path: FactPath } => NotItem,
    }
);
