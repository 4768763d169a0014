"""A session cluster of Flink with two JobManagers, a TaskManager and a job with checkpoints.

A JobManager has several ports, so the trials name it by its host. A standby publishes no name, so they have no members.
"""

from pathlib import Path

from lab import HOST, ZOOKEEPER, Run, until

LATCH = "/streams/ha/prod/leader/latch"
OPENS = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.lang", "java.util", "java.net", "java.nio", "sun.nio.ch")]

LEADS = r"http://\S+ was granted leadership"
STEPS_DOWN = r"http://\S+ lost leadership"
CHECKPOINT = "Completed checkpoint"

SETTINGS = {
    "high-availability.type": "zookeeper",
    "high-availability.cluster-id": "prod",
    "high-availability.storageDir": "file:///mnt/ha",
    "high-availability.jobmanager.port": 6123,
    "high-availability.zookeeper.quorum": ZOOKEEPER,
    "high-availability.zookeeper.path.root": "/streams/ha",
    "high-availability.zookeeper.client.session-timeout": "10 s",
    "rest.bind-port": "8081-8082",
    "execution.checkpointing.dir": "file:///mnt/checkpoints",
    "restart-strategy.type": "fixed-delay",
    "restart-strategy.fixed-delay.attempts": 1000,
    "pekko.ask.timeout": "30 s",
    # Flink's start script would calculate these.
    "taskmanager.cpu.cores": 1,
    "taskmanager.memory.task.heap.size": "128m",
    "taskmanager.memory.task.off-heap.size": "0m",
    "taskmanager.memory.managed.size": "16m",
    "taskmanager.memory.network.min": "16m",
    "taskmanager.memory.network.max": "16m",
    "taskmanager.memory.framework.heap.size": "128m",
    "taskmanager.memory.framework.off-heap.size": "128m",
    "taskmanager.memory.jvm-metaspace.size": "256m",
    "taskmanager.memory.jvm-overhead.min": "192m",
    "taskmanager.memory.jvm-overhead.max": "192m",
}


def configure(host):
    """Returns the folder with the configuration."""
    folder = Path(host).resolve()
    folder.mkdir(exist_ok=True)

    addresses = ("jobmanager.rpc.address", "jobmanager.bind-host", "rest.address", "taskmanager.host")
    settings = {**SETTINGS, **dict.fromkeys(addresses, host), "io.tmp.dirs": folder}
    (folder / "config.yaml").write_text("".join(f"{key}: {value}\n" for key, value in settings.items()))
    return folder


def start(host, main):
    return run.java(host, *OPENS, f"org.apache.flink.runtime.{main}", "--configDir", configure(host))


def start_job_manager(host):
    candidates = set(run.children(LATCH))
    process = start(host, "entrypoint.StandaloneSessionClusterEntrypoint")
    until(f"{host} is a candidate", lambda: set(run.children(LATCH)) - candidates)
    return process


def start_task_manager():
    process = start("node-4", "taskexecutor.TaskManagerRunner")
    process.wait_for("Successful registration")
    return process


def leaders(*job_managers):
    """Returns the JobManagers that lead according to their logs. The REST API cannot tell, because a standby answers for the leader."""
    return [process.name for process in job_managers if len(process.lines(LEADS)) > len(process.lines(STEPS_DOWN))]


def wait_for_checkpoints(job_manager, count):
    job_manager.wait_for(CHECKPOINT, len(job_manager.lines(CHECKPOINT)) + count)


with Run("Flink", "2.3.0") as run:
    run.compile()
    first = start_job_manager("node-2")
    second = start_job_manager("node-3")
    task_manager = start_task_manager()

    with run.healthy("idle") as trial:
        (trial["leader"],) = leaders(first, second)
        assert trial["leader"] == first.name

    with run.healthy("busy", seconds=3):
        assert run.java("client", *OPENS, "FlinkPeer", configure(HOST)).finish("^submitted")
        wait_for_checkpoints(first, 5)

    with run.healthy("leader killed") as trial:
        first.kill()
        second.wait_for("Restoring job .* from Checkpoint")
        wait_for_checkpoints(second, 1)
        (trial["leader"],) = leaders(second)

    standby = start_job_manager("node-2")

    with run.fault("leader's latch deleted", problem="published_leader_differs", names=second.name):
        oldest = min(run.children(LATCH), key=lambda name: name[-10:])
        run.zk.delete(f"{LATCH}/{oldest}")
        until("both lead", lambda: len(leaders(second, standby)) == 2)

    assert len(leaders(second, standby)) == 2

    # Only a full restart is a reliable fix. When the old leader stops, it deletes the job's `connection_info`, which the new one may never
    # publish again. The TaskManager may also stop following the leader.
    for process in (task_manager, second, standby):
        process.stop()
    last = start_job_manager("node-2")
    task_manager = start_task_manager()
    wait_for_checkpoints(last, 1)
    run.settle()

    with run.healthy("recovered", seconds=10) as trial:
        (trial["leader"],) = leaders(last)

    with run.healthy("stopped"):
        task_manager.stop()
        last.stop()
