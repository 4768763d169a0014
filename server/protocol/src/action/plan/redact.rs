//! Removes hidden paths and masked data from plans.

use super::{ExcludedZnode, ExpectedZnode, Plan};
use crate::bulk::BulkPlan;
use crate::redact::{Reader, Redact};

/// The paths of the action, the steps and the identities stay. Only a reader who can see them all may get the plan.
impl Redact for Plan {
    fn redact(&mut self, reader: &dyn Reader) {
        // The pattern names every field, so that a new one is not forgotten.
        let Self {
            digest: _,
            action: _,
            scope: _,
            steps: _,
            guards,
            warnings,
            effects,
            confirm: _,
            identities,
            excluded,
        } = self;

        guards.redact(reader);
        warnings.redact(reader);
        effects.redact(reader);
        identities.redact(reader);
        redact_excluded(excluded, reader);
    }
}

impl Redact for BulkPlan {
    fn redact(&mut self, reader: &dyn Reader) {
        self.warnings.redact(reader);
        self.effects.redact(reader);
        redact_excluded(&mut self.refused, reader);
    }
}

impl Redact for ExpectedZnode {
    fn redact(&mut self, reader: &dyn Reader) {
        self.identity.take_if(|_| !reader.can_see_data(&self.path));
    }
}

fn redact_excluded(excluded: &mut Vec<ExcludedZnode>, reader: &dyn Reader) {
    excluded.retain(|znode| reader.can_see(&znode.path));
    for znode in excluded {
        znode.refusal.redact(reader);
    }
}
