//! Sections, buttons, filter fields and segmented controls.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::request::NodeRequest;
use zooscope_protocol::text::escape::quote_for_shell;

use crate::browser::{closest_target, open_dialog, set_focus};
use crate::components::path_field::{PathCompletion, PathSyntax};
use crate::components::{Icon, dynamic, icon, wrapping_code};
use crate::format::Level;
use crate::router::{Router, UrlOption};
use crate::state::Toasts;
use crate::{api, text};

/// A filter field whose text is kept in a query parameter of the URL.
#[component]
pub(crate) fn FilterField(
    hint: &'static str,
    label: &'static str,
    #[prop(default = "q")] key: &'static str,
    #[prop(default = "filter")] testid: &'static str,
    /// Whether this is the main filter of the page, which has the shortcut `/`.
    #[prop(default = true)]
    main: bool,
    /// Whether the field gets the focus when the page opens.
    #[prop(optional)]
    focused: bool,
    /// Whether the filter accepts terms such as `path:/a/b`. The field then completes their paths.
    #[prop(optional)]
    path_terms: bool,
    /// Called to open a text that begins with a slash. If this is set, the field completes such a
    /// text as a path.
    #[prop(optional)]
    open_path: Option<Callback<String>>,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let input = NodeRef::<leptos::html::Input>::new();
    Effect::new(move || {
        if focused {
            set_focus(input.get());
        }
    });

    let value = Memo::new(move |_| router.query(key));
    let complete = |syntax, accept| PathCompletion::new(testid, syntax, None, value.into(), accept);
    let completion = match open_path {
        Some(open_path) => Some(complete(PathSyntax::Whole { base: None }, open_path)),
        None => path_terms.then(|| {
            let set_text = Callback::new(move |text: String| router.set_query(key, &text));
            complete(PathSyntax::FilterTerm, set_text)
        }),
    };
    let set_typing = move |is_typing| {
        if let Some(completion) = completion {
            completion.set_typing(is_typing);
        }
    };

    let handle_key = move |event: web_sys::KeyboardEvent| match event.key().as_str() {
        // Keys are ignored while an input method is using them to compose a word.
        _ if event.is_composing() => {}
        _ if completion.is_some_and(|completion| completion.handle_key(&event)) => {}
        "Escape" => {
            event.stop_propagation();
            router.set_query(key, "");
            if main && let Some(input) = input.get() {
                let _ = input.blur();
            }
        }
        "Enter" | "ArrowDown" => {
            event.stop_propagation();
            event.prevent_default();

            let text = value.get_untracked();
            match open_path {
                Some(open_path) if event.key() == "Enter" && text.starts_with('/') => {
                    open_path.run(text);
                }
                _ => set_focus(first_row(&event)),
            }
        }
        _ => {}
    };

    view! {
        <label class="field">
            {icon(Icon::SEARCH)}
            <input
                node_ref=input
                type="search"
                aria-label=label
                role=completion.map(|_| "combobox")
                aria-expanded=move || Some(completion?.is_open().to_string())
                aria-controls=completion.map(PathCompletion::list_id)
                aria-activedescendant=move || completion?.selected_id()
                placeholder=hint
                autocomplete="off"
                spellcheck="false"
                data-key=main.then_some("/")
                data-testid=testid
                prop:value=value
                on:input=move |event| {
                    router.set_query(key, &event_target_value(&event));
                    set_typing(true);
                }
                on:blur=move |_| set_typing(false)
                on:keydown=handle_key
            />
            {main.then(|| view! { <kbd title="Press / to filter">"/"</kbd> })}
            {completion.map(PathCompletion::list)}
        </label>
    }
}

/// Returns the first row on the page of a filter field. A matching row is preferred, because a tree
/// also shows the ancestors of its matches.
fn first_row(event: &web_sys::KeyboardEvent) -> Option<web_sys::Element> {
    let page = closest_target(event, ".page")?;
    ["[data-row][data-match]", "[data-row]"]
        .into_iter()
        .find_map(|selector| page.query_selector(selector).ok()?)
}

