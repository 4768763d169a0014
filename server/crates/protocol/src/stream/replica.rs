//! The client's side of the stream: keeps a copy of each subscribed view, and updates it from the
//! server's frames. The caller does the I/O.
//!
//! A delta is applied only if it starts at the revision of the previous frame. Otherwise the client
//! must subscribe again.

use std::collections::BTreeMap;

use crate::{ClientFrame, Content, RevisionId, ServerFrame, SubscriptionId, Timestamp, View};

/// The subscriptions of a client, with their contents.
#[derive(Debug, Default)]
pub struct Replica {
    subscriptions: BTreeMap<SubscriptionId, Subscription>,
    last_id: u32,
}

#[derive(Debug)]
struct Subscription {
    cluster: String,
    view: View,
    /// The past moment that the subscription shows, or `None` for the present.
    at: Option<Timestamp>,
    /// The client's copy of the view, with its revision. `None` until a snapshot arrives.
    current: Option<(RevisionId, Content)>,
}

/// The result of processing a frame.
#[derive(Debug, Clone, PartialEq)]
pub enum FrameOutcome {
    /// The content of a subscription has changed.
    Changed(SubscriptionId),
    /// A delta could not be applied, for example because a frame was missed. The caller must send
    /// the enclosed frame to subscribe again.
    Resubscribe(ClientFrame),
    /// The frame has no content: a greeting, a heartbeat, a refusal or a goodbye.
    Other(ServerFrame),
    /// The frame was about a subscription that has ended.
    Ignored,
}

impl Replica {
    /// Starts a subscription to the present, or to the past moment `at`, and returns its ID and the
    /// frame to send. Without a connection the caller can drop the frame, because
    /// [`Replica::subscribe_frames`] returns it again for the next connection.
    pub fn subscribe(
        &mut self,
        cluster: &str,
        view: View,
        at: Option<Timestamp>,
    ) -> (SubscriptionId, ClientFrame) {
        self.last_id += 1;
        let id = SubscriptionId(self.last_id);
        let subscription = Subscription {
            cluster: cluster.to_owned(),
            view,
            at,
            current: None,
        };
        let frame = subscription.subscribe_frame(id);
        self.subscriptions.insert(id, subscription);
        (id, frame)
    }

    /// Ends a subscription and returns the frame that tells the server. Later updates for `id` are
    /// ignored.
    pub fn unsubscribe(&mut self, id: SubscriptionId) -> ClientFrame {
        self.subscriptions.remove(&id);
        ClientFrame::Unsubscribe { id }
    }

    /// Returns the frames that renew all subscriptions on a new connection. The old contents stay
    /// available until the new ones arrive.
    pub fn subscribe_frames(&self) -> Vec<ClientFrame> {
        self.subscriptions
            .iter()
            .map(|(id, subscription)| subscription.subscribe_frame(*id))
            .collect()
    }

    /// Returns the content of a subscription, or `None` while it waits for a snapshot.
    pub fn content(&self, id: SubscriptionId) -> Option<&Content> {
        self.subscriptions
            .get(&id)?
            .current
            .as_ref()
            .map(|(_, content)| content)
    }

    /// Returns the cluster name and the view of a subscription.
    pub fn view(&self, id: SubscriptionId) -> Option<(&str, &View)> {
        self.subscriptions
            .get(&id)
            .map(|subscription| (subscription.cluster.as_str(), &subscription.view))
    }

    /// Returns the revision of a subscription's content, or `None` while it waits for a snapshot.
    pub fn revision(&self, id: SubscriptionId) -> Option<RevisionId> {
        self.subscriptions
            .get(&id)?
            .current
            .as_ref()
            .map(|(revision, _)| *revision)
    }

    /// Applies a snapshot or a delta. Any other frame is returned to the caller.
    pub fn receive(&mut self, frame: ServerFrame) -> FrameOutcome {
        match frame {
            ServerFrame::Snapshot {
                id,
                revision,
                content,
            } => match self.subscriptions.get_mut(&id) {
                Some(subscription) => {
                    subscription.current = Some((revision, content));
                    FrameOutcome::Changed(id)
                }
                None => FrameOutcome::Ignored,
            },
            ServerFrame::Delta {
                id,
                from,
                to,
                delta,
            } => match self.subscriptions.get_mut(&id) {
                Some(subscription) => subscription.apply(id, from, to, delta),
                None => FrameOutcome::Ignored,
            },
            other => FrameOutcome::Other(other),
        }
    }
}

impl Subscription {
    fn subscribe_frame(&self, id: SubscriptionId) -> ClientFrame {
        ClientFrame::Subscribe {
            id,
            cluster: self.cluster.clone(),
            view: self.view.clone(),
            at: self.at,
        }
    }

    /// Applies a delta if it starts at the current revision and fits the content.
    fn apply(
        &mut self,
        id: SubscriptionId,
        from: RevisionId,
        to: RevisionId,
        delta: crate::Delta,
    ) -> FrameOutcome {
        if let Some((revision, content)) = &mut self.current
            && *revision == from
            && content.apply(delta).is_ok()
        {
            *revision = to;
            return FrameOutcome::Changed(id);
        }

        // The copy can no longer follow the server, so drop it and ask for a new snapshot.
        self.current = None;
        FrameOutcome::Resubscribe(self.subscribe_frame(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Delta;
    use crate::stream::delta::RowChanges;
    use crate::stream::view::{LockList, SectionCounts};
    use crate::tree::lock::LockSort;

    fn list(total: u32) -> Content {
        Content::Locks(LockList {
            sort: LockSort::Path,
            total,
            ..LockList::default()
        })
    }

    fn delta(total: u32) -> Delta {
        Delta::Locks {
            total,
            rows: RowChanges::between(&[], &[]),
            families: RowChanges::between(&[], &[]),
            counts: SectionCounts::default(),
        }
    }

    #[test]
    fn missed_delta_resubscribes() {
        let mut replica = Replica::default();
        let view = View::Locks {
            query: String::new(),
            sort: LockSort::Path,
            limit: 10,
        };
        let (id, subscribe) = replica.subscribe("demo", view, None);
        let at = RevisionId;
        assert_eq!(
            replica.receive(ServerFrame::Snapshot {
                id,
                revision: at(4),
                content: list(1)
            }),
            FrameOutcome::Changed(id)
        );

        let next = ServerFrame::Delta {
            id,
            from: at(4),
            to: at(9),
            delta: delta(2),
        };
        assert_eq!(replica.receive(next), FrameOutcome::Changed(id));
        assert_eq!(replica.content(id), Some(&list(2)));

        let after_a_gap = ServerFrame::Delta {
            id,
            from: at(10),
            to: at(11),
            delta: delta(3),
        };
        assert_eq!(
            replica.receive(after_a_gap),
            FrameOutcome::Resubscribe(subscribe.clone())
        );
        assert_eq!(replica.content(id), None);
        assert_eq!(replica.subscribe_frames(), vec![subscribe]);

        replica.unsubscribe(id);
        let late = ServerFrame::Snapshot {
            id,
            revision: at(12),
            content: list(9),
        };
        assert_eq!(replica.receive(late), FrameOutcome::Ignored);
    }
}
