# A ZooKeeper, clients that use it, and the console. The log of the console has the link to open.
# Missing images of Zooscope are built from source, see docs/install/containers.md.
name: zooscope
services:
  zookeeper:
    image: ${ZOOKEEPER_IMAGE:-zookeeper:3.9}
    environment:
      ZOO_4LW_COMMANDS_WHITELIST: srvr,mntr,conf,cons,dirs,dump
      ZOO_MAX_CLIENT_CNXNS: "200"
  clients:
    image: localhost/zooscope-clients
    pull_policy: never
    build: { context: ../.., dockerfile: server/packaging/Containerfile, target: clients }
    command: [demo-clients, --zookeeper, "zookeeper:2181"]
    read_only: true
    cap_drop: [ALL]
    depends_on: [zookeeper]
  console:
    image: localhost/zooscope
    pull_policy: never
    build: { context: ../.., dockerfile: server/packaging/Containerfile, target: console }
    command: [serve, --zookeeper, "demo=zookeeper:2181"]
    environment:
      # Every reader of the log can sign in. Remove this before you connect a real cluster.
      ZOOSCOPE__AUTH__PRINT_LINKS: "true"
    read_only: true
    # For SQLite's temporary files, and for commands. Podman would add it by itself, but Docker does not.
    tmpfs: [/tmp]
    cap_drop: [ALL]
    ports: ["127.0.0.1:9180:9180"]
    volumes: ["data:/data"]
    depends_on: [zookeeper]
volumes:
  data: {}
