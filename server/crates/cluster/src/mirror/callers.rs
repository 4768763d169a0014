//! Carries requests from the callers of a mirror to the driver of its session.

use tokio::sync::{mpsc, oneshot};
use zooscope_protocol::ZnodePath;

use super::tracker::Goal;
use crate::zookeeper::Error;

const MAX_WAITING_CALLS: usize = 1_024;

#[derive(Debug)]
pub(super) struct Callers(mpsc::Sender<Call>);

#[derive(Debug)]
pub(super) enum Call {
    Suspect(Vec<ZnodePath>),
    Refresh(Goal, oneshot::Sender<()>),
}

impl Callers {
    pub(super) fn channel() -> (Self, mpsc::Receiver<Call>) {
        let (sender, receiver) = mpsc::channel(MAX_WAITING_CALLS);
        (Self(sender), receiver)
    }

    /// Asks the mirror to read these znodes again. If the queue is full, the request is dropped,
    /// and the background search finds the changes later.
    pub(super) fn suspect(&self, paths: Vec<ZnodePath>) {
        self.0.try_send(Call::Suspect(paths)).ok();
    }

    /// Waits until the mirror has brought a part of the tree up to date. Fails if the mirror's
    /// session ends first.
    pub(super) async fn refresh(&self, goal: Goal) -> Result<(), Error> {
        let (sender, reached) = oneshot::channel();
        self.0.send(Call::Refresh(goal, sender)).await.ok();
        reached.await.map_err(|_| Error::ConnectionLost)
    }
}
