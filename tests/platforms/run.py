#!/usr/bin/env python3
"""Tests a zooscope binary for Linux, macOS or Windows with a real ZooKeeper and kazoo. Run `.ci/install platform-peers` first."""

import argparse
import contextlib
import hashlib
import http.cookiejar
import logging
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path

from permissions import is_shared, share
from programs import PEERS, TIMEOUT_SECONDS, Binary, Console, Failure, System, ZooKeeper
from programs import expect, expect_equal, expect_in, free_port, request
from stream import Stream

LOCK = "/locks/billing"
CLUSTER = "main"
MAX_LOG_LINES = 40
# The default configuration of `openssl` would make the certificate an authority, which a server must not present.
OPENSSL_CONFIG = """
[req]
prompt = no
distinguished_name = name
x509_extensions = extensions
[name]
CN = console
[extensions]
subjectAltName = IP:127.0.0.1
"""


class Contender:
    """A kazoo client that waits for the lock, and keeps it."""

    def __init__(self, client, name):
        self.lock = client.Lock(LOCK, name)
        self.session = f"0x{client.client_id[0] % 2**64:016x}"
        self.acquired = threading.Event()
        threading.Thread(target=self.acquire, daemon=True).start()

    def acquire(self):
        # If the test ends first, the closed connection raises an error.
        with contextlib.suppress(Exception):
            if self.lock.acquire():
                self.acquired.set()


