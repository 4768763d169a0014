//! Modal dialogs and menus, and the row of buttons that ends every dialog and form.

use leptos::html::{Dialog as DialogElement, Input};
use leptos::prelude::*;

use crate::browser::{
    find_element, focus_without_scrolling, is_touch_screen, open_dialog, set_focus,
};
use crate::components::{EnvironmentLabel, Icon, button, dynamic, icon_button, path_text};
use crate::router::Router;

const FIELDS: &str = "form :is(input, textarea, select, [contenteditable])";

/// The attributes of a `dialog` element.
#[derive(Clone, Copy)]
pub(crate) struct DialogKind<'a> {
    pub(crate) class: &'static str,
    /// The label of the dialog for screen readers.
    pub(crate) label: &'static str,
    pub(crate) testid: &'a str,
}

pub(crate) fn modal(
    kind: DialogKind<'_>,
    close: impl Fn() + Copy + 'static,
    content: impl IntoView + 'static,
) -> AnyView {
    let inset = String::new();
    dialog_element(kind, inset, close, content.into_any())
}

/// Renders a menu at the focused element, which is the button or the row that the menu belongs to.
pub(crate) fn popup_menu(
    label: &'static str,
    testid: &str,
    close: impl Fn() + Copy + 'static,
    choices: AnyView,
) -> AnyView {
    popup_menu_at(None, label, testid, close, choices)
}

/// A position in the window, in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    x: f64,
    y: f64,
}

impl Point {
    pub(crate) fn of(event: &web_sys::MouseEvent) -> Self {
        Self {
            x: event.client_x().into(),
            y: event.client_y().into(),
        }
    }
}

/// Like [`popup_menu`], but opens at `pointer` if there is one.
pub(crate) fn popup_menu_at(
    pointer: Option<Point>,
    label: &'static str,
    testid: &str,
    close: impl Fn() + Copy + 'static,
    choices: AnyView,
) -> AnyView {
    let inset = menu_inset(pointer).unwrap_or_default();
    let kind = DialogKind {
        class: "menu",
        label,
        testid,
    };
    dialog_element(kind, inset, close, choices)
}

/// Returns the CSS `inset` that places a menu. The menu opens towards the larger part of the
/// window.
fn menu_inset(pointer: Option<Point>) -> Option<String> {
    /// The width of a menu in the style sheet, plus a margin.
    const MENU_WIDTH: f64 = 288.0;

    let anchor = document().active_element()?.get_bounding_client_rect();
    let width = window().inner_width().ok()?.as_f64()?;
    let height = window().inner_height().ok()?.as_f64()?;
    // The right edge of the menu is aligned with `anchor_right`. For a pointer, that edge is one
    // menu width to the right, so that the menu begins at the pointer.
    let (anchor_top, anchor_right, anchor_bottom) = match pointer {
        Some(Point { x, y }) => (y, x + MENU_WIDTH, y),
        None => (anchor.top(), anchor.right(), anchor.bottom()),
    };
    let right = (width - anchor_right.max(MENU_WIDTH)).max(0.0) as u32;

    // The menu opens below an anchor in the upper half of the window, and above any other. It
    // starts at most 32 pixels below the middle, so that a large anchor, such as the page, does not
    // push it out of the window.
    let middle = height / 2.0;
    Some(if anchor_top < middle {
        let top = anchor_bottom.min(middle + 32.0) as u32;
        format!("{top}px {right}px auto auto")
    } else {
        let bottom = (height - anchor_top) as u32;
        format!("auto {right}px {bottom}px auto")
    })
}

/// Renders the `dialog` element. If `inset` is empty, the style sheet decides its position.
fn dialog_element(
    kind: DialogKind<'_>,
    inset: String,
    close: impl Fn() + Copy + 'static,
    content: AnyView,
) -> AnyView {
    let DialogKind {
        class,
        label,
        testid,
    } = kind;
    let dialog = open_on_mount();

    let is_outside = move |event: &web_sys::MouseEvent| {
        let dialog = dialog.try_get_untracked().flatten();
        dialog.is_some_and(|dialog| is_on_backdrop(&dialog, event))
    };

    // The browser also reports a click when a text selection ends outside the dialog, so the press
    // must have begun outside too.
    let began_outside = StoredValue::new(false);

    // A click beside the dialog is often a slip, so it must not discard what the user has entered.
    let was_edited = StoredValue::new(false);
    let has_input = move || {
        let dialog = dialog.try_get_untracked().flatten();
        let field = dialog.and_then(|dialog| dialog.query_selector(FIELDS).ok().flatten());
        was_edited.get_value() && field.is_some()
    };

    let handle_click = move |event: web_sys::MouseEvent| {
        if is_outside(&event) && began_outside.get_value() && !has_input() {
            close();
        }
    };

    view! {
        <dialog
            class=class
            aria-label=label
            data-testid=testid.to_owned()
            style:inset=inset
            node_ref=dialog
            on:mousedown=move |event| began_outside.set_value(is_outside(&event))
            on:cancel=move |event: web_sys::Event| {
                // A file field also sends this event, when the user leaves its file chooser.
                if event.target() == event.current_target() {
                    event.prevent_default();
                    close();
                }
            }
            on:click=handle_click
            on:input=move |_| was_edited.set_value(true)
            // The code editor inserts pasted and dropped text itself, without an `input` event.
            on:paste=move |_| was_edited.set_value(true)
            on:drop=move |_| was_edited.set_value(true)
        >
            {content}
        </dialog>
    }
    .into_any()
}

