//! The commands that work on the data folder of a console: `link`, `remove-cluster` and `audit`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use zooscope_host::{private, storage};

use crate::access::access_key::{self, SavedAccess};
use crate::audit::ExpectedEntry;
use crate::cli::{self, Failure, print};
use crate::config::{self, Config};
use crate::{clusters, data_dir};

#[derive(Debug, Args)]
pub(super) struct DataDirFlags {
    /// The data folder of the console. Default: that of the configuration.
    #[arg(long, value_name = "DIR", env = "ZOOSCOPE_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// The configuration file.
    #[arg(long, value_name = "FILE", env = "ZOOSCOPE_CONFIG")]
    config: Option<PathBuf>,
}

impl DataDirFlags {
    pub(super) fn resolve(self) -> Result<PathBuf, Failure> {
        Ok(Config::load_data_dir(&config::Flags {
            data_dir: self.data_dir,
            config: self.config,
            ..config::Flags::default()
        })?)
    }
}

#[derive(Debug, Subcommand)]
pub(super) enum AuditCommand {
    /// Check that no entry was changed or removed, also while the server runs.
    ///
    /// Exits with 1 at the first wrong entry, or after a loss.
    Verify(VerifyFlags),
    /// Rename a damaged log and begin a new one, so that actions work again.
    ///
    /// The console needs no restart.
    SetAside(DataDirFlags),
}

#[derive(Debug, Args)]
pub(super) struct VerifyFlags {
    #[command(flatten)]
    console: DataDirFlags,
    /// Check this archive of old entries instead of the log.
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// An entry that must exist, as this command or the server's log printed it earlier. This
    /// detects entries that are missing at the end. Can be repeated.
    #[arg(long, value_name = "NUMBER:HASH")]
    expect: Vec<ExpectedEntry>,
}

pub(super) fn run_audit(command: AuditCommand) -> Result<(), Failure> {
    match command {
        AuditCommand::Verify(flags) => {
            let folder = flags.console.resolve()?;
            cli::audit::verify(&folder, flags.archive.as_deref(), &flags.expect)
        }
        AuditCommand::SetAside(console) => cli::audit::set_aside(&console.resolve()?),
    }
}

pub(super) fn print_link(folder: &Path) -> Result<(), Failure> {
    let saved = SavedAccess::read(folder).map_err(Failure::runtime)?;
    print(access_key::link(&saved.url, &saved.key) + "\n").map(drop)
}

pub(super) async fn remove_cluster(name: &str, folder: &Path) -> Result<(), Failure> {
    if !private::is_own(folder) {
        return Err(Failure::usage(format!(
            "`{}` is not a data folder of this user; run this as the console's user, with its --data-dir or --config",
            folder.display()
        )));
    }

    let _lock = match data_dir::open(folder) {
        Err(data_dir::Error::Storage(storage::Error::InUse(_))) => {
            return Err(Failure::usage(
                "the console is running; remove the cluster on its page Clusters, or stop it first",
            ));
        }
        opened => opened.map_err(crate::Error::from)?,
    };

    clusters::remove_saved(folder, name).await?;
    print(format!("removed the cluster `{name}`\n")).map(drop)
}
