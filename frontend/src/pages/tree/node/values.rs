//! The earlier values of a znode, as changes from one to the next.

use std::collections::HashMap;

use leptos::prelude::*;
use zooscope_protocol::action::SetData;
use zooscope_protocol::api::ZnodeValue;
use zooscope_protocol::api::request::EarlierValuesRequest;
use zooscope_protocol::{Action, Node, RefusalCode, ZnodePath, Zxid};

use crate::api::{self, ApiError};
use crate::browser::is_toggled_open;
use crate::components::{
    RESTORE_VALUE, action_button, age, data_diff, dynamic, footnote, prose, section,
};
use crate::format::truncated_text;
use crate::pages::tree::node::FetchedNode;
use crate::router::Router;
use crate::state::{Load, expected_node, use_fetch};
use crate::text;

/// The most changes that are listed. More would slow down the page.
const MAX_CHANGES: usize = 50;
const SELECTED_ID: &str = "selected-change";

/// Whether the user has opened or closed each change, keyed by the `mzxid` of its new value. This
/// is kept outside the list, because each write to the znode renders the list again.
type OpenChanges = RwSignal<HashMap<Zxid, bool>>;

/// Renders the earlier values of a znode. For a deleted znode, they are shown only if the user has
/// come from an event. The URL parameter `change` holds the `previous_zxid` of that event.
pub(super) fn values_section(
    path: ZnodePath,
    fetched: FetchedNode,
    is_deleted: Signal<bool>,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let selected = Memo::new(move |_| router.query("change").parse::<Zxid>().ok());

    let key = move || {
        let exists = fetched.value(|_| ()).is_some();
        let is_needed = exists || (is_deleted.get() && selected.get().is_some());
        is_needed.then(|| (router.cluster(), path.clone(), exists))
    };

    let version = Memo::new(move |_| fetched.value(|node| node.stat.mzxid));
    let values = use_fetch(key, move |(cluster, path, _)| {
        // Reading `version` here loads the values again after each write to the znode.
        version.with(|_| ());
        let request = EarlierValuesRequest { path, at: None };
        async move { api::read(&cluster, &request).await }
    });
    let is_pending = move || values.with(|load| matches!(load, Load::Pending));

    let open = OpenChanges::default();
    Effect::new(move || {
        selected.with(|_| ());
        open.write().clear();
    });

    // The page scrolls to the selected change only once, although the changes are rendered again
    // when the znode changes. The effect returns the change that it has scrolled to, and gets it
    // back as `shown` in its next run.
    Effect::new(move |shown: Option<Option<Zxid>>| {
        let selected = selected.get();
        if selected.is_none() || is_pending() {
            return None;
        }

        if selected != shown.flatten() {
            request_animation_frame(|| {
                if let Some(change) = document().get_element_by_id(SELECTED_ID) {
                    change.scroll_into_view();
                }
            });
        }

        selected
    });

    let content = move || {
        let node = match fetched.value(Node::clone) {
            Some(node) if !is_deleted.get() => Some(node),
            _ => None,
        };
        let selected = selected.get();
        if node.is_none() && selected.is_none() {
            return None;
        }

        values.with(|load| match load {
            Load::Pending => None,
            Load::Failed(error) => {
                Some(change_list(node.as_ref(), &[], Some(error), selected, open))
            }
            Load::Ready(earlier) => Some(change_list(node.as_ref(), earlier, None, selected, open)),
        })
    };

    dynamic(content)
}

/// A value with the one that replaced it.
#[derive(Clone, Copy)]
struct Change<'a> {
    before: &'a ZnodeValue,
    after: &'a ZnodeValue,
}

impl Change<'_> {
    /// Whether this change is the first one after `previous_zxid`, the last transaction that the
    /// console knew before the selected event.
    fn is_selected(self, previous_zxid: Option<Zxid>) -> bool {
        previous_zxid.is_some_and(|zxid| (self.before.mzxid..self.after.mzxid).contains(&zxid))
    }
}

