//! The settings of paths, and the mutes.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::api::settings::{Author, Clause, ListedMute, Settings};
use zooscope_protocol::history::MuteRequest;
use zooscope_protocol::text::escape::escape_invisible;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Declaration, Permission};

use super::form::setting_form;
use super::row::{Cells, headings, moment, second_line};
use crate::browser::set_focus;
use crate::components::{
    Icon, SettingStart, dynamic, guarded_button, icon, keyed_rows, latest, level_class, level_of,
    path_text, prose, text_of, when,
};
use crate::router::{Page, Router};
use crate::state::{ClusterState, CurrentUser, Fetch, Permissions, Toasts};
use crate::{api, text};

#[derive(Clone, Copy)]
struct Paths {
    settings: Fetch<Settings>,
    /// The name of the setting whose form is open. The name is empty for a new setting.
    open: RwSignal<Option<String>>,
}

impl Paths {
    /// Returns a button and the form that it opens. `edited` returns the setting to edit, or `None`
    /// for a new setting.
    fn editor(
        self,
        name: String,
        edited: impl Fn() -> Option<Declaration> + Copy + Send + Sync + 'static,
    ) -> (AnyView, AnyView) {
        let permissions = expect_context::<Permissions>();
        let user = expect_context::<CurrentUser>();
        let (testid, label) = if name.is_empty() {
            ("setting-add", "Add a path…")
        } else {
            ("setting-edit", "Edit…")
        };
        let name = StoredValue::new(name);
        let place = NodeRef::<leptos::html::Span>::new();

        let disabled_reason = move || match edited() {
            Some(setting) if setting.cluster.is_none() && !user.is_administrator() => Some(
                "It applies to all clusters, so only an administrator can change it.".to_owned(),
            ),
            Some(setting) => permissions.disabled_reason(&setting.path, Permission::SetLimits),
            None => permissions.disabled_reason("/", Permission::SetLimits),
        };
        let button = guarded_button(testid, label, disabled_reason, move || {
            self.open.set(Some(name.get_value()));
        });

        let close = Callback::new(move |()| {
            self.open.set(None);
            self.settings.refetch();
            set_focus(
                place
                    .get_untracked()
                    .and_then(|place| place.query_selector("button").ok()?),
            );
        });
        let form = move || {
            let edited = untrack(edited);
            let start = edited
                .as_ref()
                .map(|setting| SettingStart::at(&setting.path));
            setting_form(start.unwrap_or_default(), edited, close)
        };

        let is_open = move || self.open.get() == Some(name.get_value());
        (
            view! { <span node_ref=place>{button}</span> }.into_any(),
            when(is_open, form).into_any(),
        )
    }
}

pub(super) fn paths_panel(settings: Fetch<Settings>) -> AnyView {
    let paths = Paths {
        settings,
        open: RwSignal::new(None),
    };
    let (add_button, add_form) = paths.editor(String::new(), || None);

    let names = move || {
        settings
            .last_value(|all| {
                all.paths
                    .iter()
                    .map(|listed| listed.setting.name.clone())
                    .collect()
            })
            .unwrap_or_default()
    };
    let mutes = Memo::new(move |_| {
        settings
            .last_value(|all| all.mutes.clone())
            .unwrap_or_default()
    });

    view! {
        <section class="panel" aria-label="Paths">
            <header class="panel-head">
                <h2>"Paths"</h2> <span class="help">"What you have told the console about a path"</span> <span class="spacer"></span> {add_button}
            </header>
            <div class="setting-entry">{add_form}</div>
            {headings(&["Path", "Setting", "Now", "Set by"])}
            {keyed_rows(names, move |name, _| setting_row(name, paths))}
            {dynamic(move || mutes.get().into_iter().map(|mute| mute_row(mute, settings)).collect_view())}
            {defaults_row(settings)}
        </section>
    }
    .into_any()
}

