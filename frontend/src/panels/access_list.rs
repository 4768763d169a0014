//! The entries of an ACL, in words.

use leptos::prelude::*;
use zooscope_protocol::AclEntry;

use crate::text;

pub(crate) fn access_list(acl: &[AclEntry]) -> impl IntoView + use<> {
    let row = |entry: &AclEntry| {
        let raw = format!("{}:{}", entry.scheme, entry.id);
        view! {
            <dt class="mono" title=raw>{text::grantee(&entry.scheme, &entry.id)}</dt>
            <dd>{text::permissions(entry.permissions)}</dd>
        }
    };
    view! { <dl class="facts">{acl.iter().map(row).collect_view()}</dl> }
}
