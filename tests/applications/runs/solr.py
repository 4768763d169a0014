"""SolrCloud with two nodes: a failover, a shard whose only replica dies, and the overseer's znodes deleted one after the other."""

import io
import json
import time
import zipfile
from pathlib import Path
from urllib.parse import urlencode

from lab import PEERS, ZOOKEEPER, Run, http, until

ROOT = "/prod/search"
# Solr's Jetty runner listens only on the loopback address.
NODES = ["127.0.0.1:8983", "127.0.0.1:8984"]


def start_node(node):
    host, port = node.split(":")
    home = Path(f"solr-{port}").resolve()
    home.mkdir(exist_ok=True)
    (home / "solr.xml").write_text(f"""\
<solr>
  <solrcloud>
    <str name="host">{host}</str>
    <int name="hostPort">{port}</int>
    <str name="hostContext">solr</str>
    <int name="zkClientTimeout">10000</int>
  </solrcloud>
</solr>
""")

    properties = [f"zkHost={ZOOKEEPER}{ROOT}", "createZkChroot=true", "solr.install.dir=/mnt", "log4j2.level=INFO"]
    nodes[node] = run.java(home.name, *(f"-D{text}" for text in properties), "SolrNode", home, port)


def restart_node(node):
    nodes[node].stop()
    start_node(node)
    nodes[node].wait_for("^started")


def do(node, path, /, body=None, content_type="application/json", **parameters):
    reply = json.loads(http(f"http://{node}/solr/{path}?{urlencode(parameters)}", body=body, content_type=content_type))
    assert "error" not in reply and "failure" not in reply, f"{path} {parameters}: {reply}"
    return reply


def admin(node, action, /, **parameters):
    return do(node, "admin/collections", action=action, **parameters)


def upload_configuration(node):
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        for name in ("schema.xml", "solrconfig.xml"):
            files.write(PEERS / "solr" / name, name)
    do(node, "admin/configs", archive.getvalue(), "application/octet-stream", action="UPLOAD", name="small")


def create(node, name, **parameters):
    admin(node, "CREATE", name=name, **{"collection.configName": "small", **parameters})


def index(node, collection):
    documents = [{"id": f"{time.time_ns()}-{number}"} for number in range(20)]
    do(node, f"{collection}/update", json.dumps(documents).encode(), commit="true")


def request_state(node, name):
    return admin(node, "REQUESTSTATUS", requestid=name)["status"]["state"]


def overseer(node):
    return admin(node, "OVERSEERSTATUS")["leader"].removesuffix("_solr")


def replicas(node, collection):
    shards = admin(node, "CLUSTERSTATUS")["cluster"]["collections"][collection]["shards"]
    return [replica for shard in shards.values() for replica in shard["replicas"].values()]


def view(*live):
    """Waits until these nodes are live, their replicas are active, and each shard has its leader among them."""
    names = sorted(f"{node}_solr" for node in live)

    def serves(shard):
        running = [replica for replica in shard["replicas"].values() if replica["node_name"] in names]
        return all(replica["state"] == "active" for replica in running) and any("leader" in replica for replica in running)

    def is_ready():
        cluster = admin(live[0], "CLUSTERSTATUS")["cluster"]
        shards = [shard for collection in cluster["collections"].values() for shard in collection["shards"].values()]
        return sorted(cluster["live_nodes"]) == names and all(map(serves, shards))

    until(f"{live} serve all shards", is_ready)
    return {"leader": overseer(live[0]), "members": sorted(live)}


with Run("Solr", "9.10.1") as run:
    run.compile()
    run.zk.ensure_path(ROOT)
    nodes = {}
    for node in NODES:
        start_node(node)
    for process in nodes.values():
        process.wait_for("^started")

    first = overseer(NODES[0])
    [second] = set(NODES) - {first}
    upload_configuration(first)

    # The first replica of a shard leads it. The result of an asynchronous request stays in the tree.
    create(first, "books", numShards=2, createNodeSet="EMPTY", **{"async": "create-books"})
    until("books is created", lambda: request_state(first, "create-books") == "completed")
    for shard, node in (("shard1", first), ("shard2", second), ("shard1", second), ("shard2", first)):
        admin(first, "ADDREPLICA", collection="books", shard=shard, node=f"{node}_solr", waitForFinalState="true")
    assert len({replica["node_name"] for replica in replicas(first, "books") if "leader" in replica}) == 2

    with run.healthy("idle") as trial:
        trial.update(view(first, second))

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + 25
        while time.monotonic() < end:
            collection = f"batch-{time.time_ns()}"
            create(second, collection, numShards=1, replicationFactor=2)
            index(first, collection)
            index(second, "books")
            admin(second, "DELETE", name=collection)
            time.sleep(2)
        trial.update(view(first, second))

    with run.healthy("leader killed") as trial:
        nodes[first].kill()
        trial.update(view(second))
        index(second, "books")

    restart_node(first)
    view(second, first)
    create(second, "single", numShards=1, createNodeSet=f"{first}_solr")
    index(second, "single")

    with run.fault("only replica killed", problem="part_without_leader", names="single/shard1"):
        nodes[first].kill()
        until("the node's session expires", lambda: admin(second, "CLUSTERSTATUS")["cluster"]["live_nodes"] == [f"{second}_solr"])
        assert [replica["node_name"] for replica in replicas(second, "single")] == [f"{first}_solr"]

    restart_node(first)
    view(second, first)
    run.settle()
    with run.healthy("replica recovered", seconds=5) as trial:
        index(second, "single")
        trial.update(view(second, first))

    election = f"{ROOT}/overseer_elect/election"
    with run.fault("overseer's candidate deleted", problem="published_leader_differs", names=second):
        [candidate] = [name for name in run.children(election) if second in name]
        run.zk.delete(f"{election}/{candidate}")
    assert overseer(first) == overseer(second) == second

    with run.fault("overseer's leader znode deleted", problem="no_leader"):
        run.zk.delete(f"{ROOT}/overseer_elect/leader")
        # The overseer has a thread for each of its two queues.
        nodes[second].wait_for("am no longer a leader", count=2)

        admin(second, "RELOAD", name="books", **{"async": "reload-books"})
        follower = next(replica for replica in replicas(second, "books") if "leader" not in replica)
        do(follower["node_name"].removesuffix("_solr"), "admin/cores", action="REQUESTRECOVERY", core=follower["core"])
        until("a change of state waits", lambda: run.children(f"{ROOT}/overseer/queue"))
    assert request_state(second, "reload-books") == "submitted"

    restart_node(first)
    until("the request has left the queue", lambda: request_state(second, "reload-books") in ("completed", "failed"))
    view(second, first)
    run.settle()
    with run.healthy("recovered", seconds=5) as trial:
        index(second, "books")
        trial.update(view(second, first))

    with run.healthy("stopped"):
        # The node with the only replica of `single` stops last.
        nodes[second].stop()
        nodes[first].stop()
