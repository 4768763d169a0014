//! `make test-actions`: plans, approvals, jobs, undo and the audit log, with one ZooKeeper server and kazoo.

mod acls;
mod actions;
mod audit;
mod backups;
mod compare;
mod damaged_audit_log;
mod export;
mod item_actions;
mod job;
mod job_approvals;
mod job_reviews;
mod left_out;
mod masked_plans;
mod moves;
mod password_guesses;
mod plans;
mod policy;
mod protection;
mod selections;
mod transfers;
mod undo;
mod unreadable;
mod znode_actions;
mod znode_commands;
