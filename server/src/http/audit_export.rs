//! The audit log as a file: CSV for spreadsheets, JSON and JSON lines.

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use zooscope_host::error_chain;
use zooscope_protocol::action::audit::AuditEntry;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::request::{AuditFormat, AuditRequest};

use super::HttpError;
use super::download::file_headers;
use super::extractors::Query;
use crate::access::Principal;
use crate::app::App;
use crate::app::read::audit::{parse_filter, read_error, redact_entry};
use crate::audit::{AuditError, Filter};
use crate::clock;

const ENTRIES_PER_CHUNK: usize = 500;

const COLUMNS: [&str; 24] = [
    "seq",
    "at",
    "audit_id",
    "phase",
    "cluster",
    "who",
    "subject",
    "role",
    "address",
    "kind",
    "path",
    "reason",
    "ticket",
    "czxid",
    "version",
    "session",
    "outcome",
    "detail",
    "created",
    "plan",
    "hash",
    "has_marker",
    "job",
    "undoes",
];

/// Returns the media type and the file extension of a format.
fn file_type(format: AuditFormat) -> (&'static str, &'static str) {
    match format {
        AuditFormat::Csv => ("text/csv; charset=utf-8; header=present", "csv"),
        AuditFormat::Json => ("application/json", "json"),
        AuditFormat::Ndjson => ("application/x-ndjson", "ndjson"),
    }
}

fn file_start(format: AuditFormat) -> Vec<u8> {
    match format {
        AuditFormat::Csv => csv(std::iter::once(COLUMNS.map(str::to_owned))),
        AuditFormat::Json => b"[".to_vec(),
        AuditFormat::Ndjson => Vec::new(),
    }
}

fn format_entries(format: AuditFormat, entries: &[AuditEntry], first: bool) -> Vec<u8> {
    if format == AuditFormat::Csv {
        return csv(entries.iter().map(cells));
    }

    let mut bytes = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        if format == AuditFormat::Json {
            bytes.extend(if first && index == 0 {
                b"\n".as_slice()
            } else {
                b",\n"
            });
        }

        // Writing an entry as JSON cannot fail.
        bytes.extend(serde_json::to_vec(entry).unwrap_or_default());
        if format == AuditFormat::Ndjson {
            bytes.push(b'\n');
        }
    }

    bytes
}

/// Exports all matching audit entries. If reading the log fails midway, the response is aborted, so
/// a download that completes has every entry.
pub(super) async fn export(
    State(app): State<App>,
    principal: Principal,
    Query(query): Query<AuditRequest>,
) -> Result<Response, HttpError> {
    if query.after.is_some() || query.limit.is_some() {
        return Err(RequestRefusal::PagedExport.into());
    }

    let format = query.format.ok_or(RequestRefusal::NoExportFormat)?;
    let filter = parse_filter(&app, &principal, query)?;

    // Read the first chunk before the response starts, to report an unreadable log as an error.
    let mut chunks = Box::pin(chunks(app, principal, filter, format));
    let first = chunks
        .try_next()
        .await
        .map_err(|error| read_error(&error))?;

    let rest = chunks.inspect_err(|error| {
        tracing::error!(error = %error_chain(error), "an export of the audit log was interrupted");
    });
    let body = Body::from_stream(stream::iter(first.map(Ok)).chain(rest));
    let time: String = clock::now()
        .to_string()
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .collect();

    let (media_type, extension) = file_type(format);
    let headers = file_headers(media_type, &format!("zooscope-audit-{time}.{extension}"));
    Ok((headers, body).into_response())
}

/// Streams the export in chunks. Each chunk is read from the audit log only after the previous one
/// was sent.
fn chunks(
    app: App,
    principal: Principal,
    filter: Filter,
    format: AuditFormat,
) -> impl Stream<Item = Result<Vec<u8>, AuditError>> + Send {
    // The state is the filter for the next page, and whether that page is the first. It is `None`
    // after the last page.
    stream::try_unfold(Some((filter, true)), move |state| {
        let app = app.clone();
        let principal = principal.clone();
        async move {
            let Some((filter, first)) = state else {
                return Ok(None);
            };

            let mut page = app.audit.page(filter.clone(), ENTRIES_PER_CHUNK).await?;
            page.items
                .iter_mut()
                .for_each(|entry| redact_entry(&app, &principal, entry));

            let mut bytes = if first {
                file_start(format)
            } else {
                Vec::new()
            };
            bytes.extend(format_entries(format, &page.items, first));
            if page.next.is_none() && format == AuditFormat::Json {
                bytes.extend(b"\n]\n");
            }

            let rest = page.next.map(|next| {
                (
                    Filter {
                        after: Some(next),
                        ..filter
                    },
                    false,
                )
            });
            Ok(Some((bytes, rest)))
        }
    })
}