class Scenario:
    """The steps run in the order of `steps`, and build on each other."""

    def __init__(self, binary, zookeeper, folder, cleanup):
        self.binary = binary
        self.zookeeper = zookeeper
        self.cleanup = cleanup
        # Home folders often have spaces and accents.
        self.data_dir = folder / "René Doe" / "data"
        self.config = folder / "zooscope.toml"
        self.listen = f"127.0.0.1:{free_port()}"
        self.console = None
        self.contenders = {}
        self.released = []

    def steps(self, has_frontend):
        return [
            self.connects,
            self.shows_the_lock,
            self.serves_the_frontend if has_frontend else self.reports_the_missing_frontend,
            self.streams_a_new_waiter,
            self.requires_the_key_of_unknown_users,
            self.releases_the_lock,
            self.refuses_a_second_console,
            self.keeps_its_data_after_a_stop,
            self.keeps_its_data_after_a_kill,
            self.keeps_its_files_private,
            self.logs_in_with_sasl,
            self.invites_a_viewer,
            self.trusts_a_certificate_from_a_file,
            *self.steps_of_the_system(),
            self.lists_the_transaction_log,
            self.opens_a_data_directory,
            self.uses_the_standard_folder,
        ]

    def steps_of_the_system(self):
        if self.binary.system is System.WINDOWS:
            return [self.says_that_it_cannot_reload, self.refuses_the_demo]
        return [self.reloads_on_sighup]

    def join(self, name):
        from kazoo.client import KazooClient

        client = KazooClient(self.zookeeper.address, timeout=60)
        client.start(TIMEOUT_SECONDS)
        self.cleanup.callback(client.stop)

        contender = self.contenders[name] = Contender(client, name)
        self.zookeeper.process.wait_for(f"the znode of {name}", lambda: name in contender.lock.contenders())

    def queue(self):
        """The holder and the waiters, according to kazoo."""
        return self.contenders["ann"].lock.contenders()

    def configure(self, *clusters):
        tables = [f'[[cluster]]\nname = "{name}"\nzookeeper = "{self.zookeeper.address}"\n' for name in clusters]
        self.config.write_text("".join(tables))

    def start_console(self):
        self.console = Console(self.binary, "--config", self.config, "--listen", self.listen, data_dir=self.data_dir)
        self.console.wait_until_live(CLUSTER)

    def open_files(self):
        console = Console(self.binary, "open", self.zookeeper.data_dir, "--listen", "127.0.0.1:0")
        console.process.wait_for("all files to be read", lambda: console.get("clusters")[0]["opening"] is None)
        return console

    def ask(self, *arguments):
        """The command must find the key in the data folder."""
        return self.binary.run(*arguments, "--url", self.console.url, data_dir=self.data_dir)

    def expect_queue(self, console, cluster):
        lock = console.get(f"clusters/{cluster}/locks/at?path={LOCK}")
        members = [(name, self.contenders[name].session) for name in self.queue()]

        expect_equal([(holder["identity"], holder["session"]) for holder in lock["holders"]], members[:1])
        expect_equal([(waiter["identity"], waiter["session"]) for waiter in lock["waiters"]], members[1:])

    def ended_holds(self):
        history = self.console.get(f"clusters/{CLUSTER}/history/lock?path={LOCK}")
        return [(contender["identity"], contender["end"]) for contender in history["contenders"] if contender["end"]]

    def release(self):
        holder, waiter = self.queue()[:2]
        expect(not self.contenders[waiter].acquired.is_set(), f"{waiter} has the lock too early")

        self.ask("release", LOCK, "--reason", f"{holder} hangs", "--confirm", "billing")
        self.released.append(holder)

        self.console.process.wait_for(f"{waiter} to get the lock", self.contenders[waiter].acquired.is_set)
        self.console.process.wait_for("the release in the history", lambda: (holder, "console_action") in self.ended_holds())

    def expect_same_data_after_start(self):
        key = self.console.key
        self.start_console()

        expect_equal(self.console.key, key)
        expect_in(("ann", "console_action"), self.ended_holds())
        self.expect_queue(self.console, CLUSTER)

        entries = self.console.get("audit")["items"]
        reasons = [entry["reason"] for entry in entries if (entry["kind"], entry["outcome"]) == ("release", "done")]
        expect_equal(reasons, [f"{name} hangs" for name in reversed(self.released)])
        expect_in("hash chain intact", self.binary.run("audit", "verify", data_dir=self.data_dir))

    def connects(self):
        self.zookeeper.process.wait_for("ZooKeeper to serve", self.zookeeper.is_serving)
        self.join("ann")
        self.join("bob")

        # Make the parent of the data folder readable by all, because the console must not rely on it for privacy.
        self.data_dir.parent.mkdir()
        share(self.data_dir.parent)

        self.configure(CLUSTER)
        self.start_console()

    def shows_the_lock(self):
        expect_equal(self.queue(), ["ann", "bob"])
        self.expect_queue(self.console, CLUSTER)

        for table in [self.ask("locks"), self.binary.run("locks", "--zookeeper", self.zookeeper.address)]:
            expect(re.search(rf"^{LOCK} +mutex\S* +ann ", table, re.MULTILINE), f"ann does not hold the lock in {table!r}")

    def page(self):
        return request(self.console.link, cookies=http.cookiejar.CookieJar()).read().decode()

    def serves_the_frontend(self):
        assets = re.findall(r'"(/assets/[^"]+)"', self.page())
        expect(any(asset.endswith(".wasm") for asset in assets), "the binary has no frontend: build that first, or pass --no-frontend")

        # Browsers refuse these files with any other type.
        types = {".wasm": "application/wasm", ".js": "text/javascript", ".css": "text/css"}
        for asset in assets:
            response = request(self.console.url + asset)
            expect(response.status == 200, f"GET {asset}: {response.status}")
            expect_in(types.get(Path(asset).suffix, ""), response.headers["Content-Type"])

            # urllib accepts no compression, so the server may have to unpack the file. Its name has the hash of its content.
            expect_in(hashlib.sha256(response.read()).hexdigest()[:16], asset)

    def reports_the_missing_frontend(self):
        expect_in("has no frontend yet", self.page())

    def streams_a_new_waiter(self):
        with contextlib.closing(Stream(self.console, CLUSTER)) as stream:
            stream.send({"subscribe": {"id": 1, "cluster": CLUSTER, "view": {"lock": {"path": LOCK}}}})
            stream.wait_for_text('"bob"')

            self.join("eve")
            stream.wait_for_text('"eve"')

    def requires_the_key_of_unknown_users(self):
        clusters = f"{self.console.url}/api/v1/clusters"
        expect_equal(self.console.link, f"{self.console.url}/?key={(self.data_dir / 'access-key').read_text()}")
        expect(self.console.key not in self.console.process.output(), "the key is in the log")

        # Only Linux names the user at the other end of a socket.
        status_without_key = 200 if self.binary.system is System.LINUX else 401
        cookies = http.cookiejar.CookieJar()
        expect_equal(request(clusters, cookies=cookies).status, status_without_key)

        request(self.console.link, cookies=cookies).read()
        expect_equal(request(clusters, cookies=cookies).status, 200)

    def releases_the_lock(self):
        self.release()

        expect_equal(self.queue()[0], "bob")
        self.expect_queue(self.console, CLUSTER)

    def refuses_a_second_console(self):
        arguments = ["--zookeeper", self.zookeeper.address, "--listen", "127.0.0.1:0"]
        expect_in("another console is running", self.binary.run(*arguments, data_dir=self.data_dir, exit_code=2))

    def keeps_its_data_after_a_stop(self):
        self.console.process.stop()
        self.expect_same_data_after_start()

    def keeps_its_data_after_a_kill(self):
        self.release()
        self.console.process.kill()
        self.expect_same_data_after_start()

    def keeps_its_files_private(self):
        paths = {self.data_dir / name for name in [".", "access-key", "digest-key", "audit.db"]}
        # Under Wine, SQLite's journals don't inherit the ACL of their folder.
        if not self.binary.is_under_wine:
            paths.update(self.data_dir.rglob("*"))

        expect_equal([path.name for path in paths if is_shared(path, self.binary.is_under_wine)], [])

    def logs_in_with_sasl(self):
        """zookeeper-client registers the mechanism through the linker, which differs on each system."""
        from kazoo.security import make_acl

        client = self.contenders["ann"].lock.client
        client.create("/private", b"only for the console", acl=[make_acl("sasl", ZooKeeper.USER, read=True)])

        # On Windows, the file inherits the private ACL of the data folder.
        password = self.data_dir / "password"
        password.touch(0o600)
        password.write_text(ZooKeeper.PASSWORD)

        read = ["get", "/private", "--zookeeper", self.zookeeper.address]
        login = ["--scheme", "sasl", "--user", ZooKeeper.USER, "--password-file", password]
        expect_in("only for the console", self.binary.run(*read, *login))
        self.binary.run(*read, exit_code=1)

        share(password)
        expect_in("can be read by others", self.binary.run(*read, *login, exit_code=2))

    def invites_a_viewer(self):
        """The command reaches the console through a Unix socket, or a named pipe on Windows."""
        config, data_dir = self.config.with_name("key.toml"), self.data_dir.with_name("key")
        config.write_text('[auth]\nmode = "key"\n')

        console = self.binary.start("--config", config, "--listen", "127.0.0.1:0", data_dir=data_dir)
        console.wait_for_output(r"run: (zooscope invite)")
        [link] = re.findall(r"http://\S+", self.binary.run("invite", data_dir=data_dir))
        url = link.partition("/?key=")[0]

        cookies = http.cookiejar.CookieJar()
        expect_equal(request(f"{url}/api/v1/clusters", cookies=cookies).status, 401)
        request(link, cookies=cookies).read()
        expect_equal(request(f"{url}/api/v1/clusters", cookies=cookies).status, 200)
        expect("?key=" not in console.output(), "a key is in the log")
        console.stop()

    def trusts_a_certificate_from_a_file(self):
        """Each system has its own verifier for HTTPS."""
        # On Windows, the key inherits the private ACL of the data folder.
        certificate, key = self.data_dir / "tls.crt", self.data_dir / "tls.key"
        key.touch(0o600)
        (self.data_dir / "tls.cnf").write_text(OPENSSL_CONFIG)
        create = "openssl req -x509 -config tls.cnf -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt"
        subprocess.run(create.split(), cwd=self.data_dir, capture_output=True, check=True)

        config, data_dir = self.config.with_name("tls.toml"), self.data_dir.with_name("tls")
        files = f"certificate = '{self.binary.argument(certificate)}'\nkey = '{self.binary.argument(key)}'\n"
        config.write_text(f"[tls]\n{files}", encoding="utf-8")

        arguments = ["--config", config, "--zookeeper", self.zookeeper.address, "--listen", "127.0.0.1:0"]
        console = self.binary.start(*arguments, data_dir=data_dir)
        url = console.wait_for_output(r"listening on (https://\S+)\s")

        locks = ["locks", "--url", url]
        expect_in("invalid peer certificate", self.binary.run(*locks, data_dir=data_dir, exit_code=1))
        expect_in(LOCK, self.binary.run(*locks, data_dir=data_dir, ca_file=certificate))
        console.stop()

    def reloads_on_sighup(self):
        self.configure(CLUSTER, "added")
        self.console.process.child.send_signal(signal.SIGHUP)
        self.console.wait_until_live(CLUSTER, "added")

    def says_that_it_cannot_reload(self):
        self.console.process.wait_for_output("(has no SIGHUP; restart)")

    def refuses_the_demo(self):
        expect_in("the demo needs Linux or macOS", self.binary.run("demo", exit_code=2))

    def lists_the_transaction_log(self):
        deletions = self.binary.run("log", "--from", self.zookeeper.data_dir, LOCK, "--kind", "deleted")
        expect_in(f"{LOCK}/{self.contenders['ann'].lock.node}", deletions)

    def opens_a_data_directory(self):
        console = self.open_files()
        self.expect_queue(console, "files")

        expect(console.data_dir.is_dir(), f"{console.data_dir} is missing")
        console.process.stop()

        # Windows cannot delete open files, so the next start removes the rest.
        if self.binary.system is System.WINDOWS:
            self.open_files().process.stop()
        expect(not console.data_dir.exists(), f"{console.data_dir} was left behind")

    def uses_the_standard_folder(self):
        console = Console(self.binary, "--zookeeper", self.zookeeper.address, "--listen", "127.0.0.1:0")
        console.wait_until_live("default")

        expect_equal(console.data_dir.resolve(), self.binary.standard_data_dir().resolve())
        expect_equal(list(self.binary.current_folder.iterdir()), [])

        # The command finds the console's address and key in the default data folder.
        expect_in(LOCK, self.binary.run("locks"))
        console.process.stop()


