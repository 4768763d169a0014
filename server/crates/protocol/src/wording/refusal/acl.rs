use crate::action::SetAcl;
use crate::action::refusal::AclRefusal;
use crate::wording::Wording;

impl Wording for AclRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::NegativeAclVersion => "`acl_version` must not be negative".into(),
            Self::AclTargetDeleted { path } => format!(
                "`{}` was deleted, so its ACL cannot be changed",
                path.text()
            ),
            Self::SubtreeAclTooLarge { size, max_size } => format!(
                "`acl` has {size} bytes, and {max_size} are allowed for a subtree; remove some entries"
            ),
            Self::TooManyAcls { path } => format!("`{}` has more than {} znodes; replace the ACLs of smaller subtrees", path.text(), SetAcl::MAX_ZNODES),
            Self::DuplicateGrantee { grantee } => format!(
                "the ACL has two entries for `{}`; combine them",
                grantee.text()
            ),
            Self::NoAdminEntry => "this would lock everyone out: without an entry with the permission ADMIN, nobody can change the ACL again".into(),
            Self::BadAclPermissions { grantee } => format!(
                "the `permissions` of `{}` must be a sum of 1 read, 2 write, 4 create, 8 delete and 16 admin",
                grantee.text()
            ),
            Self::BadWorldId => "the id of the scheme `world` must be `anyone`".into(),
            Self::BadIpId => "the id of the scheme `ip` must be an address, such as `10.0.0.7` or `10.0.0.0/8`".into(),
            Self::BadDigestId => "the id of the scheme `digest` must be `USER:HASH`; use the scheme `password` with `USER:PASSWORD`".into(),
            Self::BadAclId => "the id must not be empty or contain control characters".into(),
            Self::AuthSchemeNotAllowed => "the scheme `auth` would stand for the console itself; name the user instead".into(),
            Self::UnusableScheme => "the scheme must be `world`, `digest`, `sasl`, `ip`, `x509` or one of the server's own".into(),
            Self::BadSchemeName => "the scheme may contain only letters, digits, `-`, `_` and `.`".into(),
            Self::HashWithheld { grantee } => format!(
                "the password hash of `{}` is hidden, so it cannot be written back; enter the password again",
                grantee.text()
            ),
        }
    }
}
