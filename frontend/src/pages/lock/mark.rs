//! Marks a lock as a mutex or an election, if the console has no evidence or the wrong one.

use leptos::prelude::*;
use zooscope_protocol::lock::KindEvidence;
use zooscope_protocol::recipe::DeclaredKind;
use zooscope_protocol::{Lock, LockKind, Permission, ZnodePath};

use crate::components::{dynamic, guarded_button};
use crate::memo::memo;
use crate::router::kind_mark;
use crate::state::{ClusterState, Toasts};
use crate::{api, text};

#[derive(Clone, PartialEq)]
struct DetectedKind {
    path: ZnodePath,
    reason: &'static str,
    /// `None` without evidence.
    kind: Option<LockKind>,
}

/// Whether the button "Mark as election" names its lock, as it must in a deadlock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ElectionLabel {
    Plain,
    WithLockName,
}

/// The reason for the lock's kind, with a button for each kind that it may have instead.
pub(super) fn mark_buttons(lock: Memo<Option<Lock>>) -> impl IntoView {
    let detected = memo(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref()?;

        Some(DetectedKind {
            path: lock.path.clone(),
            reason: text::kind_reason(lock)?,
            kind: (lock.kind_evidence != KindEvidence::Missing).then_some(lock.kind),
        })
    });

    dynamic(move || {
        let DetectedKind { path, reason, kind } = detected.get()?;

        let election = (kind != Some(LockKind::Election))
            .then(|| election_button(&path, "Mark as election".to_owned()));
        let mutex = (kind != Some(LockKind::Mutex)).then(|| {
            let label = "Mark as mutex".to_owned();
            mark_button(&path, DeclaredKind::Mutex, label, "mark-mutex")
        });

        Some(view! { <p class="footnote kind-mark">{reason} {election} {mutex}</p> })
    })
}

/// One button for each lock of a problem that may be an election.
pub(crate) fn election_buttons(locks: &[ZnodePath], label: ElectionLabel) -> Vec<AnyView> {
    let button = |lock: &ZnodePath| {
        let label = match label {
            ElectionLabel::WithLockName => format!("Mark {} as election", lock.name()),
            ElectionLabel::Plain => "Mark as election".to_owned(),
        };
        election_button(lock, label)
    };
    locks.iter().filter_map(button).collect()
}

fn election_button(path: &ZnodePath, label: String) -> Option<AnyView> {
    mark_button(path, DeclaredKind::Election, label, "mark-election")
}

/// `None` if the path has a `*`, which a declaration cannot escape.
fn mark_button(
    path: &ZnodePath,
    kind: DeclaredKind,
    label: String,
    testid: &'static str,
) -> Option<AnyView> {
    if path.as_str().contains('*') {
        return None;
    }

    let cluster = expect_context::<ClusterState>();
    let toasts = expect_context::<Toasts>();
    let is_saving = RwSignal::new(false);
    let declaration = kind_mark(path, kind);

    let press = move || {
        let declaration = declaration.clone();
        toasts.run_exclusive(is_saving, async move {
            api::save_recipe(&declaration, None).await?;

            let name = &declaration.name;
            toasts.show_success(format!(
                "Saved declared.{name}. You can remove it under Settings."
            ));
            Ok(())
        });
    };

    let disabled_reason = move || cluster.action_disabled_reason("/", Permission::DeclareRecipe);
    Some(guarded_button(testid, label, disabled_reason, press))
}
