//! The path argument of commands in which a slash at its end can have a second meaning.

use zooscope_protocol::{PathError, ZnodePath};

use super::actions::ActionFlags;
use super::{Failure, one_line};

#[derive(Debug, Clone)]
pub(super) struct TypedPath {
    pub(super) path: ZnodePath,
    pub(super) has_slash: bool,
}

impl TypedPath {
    pub(super) fn parse(text: &str) -> Result<Self, PathError> {
        let path = ZnodePath::parse_typed(text)?;
        let has_slash = path.as_str() != text;
        Ok(Self { path, has_slash })
    }

    /// Refuses to delete below a path that ends with a slash, if nobody checks the plan. In a
    /// script, `/app/$NAME` with an empty variable would otherwise mean all of `/app`.
    pub(super) fn check_deletion(&self, action: &ActionFlags) -> Result<(), Failure> {
        if self.has_slash && action.is_unchecked() {
            return Err(Failure::usage(format!(
                "the path ends with a slash, so a variable after it may be empty; to delete below `{}` without a question, leave out the slash",
                one_line(self.path.as_str())
            )));
        }
        Ok(())
    }
}
