//! The state of a setting while the user types it.

use leptos::prelude::*;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder};
use zooscope_protocol::{Declaration, without_trailing_slash};

use crate::text;

#[derive(Clone, Copy, Default)]
pub(super) struct Draft {
    pub(super) path: RwSignal<String>,
    pub(super) kind: RwSignal<Option<DeclaredKind>>,
    limits: [RwSignal<String>; Limit::ALL.len()],
    pub(super) note: RwSignal<String>,
    pub(super) members: RwSignal<String>,
    pub(super) readers: RwSignal<String>,
    pub(super) capacity: RwSignal<String>,
    pub(super) claims: RwSignal<String>,
    pub(super) item_fields: RwSignal<String>,
    /// The decoder for client names. The JSON pointer of the `Json` decoder is kept in a separate
    /// field.
    pub(super) identity: RwSignal<IdentityDecoder>,
    pub(super) pointer: RwSignal<String>,
    pub(super) persistent: RwSignal<bool>,
    pub(super) unique: RwSignal<bool>,
    pub(super) actions_off: RwSignal<bool>,
    pub(super) runbook: RwSignal<String>,
}

impl Draft {
    pub(super) fn limit(self, limit: Limit) -> RwSignal<String> {
        self.limits[limit as usize]
    }

    /// Fills all fields except the path from `setting`.
    pub(super) fn fill(self, setting: &Declaration) {
        let (identity, pointer) = match setting.identity.clone() {
            IdentityDecoder::Json(pointer) => (IdentityDecoder::Json(String::new()), Some(pointer)),
            other => (other, None),
        };

        for (field, text) in [
            (self.members, &setting.members),
            (self.readers, &setting.readers),
            (
                self.capacity,
                &setting.capacity.map(|capacity| capacity.to_string()),
            ),
            (self.claims, &setting.claims),
            (self.pointer, &pointer),
            (self.note, &setting.note),
            (self.runbook, &setting.runbook),
        ] {
            field.set(text.clone().unwrap_or_default());
        }
        for limit in Limit::ALL {
            self.limit(limit).set(
                setting
                    .limit(limit)
                    .map(|value| limit.format(value))
                    .unwrap_or_default(),
            );
        }

        self.item_fields.set(setting.fields.join(", "));
        self.kind.set(setting.kind);
        self.identity.set(identity);
        self.persistent.set(setting.persistent);
        self.unique.set(setting.unique_names);
        self.actions_off.set(!setting.actions);
    }

    /// Switches the fields from the setting `old` to the setting `new`. A field that the user has
    /// changed keeps its input.
    pub(super) fn exchange(self, old: Option<&Declaration>, new: Option<&Declaration>) {
        let empty = Declaration::new(String::new(), String::new());
        let drafts = [old, new].map(|setting| {
            let draft = Self::default();
            draft.fill(setting.unwrap_or(&empty));
            draft
        });
        let drafts = [self, drafts[0], drafts[1]];

        for limit in Limit::ALL {
            exchange_field(drafts.map(|draft| draft.limit(limit)));
        }
        exchange_field(drafts.map(|draft| draft.kind));
        exchange_field(drafts.map(|draft| draft.note));
        exchange_field(drafts.map(|draft| draft.members));
        exchange_field(drafts.map(|draft| draft.readers));
        exchange_field(drafts.map(|draft| draft.capacity));
        exchange_field(drafts.map(|draft| draft.claims));
        exchange_field(drafts.map(|draft| draft.item_fields));
        exchange_field(drafts.map(|draft| draft.identity));
        exchange_field(drafts.map(|draft| draft.pointer));
        exchange_field(drafts.map(|draft| draft.persistent));
        exchange_field(drafts.map(|draft| draft.unique));
        exchange_field(drafts.map(|draft| draft.actions_off));
        exchange_field(drafts.map(|draft| draft.runbook));
    }

    /// Returns the path or pattern as the server stores it. Reactive.
    pub(super) fn typed_path(self) -> String {
        without_trailing_slash(self.path.read().trim()).to_owned()
    }

    /// Builds a setting from only the fields that an operator may change. Limits that do not apply
    /// to the chosen kind are left out. Reactive.
    pub(super) fn limits_and_note(self) -> Result<Declaration, String> {
        let path = self.typed_path();
        if path.is_empty() {
            return Err("Enter a path.".to_owned());
        }

        let mut setting = Declaration {
            note: typed(self.note),
            ..Declaration::new(String::new(), path)
        };

        for limit in Limit::ALL
            .into_iter()
            .filter(|limit| self.kind.get().is_none_or(|kind| kind.has(*limit)))
        {
            let value = typed(self.limit(limit))
                .map(|text| limit.parse(&text))
                .transpose();
            setting.set_limit(
                limit,
                value.map_err(|reason| format!("In “{}”, {reason}.", text::limit_label(limit)))?,
            );
        }
        Ok(setting)
    }

    /// Builds a setting from all fields. Reactive.
    pub(super) fn whole(self) -> Result<Declaration, String> {
        let kind = self.kind.get();
        let of_queue = |field| typed(field).filter(|_| kind.is_none_or(DeclaredKind::is_queue));
        let setting = Declaration {
            kind,
            claims: of_queue(self.claims),
            fields: Declaration::split_fields(&of_queue(self.item_fields).unwrap_or_default()),
            actions: !self.actions_off.get(),
            runbook: typed(self.runbook),
            ..self.limits_and_note()?
        };
        if !self.has_names() {
            return Ok(setting);
        }

        // An invalid number becomes 0, which the server then reports as an error.
        let capacity = typed(self.capacity).map(|digits| digits.parse().unwrap_or(0));
        Ok(Declaration {
            members: typed(self.members),
            readers: typed(self.readers).filter(|_| kind == Some(DeclaredKind::ReadWrite)),
            capacity: capacity.filter(|_| kind == Some(DeclaredKind::Semaphore)),
            persistent: self.persistent.get(),
            unique_names: self.unique.get(),
            identity: match self.identity.get() {
                IdentityDecoder::Json(_) => {
                    IdentityDecoder::Json(typed(self.pointer).unwrap_or_default())
                }
                other => other,
            },
            ..setting
        })
    }

    /// Whether the setting specifies the names of its znodes. Reactive.
    pub(super) fn has_names(self) -> bool {
        typed(self.members).is_some() && self.kind.get() != Some(DeclaredKind::Plain)
    }
}

fn exchange_field<T: Clone + PartialEq + Send + Sync + 'static>(
    [field, old, new]: [RwSignal<T>; 3],
) {
    if field.get_untracked() == old.get_untracked() {
        field.set(new.get_untracked());
    }
}

fn typed(field: RwSignal<String>) -> Option<String> {
    Some(field.read().trim().to_owned()).filter(|text| !text.is_empty())
}
