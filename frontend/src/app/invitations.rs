//! The dialog in which an administrator invites viewers.

use leptos::prelude::*;
use zooscope_protocol::access::invitation::{Invitation, InvitationLink, NewInvitation};
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::InvitationsRequest;

use crate::api;
use crate::components::{
    CopyButton, Submission, button, card_dialog, dynamic, error_message, form_footer,
    segmented_control, skeleton, wrapping_code,
};
use crate::format::format_duration;
use crate::state::{Fetch, Load, Stream, use_fetch};

/// The lifetimes that an invitation can have, in minutes, each with its label.
const LIFETIMES: [(u32, &str); 3] = [(60, "1 hour"), (1_440, "1 day"), (10_080, "7 days")];

#[derive(Clone, Copy)]
struct Invitations {
    list: Fetch<Vec<Invitation>>,
    newest: RwSignal<Option<InvitationLink>>,
    submission: Submission,
}

impl Invitations {
    fn create(self, request: NewInvitation) {
        self.submission.send(async move {
            self.newest.try_set(Some(
                api::write_console(command::Invite {}, &request).await?,
            ));
            self.finish();
            Ok(())
        });
    }

    fn revoke(self, id: String) {
        self.submission.send(async move {
            api::send_console(command::RevokeInvitation { id: id.clone() }, &()).await?;
            self.newest
                .try_update(|newest| newest.take_if(|link| link.invitation.id == id));
            self.finish();
            Ok(())
        });
    }

    fn finish(self) {
        self.submission.reset();
        self.list.refetch();
    }
}

pub(crate) fn invitations_dialog(open: RwSignal<bool>) -> AnyView {
    let invitations = Invitations {
        list: use_fetch(|| Some(()), |()| api::read_console(&InvitationsRequest {})),
        newest: RwSignal::default(),
        submission: Submission::default(),
    };

    let guest = RwSignal::new(String::new());
    let minutes = RwSignal::new(LIFETIMES[0].0);
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        invitations.create(NewInvitation {
            guest: guest.get_untracked(),
            minutes: minutes.get_untracked(),
        });
    };

    let list = move || {
        invitations.list.with(|load| match load {
            Load::Pending => skeleton(1),
            Load::Failed(error) => error_message(&error.message()).into_any(),
            Load::Ready(all) => {
                let rows = all
                    .iter()
                    .rev()
                    .map(|invitation| row(invitation, invitations));
                view! { <ul class="sign-ins">{rows.collect_view()}</ul> }.into_any()
            }
        })
    };

    let close = button("invite-close", "Close", move || open.set(false));
    let main = view! {
        <button
            type="submit"
            class="button solid"
            data-testid="invite-create"
            aria-disabled=move || invitations.submission.is_running.get().to_string()
        >
            "Create link"
        </button>
    };

    let content = view! {
        <form class="sheet-form" on:submit=submit>
            <p class="soft">"The link signs in one viewer, who sees all clusters and can change nothing."</p>
            <label>
                <span>"Name of the guest"</span>
                <input
                    required=true
                    autofocus=true
                    maxlength="64"
                    autocomplete="off"
                    data-testid="invite-guest"
                    on:input=move |event| guest.set(event_target_value(&event))
                />
            </label>
            <div class="form-choice">
                <span>"Expires in"</span>
                {segmented_control("Expires in", LIFETIMES.to_vec(), move || minutes.get(), move |chosen| minutes.set(chosen))}
            </div>
            <div role="status">
                {invitations.submission.error_view()}
                {dynamic(move || invitations.newest.get().map(|newest| link_view(newest.link)))}
            </div>
            {dynamic(list)}
            {form_footer((), close, main)}
        </form>
    };
    card_dialog(
        "Invite a viewer",
        "invite-dialog",
        move || open.set(false),
        content,
    )
}

fn link_view(link: String) -> impl IntoView {
    view! {
        <p class="invitation-link">
            <span class="mono" data-testid="invite-link">{wrapping_code(&link)}</span>
            <CopyButton value=link what="link" class="icon-button"/>
        </p>
        <p class="soft">"Copy it now. It is not shown again."</p>
    }
}

fn row(invitation: &Invitation, invitations: Invitations) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let expires = invitation.expires;
    let time_left = move || format_duration(clock.present().millis_until(expires));

    let id = invitation.id.clone();
    let state = if invitation.is_used {
        "accepted, ends"
    } else {
        "expires"
    };

    view! {
        <li class="sign-in-row" data-testid="invitation-row">
            <div class="grow">
                <p class="cut">{invitation.guest.clone()}</p>
                <p class="soft">{format!("by {} · {state} in ", invitation.invited_by)} {dynamic(time_left)}</p>
            </div>
            {button("invitation-revoke", "Revoke", move || invitations.revoke(id.clone()))}
        </li>
    }
    .into_any()
}
