apiVersion: v2
name: zooscope
description: A web console for the locks and queues in Apache ZooKeeper
type: application
# `make chart` replaces both with the version in Cargo.toml.
version: 0.0.0
appVersion: 0.0.0
keywords: [zookeeper, curator, locks]
annotations:
  licenses: Apache-2.0
