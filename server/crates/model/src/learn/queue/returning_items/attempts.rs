//! Counts the claims on each item of a queue, for as long as the item is in the queue.

use imbl::OrdMap;
use zooscope_protocol::Zxid;

use crate::learn::queue::events::ItemEvent;

/// The number of departed items whose attempts a new znode can take over.
const MAX_DEPARTED: usize = 100;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Attempts {
    /// The czxid of the oldest item that the console has watched since it arrived.
    watched_from: Option<Zxid>,
    /// The attempts of the watched items that have any, by name. `None` stands for an item that
    /// came back as a new znode after an unknown number of attempts.
    counts: OrdMap<String, Option<u32>>,
    /// The czxid and the attempts of the watched items that left last, the oldest first.
    departed: imbl::Vector<(Zxid, u32)>,
}

impl Attempts {
    /// Returns how often consumers have taken an item, or `None` if that is not known.
    pub(crate) fn of(&self, name: &str, czxid: Zxid) -> Option<u32> {
        if czxid < self.watched_from? {
            return None;
        }
        self.counts.get(name).copied().unwrap_or(Some(0))
    }

    /// Counts the events of one change. If they may lack claims, all counts become unknown.
    pub(super) fn update(&mut self, events: &[ItemEvent], has_all_claims: bool) {
        if !has_all_claims {
            *self = Self::default();
            return;
        }

        for event in events {
            match event {
                ItemEvent::Left { item, .. } => {
                    if let Some(count) = self.of(item.path.name(), item.czxid) {
                        self.departed.push_back((item.czxid, count));
                    }
                    if self.departed.len() > MAX_DEPARTED {
                        self.departed.pop_front();
                    }
                    self.counts.remove(item.path.name());
                }
                ItemEvent::Arrived { item, replaces } => {
                    let from = self.watched_from.unwrap_or(item.czxid);
                    self.watched_from = Some(from.min(item.czxid));

                    if let Some(old) = replaces {
                        // The consumer has taken the old znode, even if its claim was too short to
                        // be read.
                        let departed = self.departed.iter().find(|(czxid, _)| czxid == old);
                        let count = departed.map(|&(_, count)| count.max(1));
                        self.counts.insert(item.path.name().to_owned(), count);
                    }
                }
                ItemEvent::Claimed { item, .. } => {
                    let name = item.path.name();
                    if let Some(count) = self.of(name, item.czxid) {
                        self.counts
                            .insert(name.to_owned(), Some(count.saturating_add(1)));
                    }
                }
                ItemEvent::Returned { .. } | ItemEvent::Unread { .. } => {}
            }
        }
    }
}
