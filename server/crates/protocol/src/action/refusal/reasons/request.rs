//! Why a request is invalid, or cannot be served now.

use crate::fact::Verbatim;

reasons! {
    #[code(RequestRefusalKind)]
    /// Why a request is invalid, or cannot be served now.
    pub enum RequestRefusal {
        #[refusal(NotFound, "the API has no such path")]
        UnknownRoute,

        #[refusal(NotFound, "the console is served below {base_path}, but this request is not; add that to the address, or make your proxy pass on the whole path")]
        OutsideBasePath { base_path: Verbatim },

        #[refusal(BadMethod, "this path does not support this method")]
        UnsupportedMethod,

        #[refusal(BadRequest, "the cluster is missing from the path")]
        NoClusterInPath,

        #[refusal(BadRequest, "{error}")]
        InvalidQuery { error: Verbatim },

        #[refusal(BadRequest, "`{name}`: {error}")]
        InvalidParameter { name: Verbatim, error: Verbatim },

        #[refusal(BadPath, "`path`: {error}")]
        InvalidPath { error: Verbatim },

        #[refusal(BadRequest, "`limit` must be 1 to {max}")]
        InvalidLimit { max: u32 },

        #[refusal(BadRequest, "`{name}` must have at most {max_chars} characters")]
        ParameterTooLong { name: Verbatim, max_chars: u64 },

        #[refusal(BadRequest, "`q` must have at most {max_bytes} bytes")]
        SearchTooLong { max_bytes: u64 },

        #[refusal(BadRequest, "`bytes` must be at most {max}; `node/data` returns all data")]
        TooManyBytes { max: u64 },

        #[refusal(BadRequest, "`from` must be earlier than `to`")]
        EmptyTimeRange,

        #[refusal(BadRequest, "`minutes` must be at most {max_minutes}, which is a week")]
        MuteTooLong { max_minutes: u32 },

        #[refusal(
            BadRequest,
            "the console learns only from long holds, claims and pauses; choose such an incident that has ended"
        )]
        NothingToForget,

        #[refusal(
            BadRequest,
            "this incident has ended, or will end when its problem is fixed; to silence it meanwhile, mute it"
        )]
        NotDismissible,

        #[refusal(NoReason, "the reason must be 3 to 500 characters long")]
        InvalidReason,

        #[refusal(BadRequest, "an ID in the `password` scheme must be `USER:PASSWORD`")]
        InvalidPasswordId,

        #[refusal(BadRequest, "the directory for dead letters is set by `[[dead_letter]]` in the configuration; omit `to`")]
        DeadLetterDirectoryGiven,

        #[refusal(BadRequest, "a `batch` cannot contain another `batch`")]
        BatchInBatch,

        #[refusal(PlanChanged, "the plan has changed since you reviewed it; review the new plan")]
        PlanOutdated,

        #[refusal(TooLarge, "the body exceeds {max_bytes} bytes")]
        BodyTooLarge { max_bytes: u64 },

        #[refusal(Forbidden, "you need the operator role to send a body of more than {max_bytes} bytes")]
        BodyNeedsOperator { max_bytes: u64 },

        #[refusal(TooLarge, "the body has more than {max} JSON values; list fewer items, or select them with `where`")]
        TooManyValues { max: u64 },

        #[refusal(Busy, "too many uploads or large requests are running; try again in a moment")]
        TooManyBodies,

        #[refusal(Busy, "the console has too little free memory for this request; try again in a moment, or raise its memory limit")]
        NoMemoryForBody,

        #[refusal(BadBody, "the body was cut off, paused for 30 seconds, or took more than ten minutes; send it again")]
        BodyIncomplete,

        #[refusal(BadMediaType, "the body must have the `Content-Type` application/json")]
        BodyNotJson,

        #[refusal(BadBody, "{error}")]
        InvalidBody { error: Verbatim },

        #[refusal(BadRequest, "`format` is only valid for /api/v1/audit/export")]
        FormatOutsideExport,

        #[refusal(BadRequest, "`format` must be csv, json or ndjson")]
        NoExportFormat,

        #[refusal(BadRequest, "an export contains all matching entries; leave out `after` and `limit`")]
        PagedExport,

        #[refusal(BadRequest, "`kind` must be one or more kinds of entries, for example release,requeue")]
        InvalidAuditKind,

        #[refusal(BadRequest, "`outcome` must be done, incomplete, refused, unknown, denied or open")]
        InvalidAuditOutcome,

        /// `key` is the invalid field. The sentence calls the field by the name that it has in the
        /// form.
        #[refusal(BadRecipe, "{error}")]
        InvalidRecipe { key: Verbatim, error: Verbatim },

        #[refusal(RecipeExists, "a setting with this name or this path already exists; edit that one")]
        RecipeNameTaken,

        #[refusal(Changed, "nothing was saved, because this setting has changed since you opened it; review its current values, and try again")]
        SettingChanged,

        #[refusal(NotAllowed, "this setting is in the configuration file; change it there, and restart the console")]
        RecipeInConfiguration,

        #[refusal(Forbidden, "only an administrator can change `{key}`; operators change times, depths and notes")]
        FieldNeedsAdministrator { key: Verbatim },

        #[refusal(Forbidden, "only an administrator can set a time of more than a day")]
        TimeNeedsAdministrator,

        #[refusal(Forbidden, "only an administrator can change this setting; operators change those of one lock, queue or family in one cluster")]
        PathNeedsAdministrator,

        #[refusal(NotFound, "there is no receiver with this number; the first `[[alert]]` has the number 0")]
        NoSuchReceiver,

        #[refusal(Busy, "too many searches are running; try again in a moment")]
        TooManySearches,

        #[refusal(Busy, "too many exports are running, or you have started more than 120 in ten minutes; try again later")]
        TooManyExports,

        #[refusal(
            Internal,
            "the change is in effect, but a restart may lose it, because the console cannot save it; check the disk of its data folder"
        )]
        ChangeNotSaved,

        #[refusal(Internal, "internal error; see the server's log")]
        InternalError,
    }
}