fn setting_row(name: String, paths: Paths) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let key = name.clone();
    let listed = latest(move || {
        paths.settings.last_value(|all| {
            all.paths
                .iter()
                .find(|listed| listed.setting.name == key)
                .cloned()
        })?
    });
    let setting = Memo::new(move |_| Some(listed.get()?.setting));
    let path = text_of(setting, |setting| setting.path.clone());

    let kind = Memo::new(move |_| {
        listed
            .get()
            .and_then(|listed| listed.setting.kind.or(listed.now.kind))
    });
    let symbol = move || match kind.get() {
        None | Some(DeclaredKind::Plain) => icon(Icon::FOLDER),
        Some(kind) if kind.is_queue() => icon(Icon::QUEUE),
        Some(_) => icon(Icon::LOCK),
    };
    let activity = move || match cluster.is_outdated() {
        true => Some("Not live".to_owned()),
        false => listed.read().as_ref().map(text::setting_activity),
    };

    let saved_by = Memo::new(move |_| listed.get()?.author);
    let (author, (tools, form)) = match listed
        .get_untracked()
        .is_some_and(|listed| listed.is_configured)
    {
        true => (
            view! { <span class="soft" title=text::CONFIGURED_HINT>"Configuration file"</span> }
                .into_any(),
            (().into_any(), ().into_any()),
        ),
        false => (
            dynamic(move || saved_by.get().map(author)).into_any(),
            paths.editor(name, move || setting.get()),
        ),
    };

    let cells = Cells {
        symbol: dynamic(symbol).into_any(),
        subject: view! { <span class="mono">{dynamic(move || path_text(&path.get()))}</span> }
            .into_any(),
        rule: dynamic(move || setting.get().as_ref().map(clauses)).into_any(),
        state: activity.into_any(),
        author,
        tools,
    };
    view! { <div class="setting-entry" data-testid="setting-row" data-path=path>{cells.view()} {form}</div> }.into_any()
}

fn clauses(setting: &Declaration) -> AnyView {
    let line = |Clause {
                    before,
                    value,
                    after,
                }| view! { <p>{before} <b>{value}</b> {after}</p> };
    let note = setting
        .note
        .as_ref()
        .map(|note| second_line(format!("“{}”", escape_invisible(note))));
    (setting.clauses().into_iter().map(line).collect_view(), note).into_any()
}

fn author(Author { user, at }: Author) -> AnyView {
    view! { {escape_invisible(&user)} ", " {moment(at)} }.into_any()
}

fn mute_row(mute: ListedMute, settings: Fetch<Settings>) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();
    let incident = mute.incident;

    let unmute = move || {
        let cluster = untrack(|| router.cluster());
        toasts.run(async move {
            api::send(
                &cluster,
                command::MuteIncident { id: incident.id },
                &MuteRequest { minutes: 0 },
            )
            .await?;
            settings.refetch();
            Ok(())
        });
    };
    let path = incident.path.clone().unwrap_or_default();
    let disabled_reason = move || permissions.disabled_reason(path.as_str(), Permission::Mute);

    let (class, ending) = match incident.is_open {
        true => (level_class(level_of(incident.severity)), ""),
        false => ("soft", ", ended"),
    };
    let href = router.live_href(Page::Incident(incident.id.to_string()));
    let cells = Cells {
        symbol: icon(Icon::PAUSE).into_any(),
        subject: match &incident.path {
            Some(path) => view! { <span class="mono">{path_text(path.as_str())}</span> }.into_any(),
            None => "This cluster".into_any(),
        },
        rule: view! { <b>"Muted"</b> " until " {moment(mute.until)} }.into_any(),
        state: view! { <a class=class href=href>{incident.name} {ending}</a> }.into_any(),
        author: mute.author.map(author).into_any(),
        tools: guarded_button("unmute", "Unmute", disabled_reason, unmute),
    };
    view! { <div class="setting-entry" data-testid="mute-row">{cells.view()}</div> }.into_any()
}

fn defaults_row(settings: Fetch<Settings>) -> AnyView {
    let is_shown = RwSignal::new(false);
    let defaults = Memo::new(move |_| {
        settings
            .last_value(|all| all.defaults)
            .filter(|_| is_shown.get())
    });
    let sentences = move || {
        Some(
            view! { <p class="setting-defaults soft">{prose(&text::default_limits(defaults.get()?))}</p> },
        )
    };

    let cells = Cells {
        symbol: ().into_any(),
        subject: "All other paths".into_any(),
        rule: "Limits are learned from their past".into_any(),
        state: ().into_any(),
        author: ().into_any(),
        tools: view! {
            <button type="button" class="link" on:click=move |_| is_shown.update(|is_shown| *is_shown = !*is_shown)>
                {move || if is_shown.get() { "Hide defaults" } else { "Show defaults" }}
            </button>
        }
        .into_any(),
    };
    view! { <div class="setting-entry soft">{cells.view()} {dynamic(sentences)}</div> }.into_any()
}
