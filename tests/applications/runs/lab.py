"""Runs a real program beside ZooKeeper and the console, and records the run.

    python3 tests/applications/runs/kafka.py OUTPUT

writes OUTPUT/kafka.jsonl, the recording, and OUTPUT/kafka/ with the logs and the console's answers. tests/applications/score.rs judges
both. The script itself only checks the program: a failed assertion means that the program was not in the state that a trial claims.

Each run has its own namespaces. So ports are fixed, the host is node-1, files are below /mnt, and no process outlives the run.
"""

import base64
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError, NoNodeError

TESTS = Path(__file__).resolve().parents[2]
# Drivers and configuration files, and what .ci/install has downloaded.
PEERS = TESTS / "peers"
DOWNLOADS = Path(os.environ.get("PEER_DOWNLOADS", TESTS.parent / "target/peers"))

HOST, ADDRESS = "node-1", "192.0.2.2"
ZOOKEEPER = "127.0.0.1:2181"
CONSOLE = "http://127.0.0.1:9180/api/v1/clusters/default"

JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmx400m"]

# The console's thresholds. They are saved in the recording, where the replay reads them.
THRESHOLDS = {"held_s": [5, 10, 20], "waiting_s": [5, 15, 20], "outage_s": [15, 20], "queue_s": 20, "abandoned_s": 20}
# Longer than each of the thresholds.
OBSERVATION_SECONDS = 25
# The console mirrors no more than this of a value.
MAX_DATA = 4096

_opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(what, check, seconds=240):
    """Returns the first true result of `check`. A missing znode or a refused connection counts as false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(NoNodeError, OSError):
            if result := check():
                return result
        time.sleep(0.5)
    raise TimeoutError(f"timed out waiting until {what}")


def http(url, method=None, body=None, content_type="application/json", seconds=120):
    """The text of the answer, whatever its status."""
    request = urllib.request.Request(url, body, {"Content-Type": content_type}, method=method)
    try:
        return _opener.open(request, timeout=seconds).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def ask_console(route, **query):
    return json.loads(http(f"{CONSOLE}/{route}?{urllib.parse.urlencode(query)}"))


def four_letter_word(word):
    with socket.create_connection(("127.0.0.1", 2181), 10) as connection:
        connection.sendall(word.encode())
        return connection.makefile().read()


def now_ms():
    return int(time.time() * 1000)


class Process:
    """A process whose output goes to NAME.log."""

    def __init__(self, name, command, env=None):
        self.name = name
        self.log = Path(f"{name}.log")
        with self.log.open("w") as log:
            self.child = subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=subprocess.STDOUT,
                env={**os.environ, **(env or {})},
                start_new_session=True,
            )
        self.pid = self.child.pid

    def lines(self, pattern):
        return [line for line in self.log.read_text(errors="replace").splitlines() if re.search(pattern, line)]

    def wait_for(self, pattern, count=1):
        """Waits until `count` lines match, and returns the last of them."""

        def found():
            has_ended = self.child.poll() is not None
            lines = self.lines(pattern)[count - 1 :]
            assert lines or not has_ended, f"{self.name} has ended without {pattern!r}"
            return lines

        return until(f"{self.name} prints {pattern!r}", found)[0]

    def send(self, line):
        self.child.stdin.write(f"{line}\n".encode())
        self.child.stdin.flush()

    def ask(self, line, answer):
        """Sends a line, and returns the next line that matches `answer`."""
        count = len(self.lines(answer))
        self.send(line)
        return self.wait_for(answer, count + 1)

    def finish(self, pattern="."):
        """Waits for a successful end, and returns the lines that match."""
        assert self.child.wait(300) == 0, f"{self.name} has failed"
        return self.lines(pattern)

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGKILL)
        self.child.wait()

    def stop(self):
        self.child.terminate()
        try:
            self.child.wait(90)
        except subprocess.TimeoutExpired:
            self.kill()


class Run:
    """One run of a program, as a context manager. The recording is written only if its block succeeds.

    `software` is the program's name in the table of known software. `secrets` matches the paths whose data is recorded as zeros.
    `scrub(path, data)` returns the data to record, which must have the same length.
    `properties` are system properties of ZooKeeper. The recorder reads as the console does: without credentials.
    """

    def __init__(self, software, version, secrets=None, properties=(), scrub=None):
        self.name = Path(sys.argv[0]).stem
        self.secrets = secrets
        self.scrub = scrub
        self.properties = properties
        self.lines = [{"software": software, "version": version, "thresholds": THRESHOLDS}]
        self.znodes = {}
        self.servers = None
        self.recording = threading.Lock()
        self.has_ended = threading.Event()
        self.failure = None

    def __enter__(self):
        self.output = Path(sys.argv[1]).resolve()
        _enter_namespaces(self.output / self.name)

        self._start_zookeeper()
        self._start_console()
        self.zk = KazooClient(ZOOKEEPER, timeout=60)
        self.zk.start(60)

        self.observer = threading.Thread(target=self._observe, daemon=True)
        self.observer.start()
        return self

    def __exit__(self, error, *_):
        self.has_ended.set()
        self.observer.join()
        if self.failure:
            raise self.failure

        if error is None:
            text = "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in self.lines)
            assert str(DOWNLOADS) not in text and str(TESTS) not in text, "a znode has a path of this machine"
            (self.output / f"{self.name}.jsonl").write_text(text)

    def start(self, name, *command, env=None):
        return Process(name, command, env)

    def java(self, name, *arguments, jars=None, env=None):
        """`arguments` are options of the JVM, a class and its arguments. `jars` names a pom in tests/jars, by default that of the run."""
        class_path = f"classes:{DOWNLOADS / (jars or self.name)}/lib/*"
        return self.start(name, "java", *JVM, "-cp", class_path, *arguments, env=env)

    def compile(self, jars=None, drivers=None):
        """Compiles the drivers in tests/peers/NAME. `drivers` is that name, by default the run's."""
        options = [f"-J{option}" for option in JVM] + ["-proc:none", "-nowarn", "-d", "classes"]
        sources = sorted((PEERS / (drivers or self.name)).glob("*.java"))
        self.start("javac", "javac", *options, "-cp", f"{DOWNLOADS / (jars or self.name)}/lib/*", *sources).finish()

    def children(self, path):
        """Returns the sorted children of a znode, or an empty list if it is missing."""
        with contextlib.suppress(NoNodeError):
            return sorted(self.zk.get_children(path))
        return []

    @contextlib.contextmanager
    def healthy(self, name, seconds=OBSERVATION_SECONDS):
        """A trial in which any problem is a false alarm: during its block, and for `seconds` after it.

        The block gets a dictionary for the program's own view at the end: `leader`, the `host:port` or id of the leading process,
        and `members`, a list of these. The console's names must contain them.
        """
        with self._trial({"trial": name}, seconds) as trial:
            yield trial

    @contextlib.contextmanager
    def fault(self, name, problem, names=None, seconds=OBSERVATION_SECONDS + 5):
        """A trial whose block causes a fault and asserts it. `seconds` later, the only open problem must have the code `problem`.

        Its sentence must contain `names`: the process or the part to look at. The block may also set it in its dictionary.
        """
        with self._trial({"trial": name, "problem": problem, **({"names": names} if names else {})}, seconds) as trial:
            yield trial

    def settle(self, seconds=8):
        """Waits until the problem of an ended fault has had time to close, so that a healthy trial can begin."""
        time.sleep(seconds)

    @contextlib.contextmanager
    def _trial(self, trial, seconds):
        print(time.strftime("%T"), self.name, trial["trial"], flush=True)
        trial["from"] = now_ms()
        yield trial

        time.sleep(seconds)
        with self.recording:
            self._sample()
            self.lines.append({**trial, "to": now_ms()})

    def _start_zookeeper(self):
        settings = {
            "tickTime": 1000,
            "maxSessionTimeout": 120_000,
            "dataDir": "zookeeper",
            "preAllocSize": 1024,
            "clientPort": 2181,
            "maxClientCnxns": 0,
            "forceSync": "no",
            "admin.enableServer": "false",
            "4lw.commands.whitelist": "*",
        }
        Path("zoo.cfg").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))

        properties = [f"-D{text}" for text in ("znode.container.checkIntervalMs=3000", *self.properties)]
        main = "org.apache.zookeeper.server.ZooKeeperServerMain"
        self.java("zookeeper", *properties, main, "zoo.cfg", jars="zookeeper/3.9.6")
        until("ZooKeeper serves", lambda: "Mode" in four_letter_word("srvr"))

    def _start_console(self):
        Path("console.toml").write_text("[thresholds]\n" + "".join(f"{key} = {value}\n" for key, value in THRESHOLDS.items()))

        program = os.environ.get("ZOOSCOPE_BIN", TESTS.parent / "target/debug/zooscope")
        options = ["--config", "console.toml", "--data-dir", "console", "--zookeeper", f"default={ZOOKEEPER}"]
        self.start("console", program, "serve", *options)
        until("the console is live", lambda: not ask_console("problems").get("incomplete", True))

    def _observe(self):
        try:
            while not self.has_ended.wait(1):
                with self.recording:
                    self._sample()
        except Exception as error:
            self.failure = error

    def _sample(self):
        znodes = self._read_tree()
        frame = {
            "put": [znode for path, znode in znodes.items() if self.znodes.get(path) != znode],
            "removed": [path for path in self.znodes if path not in znodes],
        }
        self.znodes = znodes

        servers = self._ask_server()
        if servers != self.servers:
            frame["servers"] = self.servers = servers

        if changes := {key: value for key, value in frame.items() if value}:
            self.lines.append({"at": now_ms(), **changes})

        applications = ask_console("applications").get("items", [])
        details = [ask_console("applications/at", key=application["key"]) for application in applications]
        answers = {
            "problems": ask_console("problems", open="true"),
            # An application may have disappeared since it was listed.
            "applications": [detail for detail in details if "application" in detail],
            "at": now_ms(),
        }
        with open("answers.jsonl", "a") as file:
            print(json.dumps(answers), file=file)

    def _read_tree(self):
        """Reads the whole tree. Parents come before their children."""
        znodes = {}
        level = [f"/{name}" for name in self.children("/") if name != "zookeeper"]
        while level:
            replies = [(path, self.zk.get_async(path)) for path in level]
            listings = []
            for path, reply in replies:
                try:
                    data, stat = reply.get()
                except NoAuthError:
                    znodes[path] = {"path": path, "unreadable": True}
                except NoNodeError:
                    pass
                else:
                    znodes[path] = self._znode(path, data or b"", stat)
                    listings += [(path, self.zk.get_children_async(path))] if stat.numChildren else []

            level = []
            for path, reply in listings:
                with contextlib.suppress(NoNodeError, NoAuthError):
                    level += [f"{path}/{name}" for name in sorted(reply.get())]
        return znodes

    def _znode(self, path, data, stat):
        data = data[:MAX_DATA]
        if self.scrub:
            data = self.scrub(path, data)
        if self.secrets and re.search(self.secrets, path):
            data = b"0" * len(data)

        znode = {"path": path}
        try:
            znode["data_utf8"] = data.decode()
        except UnicodeDecodeError:
            znode["data_base64"] = base64.b64encode(data).decode()

        for field in ("dataLength", "numChildren", "version", "cversion", "aversion", "ctime", "mtime"):
            znode[field] = getattr(stat, field)
        for field in ("ephemeralOwner", "czxid", "mzxid", "pzxid"):
            znode[field] = hex(getattr(stat, field) % 2**64)
        return znode

    def _ask_server(self):
        """The client of each session, and the sessions that watch each ephemeral znode."""
        clients = {session: client for client, session in re.findall(r"/(\S+?)\[.*sid=(0x\w+)", four_letter_word("cons"))}

        watches = {}
        for path, sessions in re.findall(r"^(/.*)\n((?:\t.*\n)+)", four_letter_word("wchp"), re.MULTILINE):
            if self.znodes.get(path, {}).get("ephemeralOwner", "0x0") != "0x0":
                watches[path] = sorted(sessions.split())
        return {"clients": clients, "watches": watches}


def _enter_namespaces(folder):
    """Starts the script again as the first process of new namespaces, and there makes `folder` the working directory /mnt."""
    if os.getpid() != 1:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        namespaces = ["--map-root-user", "--uts", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, "-B", *sys.argv])

    # The first process of a namespace ignores the signals that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(1))

    others = "".join(f"127.0.0.{number} node-{number}\n" for number in range(2, 6))
    (folder / "hosts").write_text(f"127.0.0.1 localhost\n{ADDRESS} {HOST}\n{others}")
    socket.sethostname(HOST)
    for command in (
        f"mount --bind {folder} /mnt",
        "mount --bind /mnt/hosts /etc/hosts",
        "ip link set lo up",
        # Some programs refuse to register with a loopback address.
        "ip link add eth0 type veth peer name eth1",
        f"ip address add {ADDRESS}/24 dev eth0",
        "ip link set eth0 up",
        "ip link set eth1 up",
    ):
        subprocess.run(command.split(), check=True)

    os.chdir("/mnt")
    os.environ.update(HOME="/mnt", TMPDIR="/mnt")
