//! The tables of `summary.db`.
//!
//! Each SQL constant below is one migration step, and its comment describes the schema as of that
//! step. The current schema is the result of all steps in [`SCHEMA`].

use zooscope_host::schema::DatabaseSchema;

pub(crate) const SCHEMA: DatabaseSchema = DatabaseSchema {
    first_version: 5,
    steps: &[
        TABLES,
        SERVER_TABLES,
        COVERAGE,
        SERVER_COUNT,
        FAMILIES,
        ROLES,
        KNOWN_SINCE,
        PAUSED,
        ALERTS,
        LESSONS,
        SETTINGS,
        EXAMPLES,
        TURNS,
        DISMISSALS,
        QUEUES,
    ],
};

/// Creates the first version of the tables.
///
/// - `wait` has one row for each combination of time column, lock and session in the contention
///   map. Time columns start at multiples of their width.
/// - `damage` has the time at which this file replaced a damaged one.
/// - `mark` has elections and outages. `server` is empty unless the event concerns one server.
/// - `hold.durations` has four bytes for each hold: its milliseconds, big-endian.
/// - `released.holder` is JSON.
const TABLES: &str = "
CREATE TABLE place (id INTEGER PRIMARY KEY, path TEXT NOT NULL UNIQUE) STRICT;
CREATE TABLE wait (
    width INTEGER NOT NULL, start INTEGER NOT NULL, place INTEGER NOT NULL, session INTEGER NOT NULL, client TEXT,
    blocked_ms INTEGER NOT NULL, PRIMARY KEY (width, start, place, session)
) STRICT, WITHOUT ROWID;
CREATE TABLE incident (id INTEGER PRIMARY KEY, record TEXT NOT NULL) STRICT;
CREATE TABLE damage (at INTEGER NOT NULL) STRICT;
CREATE TABLE mark (
    since INTEGER NOT NULL, kind TEXT NOT NULL, server TEXT NOT NULL, until INTEGER NOT NULL, PRIMARY KEY (since, kind, server)
) STRICT, WITHOUT ROWID;
CREATE TABLE hold (family TEXT PRIMARY KEY, at INTEGER NOT NULL, durations BLOB NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE released (id INTEGER PRIMARY KEY, holder TEXT NOT NULL) STRICT;
";

/// Adds the history of the servers. `ensemble.state` is JSON. `load` has the highest value of each
/// `Metric` in each column of time. Some files of version 5 have both tables already.
const SERVER_TABLES: &str = "
CREATE TABLE IF NOT EXISTS ensemble (since INTEGER PRIMARY KEY, until INTEGER NOT NULL, state TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS load (
    width INTEGER NOT NULL, start INTEGER NOT NULL, server TEXT NOT NULL, latency_us INTEGER, lifetime_latency_us INTEGER, fsync_us INTEGER,
    requests_per_second INTEGER, connections INTEGER, watches INTEGER, znodes INTEGER, disk_bytes INTEGER, lag_ms INTEGER, outstanding INTEGER,
    PRIMARY KEY (width, start, server)
) STRICT, WITHOUT ROWID;
";

/// `coverage` has one row for each column of the contention map in which the console was counting.
/// Earlier versions did not store that, so their columns with waits count as complete.
const COVERAGE: &str = "
ALTER TABLE wait ADD COLUMN acquisitions INTEGER NOT NULL DEFAULT 0;
CREATE TABLE coverage (
    width INTEGER NOT NULL, start INTEGER NOT NULL, recorded_ms INTEGER NOT NULL, items INTEGER, PRIMARY KEY (width, start)
) STRICT, WITHOUT ROWID;
INSERT INTO coverage (width, start, recorded_ms) SELECT DISTINCT width, start, width FROM wait;
";

/// Adds the field `count` to each saved state. Earlier versions did not store it, but counted the
/// servers by their roles when they displayed a state.
const SERVER_COUNT: &str = "
UPDATE ensemble SET state = json_set(state, '$.count', json((
    SELECT json_object(
        'serving', count(*) FILTER (WHERE value ->> 'role' IN ('leader', 'follower', 'observer', 'standalone')),
        'out', count(*) FILTER (WHERE value ->> 'role' IN ('read_only', 'not_serving', 'no_answer')),
        'unknown', count(*) FILTER (WHERE value ->> 'role' = 'unknown')
    ) FROM json_each(state, '$.servers')
))) WHERE json_valid(state);
";

/// `family` has one row for each column of time and each family of locks that was used in it.
/// `held` and `waited` are histograms in postcard's format. `is_partial` is 1 if rows were deleted
/// from the column, because it had too many.
const FAMILIES: &str = "
CREATE TABLE family_column (
    width INTEGER NOT NULL, start INTEGER NOT NULL, recorded_ms INTEGER NOT NULL, is_partial INTEGER NOT NULL, PRIMARY KEY (width, start)
) STRICT, WITHOUT ROWID;
CREATE TABLE family (
    width INTEGER NOT NULL, start INTEGER NOT NULL, pattern TEXT NOT NULL, acquisitions INTEGER NOT NULL, held BLOB NOT NULL,
    waited BLOB NOT NULL, PRIMARY KEY (width, start, pattern)
) STRICT, WITHOUT ROWID;
";

/// Adds three columns to `hold`. `role` is JSON, and `longest_ms` is `NULL` in the rows of earlier
/// versions.
const ROLES: &str = "
ALTER TABLE hold ADD COLUMN longest_ms INTEGER;
ALTER TABLE hold ADD COLUMN earlier_longest_ms INTEGER NOT NULL DEFAULT 0;
ALTER TABLE hold ADD COLUMN role TEXT;
";

/// Adds the column `known_since` to `hold`. In the same version, incidents gained the optional
/// fields `seen_at` and `severity_reason`.
const KNOWN_SINCE: &str = "ALTER TABLE hold ADD COLUMN known_since INTEGER;";

/// Adds an empty field `paused` to each saved state, because earlier versions never paused queries.
const PAUSED: &str =
    "UPDATE ensemble SET state = json_set(state, '$.paused', json('{}')) WHERE json_valid(state);";

/// Moves alerts into their own table, where `alert.record` is JSON. Earlier versions stored an
/// alert's fields in its incidents, and the newest of those had the current state. Without
/// receivers, they announced nothing, but Prometheus still saw each open incident that was not
/// muted, so those become alerts too.
pub(crate) const ALERTS: &str = "
CREATE TABLE alert (id INTEGER PRIMARY KEY, record TEXT NOT NULL) STRICT;
INSERT OR REPLACE INTO alert SELECT coalesce(record ->> 'announced_as', id), json_object(
    'id', coalesce(record ->> 'announced_as', id),
    'incident', id,
    'findings', json(iif(record ->> 'announced' IS NULL, json_array(record -> 'finding'), record -> 'announced_findings')),
    'severity', coalesce(record ->> 'announced', record ->> '$.finding.severity'),
    'state', json(CASE
        WHEN record ->> 'until' IS NULL THEN json_quote('firing')
        WHEN record ->> 'is_resolution_withheld' THEN json_quote('cooling')
        ELSE json_object('ended', json_object('at', record ->> 'until'))
    END),
    'is_flapping', record -> 'is_flapping'
) FROM incident WHERE CASE WHEN json_valid(record) THEN
    record ->> 'announced' IS NOT NULL OR coalesce(record ->> 'until', record ->> 'muted_until') IS NULL
END ORDER BY id;
UPDATE incident SET record = json_remove(
    record, '$.announced', '$.announced_as', '$.announced_findings', '$.is_flapping', '$.is_resolution_withheld'
) WHERE json_valid(record);
";

/// Replaces the table `hold` by `lesson`, which stores what the model has learned about each path.
/// `lesson.record` is JSON.
///
/// Earlier versions stored the durations of a queue's claims and pauses under made-up paths that
/// end in `/(claims)` and `/(pauses)`. They also stored a single longest duration, while a lesson
/// has a list of long durations, called peaks.
///
/// The longest duration of a queue becomes three peaks, eight hours apart, so that it looks
/// recurrent and still counts as normal. The longest hold of a lock may have been a hang, so it
/// becomes only one peak.
///
/// In the same version, three types of incidents were removed; see `upgrade_findings`.
const LESSONS: &str = "
CREATE TABLE lesson (path TEXT PRIMARY KEY, used_at INTEGER NOT NULL, record TEXT NOT NULL) STRICT, WITHOUT ROWID;
WITH RECURSIVE number (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM number WHERE n < 14),
old AS (
    SELECT *, max(coalesce(longest_ms, 0), earlier_longest_ms) AS ms,
        CASE substr(family, -9) WHEN '/(claims)' THEN 'claim' WHEN '/(pauses)' THEN 'pause' ELSE 'hold' END AS measure
    FROM hold
),
baseline AS (
    SELECT iif(measure = 'hold', family, substr(family, 1, length(family) - 9)) AS path, measure, at, role, json_object(
        'known_since', strftime('%Y-%m-%dT%H:%M:%fZ', known_since / 1000.0, 'unixepoch'),
        'recent_ms', json((
            SELECT json_group_array((
                SELECT sum(instr('123456789ABCDEF', substr(hex(durations), 8 * word.n + digit.n + 1, 1)) << (28 - 4 * digit.n))
                FROM number AS digit WHERE digit.n < 8
            )) FROM number AS word WHERE 4 * word.n < length(durations)
        )),
        'peaks', json((
            SELECT json_group_array(json_object(
                'ms', ms, 'since', strftime('%Y-%m-%dT%H:%M:%fZ', (at - ms) / 1000 - n * 8 * 3600, 'unixepoch')
            )) FROM number WHERE n < iif(measure = 'hold', 1, 3) AND ms >= 10000
        ))
    ) AS record FROM old
)
INSERT INTO lesson SELECT path, max(at), json_set(
    json_group_object(measure, json(record)),
    '$.used_at', strftime('%Y-%m-%dT%H:%M:%fZ', max(at) / 1000, 'unixepoch'),
    '$.role', json(max(iif(json_valid(role), role, NULL)))
) FROM baseline GROUP BY path;
DROP TABLE hold;
";

/// This step changes no table. In this version, incidents gained the optional fields `rules` and
/// `is_ended_by_setting`.
const SETTINGS: &str = "";

/// Renames the field `peaks` of each lesson to `examples`. In the same version, incidents gained
/// the optional fields `gone_at`, `has_recurred` and `lesson`.
const EXAMPLES: &str = r#"UPDATE lesson SET record = replace(record, '"peaks":', '"examples":');"#;

/// Adds the table `turns`, which has one row per time column for each lock, or for the remaining
/// locks of a family. `sums` is a `LockSums` and `client.key` is a `ClientKey`, both encoded with
/// postcard. `coverage.bytes` is the total size of a column's rows.
///
/// Afterwards, `sums::locks::upgrade` moves the rows of `wait` and `family` into `turns`, and drops
/// those tables. In the same version, incidents gained the type `overloaded`.
const TURNS: &str = "
CREATE TABLE turns (
    width INTEGER NOT NULL, start INTEGER NOT NULL, place INTEGER NOT NULL, is_others INTEGER NOT NULL, sums BLOB NOT NULL,
    PRIMARY KEY (width, start, place, is_others)
) STRICT, WITHOUT ROWID;
CREATE TABLE client (id INTEGER PRIMARY KEY, key BLOB NOT NULL UNIQUE, used_at INTEGER NOT NULL) STRICT;
ALTER TABLE coverage ADD COLUMN has_all_sums INTEGER NOT NULL DEFAULT 0;
ALTER TABLE coverage ADD COLUMN bytes INTEGER NOT NULL DEFAULT 0;
";

/// This step changes no table. In this version, incidents gained the optional fields `is_dismissed`
/// and `mute_scope`.
const DISMISSALS: &str = "";

/// Adds the sums of queues.
///
/// - `queue_column` has one row for each time column. `sums` is a list in postcard's format, with
///   the id of each queue and the bytes of its `QueueSums`. `bytes` is the space that the row
///   takes.
/// - `queue.claims` is the directory of the queue's claims.
/// - `reach` has the time before which the columns of a width are missing or incomplete.
/// - `pending_upgrade` names the parts of this step that SQL cannot do. Each deletes its row in its
///   own transaction.
const QUEUES: &str = "
CREATE TABLE queue (id INTEGER PRIMARY KEY, path TEXT NOT NULL UNIQUE, claims TEXT, used_at INTEGER NOT NULL) STRICT;
CREATE TABLE queue_column (
    width INTEGER NOT NULL, start INTEGER NOT NULL, bytes INTEGER NOT NULL, sums BLOB NOT NULL, PRIMARY KEY (width, start)
) STRICT;
CREATE INDEX queue_column_size ON queue_column (width, start, bytes);
CREATE TABLE reach (kind TEXT NOT NULL, width INTEGER NOT NULL, since INTEGER NOT NULL, PRIMARY KEY (kind, width)) STRICT, WITHOUT ROWID;
CREATE TABLE pending_upgrade (name TEXT PRIMARY KEY) STRICT, WITHOUT ROWID;
INSERT INTO pending_upgrade VALUES ('lock_sums'), ('queue_samples');
";
