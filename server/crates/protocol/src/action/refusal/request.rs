//! Why a request is invalid, or cannot be served now.

use crate::fact::Verbatim;

reasons!(
    #[code(RequestRefusalKind)]
    /// Why a request is invalid, or cannot be served now.
    pub enum RequestRefusal {
        UnknownRoute => NotFound,
        UnsupportedMethod => BadMethod,
        NoClusterInPath => BadRequest,
        InvalidQuery { error: Verbatim } => BadRequest,
        InvalidParameter { name: Verbatim, error: Verbatim } => BadRequest,
        InvalidPath { error: Verbatim } => BadPath,
        InvalidLimit { max: u32 } => BadRequest,
        ParameterTooLong { name: Verbatim, max_chars: u64 } => BadRequest,
        SearchTooLong { max_bytes: u64 } => BadRequest,
        TooManyBytes { max: u64 } => BadRequest,
        EmptyTimeRange => BadRequest,
        MuteTooLong { max_minutes: u32 } => BadRequest,
        InvalidReason => NoReason,
        InvalidPasswordId => BadRequest,
        DeadLetterDirectoryGiven => BadRequest,
        BatchInBatch => BadRequest,
        PlanOutdated => PlanChanged,
        BodyTooLarge { max_bytes: u64 } => TooLarge,
        BodyNotJson => BadMediaType,
        InvalidBody { error: Verbatim } => BadBody,
        FormatOutsideExport => BadRequest,
        NoExportFormat => BadRequest,
        PagedExport => BadRequest,
        InvalidAuditKind => BadRequest,
        InvalidAuditOutcome => BadRequest,
        InvalidRecipe { key: Verbatim, error: Verbatim } => BadRecipe,
        RecipeNameTaken => RecipeExists,
        RecipeInConfiguration => NotAllowed,
        TooManySearches => Busy,
        TooManyExports => Busy,
        InternalError => Internal,
    }
);
