"""Two resource managers of YARN with the default elector. There is no node manager, so applications are accepted but never start."""

import json
import time
from pathlib import Path

from lab import ZOOKEEPER, Run, http, until

HOSTS = {"rm1": "node-2", "rm2": "node-3"}
SECRETS = "/caPrivateKey$|/DelegationKey_|/AMRMTokenSecretManagerRoot$"

LOG_SETTINGS = """\
log4j.rootLogger=INFO,out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=%d{HH:mm:ss} %p %c{1} %m%n
"""


def write_site(name, settings):
    properties = "".join(f"<property><name>{key}</name><value>{value}</value></property>\n" for key, value in settings.items())
    Path("classes", name).write_text(f"<configuration>\n{properties}</configuration>\n")


def configure_logs():
    """Hadoop reads its configuration from the class path."""
    Path("classes").mkdir()
    Path("classes/log4j.properties").write_text(LOG_SETTINGS)


def configure(uses_curator):
    configure_logs()
    write_site("core-site.xml", {"hadoop.zk.address": ZOOKEEPER, "hadoop.zk.timeout-ms": 10_000, "hadoop.tmp.dir": "/mnt/tmp"})

    queues = {"queues": "default", "default.capacity": 100}
    write_site("capacity-scheduler.xml", {f"yarn.scheduler.capacity.root.{key}": value for key, value in queues.items()})

    settings = {
        "cluster-id": "batch",
        "ha.enabled": "true",
        "ha.rm-ids": ",".join(HOSTS),
        "ha.id": "${rm.id}",
        "ha.curator-leader-elector.enabled": str(uses_curator).lower(),
        "recovery.enabled": "true",
        "store.class": "org.apache.hadoop.yarn.server.resourcemanager.recovery.ZKRMStateStore",
        "zk-timeout-ms": 10_000,
        "max-completed-applications": 5,
        **{f"hostname.{name}": host for name, host in HOSTS.items()},
    }
    write_site("yarn-site.xml", {f"yarn.resourcemanager.{key}": value for key, value in settings.items()})


def request(name, path, method=None, body=None):
    text = http(f"http://{HOSTS[name]}:8088/ws/v1/cluster/{path}?user.name=alice", method, body and json.dumps(body).encode())
    return json.loads(text) if text.startswith("{") else {}


def ha_state(name):
    return request(name, "info").get("clusterInfo", {}).get("haState")


def start(run, name, state):
    main = "org.apache.hadoop.yarn.server.resourcemanager.ResourceManager"
    process = run.java(name, "--add-opens=java.base/java.lang=ALL-UNNAMED", f"-Drm.id={name}", main, jars="yarn")
    until(f"{name} is {state}", lambda: ha_state(name) == state)
    return process


def wait_for_application(name, application, state):
    until(f"{application} is {state}", lambda: request(name, f"apps/{application}/state").get("state") == state, 60)


def submit(name):
    application = request(name, "apps/new-application", "POST")["application-id"]
    description = {
        "application-id": application,
        "application-name": "report",
        "am-container-spec": {"commands": {"command": "true"}},
        "resource": {"memory": 1024, "vCores": 1},
    }
    request(name, "apps", "POST", description)
    wait_for_application(name, application, "ACCEPTED")
    return application


def kill(name, application):
    request(name, f"apps/{application}/state", "PUT", {"state": "KILLED"})
    wait_for_application(name, application, "KILLED")


def view(names, uses_curator):
    """With the default elector, a standby has no znode and is therefore no member."""
    (leader,) = [name for name in names if ha_state(name) == "ACTIVE"]
    return {"leader": leader, **({"members": names} if uses_curator else {})}


def main(uses_curator):
    with Run("YARN", "3.4.2", secrets=SECRETS) as run:
        configure(uses_curator)
        first = start(run, "rm1", "ACTIVE")
        second = start(run, "rm2", "STANDBY")

        with run.healthy("idle") as trial:
            trial.update(view(["rm1", "rm2"], uses_curator))

        with run.healthy("busy", seconds=3):
            pending = submit("rm1")
            deadline = time.monotonic() + 25
            while time.monotonic() < deadline:
                application = submit("rm1")
                assert application in [listed["id"] for listed in request("rm1", "apps")["apps"]["app"]]
                kill("rm1", application)
                time.sleep(0.5)

        with run.healthy("leader killed") as trial:
            first.kill()
            until("rm2 is active", lambda: ha_state("rm2") == "ACTIVE")
            wait_for_application("rm2", pending, "ACCEPTED")
            trial.update(view(["rm2"], uses_curator))

        with run.healthy("stopped"):
            second.stop()


if __name__ == "__main__":
    main(uses_curator=False)
