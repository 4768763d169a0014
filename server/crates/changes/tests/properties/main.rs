//! Plans on random trees, ACLs and hard quotas, executed on a ZooKeeper in memory.

mod ensemble;
mod execution;
mod heavy;
mod planning;
mod probe;
mod scenario;
