//! The Unix socket in the data folder on which `zooscope invite` reaches a console in the mode `key`, which has no administrators.
//! Only the console's own user and root get an answer. Each side sends one JSON value.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;
use zooscope_protocol::invitation::{Invitation, InvitationLink, NewInvitation};
use zooscope_protocol::{Refusal, Role};

use crate::access::Principal;
use crate::app::App;

const FILE: &str = "invite.sock";
const MAX_MESSAGE_BYTES: u64 = 256 * 1024;
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Create(NewInvitation),
    List,
    Revoke { id: String },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Answer {
    Created(InvitationLink),
    Listed(Vec<Invitation>),
    Revoked,
    Refused(Refusal),
}

/// Asks the console that runs on this folder.
pub async fn ask(data_dir: &Path, request: &Request) -> io::Result<Answer> {
    let mut stream = UnixStream::connect(data_dir.join(FILE)).await?;
    send(&mut stream, request).await?;
    receive(&mut stream).await
}

/// Answers until the console stops. The caller must have locked the data folder. `url` is the address of the console in links.
pub fn listen(app: App, url: String) -> io::Result<()> {
    // A crash leaves the file behind.
    let path = app.config.data_dir.join(FILE);
    std::fs::remove_file(&path).ok();
    let listener = UnixListener::bind(&path)?;

    app.tasks.clone().spawn(async move {
        while let Some(served) = app
            .stop
            .run_until_cancelled(serve_next(&app, &listener, &url))
            .await
        {
            if let Err(error) = served {
                tracing::warn!(%error, "cannot answer `zooscope invite`");
                tokio::time::sleep(PAUSE_AFTER_ERROR).await;
            }
        }
        std::fs::remove_file(&path).ok();
    });
    Ok(())
}

async fn serve_next(app: &App, listener: &UnixListener, url: &str) -> io::Result<()> {
    let (mut stream, _) = listener.accept().await?;
    let trusted_users = [0, rustix::process::geteuid().as_raw()];
    if !trusted_users.contains(&stream.peer_cred()?.uid()) {
        return Err(io::ErrorKind::PermissionDenied.into());
    }

    let author = Principal::loopback(Ipv4Addr::LOCALHOST.into(), Role::Admin);
    let answer = match receive(&mut stream).await? {
        Request::Create(request) => super::create(app, &author, &request, url)
            .await
            .map(Answer::Created),
        Request::List => Ok(Answer::Listed(app.authenticator.keys.invitations())),
        Request::Revoke { id } => super::revoke(app, &author, &id)
            .await
            .map(|()| Answer::Revoked),
    };
    send(&mut stream, &answer.unwrap_or_else(Answer::Refused)).await
}

async fn send(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    stream.write_all(&serde_json::to_vec(message)?).await?;
    stream.shutdown().await
}

async fn receive<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut json = Vec::new();
    timeout(
        RECEIVE_TIMEOUT,
        stream.take(MAX_MESSAGE_BYTES).read_to_end(&mut json),
    )
    .await??;
    Ok(serde_json::from_slice(&json)?)
}
