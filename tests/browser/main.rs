//! Tests of the frontend in Chromium.
//!
//! Tests with sign-in have four users: `vic` is a viewer, `ann` an operator, `bob` an
//! administrator, and `eve` an operator who may approve. In selectors, `.bone` is the placeholder
//! for content that is still loading, `.rail` is the sidebar, and `#found` lists the results of the
//! finder, which is the search in the top bar.

use harness::SharedFixture;

mod acls;
mod appearance;
mod applications;
mod approvals;
mod audit;
mod behind_nginx;
mod blind_spots;
mod busy_lists;
mod charts;
mod clicks;
mod clusters;
mod code_editor;
mod connection;
mod cross_site;
mod data;
mod demo;
mod editor;
mod events;
mod files;
mod first_look;
mod gentle_job;
mod helpers;
mod history;
mod incomplete_exports;
mod invitations;
mod item_filter;
mod items;
mod job;
mod keyboard;
mod late_responses;
mod locks;
mod outages;
mod oversize;
mod overview;
mod problems;
mod queue_page;
mod queues;
mod release;
mod remedies;
mod requests;
mod search;
mod secrets;
mod selection;
mod session_end;
mod sessions;
mod settings;
mod sign_in;
mod slow_locks;
mod slow_queues;
mod transfer;
mod tree;
mod undo;
mod untrusted_text;
mod urls;
mod waits;
mod znodes;

/// The fixture for tests that only use a directory of their own. Tests that run a job must not use
/// it, because every page that loads meanwhile would show the job's toast.
static FIXTURE: SharedFixture = SharedFixture::new();
