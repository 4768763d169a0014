//! Shared state of the queue page.

use std::collections::BTreeMap;

use leptos::prelude::*;
use zooscope_protocol::action::{Due, ItemState, RequeuePlace};
use zooscope_protocol::stream::view::QueueDetail;
use zooscope_protocol::{
    Action, Confidence, FindingCode, Item, Permission, Queue, QueueKind, Target, ZnodePath,
};

use crate::components::protection_reason;
use crate::format::ZnodeData;
use crate::pages::queues::queue::search::ItemSearch;
use crate::panels::queue_timeline::SampledQueue;
use crate::state::{ClusterState, expected_item};
use crate::text;

#[derive(Clone, Copy)]
pub(crate) struct QueueContext {
    pub(crate) sampled: SampledQueue,
    pub(crate) queue: Memo<Option<Queue>>,
    pub(crate) path: StoredValue<ZnodePath>,
    pub(crate) disabled_reason: Memo<Option<String>>,
    pub(crate) menu_item: RwSignal<Option<String>>,
    pub(crate) put_dialog_open: RwSignal<bool>,
    pub(crate) selection: ItemSelection,
    pub(crate) search: ItemSearch,
    cluster: ClusterState,
}

impl QueueContext {
    /// `is_listed` says whether the tab with the items of this queue is open. With an `origin`, the
    /// list and its actions have only the dead letters of that queue.
    pub(crate) fn new(
        sampled: SampledQueue,
        is_listed: Memo<bool>,
        origin: Signal<Option<ZnodePath>>,
    ) -> Self {
        let SampledQueue { queue, path, .. } = sampled;
        let disabled_reason = Memo::new(move |_| match queue.read().as_ref() {
            None => Some("No queue at this path".to_owned()),
            Some(queue) => protection_reason(queue.protection.as_deref()).or_else(|| {
                (queue.confidence == Confidence::Likely).then(|| text::UNCERTAIN_RECIPE.to_owned())
            }),
        });

        // A selection belongs to the filter under which it was made.
        let search = ItemSearch::follow(sampled, is_listed, origin);
        let selection = ItemSelection::default();
        Effect::new(move || {
            search.filter.with(|_| ());
            selection.clear();
        });

        Self {
            sampled,
            queue,
            path,
            disabled_reason,
            menu_item: RwSignal::new(None),
            put_dialog_open: RwSignal::new(false),
            selection,
            search,
            cluster: expect_context(),
        }
    }

    pub(crate) fn item(self, name: &str) -> Option<Item> {
        let find = |items: &[Item]| items.iter().find(|item| item.name == name).cloned();
        self.sampled
            .inspect(|detail| find(&detail.items))?
            .or_else(|| self.sampled.claim(name)?.item)
            .or_else(|| self.search.found(|found| find(&found.page.items))?)
    }

    /// Whether the item `name` is a poison item, which keeps coming back because its consumers fail
    /// on it. Without a name, whether the queue has any poison item. Reactive.
    pub(crate) fn is_returning(self, name: Option<&str>) -> bool {
        self.queue.with(|queue| {
            let findings = queue.iter().flat_map(|queue| &queue.findings);
            let mut members = findings
                .filter(|finding| finding.code() == FindingCode::PoisonLoop)
                .flat_map(|finding| &finding.members);
            members.any(|member| name.is_none_or(|name| member.name() == name))
        })
    }

    /// Returns the item as the action buttons should see it. Actions on a poison item stay enabled
    /// while it is taken or requeued, because the server follows it to its new znode.
    pub(crate) fn actionable_item(self, item: Memo<Option<Item>>) -> Memo<Option<Item>> {
        Memo::new(move |before: Option<&Option<Item>>| match item.get() {
            Some(item) if self.is_returning(Some(&item.name)) => Some(Item {
                taken_by: None,
                ..item
            }),
            Some(item) => Some(item),
            None => match before {
                Some(Some(item)) if self.is_returning(None) => Some(item.clone()),
                _ => None,
            },
        })
    }

    /// Returns whether an item is waiting, taken or dead. `item` must come from
    /// [`Self::actionable_item`].
    pub(crate) fn item_state(self, item: Memo<Option<Item>>) -> Memo<ItemState> {
        Memo::new(
            move |_| match item.read().as_ref().and_then(|item| item.taken_by) {
                _ if self.is_dead_letter_queue() => ItemState::Dead,
                Some(_) => ItemState::Taken { force: false },
                None => ItemState::Waiting,
            },
        )
    }

    /// Returns the initial action of the Requeue dialog.
    pub(crate) fn requeue(self, state: ItemState, target: Target) -> Option<Action> {
        let place = match state {
            ItemState::Waiting if untrack(|| self.supports_delays()) => RequeuePlace::Due(Due::Now),
            _ => state.default_place(),
        };
        state.requeue(target, place)
    }

    /// Reads the rows of the list: the matching items, or without a filter the first items. Returns
    /// `None` until they have arrived. Reactive.
    pub(crate) fn listed<T>(self, read: impl FnOnce(&[Item]) -> T) -> Option<T> {
        if self.search.is_filtered() {
            self.search.found(|found| read(&found.page.items))
        } else {
            self.sampled.inspect(|detail| read(&detail.items))
        }
    }

