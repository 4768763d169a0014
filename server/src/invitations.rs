//! Creates and revokes invitations, with entries in the audit log. Administrators do that over HTTP, and `zooscope invite` over a [`socket`].

pub mod socket;

use zooscope_protocol::access::invitation::{InvitationLink, KEY_FRAGMENT, NewInvitation};
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::SignInRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{AuthMode, Refusal};

use crate::access::Principal;
use crate::access::one_time_keys::draft_invitation;
use crate::app::App;
use crate::audit;

/// `url` is the address at which the guest reaches the console.
pub async fn create(
    app: &App,
    author: &Principal,
    request: &NewInvitation,
    url: &str,
) -> Result<InvitationLink, Refusal> {
    app.require_administrator(author, AuditKind::Invitation)
        .await?;

    let page = match app.authenticator.mode {
        // Previews of links in a chat don't use it up, because the page has a button.
        AuthMode::Static => format!("{url}/login{KEY_FRAGMENT}"),
        // Without a key, this mode does not even serve the frontend.
        AuthMode::Key => format!("{url}/?key="),
        mode => return Err(SignInRefusal::InvitationsDisabled { mode }.into()),
    };

    let invitation = draft_invitation(request, author)?;
    let detail = AuditDetail::Invited {
        id: Verbatim::new(&invitation.id),
        guest: Verbatim::new(&invitation.guest),
        expires: invitation.expires,
    };
    let event = app
        .audit
        .record_event_intent(author, AuditKind::Invitation, detail)
        .await?;

    let key = app.authenticator.keys.add(invitation.clone(), author);
    app.audit
        .record_event_outcome(event, key.as_ref().err().map(audit::failure))
        .await;

    let link = page + key?.expose();
    Ok(InvitationLink { invitation, link })
}

/// Works without the audit log, because a leaked link must end even if the disk is full.
pub async fn revoke(app: &App, author: &Principal, id: &str) -> Result<(), Refusal> {
    app.require_administrator(author, AuditKind::Invitation)
        .await?;

    let revoked = app.authenticator.revoke_invitation(id);
    let revoked = revoked.ok_or(SignInRefusal::NoSuchInvitation)?;

    let detail = AuditDetail::InvitationRevoked {
        id: Verbatim::new(revoked.id),
        guest: Verbatim::new(revoked.guest),
    };
    app.audit
        .record_event(author, AuditKind::Invitation, detail)
        .await;
    Ok(())
}
