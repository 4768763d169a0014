//! `make test-applications`: real applications run beside the console, healthy and with faults.
//! Their own answers are the truth, and each test prints the console's false alarms and missed
//! faults.

mod judge;
mod libraries;
mod recording;
mod replays;
mod runs;
mod score;
mod solr;
