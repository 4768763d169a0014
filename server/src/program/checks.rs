//! The commands that check a configuration without starting the console: `check-config`, `config`
//! and `test-alert`.

use zooscope_host::storage;

use super::configuration::{describe_auth_mode, describe_cluster, describe_config_file};
use super::runtime::block_on;
use crate::alerts::send_test;
use crate::cli::terminal::{self, Stream, Tone};
use crate::cli::{Failure, print, say};
use crate::clusters::KnownClusters;
use crate::config::{Config, Setting};
use crate::data_dir;

pub(super) fn check_config(config: &Config) -> Result<(), Failure> {
    // Root may be checking the data folder of a service user, and must not be advised to take over
    // that folder.
    if let Err(storage::Error::Foreign(path)) = storage::check_owners(&config.data_dir) {
        note!(
            "`{}` belongs to another user, so only that user can start this console.",
            path.display()
        );
    }

    data_dir::check_versions(&config.data_dir).map_err(crate::Error::from)?;
    let clusters = KnownClusters::load(config).map_err(crate::Error::from)?;

    say(&format!(
        "listen on {}",
        config.listen.url(config.listen.address)
    ))?;
    say(&describe_config_file(config))?;
    say(&describe_auth_mode(config))?;

    let wanted: String = clusters.wanted().iter().map(describe_cluster).collect();
    wanted.lines().try_for_each(say)?;
    for (name, reason) in clusters.unused() {
        say(&format!("the saved cluster `{name}` is not used: {reason}"))?;
    }

    if config.read_only {
        say("actions are disabled")?;
    }
    for receiver in &config.alerts {
        say(&format!("alerts to {}", receiver.host))?;
    }
    if let Some(heartbeat) = &config.heartbeat {
        say(&format!("a heartbeat to {}", heartbeat.host))?;
    }
    if let Some(group) = &config.group {
        say(&format!(
            "one console of the group `{}` sends the alerts",
            group.name
        ))?;
    }

    for recipe in config.recipes.iter() {
        say(&format!(
            "recipe `declared.{}` at {}",
            recipe.name, recipe.path
        ))?;
    }
    Ok(())
}

pub(super) fn print_settings(config: &Config) -> Result<(), Failure> {
    let columns = Stream::Output.width();
    let settings = config.settings()?;

    let lines = settings
        .iter()
        .map(|setting| setting_lines(setting, columns));
    print(lines.collect::<String>()).map(drop)
}

/// Formats a setting, with its source as a comment. The comment stands beside the setting, or above
/// it if the setting is long.
fn setting_lines(Setting { key, value, source }: &Setting, columns: usize) -> String {
    const COMMENT_COLUMN: usize = 60;

    let setting = terminal::one_line(&format!("{key} = {value}"));
    let comment = Tone::Muted.paint(terminal::one_line(&format!("# {source}")));
    let room = columns.saturating_sub(terminal::width(&comment) + 1);

    if terminal::width(&setting) <= room {
        let setting = terminal::pad(&setting, room.min(COMMENT_COLUMN));
        return format!("{setting} {comment}\n");
    }
    format!("{comment}\n{}\n", terminal::wrap(&setting, columns))
}

pub(super) fn test_alert(config: &Config) -> Result<(), Failure> {
    if config.alerts.is_empty() {
        return Err(Failure::usage("alert: the configuration has no [[alert]]"));
    }
    block_on(send_test_alerts(config))
}

async fn send_test_alerts(config: &Config) -> anyhow::Result<()> {
    let cluster = &config.clusters[0].name;
    let public_url = config.public_url(config.listen.address);
    let mut failed = 0;
    for receiver in &config.alerts {
        let host = &receiver.host;
        match send_test(receiver, cluster, &public_url).await {
            Ok(()) => println!("{host}: delivered"),
            Err(error) => {
                failed += 1;
                println!("{host}: {}", zooscope_host::error_chain(&error));
            }
        }
    }

    anyhow::ensure!(
        failed == 0,
        "{failed} of {} receivers did not accept the alert",
        config.alerts.len()
    );
    Ok(())
}
