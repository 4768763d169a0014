"""A Dubbo consumer and its providers: first with register-mode `all`, then with `instance`, which registers only below /services."""

import time

from lab import OBSERVATION_SECONDS, ZOOKEEPER, Run, until

SERVICE = "com.example.Orders"


def start(run, name, *arguments):
    return run.java(name, f"-Duser.home=/mnt/{name}", "Application", ZOOKEEPER, *arguments)


def start_providers(run, register_mode, *ports):
    """Starts the providers, and returns their processes by address."""
    processes = [start(run, f"provider-{port}", "provider", register_mode, port) for port in ports]
    return {process.wait_for("^> ready").split()[-1]: process for process in processes}


def results(consumer):
    """The distinct results of a few calls: addresses of providers, `no provider` or `failed`."""
    count = len(consumer.lines("^> result "))
    for _ in range(20):
        consumer.send("call")

    consumer.wait_for("^> result ", count + 20)
    return {line.removeprefix("> result ") for line in consumer.lines("^> result ")[count:]}


def wait_for_providers(consumer, providers):
    until(f"the consumer calls {sorted(providers)}", lambda: results(consumer) == set(providers))
    return sorted(providers)


def try_providers(run, consumer, providers, register_mode):
    wait_for_providers(consumer, providers)
    run.settle()

    with run.healthy(f"idle, register-mode {register_mode}") as trial:
        trial["members"] = wait_for_providers(consumer, providers)

    with run.healthy(f"busy, register-mode {register_mode}", seconds=3) as trial:
        end = time.monotonic() + OBSERVATION_SECONDS
        while time.monotonic() < end:
            assert results(consumer) <= set(providers)
        trial["members"] = wait_for_providers(consumer, providers)

    with run.healthy(f"member killed, register-mode {register_mode}") as trial:
        address, process = providers.popitem()
        process.kill()
        until("its session has expired", lambda: address not in run.children("/services/orders"))
        trial["members"] = wait_for_providers(consumer, providers)

    with run.fault(f"no provider, register-mode {register_mode}", problem="no_provider", names=SERVICE):
        providers.popitem()[1].stop()
        until("calls fail", lambda: results(consumer) == {"no provider"}, seconds=60)


with Run("Dubbo", "3.3.6") as run:
    run.compile()
    providers = start_providers(run, "all", 20881, 20882)
    consumer = start(run, "consumer", "consumer")
    consumer.wait_for("^> ready")

    try_providers(run, consumer, providers, "all")
    try_providers(run, consumer, start_providers(run, "instance", 20883, 20884), "instance")

    providers = start_providers(run, "instance", 20885)
    wait_for_providers(consumer, providers)
    run.settle()
    with run.healthy("recovered", seconds=10) as trial:
        trial["members"] = wait_for_providers(consumer, providers)

    with run.healthy("stopped"):
        for process in consumer, *providers.values():
            process.stop()