/// Renders the changes from one value to the next. `earlier` is sorted newest first.
fn change_list(
    node: Option<&Node>,
    earlier: &[ZnodeValue],
    error: Option<&ApiError>,
    selected: Option<Zxid>,
    open: OpenChanges,
) -> AnyView {
    let current = node.filter(|node| node.stat.is_known()).map(current_value);
    let values = current.iter().chain(earlier);
    let pairs = values.clone().zip(values.skip(1));
    let changes: Vec<Change<'_>> = pairs
        .map(|(after, before)| Change { before, after })
        .collect();

    let is_missing =
        selected.is_some() && !changes.iter().any(|change| change.is_selected(selected));
    if changes.is_empty() && !is_missing {
        let note = error.map_or_else(|| text::NO_EARLIER_VALUES.to_owned(), ApiError::message);
        return view! { <p class="quiet footnote" data-testid="no-earlier-values">{prose(&note)}</p> }.into_any();
    }

    let missing = is_missing.then(|| match error {
        Some(error) if error.code() != Some(RefusalCode::NoNode) => error.message(),
        _ => text::CHANGE_NOT_KEPT.to_owned(),
    });

    let mut folds = Vec::new();
    for (index, &change) in changes.iter().enumerate() {
        let is_selected = change.is_selected(selected);
        if index < MAX_CHANGES || is_selected {
            folds.push(change_fold(node, change, is_selected, open));
        }
    }

    let has_more = changes.len() > MAX_CHANGES;
    let content = view! {
        {missing.map(|note| view! { <p class="footnote" role="status" data-testid="change-missing">{prose(&note)}</p> })}
        {folds}
        {has_more.then(|| footnote("Older changes are not shown."))}
    };

    view! { <div data-testid="earlier-values">{section("Changes", (), content)}</div> }.into_any()
}

fn current_value(node: &Node) -> ZnodeValue {
    ZnodeValue {
        version: node.stat.version,
        mzxid: node.stat.mzxid,
        modified: node.stat.mtime,
        data: node.data.clone(),
        complete: !node.truncated,
    }
}

/// Renders one change as a fold. A deleted znode gets no restore button, because its values cannot
/// be restored.
fn change_fold(
    node: Option<&Node>,
    change: Change<'_>,
    is_selected: bool,
    open: OpenChanges,
) -> AnyView {
    let Change { before, after } = change;
    let missed = text::missed_versions(before.version, after.version);
    let version = after.version;
    let modified = after.modified;
    let restore = node.map(|node| restore_button(node, before));
    let incomplete = (!before.complete || !after.complete).then_some(text::INCOMPLETE_VALUE);

    let zxid = after.mzxid;
    let is_open = Memo::new(move |_| open.read().get(&zxid).copied().unwrap_or(is_selected));
    let remember = move |event: web_sys::Event| {
        // The `toggle` event also fires when the page sets `open` itself.
        let is_open_now = is_toggled_open(&event);
        if is_open.try_get_untracked() == Some(!is_open_now) {
            open.write().insert(zxid, is_open_now);
        }
    };

    let [before, after] = comparable_data(before, after);
    let difference = move || is_open.get().then(|| data_diff(&before, &after));

    view! {
        <details
            class="fold"
            id=is_selected.then_some(SELECTED_ID)
            prop:open=move || is_open.get()
            on:toggle=remember
        >
            <summary>{format!("Version {version}")} ", " <span class="quiet">{age(modified)} " ago"</span></summary>
            {dynamic(difference)}
            {incomplete.map(footnote)}
            {missed.map(footnote)}
            {restore}
        </details>
    }
    .into_any()
}

/// Truncates both values to the same length if one is incomplete.
fn comparable_data(before: &ZnodeValue, after: &ZnodeValue) -> [Vec<u8>; 2] {
    let incomplete = [before, after].into_iter().filter(|value| !value.complete);
    let known = incomplete.map(|value| value.data.0.len()).min();

    [before, after].map(|value| {
        let data = &value.data.0;
        let Some(known) = known else {
            return data.clone();
        };
        let data = &data[..data.len().min(known)];
        truncated_text(data).map_or(data, str::as_bytes).to_vec()
    })
}

/// Renders the button that writes an earlier value again, as a new version.
fn restore_button(node: &Node, value: &ZnodeValue) -> impl IntoView + use<> {
    let seen = expected_node(node);
    let path = node.path.clone();
    let data = value.data.clone();
    let complete = value.complete;
    let znode = move || Some(path.clone());
    let disabled_reason = move || (!complete).then(|| text::INCOMPLETE_VALUE.to_owned());

    action_button(
        RESTORE_VALUE,
        znode.clone(),
        znode,
        disabled_reason,
        move |reviews| {
            let action = Action::SetData(SetData {
                target: seen.target(),
                data: data.clone(),
            });
            reviews.start(seen.path.clone(), action, Some(seen.clone()));
        },
    )
}
