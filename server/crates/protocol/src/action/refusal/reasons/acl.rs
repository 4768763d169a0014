//! Why the model cannot plan to replace an ACL.

use crate::action::SetAcl;
use crate::fact::{FactPath, Verbatim};

reasons! {
    #[code(AclRefusalKind)]
    /// Why an ACL cannot be set. A `grantee` is `SCHEME:ID`, without a password hash.
    pub enum AclRefusal {
        #[refusal(BadRequest, "`acl_version` must not be negative")]
        NegativeAclVersion,

        #[refusal(Changed, "`{path}` was deleted, so its ACL cannot be changed")]
        AclTargetDeleted { path: FactPath },

        /// The sizes are in bytes of JSON.
        #[refusal(BadRequest, "the ACL is {size} bytes long, but the limit for a subtree is {max_size} bytes; remove some entries")]
        SubtreeAclTooLarge { size: u32, max_size: u32 },

        #[refusal(DataTooLarge, "`{path}` has more than {} znodes; replace the ACLs of smaller subtrees", SetAcl::MAX_ZNODES)]
        TooManyAcls { path: FactPath },

        #[refusal(BadRequest, "the ACL has two entries for `{grantee}`; combine them")]
        DuplicateGrantee { grantee: Verbatim },

        #[refusal(NotAllowed, "this would lock everyone out: without an entry that grants ADMIN, nobody can change the ACL again")]
        NoAdminEntry,

        #[refusal(BadRequest, "the `permissions` of `{grantee}` must be a sum of 1 read, 2 write, 4 create, 8 delete and 16 admin")]
        BadAclPermissions { grantee: Verbatim },

        #[refusal(BadRequest, "the only ID in the `world` scheme is `anyone`")]
        BadWorldId,

        #[refusal(BadRequest, "an ID in the `ip` scheme must be an address, such as `10.0.0.7` or `10.0.0.0/8`")]
        BadIpId,

        #[refusal(BadRequest, "an ID in the `digest` scheme must be `USER:HASH`; to enter `USER:PASSWORD`, use the `password` scheme")]
        BadDigestId,

        #[refusal(BadRequest, "the ID must not be empty or contain control characters")]
        BadAclId,

        #[refusal(BadRequest, "the `auth` scheme would grant access to the console's own user; name the user instead")]
        AuthSchemeNotAllowed,

        #[refusal(BadRequest, "the scheme must be `world`, `digest`, `sasl`, `ip`, `x509` or a custom scheme of the server")]
        UnusableScheme,

        #[refusal(BadRequest, "the scheme may contain only letters, digits, `-`, `_` and `.`")]
        BadSchemeName,

        #[refusal(NoAuth, "the password hash of `{grantee}` is hidden, so it cannot be written back; enter the password again")]
        HashWithheld { grantee: Verbatim },
    }
}