fn cells(entry: &AuditEntry) -> [String; COLUMNS.len()] {
    fn text(value: Option<impl ToString>) -> String {
        value.map(|value| value.to_string()).unwrap_or_default()
    }

    [
        entry.seq.to_string(),
        entry.at.to_string(),
        entry.audit_id.clone(),
        entry.phase.to_string(),
        entry.cluster.clone(),
        entry.who.clone(),
        entry.subject.clone(),
        text(entry.role),
        text(entry.address),
        entry.kind.to_string(),
        text(entry.path.as_ref()),
        text(entry.reason.as_ref()),
        text(entry.ticket.as_ref()),
        text(entry.identity.map(|identity| identity.czxid)),
        text(entry.identity.map(|identity| identity.version)),
        text(entry.identity.and_then(|identity| identity.session)),
        text(entry.outcome.as_ref()),
        text(entry.detail.as_ref()),
        text(entry.created.as_ref()),
        text(entry.plan.as_ref()),
        entry.hash.clone(),
        text(entry.has_marker),
        text(entry.job.as_ref()),
        text(entry.undoes.as_ref()),
    ]
}

/// Encodes records as CSV (RFC 4180), and escapes cells that a spreadsheet would run as formulas.
fn csv<const N: usize>(records: impl Iterator<Item = [String; N]>) -> Vec<u8> {
    let line = |record: [String; N]| {
        let cells =
            record.map(|cell| format!("\"{}\"", escape_formulas(&cell).replace('"', "\"\"")));
        cells.join(",") + "\r\n"
    };
    records.map(line).collect::<String>().into_bytes()
}

/// Puts an apostrophe before each part of a cell that a spreadsheet could take for a formula.
///
/// In many locales, spreadsheets split at `;` or a tab. They then miss the quotes around a cell, so
/// each of these characters and each line break can start a new cell. A part that already starts
/// with an apostrophe gets a second one, so that a reader can always remove the first.
fn escape_formulas(cell: &str) -> String {
    const SEPARATORS: [char; 4] = [';', '\t', '\r', '\n'];
    const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
    let is_skipped = |c: char| c == '"' || c.is_whitespace() || c.is_control();

    let mut escaped = String::with_capacity(cell.len());
    for part in cell.split_inclusive(SEPARATORS) {
        let is_formula = part
            .trim_start_matches(is_skipped)
            .starts_with(FORMULA_STARTS);
        if is_formula || part.starts_with('\'') {
            escaped.push('\'');
        }
        escaped.push_str(part);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read_back(bytes: &[u8], delimiter: u8) -> Vec<Vec<String>> {
        let mut reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(delimiter)
            .from_reader(bytes);
        let records = reader.records().map(|record| record.unwrap());
        records
            .map(|record| record.iter().map(str::to_owned).collect())
            .collect()
    }

    fn unescape(cell: &str) -> String {
        let parts = cell.split_inclusive([';', '\t', '\r', '\n']);
        parts
            .map(|part| part.strip_prefix('\'').unwrap_or(part))
            .collect()
    }

    proptest! {
        #[test]
        fn csv_round_trips_without_formulas(
            rows in prop::collection::vec(prop::array::uniform3("[=+@\t\r\n'\",; a＝-]{0,8}\\PC{0,3}[\r\n\"=\\x00]{0,2}"), 0..5)
        ) {
            let bytes = csv(rows.iter().cloned());
            let table = read_back(&bytes, b',');
            prop_assert_eq!(table.len(), rows.len());
            for (read, row) in table.iter().zip(&rows) {
                for (cell, original) in read.iter().zip(row) {
                    prop_assert_eq!(&unescape(cell), original);
                }
            }

            for delimiter in *b",;\t" {
                for cell in read_back(&bytes, delimiter).concat() {
                    prop_assert!(!cell.trim_start().starts_with(['=', '+', '-', '@', '＝']), "{:?}", cell);
                }
            }
        }
    }

    #[test]
    fn formula_is_escaped_after_each_separator() {
        for (cell, expected) in [
            ("=1+1", "'=1+1"),
            ("/x;=1+1;", "/x;'=1+1;"),
            ("a\t@b", "a\t'@b"),
            ("a\r\n-1", "a\r\n'-1"),
            ("a; \"+1", "a;' \"+1"),
            ("a-b; c=d,=e", "a-b; c=d,=e"),
        ] {
            assert_eq!(escape_formulas(cell), expected);
        }
    }

    #[test]
    fn cells_are_quoted() {
        let bytes = csv(std::iter::once(["a\r\n\"b\"".to_owned(), "-1".to_owned()]));
        assert_eq!(bytes, b"\"a\r\n\"\"b\"\"\",\"'-1\"\r\n");
    }
}
