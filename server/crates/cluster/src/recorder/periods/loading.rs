//! Builds the index from the files that an earlier run has left, and upgrades their schema.

use std::path::{Path, PathBuf};

use rusqlite::Connection;
use rusqlite::types::Type;
use serde::de::DeserializeOwned;
use zooscope_host::schema::database_version;
use zooscope_host::storage::open_read_only;
use zooscope_model::LeaveOut;
use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;

use super::{Periods, RecordedFile};
use crate::database::is_damage;
use crate::recorder::file::{Error, SCHEMA, SCHEMA_WITHOUT_BLOCKS};
use crate::recorder::folder::{DAMAGED_EXTENSION, file_path, numbers};
use crate::recorder::row_upgrade;

impl Periods {
    /// Reads the periods of all files in the folder. An unreadable file leaves a gap, and a damaged
    /// file is also renamed.
    pub(in crate::recorder) fn load(folder: &Path) -> Self {
        let paths = numbers(folder)
            .into_iter()
            .map(|number| file_path(folder, number));

        let load = |path: PathBuf| match open_upgraded(&path)
            .and_then(|file| Ok(read_period(&file, &path)?))
        {
            Ok(file) => Some(file),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "a file of the recording cannot be read");
                if matches!(&error, Error::Database(error) if is_damage(error)) {
                    std::fs::rename(&path, path.with_extension(DAMAGED_EXTENSION)).ok();
                }
                None
            }
        };

        Self {
            files: paths
                .filter(|path| path.exists())
                .filter_map(load)
                .collect(),
            ..Self::default()
        }
    }
}

fn open_upgraded(path: &Path) -> Result<Connection, Error> {
    let version = database_version(&open_read_only(path)?)?;

    if (1..=i64::from(SCHEMA_WITHOUT_BLOCKS.version())).contains(&version) {
        row_upgrade::upgrade(path)?;
    } else if version != 0 && version != i64::from(SCHEMA.version()) {
        return Ok(SCHEMA.open(path, "normal")?);
    }
    Ok(open_read_only(path)?)
}

fn read_period(file: &Connection, path: &Path) -> rusqlite::Result<RecordedFile> {
    let time = |row: &rusqlite::Row<'_>, column: usize| row.get(column).map(Timestamp);
    let mut gaps = file.prepare("SELECT since, until, cause FROM gap ORDER BY since")?;
    let gaps = gaps.query_map([], |row| {
        Ok(RecordingGap {
            since: time(row, 0)?,
            until: Some(time(row, 1)?),
            cause: parse_json::<GapCause>(&row.get::<_, String>(2)?)?.into(),
        })
    })?;

    let gaps = gaps.collect::<rusqlite::Result<_>>()?;
    file.query_row(
        "SELECT since, until, cause, thinned, leave_out, items FROM period",
        [],
        |row| {
            let since = time(row, 0)?;
            let until = time(row, 1)?;
            let cause: Option<String> = row.get(2)?;
            let cause = cause.as_deref().map(parse_json).transpose()?;
            let kept: Option<String> = row.get(3)?;
            let patterns: Option<String> = row.get(4)?;
            let patterns: Vec<String> = parse_json(patterns.as_deref().unwrap_or("[]"))?;
            Ok(RecordedFile {
                path: path.to_owned(),
                since,
                until,
                cause,
                gaps,
                is_damaged: false,
                item_rows: row.get(5)?,
                kept: kept.as_deref().map(parse_json).transpose()?,
                leave_out: LeaveOut::parse(&patterns).unwrap_or_default(),
            })
        },
    )
}

fn parse_json<T: DeserializeOwned>(json: &str) -> rusqlite::Result<T> {
    const COLUMN: usize = 2;

    serde_json::from_str(json).map_err(|error| {
        rusqlite::Error::FromSqlConversionFailure(COLUMN, Type::Text, error.into())
    })
}
