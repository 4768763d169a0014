//! `make test-actions`: plans, approvals, jobs, undo, the audit log and the command line, with one
//! ZooKeeper server and kazoo.
//!
//! Tests with sign-in have four users: `vic` is a viewer, `ann` an operator, `bob` an
//! administrator, and `eve` an operator who may approve.

mod acls;
mod actions;
mod audit;
mod audited_jobs;
mod backups;
mod bad_input;
mod command_line;
mod compare;
mod config_reload;
mod damaged_audit_log;
mod export;
mod folders;
mod gentle_jobs;
mod incomplete_exports;
mod item_actions;
mod item_losses;
mod item_order;
mod job;
mod job_approvals;
mod job_reviews;
mod laptop;
mod left_out;
mod masked_plans;
mod moves;
mod password_guesses;
mod plans;
mod policy;
mod protection;
mod quotas;
mod running_producers;
mod selections;
mod transfers;
mod undo;
mod unreadable;
mod znode_actions;
mod znode_commands;
