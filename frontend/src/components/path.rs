//! Renders the paths of znodes.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;

use crate::components::{CopyButton, error_state};
use crate::format::{format_number, split_name, split_path, visible_name};
use crate::lists::ancestors;
use crate::router::{Page, Router};

/// Renders a path. A long path is truncated in the middle.
pub(crate) fn path_text(path: &str) -> impl IntoView + use<> {
    let path = visible_name(path);
    let (head, tail, end) = split_path(&path);
    let head = head.to_owned();
    let tail = tail.to_owned();
    let end = end.to_owned();
    let end = (!end.is_empty()).then(|| view! { <span class="path-end">{end}</span> });

    view! {
        <span class="path" title=path>
            <span class="path-head">{head}</span>
            <span class="path-tail">{tail}</span>
            {end}
        </span>
    }
}

/// A path or a setting in running text. Lines break after `/`, `,`, `#` and `=` instead of inside a
/// name.
pub(crate) fn wrapping_code(path: &str) -> AnyView {
    let segment = |segment: &str| (segment.to_owned(), leptos::html::wbr());
    let segments = path.split_inclusive(['/', ',', '#', '=']).map(segment);
    segments.collect::<Vec<_>>().into_any()
}

/// Whether a path is too long to open. The console lists such a znode, but refuses requests that
/// name it.
pub(crate) fn is_too_long(path: &str) -> bool {
    path.len() > ZnodePath::MAX_OPEN_BYTES
}

pub(crate) fn too_long_state(path: &str) -> AnyView {
    let body = format!(
        "It has {} bytes, and the limit is {}. To delete this znode, delete the subtree of its parent.",
        format_number(path.len() as u64),
        format_number(ZnodePath::MAX_OPEN_BYTES as u64)
    );

    error_state("This path is too long to open", body)
}

/// Returns the last segment of a path. A long segment is truncated at its start.
pub(crate) fn path_suffix(path: &str) -> String {
    const MAX_CHARS: usize = 40;

    let name = path
        .rsplit('/')
        .next()
        .filter(|name| !name.is_empty())
        .unwrap_or(path);
    match name.char_indices().rev().nth(MAX_CHARS - 1) {
        Some((at, _)) if at > 0 => format!("…{}", &name[at..]),
        _ => name.to_owned(),
    }
}

pub(crate) fn name_text(name: &str) -> impl IntoView + use<> {
    let (head, tail) = split_name(name);
    let head = head.to_owned();
    let tail = tail.to_owned();

    view! {
        <span class="path name" title=name.to_owned()>
            <span class="path-head">{head}</span>
            <span class="path-tail">{tail}</span>
        </span>
    }
}

/// Breadcrumbs that link to the tree, and a copy button.
pub(crate) fn path_links(path: &str) -> AnyView {
    breadcrumbs(path, path == "/")
}

/// Like [`path_links`], but the first slash is a link to the root.
pub(crate) fn path_links_from_root(path: &str) -> AnyView {
    breadcrumbs(path, true)
}

fn breadcrumbs(path: &str, links_root: bool) -> AnyView {
    let router = expect_context::<Router>();
    let parents = ancestors(path);

    let link = move |ancestor: String, name: String| {
        let href = router.live_href(Page::Tree(Some(ancestor.clone())));
        view! { <a class="crumb" href=href title=format!("{ancestor} in the tree")>{name}</a> }
    };

    let mut parts = Vec::new();

    for ancestor in parents.into_iter().chain([path.to_owned()]) {
        let name = ancestor.rsplit('/').next().unwrap_or_default().to_owned();
        // Only the root has an empty name. Its link is the first slash, so the segment after that
        // link gets no slash of its own.
        if name.is_empty() {
            parts.extend(links_root.then(|| link(ancestor, "/".to_owned()).into_any()));
            continue;
        }

        let follows_root = links_root && parts.len() == 1;
        let slash = (!follows_root).then(|| view! { <span class="crumb-slash">"/"</span> });
        parts.push(view! { {slash} {link(ancestor, visible_name(&name))} }.into_any());
    }

    view! {
        <span class="crumbs mono">
            {parts} <CopyButton value=path.to_owned() what="path"/>
        </span>
    }
    .into_any()
}
