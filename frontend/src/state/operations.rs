//! Requests for approval and jobs of all clusters, from the stream.

use leptos::prelude::*;
use zooscope_protocol::action::operation::{Operation, OperationState};

use crate::state::{Clock, CurrentUser, ViewHandle, use_view, views};

#[derive(Clone)]
pub(crate) struct StartedJob {
    pub(crate) cluster: String,
    pub(crate) id: String,
}

/// The requests for approval and the jobs of all clusters. All methods read signals.
#[derive(Clone, Copy)]
pub(crate) struct Operations {
    view: ViewHandle<Vec<Operation>>,
    /// All operations except expired requests, the newest first. It is `None` until the stream has
    /// sent them.
    pub(crate) all: Memo<Option<Vec<Operation>>>,
    user: CurrentUser,
}

impl Operations {
    pub(crate) fn follow(user: CurrentUser, clock: Clock) -> Self {
        let view = use_view(|| views::Operations { id: None });

        let all = Memo::new(move |_| {
            let mut all = view.read(Vec::<Operation>::clone)?;
            let now = clock.present();

            all.retain(|operation| !operation.is_request() || operation.expires > now);
            all.sort_by_key(|operation| std::cmp::Reverse(operation.requested_at));
            Some(all)
        });

        Self { view, all, user }
    }

    /// Returns why the server has refused to send the operations, if it has.
    pub(crate) fn refusal(self) -> Option<String> {
        self.view.refusal()
    }

    pub(crate) fn matching(self, matches: &dyn Fn(&Operation) -> bool) -> Vec<Operation> {
        let all = self.all.read();
        let all = all.iter().flatten();
        all.filter(|operation| matches(operation))
            .cloned()
            .collect()
    }

    pub(crate) fn get(self, id: &str) -> Option<Operation> {
        self.matching(&|operation| operation.id == id).pop()
    }

    pub(crate) fn is_own(self, operation: &Operation) -> bool {
        self.user
            .with(|session| session.subject == operation.requested_by_subject)
            .unwrap_or(false)
    }

    /// Whether a policy requires approvals, or requests of an earlier policy remain.
    pub(crate) fn has_approvals(self) -> bool {
        let all = self.all.read();
        let has_requests = all.iter().flatten().any(Operation::is_request);
        has_requests || self.user.with(|session| session.has_approval_rule) == Some(true)
    }

    /// Counts the requests that need the user's attention: other people's requests that the user
    /// may decide, and the user's own requests that were approved.
    pub(crate) fn pending_count(self) -> usize {
        let is_approver = self.user.with(|session| session.approver).unwrap_or(false);

        let pending = self.matching(&|operation| match operation.state {
            OperationState::Waiting => is_approver && !self.is_own(operation),
            OperationState::Approved => self.is_own(operation),
            _ => false,
        });
        pending.len()
    }
}
