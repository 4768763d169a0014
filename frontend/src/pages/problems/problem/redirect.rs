//! Redirects the URL of an open problem to the page of its lock or queue, if it is about exactly
//! one. All links to a problem pass through here.

use leptos::prelude::*;
use zooscope_protocol::FindingScope;

use crate::panels::problem::parts::{ProblemMemo, scope_page};
use crate::panels::problem::subject::sole_subject;
use crate::router::Router;
use crate::state::{use_view, views};

/// Redirects to the problem's lock or queue if possible. The returned memo holds the problem once
/// it is certain that no redirect follows. That is decided only once, so the page never changes
/// while the user is reading it.
pub(super) fn redirect_to_subject(problem: ProblemMemo) -> ProblemMemo {
    let router = expect_context::<Router>();
    let stays = RwSignal::new(false);

    let subject = Memo::new(move |_| match stays.get() {
        true => None,
        false => sole_subject(problem.read().as_ref()?).cloned(),
    });
    let lock = use_view(move || match subject.get()? {
        FindingScope::Lock(path) => Some(views::Lock { path }),
        _ => None,
    });
    let queue = use_view(move || match subject.get()? {
        FindingScope::Queue(path) => Some(views::Queue {
            path,
            start: 0,
            limit: 1,
        }),
        _ => None,
    });

    // This is `None` until the server has answered. A refusal counts as "does not exist".
    let subject_exists = move || {
        let is_refused = lock.refusal().or_else(|| queue.refusal()).is_some();
        lock.read(|detail| detail.lock.is_some())
            .or_else(|| queue.read(|detail| detail.queue.is_some()))
            .or_else(|| is_refused.then_some(false))
    };

    Effect::new(move || {
        if stays.get() || problem.read().is_none() {
            return;
        }

        match (subject.get(), subject_exists()) {
            (Some(subject), Some(true)) => {
                let (page, _) = scope_page(&subject);
                router.replace(untrack(|| router.link(page)));
            }
            (Some(_), None) => {}
            (Some(_), Some(false)) | (None, _) => stays.set(true),
        }
    });

    Memo::new(move |_| stays.get().then(|| problem.get())?)
}
