//! Creates and revokes invitations, with entries in the audit log. Administrators do that over
//! HTTP, and `zooscope invite` over a [`socket`].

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

/// Creates an invitation, and returns its link. `url` is the address at which the guest reaches the
/// console.
pub async fn create(
    app: &App,
    author: &Principal,
    request: &NewInvitation,
    url: &str,
) -> Result<InvitationLink, Refusal> {
    app.require_administrator(author, AuditKind::Invitation)
        .await?;

    let page = match app.authenticator.mode {
        // A link preview in a chat cannot use up the key, because the guest has to press a button
        // on the page.
        AuthMode::Static => format!("{url}/login{KEY_FRAGMENT}"),
        // The key goes into the query, because this mode does not even serve the frontend without a
        // key.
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

/// Revokes an invitation. This works even if the audit log is unwritable, because a leaked link
/// must be revocable on a full disk.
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