/// Opens the dialog when it is mounted, and restores the focus when it is removed.
pub(crate) fn open_on_mount() -> NodeRef<DialogElement> {
    let dialog = NodeRef::<DialogElement>::new();
    // Browsers restore the focus only when a dialog is closed, not when it is removed.
    let before = StoredValue::new_local(document().active_element());

    on_cleanup(move || {
        let before = before.try_get_value().flatten();
        // The page cannot be focused until the dialog is gone.
        request_animation_frame(move || restore_focus(before));
    });

    Effect::new(move || {
        if let Some(dialog) = dialog.get()
            && !dialog.open()
        {
            let _ = dialog.show_modal();
        }
    });

    dialog
}

/// Whether a click was on the backdrop. Browsers report such clicks as clicks on the dialog, so the
/// position decides.
fn is_on_backdrop(dialog: &web_sys::Element, click: &web_sys::MouseEvent) -> bool {
    let bounds = dialog.get_bounding_client_rect();
    let x = f64::from(click.client_x());
    let y = f64::from(click.client_y());
    let inside = (bounds.left()..=bounds.right()).contains(&x)
        && (bounds.top()..=bounds.bottom()).contains(&y);

    // Two kinds of click outside the dialog's box are not on the backdrop: a keyboard click, which
    // has the position 0, 0, and a click on an option of a drop-down list.
    !inside && click.detail() > 0 && click.target() == click.current_target()
}

/// A small dialog with a title. If it has buttons, `content` ends with a [`form_footer`].
pub(crate) fn card_dialog(
    title: &'static str,
    testid: &'static str,
    close: impl Fn() + Copy + 'static,
    content: impl IntoView + 'static,
) -> AnyView {
    path_dialog(title, None, testid, close, content)
}

/// Like [`card_dialog`], with the path of a znode after the title.
pub(crate) fn path_dialog(
    title: &'static str,
    path: Option<&str>,
    testid: &str,
    close: impl Fn() + Copy + 'static,
    content: impl IntoView + 'static,
) -> AnyView {
    let kind = DialogKind {
        class: "ask",
        label: title,
        testid,
    };
    let head = dialog_head(title, path, close);
    modal(
        kind,
        close,
        view! { <div class="card sheet-form">{head} {content.into_any()}</div> },
    )
}

/// Renders the last row of every dialog and form.
///
/// `note` is on the left, and says why the `main` button is disabled or has failed. The `main`
/// button is on the far right. The `others` come before it, beginning with Cancel.
pub(crate) fn form_footer(
    note: impl IntoView + 'static,
    others: impl IntoView + 'static,
    main: impl IntoView + 'static,
) -> AnyView {
    view! {
        <div class="form-footer">
            <div class="form-note" aria-live="polite">{note.into_any()}</div>
            <div class="form-buttons">{others.into_any()} {main.into_any()}</div>
        </div>
    }
    .into_any()
}

pub(crate) fn cancel_button(close: impl Fn() + 'static) -> AnyView {
    button("form-cancel", "Cancel", close)
}

#[derive(Clone, Copy)]
pub(crate) struct InputLabels {
    pub(crate) title: &'static str,
    pub(crate) submit_label: &'static str,
}

/// Asks for the input of an action on `path`, and passes it to `review` on submit. `name` is the
/// prefix of the test IDs.
pub(crate) fn input_dialog<T: Clone + Send + Sync + 'static>(
    InputLabels {
        title,
        submit_label,
    }: InputLabels,
    name: &str,
    path: String,
    input: Memo<Result<T, String>>,
    review: impl Fn(T) + 'static,
    close: impl Fn() + Copy + 'static,
    fields: impl IntoView + 'static,
) -> AnyView {
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if let Ok(input) = input.get_untracked() {
            close();
            review(input);
        }
    };

    let error = Memo::new(move |_| input.get().err());
    let main = view! {
        <button
            type="submit"
            class="button solid"
            data-testid=format!("{name}-review")
            prop:disabled=move || error.read().is_some()
        >
            {submit_label}
        </button>
    };

    let content = view! {
        <form class="sheet-form" on:submit=submit>
            {fields}
            {form_footer(dynamic(move || error.get()), cancel_button(close), main)}
        </form>
    };
    let testid = format!("{name}-dialog");
    path_dialog(title, Some(&path), &testid, close, content)
}

/// Renders one section of a plan or of its result.
pub(crate) fn dialog_section(title: &'static str, content: impl IntoView + 'static) -> AnyView {
    view! { <section class="sheet-part"><h3>{title}</h3> {content.into_any()}</section> }.into_any()
}

/// Renders the head of a dialog. If the dialog is about a `path`, the head also names the cluster
/// and its environment.
pub(crate) fn dialog_head(title: &str, path: Option<&str>, close: impl Fn() + 'static) -> AnyView {
    let subject = path.map(|path| view! { <span class="mono">{path_text(path)}</span> });
    let cluster = path.map(|_| {
        let name = untrack(|| expect_context::<Router>().cluster());
        view! { <span class="sheet-cluster"><span class="pill" data-testid="plan-cluster">{name}</span> <EnvironmentLabel/></span> }
    });

    view! {
        <div class="sheet-head">
            <div><h2><span>{title.to_owned()}</span> {subject}</h2> {cluster}</div>
            {icon_button("Close", Icon::CLOSE, None, close)}
        </div>
    }
    .into_any()
}

/// Focuses the field when it is mounted, except on touch screens, where the keyboard would cover
/// the text.
pub(crate) fn focus_field_on_mount(field: NodeRef<Input>) {
    if !is_touch_screen() {
        focus_without_scrolling(field);
    }
}

/// Returns the focus to the element that had it `before`, or to the page if that element has been
/// removed.
fn restore_focus(before: Option<web_sys::Element>) {
    // Another dialog may have opened in the meantime.
    if open_dialog().is_none() {
        let before = before.filter(|element| element.is_connected());
        set_focus(before.or_else(|| find_element("#main")));
    }
}
