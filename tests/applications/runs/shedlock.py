"""Two schedulers with ShedLock. A lock outlives its killed holder, and the console releases it.

The run also checks what the plan of a release says about the old holder's late unlock.
"""

import json
import time
import urllib.request
import uuid

from lab import CONSOLE, OBSERVATION_SECONDS, ZOOKEEPER, Run, until


def ask(scheduler, command):
    return scheduler.ask(command, "^> ").removeprefix("> ")


def post(route, body):
    headers = {"Content-Type": "application/json", "Origin": CONSOLE.partition("/api")[0], "X-Zooscope": "1"}
    request = urllib.request.Request(CONSOLE + route, json.dumps(body).encode(), headers)
    return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60))


def release(run, path):
    """Releases a lock through the console, and returns the text of the plan."""
    stat = run.zk.exists(path)
    target = {"type": "release", "path": path, "czxid": str(stat.czxid), "version": stat.version, "session": None}
    # The console refuses until its mirror has this version.
    plan = until("the console plans the release", lambda: post("/plans", target), seconds=20)

    confirmation = (plan.get("confirm") or {}).get("expected")
    post(f"/plans/{plan['digest']}/execute", {"reason": "test", "idempotency_key": str(uuid.uuid4()), "confirm": confirmation})
    until(f"{path} is gone", lambda: not run.zk.exists(path), seconds=20)
    return json.dumps(plan)


with Run("ShedLock", "4.42.0") as run:
    run.compile()
    first, second = (run.java(f"scheduler-{number}", "Scheduler", ZOOKEEPER) for number in (1, 2))
    for scheduler in first, second:
        scheduler.wait_for("^> ready")

    for task in "mail", "report":
        assert ask(first, f"lock {task}") == "locked"
        assert ask(first, f"unlock {task}") == "unlocked"

    with run.healthy("idle") as trial:
        trial["held"] = []

    with run.healthy("busy", seconds=3) as trial:
        end = time.monotonic() + OBSERVATION_SECONDS
        while time.monotonic() < end:
            for task, holder, other in ("mail", first, second), ("report", second, first):
                assert ask(holder, f"lock {task}") == "locked"
                assert ask(other, f"lock {task}") == "refused"
                assert ask(holder, f"unlock {task}") == "unlocked"
        trial["held"] = []

    with run.healthy("late unlock", seconds=3) as trial:
        # If there is no next holder, the old holder's late unlock throws an exception.
        assert ask(first, "lock mail") == "locked"
        plan = release(run, "/shedlock/mail")
        assert "NoNodeException" in ask(first, "unlock mail")

        # If there is a next holder, the late unlock frees that holder's lock, so the task can run twice.
        assert ask(first, "lock mail") == "locked"
        release(run, "/shedlock/mail")
        assert ask(second, "lock mail") == "locked"
        assert ask(first, "unlock mail") == "unlocked"
        assert ask(first, "lock mail") == "locked"

        assert "frees the lock of the next holder" in plan and "throws" in plan, plan
        for scheduler in first, second:
            assert ask(scheduler, "unlock mail") == "unlocked"
        trial["held"] = []

    # The znode has no owner, so ZooKeeper has no evidence of the death.
    with run.healthy("holder killed", seconds=3) as trial:
        assert ask(first, "lock report") == "locked"
        first.kill()

        end = time.monotonic() + OBSERVATION_SECONDS + 10
        while time.monotonic() < end:
            assert ask(second, "lock report") == "refused"
        trial["held"] = ["/shedlock/report"]

    with run.healthy("released", seconds=10) as trial:
        release(run, "/shedlock/report")
        assert ask(second, "lock report") == "locked"
        assert ask(second, "unlock report") == "unlocked"
        trial["held"] = []

    with run.healthy("stopped") as trial:
        second.stop()
        trial["held"] = []
