//! Answers requests about a cluster as a whole: its servers, its events, and the permissions of the
//! caller.

use std::collections::BTreeSet;

use strum::IntoEnumIterator as _;
use zooscope_model::views::NamedHostsQuery;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{
    ClientHostsRequest, EnsembleRequest, EventsRequest, OversizeRequest, PermissionsRequest,
};
use zooscope_protocol::api::{JournalPage, PermissionBody, PermissionsBody};
use zooscope_protocol::cluster::ensemble::{ClientHosts, Ensemble, WatchLimit};
use zooscope_protocol::cluster::memory::Oversize;
use zooscope_protocol::{Refusal, Role, ZnodePath};

use super::{Read, Source, check_limit};
use crate::access::Permission;

impl Read for EnsembleRequest {
    async fn answer(self, source: Source) -> Result<Ensemble, Refusal> {
        source.visible.ensemble_at(self.at).await
    }
}

impl Read for ClientHostsRequest {
    async fn answer(self, source: Source) -> Result<ClientHosts, Refusal> {
        let limit = check_limit(self.limit, 500)?;
        if source.visible.visibility.hides_znodes() {
            return Err(ReadRefusal::ClientsHidden.into());
        }
        if !source.unredacted.capabilities().servers {
            return Ok(ClientHosts::default());
        }

        let watch_limit = match self.force {
            true if source.context.principal.role < Role::Operator => {
                return Err(ReadRefusal::CountNeedsOperator.into());
            }
            true => WatchLimit::Forced,
            false => WatchLimit::AdminServer,
        };

        let report = source
            .unredacted
            .ensemble()
            .client_hosts(self.watches.then_some(watch_limit))
            .await;
        let clients = report.clients.top(self.sort, limit);

        Ok(source.visible.revision().get(&NamedHostsQuery {
            clients: &clients,
            sessions: &report.sessions,
        }))
    }
}

impl Read for OversizeRequest {
    async fn answer(self, source: Source) -> Result<Option<Oversize>, Refusal> {
        let oversize = source.unredacted.mirror().oversize();
        if source.visible.visibility.hides_znodes() {
            return Ok(oversize.map(|_| Oversize::Withheld));
        }
        Ok(oversize)
    }
}

impl Read for EventsRequest {
    async fn answer(self, source: Source) -> Result<JournalPage, Refusal> {
        let limit = check_limit(self.limit, 1_000)?;
        let reader = &source.visible.visibility;

        let journal = source.unredacted.mirror().journal();
        let mut page = journal.page(self.after, self.path.as_ref(), limit, reader);

        // The masks are applied first, so that ZooKeeper is not asked about masked data.
        page.redact(reader);
        let root = ZnodePath::root();
        source.visible.check_rows(&mut page.events, &root).await;
        Ok(page)
    }
}

impl Read for PermissionsRequest {
    async fn answer(self, source: Source) -> Result<PermissionsBody, Refusal> {
        let Self { path } = self;
        let name = source.context.name();
        let authorizer = &source.context.app.authorizer;
        let principal = &source.context.principal;
        let is_hidden = !path.is_root() && !source.visible.visibility.can_see(&path);

        let permissions = Permission::iter().map(|permission| {
            // A hidden path is checked as if no rule applied to it, because a refusal would quote
            // the rule that hides it.
            let ignores_rules = is_hidden && !permission.writes();
            let paths = if ignores_rules {
                BTreeSet::new()
            } else {
                BTreeSet::from([path.clone()])
            };
            let check = authorizer.check(principal, &BTreeSet::from([permission]), &paths, name);

            PermissionBody {
                permission,
                allowed: check.is_ok(),
                denial_reason: check.as_ref().err().cloned(),
                requirements: check.map(Into::into).unwrap_or_default(),
            }
        });

        Ok(PermissionsBody {
            permissions: permissions.collect(),
            path,
        })
    }
}
