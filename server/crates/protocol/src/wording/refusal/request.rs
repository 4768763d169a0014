//! Why a request is invalid, or cannot be served now.

use crate::action::refusal::RequestRefusal;
use crate::wording::Wording;

impl Wording for RequestRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::UnknownRoute => "the API has no such path",
            Self::UnsupportedMethod => "this path does not support this method",
            Self::NoClusterInPath => "the cluster is missing from the path",
            Self::InvalidQuery { error } => error.text(),
            Self::InvalidParameter { name, error } => {
                &format!("`{}`: {}", name.text(), error.text())
            }
            Self::InvalidPath { error } => &format!("`path`: {}", error.text()),
            Self::InvalidLimit { max } => &format!("`limit` must be 1 to {max}"),
            Self::ParameterTooLong { name, max_chars } => {
                &format!("`{}` must have at most {max_chars} characters", name.text())
            }
            Self::SearchTooLong { max_bytes } => {
                &format!("`q` must have at most {max_bytes} bytes")
            }
            Self::TooManyBytes { max } => {
                &format!("`bytes` must be at most {max}; `node/data` returns all data")
            }
            Self::EmptyTimeRange => "`from` must be earlier than `to`",
            Self::MuteTooLong { max_minutes } => {
                &format!("`minutes` must be at most {max_minutes}, which is a week")
            }
            Self::InvalidReason => "`reason` must have 3 to 500 characters",
            Self::InvalidPasswordId => "the id of the scheme `password` must be `USER:PASSWORD`",
            Self::DeadLetterDirectoryGiven => {
                "the directory for dead letters is set by `[[dead_letter]]` in the configuration; omit `to`"
            }
            Self::BatchInBatch => "a `batch` cannot contain another `batch`",
            Self::PlanOutdated => "the plan has changed since you reviewed it; review the new plan",
            Self::BodyTooLarge { max_bytes } => &format!("the body exceeds {max_bytes} bytes"),
            Self::BodyNotJson => "the body must have the `Content-Type` application/json",
            Self::InvalidBody { error } => error.text(),
            Self::FormatOutsideExport => "`format` is only valid for /api/v1/audit/export",
            Self::NoExportFormat => "`format` must be csv, json or ndjson",
            Self::PagedExport => {
                "an export contains all matching entries; leave out `after` and `limit`"
            }
            Self::InvalidAuditKind => {
                "`kind` must be one or more kinds of entries, for example release,requeue"
            }
            Self::InvalidAuditOutcome => "`outcome` must be done, refused, unknown, denied or open",
            Self::InvalidRecipe { key, error } => &format!("`{}`: {}", key.text(), error.text()),
            Self::RecipeNameTaken => {
                "a recipe with this name exists; change that one, or choose another name"
            }
            Self::RecipeInConfiguration => {
                "this recipe is in the configuration file; change it there, and restart the console"
            }
            Self::TooManySearches => "too many searches are running; try again in a moment",
            Self::TooManyExports => {
                "too many exports are running, or you have started more than 120 in ten minutes; try again later"
            }
            Self::InternalError => "internal error; see the server's log",
        };
        sentence.to_owned()
    }
}
