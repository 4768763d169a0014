//! Shows the changes that a job makes to a tree, each with the data that the job will write. The
//! source may have different data by now.

use leptos::prelude::*;
use zooscope_protocol::action::job::{ChangeContent, PlannedChange, PlannedChanges, WriteKind};
use zooscope_protocol::api::request::{ChangeContentRequest, PlannedChangesRequest};

use crate::api;
use crate::components::{button, dynamic, loaded, znode_diff, znode_row};
use crate::state::use_fetch;

/// Identifies a job. It includes the cluster, because the job need not be in the cluster of the
/// page.
#[derive(Clone, PartialEq)]
struct JobKey {
    cluster: String,
    id: String,
}

pub(super) fn change_list(cluster: &str, id: &str) -> AnyView {
    let job = StoredValue::new(JobKey {
        cluster: cluster.to_owned(),
        id: id.to_owned(),
    });

    view! { <div class="comparison" data-testid="plan-changes">{pages_from(job, 0)}</div> }
        .into_any()
}

fn pages_from(job: StoredValue<JobKey>, after: u32) -> AnyView {
    let page = use_fetch(
        move || job.try_get_value(),
        move |JobKey { cluster, id }| async move {
            let request = PlannedChangesRequest {
                id,
                after: Some(after),
                limit: None,
            };
            api::read(&cluster, &request).await
        },
    );

    loaded(page, move |page: &PlannedChanges| {
        let rows = page.items.iter().map(|change| change_row(job, change));
        let rest = page.next.map(|next| {
            let is_shown = RwSignal::new(false);
            dynamic(move || match is_shown.get() {
                true => untrack(|| pages_from(job, next)),
                false => button("plan-more-changes", "Show more", move || is_shown.set(true)),
            })
        });

        view! { {rows.collect_view()} {rest} }.into_any()
    })
}

fn change_row(job: StoredValue<JobKey>, change: &PlannedChange) -> AnyView {
    let verb = match change.kind {
        WriteKind::Create => "create",
        WriteKind::SetData => "replace data",
        WriteKind::SetAcl => "replace ACL",
        WriteKind::Delete => "delete",
    };
    let label = match job.read_value().cluster == change.cluster {
        true => verb.to_owned(),
        false => format!("{verb} in {}", change.cluster),
    };

    let index = change.index;
    znode_row(&change.path, label, move || {
        let content = use_fetch(
            move || job.try_get_value(),
            move |JobKey { cluster, id }| async move {
                api::read(&cluster, &ChangeContentRequest { id, index }).await
            },
        );
        loaded(content, content_view)
    })
}

fn content_view(content: &ChangeContent) -> AnyView {
    let outdated = content.is_outdated.then(|| {
        view! {
            <p class="warn" data-testid="change-outdated">"This znode or its source has changed since the plan. The job will skip it."</p>
        }
    });

    let title = "Data (− now, + after the job)";
    let diff = znode_diff(content.before.as_ref(), content.after.as_ref(), title);
    view! { {outdated} {diff} }.into_any()
}
