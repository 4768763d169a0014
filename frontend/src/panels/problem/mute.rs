//! The menu that turns off the alerts of a problem.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::history::MuteRequest;
use zooscope_protocol::{Permission, ZnodePath};

use crate::components::dynamic;
use crate::format::Level;
use crate::panels::problem::parts::ProblemMemo;
use crate::router::Router;
use crate::state::{ClusterState, Permissions, ToastAction, Toasts};
use crate::{api, text};

struct Mute {
    minutes: u32,
    label: &'static str,
}

const MUTES: [Mute; 4] = [
    Mute {
        minutes: 60,
        label: "For 1 hour",
    },
    Mute {
        minutes: 8 * 60,
        label: "For 8 hours",
    },
    Mute {
        minutes: 24 * 60,
        label: "For 1 day",
    },
    Mute {
        minutes: 7 * 24 * 60,
        label: "For 1 week",
    },
];
const UNMUTE: Mute = Mute {
    minutes: 0,
    label: "Unmute",
};

pub(super) fn mute_control(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();
    let state = expect_context::<ClusterState>();

    let disabled_reason = Memo::new(move |_| {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let path = problem.finding.about.path().map_or("/", ZnodePath::as_str);
        let too_new = problem
            .incident
            .is_none()
            .then(|| text::PROBLEM_TOO_NEW.to_owned());

        permissions
            .disabled_reason(path, Permission::Mute)
            .or(too_new)
    });

    let is_muted = Memo::new(move |_| {
        problem
            .read()
            .as_ref()
            .is_some_and(|problem| problem.muted_until.is_some())
    });

    let option =
        |value: String, label: &'static str| view! { <option value=value>{label}</option> };
    let options = move || {
        let offered = MUTES.into_iter().chain(is_muted.get().then_some(UNMUTE));

        let mut options = vec![option(String::new(), "Mute alerts…")];
        options.extend(offered.map(|mute| option(mute.minutes.to_string(), mute.label)));
        options
    };

    let mute = move |event: web_sys::Event| {
        let incident = problem
            .read_untracked()
            .as_ref()
            .and_then(|problem| problem.incident);
        let (Ok(minutes), Some(id)) = (event_target_value(&event).parse::<u32>(), incident) else {
            return;
        };

        // The drop-down list serves as a menu, so it is reset instead of showing the chosen value.
        if let Some(list) = event.target() {
            let _ = js_sys::Reflect::set(&list, &"value".into(), &"".into());
        }

        let cluster = untrack(|| router.cluster());
        send_mute(
            toasts,
            state,
            cluster,
            id,
            minutes,
            is_muted.get_untracked(),
        );
    };

    view! {
        <span class="action" title=move || disabled_reason.get()>
            <select
                aria-label="Mute alerts"
                aria-description=move || disabled_reason.get()
                prop:disabled=move || disabled_reason.with(Option::is_some)
                data-testid="problem-mute"
                on:change=mute
            >
                {dynamic(options)}
            </select>
        </span>
    }
    .into_any()
}

/// Mutes an incident, or unmutes it if `minutes` is 0. An undo is offered only if it was not muted
/// before, because a second mute overwrites the end of the first.
fn send_mute(
    toasts: Toasts,
    state: ClusterState,
    cluster: String,
    incident: u64,
    minutes: u32,
    was_muted: bool,
) {
    toasts.run(async move {
        api::send(
            &cluster,
            command::MuteIncident { id: incident },
            &MuteRequest { minutes },
        )
        .await?;

        let undo = ToastAction {
            label: "Undo",
            run: Arc::new(move || send_mute(toasts, state, cluster.clone(), incident, 0, true)),
        };
        let (level, message) = match minutes {
            0 => (Level::Ok, "Alerts for this problem are unmuted."),
            _ if untrack(|| state.is_standby()) => (Level::Warn, text::MUTED_ON_STANDBY),
            _ => (Level::Ok, "Alerts for this problem are muted."),
        };
        toasts.show(level, message.to_owned(), (!was_muted).then_some(undo));
        Ok(())
    });
}
