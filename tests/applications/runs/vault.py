"""Two Vault servers that keep their data and their election in ZooKeeper."""

import json
import subprocess
import time
import urllib.request
from pathlib import Path

from lab import DOWNLOADS, HOST, OBSERVATION_SECONDS, ZOOKEEPER, Run, until

CONFIGURATION = """
disable_mlock = true
api_addr = "http://{address}"

storage "zookeeper" {{
  address = "{zookeeper}"
  path    = "vault/"
}}

listener "tcp" {{
  address     = "{address}"
  tls_disable = true
}}
"""


class Server:
    def __init__(self, run, port):
        self.address = f"{HOST}:{port}"
        configuration = Path(f"vault-{port}.hcl")
        configuration.write_text(CONFIGURATION.format(address=self.address, zookeeper=ZOOKEEPER))

        self.process = run.start(f"vault-{port}", DOWNLOADS / "vault/bin/vault", "server", f"-config={configuration}")
        self.process.wait_for("Vault server started")

    def call(self, route, body=None, token=""):
        data = body and json.dumps(body).encode()
        request = urllib.request.Request(f"http://{self.address}/v1/{route}", data, {"X-Vault-Token": token})
        return json.loads(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=120).read() or "{}")

    def unseal(self, key):
        assert not self.call("sys/unseal", {"key": key})["sealed"]
        until("it knows the active server", lambda: self.call("sys/leader")["leader_address"])

    def is_active(self):
        return self.call("sys/leader")["is_self"]

    def client_address(self):
        """Vault encrypts its own address, so ZooKeeper knows a server only by that of its connection."""
        sockets = subprocess.check_output(["ss", "-Htnp", "state", "established", "dst", ZOOKEEPER], text=True)
        (address,) = (line.split()[2] for line in sockets.splitlines() if f"pid={self.process.pid}," in line)
        return address


def view(*servers):
    (leader,) = (server for server in servers if server.is_active())
    return {"leader": leader.client_address(), "members": [server.client_address() for server in servers]}


with Run("Vault", "1.21.4", secrets="^/vault/") as run:
    first, second = Server(run, 8200), Server(run, 8210)
    credentials = first.call("sys/init", {"secret_shares": 1, "secret_threshold": 1})
    key, token = credentials["keys"][0], credentials["root_token"]

    first.unseal(key)
    until("the first server is active", first.is_active)
    second.unseal(key)
    first.call("sys/mounts/secret", {"type": "kv"}, token)

    with run.healthy("idle") as trial:
        trial.update(view(first, second))

    with run.healthy("busy", seconds=3) as trial:
        for number in range(OBSERVATION_SECONDS * 2):
            # The standby forwards its requests.
            secret = {"value": str(number)}
            second.call(f"secret/app-{number % 3}", secret, token)
            assert first.call(f"secret/app-{number % 3}", token=token)["data"] == secret
            time.sleep(0.5)
        trial.update(view(first, second))

    with run.healthy("leader killed") as trial:
        first.process.kill()
        until("the standby is active", second.is_active)
        until("it serves secrets", lambda: second.call("secret/app-0", token=token)["data"])
        trial.update(view(second))

    with run.healthy("standby restarted") as trial:
        first = Server(run, 8220)
        first.unseal(key)
        trial.update(view(first, second))

    with run.healthy("stopped"):
        first.process.stop()
        second.process.stop()
