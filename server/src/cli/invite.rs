//! `zooscope invite`.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use zooscope_protocol::access::invitation::{Invitation, InvitationLink, NewInvitation};
use zooscope_protocol::text::duration::parse_duration;

use super::table::table;
use super::{Failure, one_line, print};
use crate::invitations::socket::{self, Answer, Request};

#[derive(Debug, Args)]
pub(crate) struct InviteFlags {
    /// The name of the guest in the audit log.
    #[arg(default_value = "viewer")]
    guest: String,
    /// How long the link can be opened, 1m to 7d.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = parse_duration)]
    expires: Duration,
    /// List the invitations instead.
    #[arg(long, conflicts_with_all = ["guest", "expires", "revoke"])]
    list: bool,
    /// Revoke this invitation instead, and sign out its guest.
    #[arg(long, value_name = "ID", conflicts_with_all = ["guest", "expires"])]
    revoke: Option<String>,
}

pub(crate) async fn run(flags: InviteFlags, data_dir: &Path) -> Result<(), Failure> {
    let request = match flags.revoke {
        Some(id) => Request::Revoke { id },
        None if flags.list => Request::List,
        None => Request::Create(NewInvitation {
            guest: flags.guest,
            minutes: u32::try_from(flags.expires.as_secs() / 60).unwrap_or(u32::MAX),
        }),
    };

    let answer = socket::ask(data_dir, &request).await.map_err(|error| {
        Failure::runtime(format!(
            "no console in the mode `key` answers in `{}`: {error}; run this as its user or as root, with its --data-dir or --config. \
             In the mode `static`, administrators invite in the browser",
            data_dir.display()
        ))
    })?;

    let output = match answer {
        Answer::Created(InvitationLink { invitation, link }) => {
            let Invitation { id, expires, .. } = invitation;
            note!("This link works once, until {expires:#}. To end it, add: --revoke {id}");
            link + "\n"
        }
        Answer::Listed(invitations) => table(
            ["ID", "STATE", "UNTIL", "GUEST"],
            invitations.iter().map(row),
        ),
        Answer::Revoked => "revoked\n".to_owned(),
        Answer::Refused(refusal) => {
            return Err(Failure::runtime(format!("{refusal} ({})", refusal.code)));
        }
    };
    print(output).map(drop)
}

fn row(invitation: &Invitation) -> [String; 4] {
    let Invitation {
        id, guest, expires, ..
    } = invitation;
    let state = if invitation.is_used { "used" } else { "open" };
    [
        id.clone(),
        state.to_owned(),
        format!("{expires:#}"),
        one_line(guest),
    ]
}
