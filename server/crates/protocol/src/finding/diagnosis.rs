//! What the findings about a queue say about its items and its cause.

use serde::{Deserialize, Serialize};

use super::definition::Tense;
use super::summary::Summary;
use crate::ZnodePath;
use crate::access::redact::{Reader, Redact};
use crate::fact::backlog_cause::BacklogCause;

/// The extent and the cause of a queue's problem. All items count towards them, so they are empty
/// for a reader from whom an item or a claim may be hidden.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueDiagnosis {
    /// The number of items that wait in a growing queue, or that keep coming back.
    pub items: Option<u32>,
    /// The main cause, if it is known.
    pub cause: Option<BacklogCause>,
    /// The number of consumers that would keep up, if it is known and the queue has fewer.
    pub enough_consumers: Option<u32>,
    /// The top znodes of the subtrees whose items and claims were counted.
    pub sources: Vec<ZnodePath>,
}

impl QueueDiagnosis {
    /// Returns a summary with the cause as its headline, and `detail` below it. If the cause is too
    /// long for that, it stands below the headline of `plain`. Without a cause, returns `plain`.
    pub(super) fn summary(&self, tense: Tense, plain: Summary, detail: String) -> Summary {
        let Some(mut cause) = self.cause.clone() else {
            return plain;
        };
        cause.part_mut().has_ended |= tense == Tense::Past;

        // Screens show a summary as plain text.
        let headline = cause.headline().replace('`', "\"");
        match headline.split(' ').count() <= Summary::MAX_HEADLINE_WORDS {
            true => Summary {
                headline: vec![headline.into()],
                detail: vec![detail.into()],
            },
            false => Summary {
                headline: plain.headline,
                detail: vec![format!("{headline}.").into()],
            },
        }
    }

    #[cfg(test)]
    pub(super) fn example(items: u32, cause: Option<BacklogCause>) -> Self {
        Self {
            items: Some(items),
            cause,
            enough_consumers: None,
            sources: vec![super::examples::znode("jobs")],
        }
    }
}

impl Redact for QueueDiagnosis {
    fn redact(&mut self, reader: &dyn Reader) {
        let is_visible = |top: &ZnodePath| reader.can_see(top) && reader.can_see_children(top);
        match self.sources.iter().all(is_visible) {
            true => self.cause.redact(reader),
            false => *self = Self::default(),
        }
    }
}