/// Renders a section of a page. `extra` is shown beside the title.
pub(crate) fn section(
    title: &'static str,
    extra: impl IntoView + 'static,
    content: impl IntoView + 'static,
) -> AnyView {
    view! {
        <section class="section">
            <header class="section-head"><h2>{title}</h2> {extra.into_any()}</header>
            {content.into_any()}
        </section>
    }
    .into_any()
}

/// A name with its value, above a list or in a dialog.
pub(crate) fn figure(
    name: &'static str,
    hint: Option<&'static str>,
    value: impl IntoView + 'static,
) -> AnyView {
    view! { <div class="figure" title=hint><dt>{name}</dt><dd class="num">{value.into_any()}</dd></div> }
        .into_any()
}

pub(crate) fn button(
    testid: impl Into<String>,
    label: &'static str,
    press: impl Fn() + 'static,
) -> AnyView {
    view! {
        <button type="button" class="button" data-testid=testid.into() on:click=move |_| press()>
            {label}
        </button>
    }
    .into_any()
}

pub(crate) fn icon_button(
    label: &'static str,
    symbol: Icon,
    testid: Option<&'static str>,
    press: impl Fn() + 'static,
) -> AnyView {
    view! {
        <button
            type="button"
            class="icon-button"
            aria-label=label
            title=label
            data-testid=testid
            on:click=move |_| press()
        >
            {icon(symbol)}
        </button>
    }
    .into_any()
}

/// Renders the number of rows that are not shown. If those rows are already loaded, the number is a
/// button that shows them.
pub(crate) fn show_more(rest: usize, all: RwSignal<bool>, is_loaded: bool) -> AnyView {
    let label = text::more(rest);
    if !is_loaded {
        return view! { <span class="quiet">{label}</span> }.into_any();
    }
    view! { <button type="button" class="link" on:click=move |_| all.set(true)>{label}</button> }
        .into_any()
}

/// A button whose tooltip says why it is disabled.
pub(crate) fn guarded_button(
    testid: &'static str,
    label: impl Into<String>,
    disabled_reason: impl Fn() -> Option<String> + Send + Sync + 'static,
    press: impl Fn() + 'static,
) -> AnyView {
    let reason = Memo::new(move |_| disabled_reason());
    let button = disableable_button("button small", testid, label.into(), reason, press);
    view! { <span class="action" title=move || reason.get()>{button}</span> }.into_any()
}

/// Renders an entry of a menu. A disabled entry shows why it is disabled.
pub(crate) fn menu_choice(
    testid: &'static str,
    label: &'static str,
    disabled_reason: Memo<Option<String>>,
    press: impl Fn() + 'static,
) -> AnyView {
    let reason = move || {
        disabled_reason
            .get()
            .map(|reason| view! { <span class="soft">{reason}</span> })
    };
    let button = disableable_button("button", testid, label, disabled_reason, press);
    view! { <div class="item-choice">{button} {dynamic(reason)}</div> }.into_any()
}

