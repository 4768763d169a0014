//! Publishes the tracker's [`News`] as revisions.

use std::sync::Arc;

use tokio::sync::watch;
use zooscope_model::SessionReport;
use zooscope_protocol::ClusterStatus;

use super::Writer;
use super::tracker::News;
use crate::demand::Demand;

/// How long the cluster keeps showing that ZooKeeper went back to an earlier state.
const ROLLBACK_NOTICE_MS: u64 = 3_600_000;

#[derive(Debug)]
pub(super) struct Publisher<'a> {
    pub(super) writer: &'a mut Writer,
    pub(super) reports: &'a mut watch::Receiver<Arc<SessionReport>>,
    demand: &'a Demand,
    /// Whether the last session report was published without the clients' newest watches, because
    /// the mirror was not live. If so, the report is published again when the mirror becomes live.
    has_withheld_watches: bool,
}

impl<'a> Publisher<'a> {
    pub(super) fn new(
        writer: &'a mut Writer,
        demand: &'a Demand,
        reports: &'a mut watch::Receiver<Arc<SessionReport>>,
    ) -> Self {
        Self {
            writer,
            reports,
            demand,
            has_withheld_watches: false,
        }
    }

    pub(super) fn publish(&mut self, news: News) {
        let writer = &mut *self.writer;
        match news {
            News::Tree {
                tree,
                has_private_znodes,
            } => {
                writer.tree = tree;
                writer.info.has_private_znodes = has_private_znodes;
                writer.publish();
            }
            News::Status(status, error) => {
                writer.set_status(status, error);
                if status == ClusterStatus::Live && std::mem::take(&mut self.has_withheld_watches) {
                    self.reports.mark_changed();
                }
            }
            News::Answered { lag } => writer.mirror.record_answer(lag),
            News::Confirmed(at) => writer.mirror.confirm(at),
            News::Searched(at) => {
                if let Some(fallback) = &mut writer.info.fallback {
                    fallback.scanned_at = writer.mirror.clock().ago(at.elapsed());
                    writer.publish();
                }
            }
            News::OwnersUnknown => self.demand.request_owners(),
            News::Report(report) => self.publish_report(report),
            News::SecondPassed => self.tick(),
        }
    }

    /// Publishes a session report. While the mirror is not live, the previously published watches
    /// are kept, because newer watches would not fit the old tree: a waiter that has since acquired
    /// its lock would seem to watch nothing, and so never to wake up.
    fn publish_report(&mut self, mut report: Arc<SessionReport>) {
        self.has_withheld_watches = self.writer.info.status != ClusterStatus::Live;
        if self.has_withheld_watches {
            let published = self.writer.mirror.current().session_report.clone();
            Arc::make_mut(&mut report)
                .watches
                .clone_from(&published.watches);
        }

        self.writer.publish_session_report(report);
    }

    fn tick(&mut self) {
        let now = self.writer.mirror.clock().now();
        let rollback = &mut self.writer.info.rollback;

        match rollback.take_if(|rollback| rollback.at.millis_until(now) > ROLLBACK_NOTICE_MS) {
            Some(_) => self.writer.publish(),
            None => self.writer.tick(),
        }
    }
}
