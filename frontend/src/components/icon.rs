//! Icons, drawn on a 16 × 16 grid.

use leptos::prelude::*;

/// The `d` attribute of an SVG path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Icon(&'static str);

impl Icon {
    pub(crate) const LOGO: Self = Self(
        "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5M8 5a3 3 0 1 0 0 6a3 3 0 1 0 0-6M8 1.75V5M8 11v3.25",
    );
    pub(crate) const OVERVIEW: Self = Self("M2.5 9.5h3l1.8-5.5 2.4 8 1.6-4h2.2");
    pub(crate) const LOCK: Self =
        Self("M3.5 7.25h9v6h-9zM5.25 7.25V5a2.75 2.75 0 0 1 5.5 0v2.25M8 9.6v1.5");
    pub(crate) const FAMILY: Self = Self("M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3");
    pub(crate) const QUEUE: Self =
        Self("M2.5 4h8M2.5 8h8M2.5 12h8M13 3v10M11.4 11.4 13 13l1.5-1.6");
    pub(crate) const WAITS: Self = Self(
        "M3.75 5.5a1.75 1.75 0 1 0 0-3.5a1.75 1.75 0 1 0 0 3.5M12.25 9.75a1.75 1.75 0 1 0 0-3.5a1.75 1.75 0 1 0 0 3.5M3.75 14a1.75 1.75 0 1 0 0-3.5a1.75 1.75 0 1 0 0 3.5M5.4 4.4l5.2 2.6M10.6 9l-5.2 2.6",
    );
    pub(crate) const SESSIONS: Self = Self(
        "M6 3a2.5 2.5 0 1 0 0 5a2.5 2.5 0 1 0 0-5M1.75 13.25c.4-2.3 2-3.5 4.25-3.5s3.85 1.2 4.25 3.5M10.5 3.3a2.3 2.3 0 0 1 0 4.4M12 10c1.3.5 2 1.6 2.25 3.25",
    );
    pub(crate) const SETTINGS: Self = Self(
        "M2 4.5h6.5M12 4.5h2M2 11.5h2M7.5 11.5H14M12 4.5a1.75 1.75 0 1 1-3.5 0a1.75 1.75 0 0 1 3.5 0M7.5 11.5a1.75 1.75 0 1 1-3.5 0a1.75 1.75 0 0 1 3.5 0",
    );
    pub(crate) const APPLICATIONS: Self = Self(
        "M2.5 2.5h4.25v4.25H2.5zM9.25 2.5h4.25v4.25H9.25zM2.5 9.25h4.25v4.25H2.5zM9.25 9.25h4.25v4.25H9.25z",
    );
    pub(crate) const FOLDER: Self = Self("M2 3.75h4.25l1.5 1.75H14v7H2z");
    pub(crate) const FILE: Self = Self("M3.5 2h6l3 3v9h-9zM6 8h4M6 11h4");
    pub(crate) const BOLT: Self = Self("M9 1.8 3.5 9h4L7 14.2 12.5 7h-4z");
    pub(crate) const STAR: Self =
        Self("M8 2l1.85 3.85 4.15.55-3.05 2.9.8 4.2L8 11.45 4.25 13.5l.8-4.2L2 6.4l4.15-.55z");
    pub(crate) const COLLAPSE: Self = Self("M5 2.5l3 3 3-3M5 13.5l3-3 3 3M3 8h10");
    pub(crate) const MORE: Self = Self("M3.5 8h.01M8 8h.01M12.5 8h.01");
    pub(crate) const PLUS: Self = Self("M8 3.25v9.5M3.25 8h9.5");
    pub(crate) const MINUS: Self = Self("M3.25 8h9.5");
    pub(crate) const FIT: Self = Self("M2.5 6V2.5H6M10 2.5h3.5V6M13.5 10v3.5H10M6 13.5H2.5V10");
    pub(crate) const TREE: Self =
        Self("M3 2.5v9.25h4M3 6h4M7.5 4.5h5.5v3H7.5zM7.5 10.25h5.5v3H7.5z");
    pub(crate) const SERVERS: Self =
        Self("M2.5 2.75h11v4.25h-11zM2.5 9h11v4.25h-11zM5 4.9h.01M5 11.1h.01");
    pub(crate) const COMPARE: Self =
        Self("M2.5 5h10.5M10.5 2.5 13 5l-2.5 2.5M13.5 11H3M5.5 8.5 3 11l2.5 2.5");
    pub(crate) const EVENTS: Self =
        Self("M8 2.25a5.75 5.75 0 1 0 0 11.5a5.75 5.75 0 1 0 0-11.5M8 4.9V8l2.1 1.4");
    pub(crate) const HISTORY: Self =
        Self("M2 8a6 6 0 1 0 6-6 6.5 6.5 0 0 0-4.5 1.83L2 5.33M2 2v3.33h3.33M8 4.67V8l2.67 1.33");
    pub(crate) const PREVIOUS: Self = Self("M4 3.5v9M12 3.5 6.5 8l5.5 4.5z");
    pub(crate) const NEXT: Self = Self("M12 3.5v9M4 3.5 9.5 8 4 12.5z");
    pub(crate) const AUDIT: Self = Self(
        "M3.5 2.25h9v11.5l-1.8-1.2-1.35 1.2L8 12.55l-1.35 1.2-1.35-1.2-1.8 1.2zM6 5.5h4M6 8.25h4",
    );
    pub(crate) const SEARCH: Self =
        Self("M7 2.75a4.25 4.25 0 1 0 0 8.5a4.25 4.25 0 1 0 0-8.5M10.2 10.2l3.3 3.3");
    pub(crate) const COPY: Self = Self("M5.5 5.5h7.75v7.75H5.5zM10.5 5.5V2.75H2.75v7.75H5.5");
    pub(crate) const LINK: Self = Self(
        "M6.75 9.25l2.5-2.5M7.5 4.5l1.2-1.2a2.8 2.8 0 0 1 4 4l-1.2 1.2M8.5 11.5l-1.2 1.2a2.8 2.8 0 0 1-4-4l1.2-1.2",
    );
    pub(crate) const EXTERNAL: Self =
        Self("M7 3.75H3.25v9h9V9M9.5 2.75h3.75V6.5M13.25 2.75 7.5 8.5");
    pub(crate) const CHECK: Self = Self("M3 8.5l3.3 3.25L13 4.75");
    pub(crate) const CLOSE: Self = Self("M3.75 3.75l8.5 8.5M12.25 3.75l-8.5 8.5");
    pub(crate) const BACK: Self = Self("M9.75 3.25 5 8l4.75 4.75");
    pub(crate) const CHEVRON: Self = Self("M6.25 3.75 10.5 8l-4.25 4.25");
    pub(crate) const INFO: Self =
        Self("M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5M8 7.4v3.6M8 5.1h.01");
    pub(crate) const UNKNOWN: Self = Self(
        "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 1 0 0-12.5M6.2 6.4a1.85 1.85 0 1 1 2.7 1.65c-.55.3-.9.6-.9 1.15M8 11.3h.01",
    );
    pub(crate) const WARN: Self = Self("M8 2.25 14.5 13.5h-13zM8 6.5v3.25M8 11.6h.01");
    pub(crate) const CRITICAL: Self =
        Self("M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4zM8 4.9v3.7M8 10.9h.01");
    pub(crate) const PAUSE: Self = Self("M5.5 3.5v9M10.5 3.5v9");
    pub(crate) const PLAY: Self = Self("M5 3.25v9.5L12.5 8z");
    pub(crate) const PERSON: Self = Self(
        "M8 2.5a2.75 2.75 0 1 0 0 5.5a2.75 2.75 0 1 0 0-5.5M2.75 13.75c.5-2.7 2.4-4 5.25-4s4.75 1.3 5.25 4",
    );
    pub(crate) const SHIELD: Self =
        Self("M8 1.75 13 3.5v4.25c0 3-2 5.25-5 6.5-3-1.25-5-3.5-5-6.5V3.5zM8 5v3M8 10.4h.01");
    pub(crate) const STOP: Self =
        Self("M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4zM5 8h6");
    pub(crate) const APPROVE: Self =
        Self("M2.5 3.25h11v7.5H8.25L5 13.5v-2.75H2.5zM5.5 7l1.75 1.75L10.75 5.25");
    pub(crate) const LEAVE: Self =
        Self("M9.5 2.75H3v10.5h6.5M6.5 8h7.5M11.5 5.25 14.25 8 11.5 10.75");
}

pub(crate) fn icon(icon: Icon) -> impl IntoView + use<> {
    sized_icon(icon, "16")
}

pub(crate) fn sized_icon(icon: Icon, size: &'static str) -> impl IntoView + use<> {
    view! {
        <svg
            width=size
            height=size
            viewBox="0 0 16 16"
            fill="none"
            stroke="currentColor"
            stroke-width="1.4"
            stroke-linecap="round"
            stroke-linejoin="round"
            aria-hidden="true"
        >
            <path d=icon.0></path>
        </svg>
    }
}
