//! Who may do and see what: roles, permissions, invitations and redaction.

pub mod auth;
pub mod invitation;
pub mod redact;
