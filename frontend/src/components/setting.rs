//! Buttons that open the dialog with the setting of a path.

use leptos::prelude::*;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Permission, ZnodePath};

use crate::components::guarded_button;
use crate::state::Permissions;

/// How the form of a setting starts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SettingStart {
    /// Empty if the user has to enter it.
    pub(crate) path: String,
    /// The limit that is prefilled with twice the highest value seen.
    pub(crate) proposes: Option<Limit>,
    pub(crate) kind: Option<DeclaredKind>,
}

impl SettingStart {
    pub(crate) fn at(path: &impl ToString) -> Self {
        Self {
            path: path.to_string(),
            ..Self::default()
        }
    }
}

/// The open dialog. It belongs to the frame, because the problem that it was opened from may end meanwhile.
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
    let permission = start
        .kind
        .map_or(Permission::SetLimits, |_| Permission::DeclareRecipe);
    let disabled_reason = move || permissions.disabled_reason(&path, permission);
    guarded_button(testid, label, disabled_reason, move || {
        dialog.set(Some(start.clone()));
    })
}

pub(crate) fn settings_button(path: &impl ToString) -> AnyView {
    setting_button("open-setting", "Settings…", SettingStart::at(path))
}

/// Confirms or denies a guess.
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

/// For the locks of a deadlock that may be elections.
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