    /// Reactive.
    pub(crate) fn depth(self) -> u32 {
        self.queue.read().as_ref().map_or(0, |queue| queue.depth)
    }

    pub(crate) fn is_dead_letter_queue(self) -> bool {
        self.queue
            .read()
            .as_ref()
            .is_some_and(|queue| queue.kind == QueueKind::DeadLetter)
    }

    pub(crate) fn supports_priorities(self) -> bool {
        let by_kind = |queue: &Queue| {
            queue.kind == QueueKind::Priority || queue.recipe.to_string().contains("kazoo")
        };
        let by_items =
            |detail: &QueueDetail| detail.items.iter().any(|item| item.priority.is_some());
        self.queue.read().as_ref().is_some_and(by_kind)
            || self.sampled.inspect(by_items) == Some(true)
    }

    pub(crate) fn supports_delays(self) -> bool {
        self.queue
            .read()
            .as_ref()
            .is_some_and(|queue| queue.kind == QueueKind::Delay)
    }

    pub(crate) fn action_disabled_reason(self, permission: Permission) -> Option<String> {
        let common_reason = self
            .cluster
            .action_disabled_reason(self.path.read_value().as_str(), permission);
        common_reason.or_else(|| self.disabled_reason.get())
    }
}

/// The button or menu entry of an action on items.
#[derive(Clone, Copy)]
pub(crate) struct ItemControl {
    pub(crate) label: &'static str,
    pub(crate) testid: &'static str,
    pub(crate) permission: Permission,
}

/// What a click on a checkbox selects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SelectionMode {
    Item,
    /// The click selects all items between the last selected item and this one.
    Range,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ItemSelection {
    selected: RwSignal<BTreeMap<String, Target>>,
    /// Whether all items of the queue are selected. Then `selected` is empty.
    all: RwSignal<bool>,
    /// The start of a range selection.
    anchor: StoredValue<Option<String>>,
}

impl ItemSelection {
    pub(crate) fn is_selected(self, name: &str) -> bool {
        self.all.get() || self.selected.read().contains_key(name)
    }

    pub(crate) fn count(self) -> usize {
        self.selected.with(BTreeMap::len)
    }

    pub(crate) fn targets(self) -> Vec<Target> {
        self.selected.read_untracked().values().cloned().collect()
    }

    pub(crate) fn is_all_selected(self) -> bool {
        self.all.get()
    }

    pub(crate) fn select_all(self) {
        self.clear();
        self.all.set(true);
    }

    pub(crate) fn clear(self) {
        self.all.set(false);
        self.selected.update(BTreeMap::clear);
        self.anchor.set_value(None);
    }

    /// Handles a click on the checkbox of the item `name`. `order` holds the listed items, in which
    /// a range runs from the previous click to this one. If all items were selected, the click only
    /// ends that selection.
    pub(crate) fn toggle(self, name: &str, mode: SelectionMode, order: &[Item]) {
        if self.all.get_untracked() {
            return self.all.set(false);
        }

        let position = |wanted: &str| order.iter().position(|item| item.name == wanted);
        let from = self
            .anchor
            .with_value(|anchor| anchor.as_deref().and_then(position));
        let Some(to) = position(name) else {
            self.selected.update(|selected| drop(selected.remove(name)));
            return;
        };

        self.anchor.set_value(Some(name.to_owned()));
        self.selected.update(|selected| match from {
            Some(from) if mode == SelectionMode::Range => {
                for item in &order[from.min(to)..=from.max(to)] {
                    selected.insert(item.name.clone(), expected_item(item).target());
                }
            }
            _ => {
                if selected.remove(name).is_none() {
                    selected.insert(name.to_owned(), expected_item(&order[to]).target());
                }
            }
        });
    }

    pub(crate) fn toggle_all(self, order: &[Item]) {
        if self.all.get_untracked() {
            return self.all.set(false);
        }

        self.selected.update(|selected| {
            if order.iter().all(|item| selected.contains_key(&item.name)) {
                selected.clear();
            } else {
                selected.extend(
                    order
                        .iter()
                        .map(|item| (item.name.clone(), expected_item(item).target())),
                );
            }
        });
    }
}

/// Returns the beginning of the item's data, which is all that the stream has. The data is empty if
/// the item is gone.
pub(super) fn preview_data(item: Option<&Item>) -> ZnodeData {
    let preview = item.map(|item| item.preview.0.clone()).unwrap_or_default();
    let size = item.map_or(0, |item| item.size as usize);

    let is_longer = preview.len() == Item::PREVIEW_BYTES && size > preview.len();
    let has_more_messages = item.is_some_and(|item| item.messages.is_some());
    item_data(preview, is_longer || has_more_messages)
}

pub(super) fn item_data(bytes: Vec<u8>, truncated: bool) -> ZnodeData {
    ZnodeData {
        bytes,
        truncated,
        is_queue_item: true,
        ..ZnodeData::default()
    }
}
