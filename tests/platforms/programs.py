"""The programs of the platform test: the binary under test, and a ZooKeeper server. Works on Linux, macOS and Windows."""

import enum
import itertools
import json
import os
import re
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

PEERS = Path(__file__).resolve().parents[2] / "target" / "peers"
# Long enough for a debug build under emulation on a busy machine.
TIMEOUT_SECONDS = 120
IS_WINDOWS_HOST = os.name == "nt"


class Failure(Exception):
    pass


def expect(condition, message):
    if not condition:
        raise Failure(message)


def expect_equal(found, expected):
    expect(found == expected, f"expected {expected!r}, found {found!r}")


def expect_in(part, text):
    expect(part in text, f"expected {part!r} in {text!r}")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def request(url, headers=None, cookies=None):
    """Returns the response, also if its status is an error. Ignores the proxies of the environment."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(cookies))
    try:
        return opener.open(urllib.request.Request(url, headers=headers or {}), timeout=TIMEOUT_SECONDS)
    except urllib.error.HTTPError as response:
        return response


class System(enum.Enum):
    LINUX = b"\x7fELF"
    MACOS = b"\xcf\xfa\xed\xfe"
    WINDOWS = b"MZ"

    @classmethod
    def of(cls, binary):
        with binary.open("rb") as file:
            magic = file.read(4)

        for system in cls:
            if magic.startswith(system.value):
                return system
        raise Failure(f"{binary} is not a program for Linux, macOS or Windows")


class Process:
    """A child process whose output goes to a file."""

    def __init__(self, command, log, **options):
        self.command = command
        self.log = log
        # On Windows, Ctrl-Break goes to a whole group.
        flags = subprocess.CREATE_NEW_PROCESS_GROUP if IS_WINDOWS_HOST else 0

        with log.open("wb") as file:
            self.child = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=file, stderr=subprocess.STDOUT, creationflags=flags, **options
            )

    def output(self):
        return self.log.read_text(encoding="utf-8", errors="replace")

    def is_running(self):
        return self.child.poll() is None

    def wait_for(self, description, probe):
        """Returns the first true result of `probe`. Fails at the deadline, or as soon as the process has ended."""
        deadline = time.monotonic() + TIMEOUT_SECONDS

        while not (result := probe()):
            expect(self.is_running(), f"the process ended with {self.child.returncode} before {description}")
            expect(time.monotonic() < deadline, f"timeout while waiting for {description}")
            time.sleep(0.1)
        return result

    def wait_for_output(self, pattern):
        """Returns the first group of the pattern."""
        return self.wait_for(f"the output {pattern!r}", lambda: re.search(pattern, self.output()))[1]

    def wait_for_exit(self, expected_code):
        code = self.child.wait(TIMEOUT_SECONDS)

        # Wine's server kills a process that is slow to end after its exit (`process_sigkill`), and the exit code is lost.
        if self.command[0] == "wine" and code == -signal.SIGKILL:
            print(f"note    no exit code from Wine for {self.command[2:]}")
            return

        expect(code == expected_code, f"expected the exit code {expected_code}, found {code}")

    def stop(self):
        """Wine turns SIGINT into Ctrl-C. Windows cannot send Ctrl-C to a single group."""
        self.child.send_signal(signal.CTRL_BREAK_EVENT if IS_WINDOWS_HOST else signal.SIGINT)
        self.wait_for_exit(0)

    def kill(self):
        self.child.kill()
        self.child.wait()


class ZooKeeper:
    """A single server. Clients may log in with SASL."""

    USER, PASSWORD = "console", "platform-password"

    def __init__(self, folder):
        home = Path(os.environ.get("ZOOKEEPER_HOME") or PEERS / "zookeeper" / "3.9.6")
        expect((home / "lib").is_dir(), f"{home} has no ZooKeeper: run `.ci/install platform-peers`")

        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.data_dir = folder / "data"

        folder.mkdir()
        (folder / "zoo.cfg").write_text(
            f"dataDir=./data\nclientPort={self.port}\nclientPortAddress=127.0.0.1\n"
            "admin.enableServer=false\n4lw.commands.whitelist=*\npreAllocSize=4096\n"
            "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"
        )
        (folder / "jaas.conf").write_text(
            f'Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_{self.USER}="{self.PASSWORD}"; }};'
        )

        class_path = os.pathsep.join(str(jars / "*") for jars in [home / "lib", home])
        main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        sasl = ["-Djava.security.auth.login.config=jaas.conf", "-Dzookeeper.fips-mode=false"]
        command = ["java", "-XX:TieredStopAtLevel=1", *sasl, "-cp", class_path, main_class, "./zoo.cfg"]
        self.process = Process(command, folder / "server.log", cwd=folder)

    def is_serving(self):
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=5) as connection:
                connection.sendall(b"srvr")
                return b"Mode:" in connection.makefile("rb").read()
        except OSError:
            return False


class Binary:
    """Runs the binary with a home and a current folder of its own, both below `folder`."""

    def __init__(self, file, runner, folder):
        self.system = System.of(file)
        self.is_under_wine = self.system is System.WINDOWS and not IS_WINDOWS_HOST
        expect(not self.is_under_wine or "WINEPREFIX" in os.environ, "start this script through tests/platforms/with-wine")

        self.command = [*runner, str(file.resolve())]
        self.home = folder / "home"
        self.current_folder = folder / "current"
        self.logs = folder / "logs"
        self.processes = []
        self.numbers = itertools.count()

        for own in [self.home, self.current_folder, self.logs]:
            own.mkdir()

    def argument(self, value):
        """A path as the binary sees it. Wine maps the root of the host to the drive Z."""
        if self.is_under_wine and isinstance(value, Path):
            return "Z:" + str(value).replace("/", "\\")
        return str(value)

    def host_path(self, text):
        """The reverse of `argument`, for any drive."""
        if not self.is_under_wine:
            return Path(text)
        return Path(os.environ["WINEPREFIX"], "dosdevices", text[:2].lower(), text[3:].replace("\\", "/"))

    def standard_data_dir(self):
        if self.is_under_wine:
            # Wine replaces LOCALAPPDATA with a folder of its prefix.
            [local] = Path(os.environ["WINEPREFIX"]).glob("drive_c/users/*/AppData/Local")
            return local / "zooscope"

        standard = {System.LINUX: ".local/share", System.MACOS: "Library/Application Support", System.WINDOWS: "AppData/Local"}
        return self.home / standard[self.system] / "zooscope"

    def start(self, *arguments, data_dir=None, ca_file=None):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("ZOOSCOPE_", "XDG_DATA_HOME"))}
        environment.update(HOME=str(self.home), USERPROFILE=str(self.home), LOCALAPPDATA=str(self.home / "AppData" / "Local"))
        if data_dir:
            environment["ZOOSCOPE_DATA_DIR"] = self.argument(data_dir)
        if ca_file:
            environment["SSL_CERT_FILE"] = self.argument(ca_file)

        command = self.command + [self.argument(argument) for argument in arguments]
        process = Process(command, self.logs / f"{next(self.numbers)}.log", cwd=self.current_folder, env=environment)
        self.processes.append(process)
        return process

    def run(self, *arguments, data_dir=None, ca_file=None, exit_code=0):
        """Returns the standard output, mixed with the standard error."""
        process = self.start(*arguments, data_dir=data_dir, ca_file=ca_file)
        process.wait_for_exit(exit_code)
        return process.output()


class Console:
    """A running `serve` or `open` without sign-in. It gets the key as a user does: with the command that the console prints."""

    def __init__(self, binary, *arguments, data_dir=None):
        self.process = binary.start(*arguments, data_dir=data_dir)
        self.url = self.process.wait_for_output(r"listening on (\S+)\s")

        printed_folder = self.process.wait_for_output(r"zooscope link --data-dir (.+)\n").strip("'\"")
        self.data_dir = binary.host_path(printed_folder)
        self.link = binary.run("link", "--data-dir", printed_folder).strip()
        self.key = self.link.partition("?key=")[2]

    def get(self, path):
        response = request(f"{self.url}/api/v1/{path}", {"Authorization": f"Bearer {self.key}"})
        body = response.read().decode()

        expect(response.status == 200, f"GET {path}: {response.status} {body}")
        return json.loads(body)

    def wait_until_live(self, *clusters):
        def live_clusters():
            return {cluster["name"] for cluster in self.get("clusters") if cluster["status"] == "live"}

        self.process.wait_for(f"the live clusters {clusters}", lambda: live_clusters() == set(clusters))
