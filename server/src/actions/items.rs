//! Jobs that apply one action to many items of a queue. Each batch is planned again right before its transaction.

mod planning;
mod runner;