def print_log(process):
    print(f"--- {shlex.join(process.command)}", *process.output().splitlines()[-MAX_LOG_LINES:], sep="\n")


def run_steps(scenario, steps):
    """Returns the names of the failed steps. A failure ends the run only if there is no console."""
    failed = []

    for step in steps:
        start = time.monotonic()
        older_processes = len(scenario.binary.processes)
        background = scenario.console.process if scenario.console else scenario.zookeeper.process

        try:
            step()
            print(f"ok      {step.__name__} ({time.monotonic() - start:.1f} s)")
        except Exception:
            failed.append(step.__name__)
            print(f"FAILED  {step.__name__}\n{traceback.format_exc()}")
            for process in [background, *scenario.binary.processes[older_processes:]]:
                print_log(process)

        if not scenario.console:
            break
    return failed


def kill_all(processes):
    for process in processes:
        process.kill()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--runner", metavar="COMMAND", type=shlex.split, default=[], help="an emulator, such as qemu-aarch64-static")
    parser.add_argument("--no-frontend", action="store_true", help="the binary was built without the frontend")
    options = parser.parse_args()

    sys.stdout.reconfigure(encoding="utf-8", line_buffering=True)
    sys.path.insert(0, str(PEERS / "python"))
    logging.disable(logging.CRITICAL)
    # Turn SIGTERM into an exception, so that the cleanup runs.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))

    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="zooscope-platforms-"))).resolve()
        binary = Binary(options.binary, options.runner, folder)

        zookeeper = ZooKeeper(folder / "zookeeper")
        cleanup.callback(zookeeper.process.kill)
        cleanup.callback(kill_all, binary.processes)

        scenario = Scenario(binary, zookeeper, folder, cleanup)
        failed = run_steps(scenario, scenario.steps(has_frontend=not options.no_frontend))

    expect(not failed, f"failed: {', '.join(failed)}")


try:
    main()
except (Failure, OSError) as error:
    sys.exit(str(error))
