//! Removes hidden paths and masked data from plans.

use super::{ExcludedZnode, ExpectedZnode, OperationPlan, Step, Transaction};
use crate::access::redact::{Reader, Redact};
use crate::action::{Job, TransferPlan};

// The `let` patterns in this file name every field, so that a new field cannot be forgotten.

impl<W: Redact> Redact for OperationPlan<W> {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            digest: _,
            scope: _,
            warnings,
            notes: _,
            effects,
            confirm: _,
            excluded,
            work,
        } = self;

        work.redact(reader);
        warnings.redact(reader);
        effects.redact(reader);
        redact_excluded(excluded, reader);
        #[cfg(feature = "facts")]
        recount_excluded(warnings, excluded);
    }
}

/// The paths in the action, the steps and the identities are not redacted. Only a reader who can
/// see all of them may be given the plan.
impl Redact for Transaction {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            action,
            steps,
            guards,
            identities,
            data_masked,
            preview,
        } = self;

        for step in steps {
            *data_masked |= remove_masked_data(step, reader);
        }
        // The steps name the znodes to which the data of the action is written.
        if *data_masked {
            action.truncate_data(0);
        }

        preview.take_if(|preview| *data_masked || !reader.can_see_data(&preview.path));

        guards.redact(reader);
        identities.redact(reader);
    }
}

/// The number of changed znodes is not redacted, because only a reader who can see all of them may
/// be given the plan. The caller counts the excluded znodes.
impl Redact for Job {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            action: _,
            count: _,
            batches: _,
            selected,
            excluded_count: _,
            transfer,
            items,
        } = self;

        selected.retain(|path| reader.can_see(path));
        if let Some(transfer) = transfer {
            transfer.redact(reader);
        }
        if let Some(items) = items {
            // Together with the selected paths, a filter tells what their data contains.
            items.filter.take_if(|selection| {
                let has_terms = selection.filter.is_some() || selection.q.is_some();
                has_terms && !reader.can_see_all_data(&selection.queue)
            });
            items.samples.retain(|item| reader.can_see_data(&item.path));
            items.samples.redact(reader);
        }
    }
}

impl Redact for TransferPlan {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            request: _,
            file_name: _,
            comparison,
        } = self;

        // The counts in a comparison would reveal which hidden znodes exist, and whether masked
        // data is equal.
        comparison.take_if(|_| !reader.is_unrestricted());
    }
}

impl Redact for ExpectedZnode {
    fn redact(&mut self, reader: &dyn Reader) {
        self.name_sources
            .redact_name(&mut self.identity, &self.path, reader);
    }
}

fn redact_excluded(excluded: &mut Vec<ExcludedZnode>, reader: &dyn Reader) {
    excluded.retain(|znode| reader.can_see(&znode.path));
    for znode in excluded {
        znode.refusal.redact(reader);
    }
}

/// Returns whether the step writes masked data.
fn remove_masked_data(step: &mut Step, reader: &dyn Reader) -> bool {
    match step {
        Step::Create {
            prefix,
            data,
            acl_of: _,
            mode: _,
        } => {
            let is_masked = !reader.can_see_data(prefix);
            if is_masked {
                data.0.clear();
            }
            is_masked
        }
        // The hash is removed too, because short data can be guessed from its hash.
        Step::SetData {
            path,
            sha256,
            version: _,
            size: _,
        }
        | Step::Recreate {
            path,
            sha256,
            size: _,
        } => {
            let is_masked = !reader.can_see_data(path);
            if is_masked {
                sha256.clear();
            }
            is_masked
        }
        Step::Pin { path: _, czxid: _ }
        | Step::Touch {
            path: _,
            version: _,
        }
        | Step::Delete {
            path: _,
            version: _,
        }
        | Step::RequestRelease {
            path: _,
            version: _,
        }
        | Step::Check {
            path: _,
            version: _,
        }
        | Step::TryLock { path: _ }
        | Step::RaiseCounter { path: _, by: _ }
        | Step::Move { from: _, prefix: _ }
        | Step::Rename { from: _, path: _ }
        | Step::CreateDirectory { path: _, acl_of: _ }
        | Step::CreateOrigin {
            path: _,
            of: _,
            queue: _,
            prefix: _,
        }
        | Step::SetAcl {
            path: _,
            acl_version: _,
            acl: _,
        } => false,
    }
}

/// Updates the warnings that count skipped znodes, so that their counts do not include hidden
/// znodes.
#[cfg(feature = "facts")]
fn recount_excluded(
    warnings: &mut Vec<crate::fact::Statement<super::Warning>>,
    excluded: &[ExcludedZnode],
) {
    let count = u32::try_from(excluded.len()).unwrap_or(u32::MAX);

    warnings.retain_mut(|warning| {
        *warning = match warning.code() {
            super::WarningCode::LocksSkipped => super::Warning::LocksSkipped { count }.into(),
            super::WarningCode::ZnodesLeftOut => super::Warning::ZnodesLeftOut { count }.into(),
            _ => return true,
        };
        count > 0
    });
}
