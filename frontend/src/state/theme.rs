//! The colour theme, remembered in the browser.

use leptos::prelude::*;

use crate::browser::storage;

const STORAGE_KEY: &str = "zooscope.theme";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Theme {
    System,
    Dark,
    Light,
}

impl Theme {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Dark => "dark",
            Self::Light => "light",
        }
    }

    pub(crate) fn next(self) -> Self {
        match self {
            Self::System => Self::Dark,
            Self::Dark => Self::Light,
            Self::Light => Self::System,
        }
    }

    fn load() -> Self {
        let stored = storage().and_then(|storage| storage.get_item(STORAGE_KEY).ok()?);

        match stored.as_deref() {
            Some("dark") => Self::Dark,
            Some("light") => Self::Light,
            _ => Self::System,
        }
    }

    fn apply(self) {
        if let Some(storage) = storage() {
            // Without storage the theme is still applied.
            let _ = storage.set_item(STORAGE_KEY, self.name());
        }

        if let Some(root) = document().document_element() {
            let _ = match self {
                Self::System => root.remove_attribute("data-theme"),
                Self::Dark | Self::Light => root.set_attribute("data-theme", self.name()),
            };
        }
    }
}

pub(crate) fn theme() -> RwSignal<Theme> {
    let theme = RwSignal::new(Theme::load());
    Effect::new(move || theme.get().apply());
    theme
}