/// Returns a click handler that ignores the second click of a double click. Without it, a button
/// that sends a command would send it twice.
pub(crate) fn single_click(press: impl Fn() + 'static) -> impl Fn(web_sys::MouseEvent) + 'static {
    move |click| {
        if click.detail() < 2 {
            press();
        }
    }
}

fn disableable_button(
    class: &'static str,
    testid: &'static str,
    label: impl IntoView + 'static,
    disabled_reason: Memo<Option<String>>,
    press: impl Fn() + 'static,
) -> AnyView {
    view! {
        <button
            type="button"
            class=class
            data-testid=testid
            prop:disabled=move || disabled_reason.with(Option::is_some)
            aria-description=move || disabled_reason.get()
            on:click=single_click(press)
        >
            {label}
        </button>
    }
    .into_any()
}

pub(crate) fn checkbox(
    label: &'static str,
    help: Option<&'static str>,
    field: RwSignal<bool>,
) -> impl IntoView {
    view! {
        <label class="form-tick">
            <input type="checkbox" bind:checked=field/>
            <span>{label} {help.map(|help| view! { <span class="help">{help}</span> })}</span>
        </label>
    }
}

/// Renders a drop-down list. Each option consists of its value, its name in the configuration, and
/// its label.
pub(crate) fn select_field<T: Clone + PartialEq + Send + Sync + 'static>(
    label: &'static str,
    options: &'static [(T, &'static str, &'static str)],
    field: RwSignal<T>,
    testid: &'static str,
) -> impl IntoView {
    let select = move |event: web_sys::Event| {
        let chosen = event_target_value(&event);
        if let Some((value, ..)) = options.iter().find(|(_, name, _)| *name == chosen) {
            field.set(value.clone());
        }
    };

    let option = |(value, name, label): &'static (T, &'static str, &'static str)| {
        view! { <option value=*name prop:selected=move || *field.read() == *value>{*label}</option> }
    };

    view! {
        <label class="form-field">
            <span>{label}</span>
            <select data-testid=testid on:change=select>{options.iter().map(option).collect_view()}</select>
        </label>
    }
}

pub(crate) fn segmented_control<T: Copy + PartialEq + Send + Sync + 'static>(
    label: &'static str,
    options: Vec<(T, &'static str)>,
    chosen: impl Fn() -> T + Copy + Send + Sync + 'static,
    choose: impl Fn(T) + Copy + 'static,
) -> impl IntoView {
    let button = move |(value, name): (T, &'static str)| {
        view! {
            <button
                type="button"
                class="segment"
                aria-pressed=move || (chosen() == value).to_string()
                on:click=move |_| choose(value)
            >
                {name}
            </button>
        }
    };

    view! {
        <div class="segments" role="group" aria-label=label>
            {options.into_iter().map(button).collect_view()}
        </div>
    }
}

/// Renders a control that chooses the value of a query parameter.
pub(crate) fn option_control<T>(
    label: &'static str,
    key: &'static str,
    options: &'static [UrlOption<T>],
) -> AnyView
where
    T: Copy + PartialEq + Send + Sync + 'static,
{
    let router = expect_context::<Router>();
    let choose = move |chosen: T| {
        let option = options.iter().find(|option| option.value == chosen);
        router.set_query(key, option.map_or("", |option| option.in_url));
    };

    let labels = options
        .iter()
        .map(|option| (option.value, option.label))
        .collect();
    segmented_control(label, labels, move || router.option(key, options), choose).into_any()
}

#[component]
pub(crate) fn CopyButton(
    #[prop(into)] value: Signal<String>,
    /// The noun for the button's label, such as `path` in `Copy path`.
    what: &'static str,
    #[prop(default = "copy")] class: &'static str,
    #[prop(default = Icon::COPY)] symbol: Icon,
    /// Whether the label is shown beside the icon.
    #[prop(optional)]
    has_label: bool,
) -> impl IntoView {
    let copied = RwSignal::new(false);
    let press = move |event: web_sys::MouseEvent| {
        event.stop_propagation();
        event.prevent_default();
        let value = value.get_untracked();

        spawn_local(async move {
            if write_clipboard(&value).await {
                copied.set(true);
                set_timeout(
                    move || _ = copied.try_set(false),
                    Duration::from_millis(1_200),
                );
            }
        });
    };

    view! {
        <button type="button" class=class title=format!("Copy {what}") aria-label=format!("Copy {what}") on:click=press>
            {dynamic(move || if copied.get() { icon(Icon::CHECK) } else { icon(symbol) })}
            {has_label.then(|| format!("Copy {what}"))}
            <span class="hidden-label" role="status">
                {dynamic(move || copied.get().then_some("Copied"))}
            </span>
        </button>
    }
}

