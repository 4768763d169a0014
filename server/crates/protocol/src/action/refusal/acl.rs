//! Why the model cannot plan to replace an ACL.

use crate::fact::{FactPath, Verbatim};

reasons!(
    #[code(AclRefusalKind)]
    /// Why an ACL cannot be set. A `grantee` is `SCHEME:ID`, without a password hash.
    pub enum AclRefusal {
        NegativeAclVersion => BadRequest,
        AclTargetDeleted { path: FactPath } => Changed,
        /// The sizes are in bytes of JSON.
        SubtreeAclTooLarge { size: u32, max_size: u32 } => BadRequest,
        TooManyAcls { path: FactPath } => DataTooLarge,
        DuplicateGrantee { grantee: Verbatim } => BadRequest,
        NoAdminEntry => NotAllowed,
        BadAclPermissions { grantee: Verbatim } => BadRequest,
        BadWorldId => BadRequest,
        BadIpId => BadRequest,
        BadDigestId => BadRequest,
        BadAclId => BadRequest,
        AuthSchemeNotAllowed => BadRequest,
        UnusableScheme => BadRequest,
        BadSchemeName => BadRequest,
        HashWithheld { grantee: Verbatim } => NoAuth,
    }
);
