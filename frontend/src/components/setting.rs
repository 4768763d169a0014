//! Buttons that open the dialog with the setting of a path.

use leptos::prelude::*;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Permission, ZnodePath};

use crate::components::guarded_button;
use crate::state::Permissions;

/// The initial values of the form for a setting.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SettingStart {
    /// The path of the setting. It is empty if the user has to enter it.
    pub(crate) path: String,
    /// The limit whose field is prefilled with a proposal: twice the highest value seen so far.
    pub(crate) proposes: Option<Limit>,
    pub(crate) kind: Option<DeclaredKind>,
    /// A field of the items that is added to those of the setting.
    pub(crate) item_field: Option<String>,
}

impl SettingStart {
    pub(crate) fn at(path: &impl ToString) -> Self {
        Self {
            path: path.to_string(),
            ..Self::default()
        }
    }
}

/// The state of the open setting dialog. It lives in the frame around the page, because the problem
/// from which it was opened may end while it is open.
#[derive(Clone, Copy, Default)]
pub(crate) struct SettingDialog(pub(crate) RwSignal<Option<SettingStart>>);

pub(crate) fn setting_button(
    testid: &'static str,
    label: impl Into<String>,
    start: SettingStart,
) -> AnyView {
    let SettingDialog(dialog) = expect_context();
    let permissions = expect_context::<Permissions>();

    let path = start.path.clone();
    let permission = match start.kind.is_some() || start.item_field.is_some() {
        true => Permission::DeclareRecipe,
        false => Permission::SetLimits,
    };
    let disabled_reason = move || permissions.disabled_reason(&path, permission);
    guarded_button(testid, label, disabled_reason, move || {
        dialog.set(Some(start.clone()));
    })
}

pub(crate) fn settings_button(path: &impl ToString) -> AnyView {
    setting_button("open-setting", "Settings…", SettingStart::at(path))
}

/// Renders the buttons that confirm or deny the console's guess about the kind of a path.
pub(crate) fn guess_buttons(path: &ZnodePath, guess: DeclaredKind) -> AnyView {
    let start = |kind| SettingStart {
        kind: Some(kind),
        ..SettingStart::at(path)
    };
    (
        setting_button(
            "confirm-guess",
            format!("It is {}", guess.phrase()),
            start(guess),
        ),
        setting_button(
            "deny-guess",
            format!("Not {}", guess.phrase()),
            start(DeclaredKind::Plain),
        ),
    )
        .into_any()
}

/// Renders a button for each lock of a deadlock that may really be an election. The button declares
/// it as one.
pub(crate) fn election_buttons(locks: &[ZnodePath]) -> Vec<AnyView> {
    let button = |lock: &ZnodePath| {
        let start = SettingStart {
            kind: Some(DeclaredKind::Election),
            ..SettingStart::at(lock)
        };
        setting_button(
            "is-election",
            format!("{} is an election…", lock.name()),
            start,
        )
    };
    locks.iter().map(button).collect()
}
