//! Explains why the data of a znode is not shown.

use leptos::prelude::*;
use zooscope_protocol::{Permission, ZnodePath};

use crate::components::{dynamic, footnote, prose};
use crate::state::Permissions;
use crate::text;

/// Explains why the data of a znode cannot be read. A masked znode is unreadable too, but its ACL
/// needs no repair.
pub(crate) fn unreadable_note(path: &ZnodePath) -> AnyView {
    let permissions = expect_context::<Permissions>();
    let path = path.clone();
    let mask_reason =
        Memo::new(move |_| permissions.disabled_reason(path.as_str(), Permission::Data));

    dynamic(move || mask_reason.get().map_or_else(acl_note, footnote)).into_any()
}

fn acl_note() -> AnyView {
    let fix = |sentence| view! { <li>{prose(sentence)}</li> };

    view! {
        <div class="acl-note" data-testid="unreadable">
            <p class="warn">{text::NOT_READABLE}</p>
            <details>
                <summary>"How to fix this"</summary>
                <ul>{text::NOT_READABLE_FIXES.map(fix).into_iter().collect_view()}</ul>
            </details>
        </div>
    }
    .into_any()
}
