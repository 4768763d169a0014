//! The types that the causes at locks and at queues share.

use serde::{Deserialize, Serialize};

use crate::ZnodePath;
use crate::access::redact::{Reader, Redact};
use crate::fact::fact;

fact!(
    /// The place of one cause in its explanation.
    #[derive(Copy, Default)]
    pub struct Part {
        /// The share of the rise of the load, in percent. `null` if the cause is not a part of a
        /// rise.
        pub percent: Option<u32>,
        /// Whether the cause belongs to a change that has ended, or to a requested time that is
        /// over.
        pub has_ended: bool,
    }
);

/// The name or the host that identifies a client across its sessions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientLabel {
    /// The name or the host. `null` if it comes from masked or hidden znodes.
    pub name: Option<String>,
    /// The top znodes of the subtrees from which the name was taken.
    sources: Vec<ZnodePath>,
}

/// The path of a lock, or the pattern of its family. `null` if it may be hidden from the reader.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InnerLock(pub Option<ZnodePath>);

/// Formats a factor, such as `2.5×` or `12×`.
pub fn format_factor(factor: f64) -> String {
    match factor {
        ..3.95 => format!("{}×", (factor * 10.0).round() / 10.0),
        _ => format!("{factor:.0}×"),
    }
}

#[cfg(test)]
impl Part {
    pub(crate) const EXAMPLES: [Self; 2] = [
        Self {
            percent: None,
            has_ended: false,
        },
        Self {
            percent: Some(85),
            has_ended: true,
        },
    ];
}

impl ClientLabel {
    pub fn new(name: &str, sources: Vec<ZnodePath>) -> Self {
        Self {
            name: Some(name.to_owned()),
            sources,
        }
    }
}

impl Redact for ClientLabel {
    fn redact(&mut self, reader: &dyn Reader) {
        if !self.sources.iter().all(|top| reader.can_see_all_data(top)) {
            self.name = None;
            self.sources.clear();
        }
    }
}

impl InnerLock {
    /// The root stands for a lock that the reader may not see.
    pub fn at(path: &ZnodePath) -> Self {
        Self(Some(path.clone()).filter(|path| !path.is_root()))
    }
}

impl Redact for InnerLock {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0.take_if(|path| !reader.can_see_locks(path));
    }
}
