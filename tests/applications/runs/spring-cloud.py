"""Two web applications that discover each other with Spring Cloud Zookeeper."""

import time
from pathlib import Path

from lab import HOST, OBSERVATION_SECONDS, ZOOKEEPER, Run, http, until

PROPERTIES = f"""
spring.application.name=orders
spring.cloud.compatibility-verifier.enabled=false
spring.cloud.zookeeper.connect-string={ZOOKEEPER}
spring.cloud.zookeeper.session-timeout=10s
spring.cloud.zookeeper.connection-timeout=10s
"""


def instances(address):
    return http(f"http://{address}/instances").split()


with Run("Spring Cloud", "5.0.1") as run:
    run.compile()
    Path("application.properties").write_text(PROPERTIES)
    first, second = (run.java(f"orders-{port}", "Orders", f"--server.port={port}") for port in (8081, 8082))
    for application in first, second:
        application.wait_for("Started Orders")

    survivor = f"{HOST}:8082"
    until("both are discovered", lambda: len(instances(survivor)) == 2)

    with run.healthy("idle") as trial:
        members = trial["members"] = instances(survivor)

    with run.healthy("busy", seconds=3) as trial:
        for _ in range(OBSERVATION_SECONDS * 2):
            for address in members:
                assert instances(address) == members
            time.sleep(0.5)
        trial["members"] = members

    with run.healthy("member killed") as trial:
        first.kill()
        until("one is discovered", lambda: len(instances(survivor)) == 1)
        trial["members"] = instances(survivor)

    with run.healthy("stopped"):
        second.stop()