/// A line for a configuration file, with the reason to add it.
pub(crate) fn config_line(reason: &'static str, line: &str) -> AnyView {
    view! {
        <p class="config-line" data-testid="config-line">
            {reason} " " <code>{wrapping_code(line)}</code> <CopyButton value=line.to_owned() what="line"/>
        </p>
    }
    .into_any()
}

pub(crate) fn command_line_copies(path: &str) -> impl IntoView + use<> {
    let cluster = untrack(|| expect_context::<Router>().cluster());
    let curl = ZnodePath::parse(path).ok().map(|path| {
        let request = NodeRequest {
            path,
            bytes: None,
            at: None,
        };
        let url = api::absolute_url(&cluster, &request);
        format!("curl -s {}", quote_for_shell(&url))
    });

    // zkCli understands quotes but no escapes, so a path that needs escapes gets no zkCli command.
    let needs_escapes = path.contains(['\'', '\\']);
    let zk_cli = (!needs_escapes).then(|| format!("get -s {}", quote_for_shell(path)));

    let button = |name: &'static str, value: String| {
        view! { <span class="copy-of">{name} <CopyButton value what="command"/></span> }
    };

    view! {
        <p class="copies soft">
            {zk_cli.map(|command| button("zkCli", command))}
            {curl.map(|command| button("curl", command))}
        </p>
    }
}

/// Copies `text` to the clipboard. A toast then shows `confirmation`, or says that the browser has
/// refused.
pub(crate) async fn copy_text(toasts: Toasts, text: &str, confirmation: &str) {
    let (level, message) = match write_clipboard(text).await {
        true => (Level::Ok, confirmation),
        false => (Level::Warn, "The browser did not allow this page to copy."),
    };
    toasts.show_message(level, message.to_owned());
}

/// Copies a link to the current page. If the page's URL changes its meaning over time, the
/// permanent link in `data-permalink` is copied instead.
pub(crate) fn copy_page_link(toasts: Toasts) {
    let page = crate::browser::find_element("[data-permalink]");
    copy_link(
        toasts,
        page.and_then(|page| page.get_attribute("data-permalink")),
    );
}

/// Copies the full URL for `path`, which is a URL path within the console. Without a path, it
/// copies the current URL.
pub(crate) fn copy_link(toasts: Toasts, path: Option<String>) {
    let location = window().location();
    let url = match path {
        Some(path) => location.origin().unwrap_or_default() + &path,
        None => location.href().unwrap_or_default(),
    };

    spawn_local(async move { copy_text(toasts, &url, "Copied the link.").await });
}

/// Writes `value` to the clipboard, and returns whether that worked. On plain HTTP the clipboard
/// API is missing, so a hidden field is selected and copied instead.
pub(crate) async fn write_clipboard(value: &str) -> bool {
    let has_clipboard =
        js_sys::Reflect::has(&window().navigator(), &"clipboard".into()).unwrap_or(false);

    if has_clipboard && window().is_secure_context() {
        return JsFuture::from(window().navigator().clipboard().write_text(value))
            .await
            .is_ok();
    }

    copy_from_hidden_field(value).is_some()
}

/// Copies `value` by selecting it in a hidden field. Returns `None` if the browser refuses.
fn copy_from_hidden_field(value: &str) -> Option<()> {
    let field = document().create_element("textarea").ok()?;
    let field: web_sys::HtmlTextAreaElement = field.unchecked_into();
    field.set_value(value);
    field.set_class_name("hidden-label");

    // Elements outside of an open dialog cannot be focused.
    let parent = open_dialog().or_else(|| document().body().map(Into::into))?;
    parent.append_child(&field).ok()?;

    let focused = document().active_element();
    field.select();
    let copied = copy_selection();

    field.remove();
    set_focus(focused);
    copied
}

fn copy_selection() -> Option<()> {
    let exec_command = js_sys::Reflect::get(&document(), &"execCommand".into()).ok()?;
    let exec_command: js_sys::Function = exec_command.dyn_into().ok()?;
    let result = exec_command.call1(&document(), &"copy".into()).ok()?;

    result.is_truthy().then_some(())
}
