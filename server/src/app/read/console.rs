//! Answers requests for the console's clusters, recipes and invitations, and for the explanations
//! of findings.

use zooscope_model::built_in_recipes;
use zooscope_protocol::Refusal;
use zooscope_protocol::access::invitation::Invitation;
use zooscope_protocol::api::request::{
    ClustersRequest, ExplanationRequest, InvitationsRequest, RecipesRequest,
};
use zooscope_protocol::api::{ClusterBody, RecipesBody};
use zooscope_protocol::finding::Explanation;
use zooscope_protocol::stream::view::StatusQuery;

use super::{Caller, ConsoleRead};
use crate::app::VisibleCluster;

impl ConsoleRead for ClustersRequest {
    async fn answer(self, caller: &Caller<'_>) -> Result<Vec<ClusterBody>, Refusal> {
        let body = |cluster: VisibleCluster| ClusterBody {
            info: cluster.revision().get(&StatusQuery),
            stale_ms: cluster.stats().stale_ms,
        };

        let clusters = caller.app.visible_clusters(caller.principal);
        Ok(clusters.map(body).collect())
    }

    /// Nothing is left to redact, because the status of each cluster comes from its redacted
    /// revision.
    fn redact(_: &mut Vec<ClusterBody>, _: &Caller<'_>) {}
}

impl ConsoleRead for RecipesRequest {
    async fn answer(self, caller: &Caller<'_>) -> Result<RecipesBody, Refusal> {
        Ok(RecipesBody {
            known: built_in_recipes(),
            declared: caller.app.recipes.active(),
            kept: caller.app.recipes.saved_names(),
        })
    }

    /// Omits declarations for paths that are hidden from the caller in any of their clusters.
    fn redact(RecipesBody { declared, kept, .. }: &mut RecipesBody, caller: &Caller<'_>) {
        declared.retain(|declaration| caller.app.shows_setting(caller.principal, declaration));
        kept.retain(|name| declared.iter().any(|declaration| declaration.name == *name));
    }
}

impl ConsoleRead for ExplanationRequest {
    async fn answer(self, _: &Caller<'_>) -> Result<Explanation, Refusal> {
        Ok(self.code.explanation())
    }

    /// An explanation names no znode, so there is nothing to redact.
    fn redact(_: &mut Explanation, _: &Caller<'_>) {}
}

impl ConsoleRead for InvitationsRequest {
    async fn answer(self, caller: &Caller<'_>) -> Result<Vec<Invitation>, Refusal> {
        caller.principal.check_administrator()?;
        Ok(caller.app.authenticator.keys.invitations())
    }

    /// An invitation names no znode, so there is nothing to redact.
    fn redact(_: &mut Vec<Invitation>, _: &Caller<'_>) {}
}
