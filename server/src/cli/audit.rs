//! `zooscope audit`, which reads the data folder directly and so works with or without a running
//! console.

use std::path::Path;
use std::time::{Duration, Instant};

use zooscope_host::private;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry};

use super::{Failure, say};
use crate::audit::{self, AuditLog, ExpectedEntry, VerifiedLog, VerifyError};
use crate::{config, data_dir};

/// How long to wait for a running console to set a damaged log aside. The console looks for such a
/// request once a second.
const SET_ASIDE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn verify(
    folder: &Path,
    archive: Option<&Path>,
    expected: &[ExpectedEntry],
) -> Result<(), Failure> {
    let VerifiedLog {
        entries,
        seq,
        hash,
        end_checked,
        losses,
    } = audit::verify(folder, archive, expected).map_err(anyhow::Error::from)?;

    let state = if losses.is_empty() {
        "intact"
    } else {
        "valid, but incomplete"
    };
    say(&format!(
        "{entries} entries, hash chain {state}, last hash {hash} (entry {seq})"
    ))?;
    for loss in &losses {
        let detail = loss.detail.as_ref().map(ToString::to_string);
        say(&format!(
            "entry {} at {:#}: {}",
            loss.seq,
            loss.at,
            detail.unwrap_or_default()
        ))?;
    }
    if !end_checked && archive.is_none() {
        say("the file audit.head is missing or damaged, so entries may be missing at the end")?;
    }

    // A log that an operator has set aside is a known loss. Any other loss fails the command.
    if !losses.iter().all(was_set_aside) {
        return Err(Failure::runtime(format!(
            "entries were lost; to accept that and check the rest, add: --expect {seq}:{hash}"
        )));
    }
    say(&format!(
        "to detect missing entries next time, add: --expect {seq}:{hash}"
    ))
}

fn was_set_aside(loss: &AuditEntry) -> bool {
    let fact = loss.detail.as_ref().and_then(|detail| detail.fact());
    matches!(fact, Some(AuditDetail::LogSetAside { .. }))
}

pub(crate) fn set_aside(folder: &Path) -> Result<(), Failure> {
    check_damaged(folder)?;
    audit::request_set_aside(folder).map_err(anyhow::Error::from)?;

    // If no console has locked the data folder, this process handles the request itself: opening
    // the log sets it aside.
    if private::is_own(folder)
        && let Ok(_lock) = data_dir::open(folder)
    {
        AuditLog::open(folder, &config::Audit::default()).map_err(anyhow::Error::from)?;
    }

    let started = Instant::now();
    while audit::is_set_aside_pending(folder) {
        if started.elapsed() > SET_ASIDE_TIMEOUT {
            say("no console has answered; the next one that starts will set the log aside")?;
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    say("a new log has begun; its first entry says what became of the old one")?;
    say("actions work again, but earlier ones can no longer be undone")
}

/// Fails unless the audit log is damaged, so that nobody can use this command to get rid of an
/// intact log.
fn check_damaged(folder: &Path) -> Result<(), Failure> {
    if audit::was_damage_reported(folder) {
        return Ok(());
    }

    match audit::verify(folder, None, &[]) {
        Err(VerifyError::Corrupt { .. }) => Ok(()),
        Err(error) => Err(Failure::runtime(format!("{error}; nothing was set aside"))),
        Ok(_) => Err(Failure::runtime(
            "the audit log is not damaged, so it stays",
        )),
    }
}
