import contextlib
import os
import signal
import subprocess
import sys
import time

import pytest
from conftest import until

from queend.testing import Broker

APP = """
import asyncio, multiprocessing, os, re, subprocess, threading as threading_module, time, queend

def handle(job):
    print("started", flush=True)
    time.sleep(job.data)
    return "finished"

async def handle_async(job):
    print("started", flush=True)
    await asyncio.sleep(job.data)
    return "finished"

async def block_loop(job):
    return handle(job)

async def use_thread(job):
    return await asyncio.to_thread(handle, job)

def fork(job):
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[30])
    child.start()
    child.terminate()
    child.join()
    return child.exitcode

async def fork_async(job):
    return fork(job)

async def keep_buffer():
    try:
        await asyncio.sleep(60)
    finally:
        print("flushed", threading_module.current_thread().name)

async def spawn(job):
    global task
    task = asyncio.create_task(keep_buffer())

tasks = queend.Client().jobs("tasks")
empty = queend.Client().jobs("empty")

@tasks.task
def pid():
    return os.getpid()

def misbehave(job):
    if job.attempt == 1 and job.data == "exit":
        os._exit(3)
    if job.attempt == 1 and job.data == "spin":
        re.match("(a+)+b", "a" * 99)  # keeps the interpreter lock
    if job.attempt == 1 and job.data == "hang":
        time.sleep(99)
    return job.attempt

def convert(job):
    child = subprocess.Popen(["sleep", "30"])
    print("started", flush=True)
    assert child.wait() == 0

converting = queend.Client().queue("jobs").worker(convert)
limited = {None: queend.Handler(misbehave, timeout=1)}
fragile = queend.Client().queue("jobs").worker(limited, concurrency=1, lease_seconds=2)
spawning = queend.AsyncClient().queue("jobs").worker(spawn)
forking = queend.Client().queue("jobs").worker(fork)
async_forking = queend.AsyncClient().queue("jobs").worker(fork_async)
worker = queend.Client().queue("jobs").worker(handle)
async_worker = queend.AsyncClient().queue("jobs").worker(handle_async)
blocking = queend.AsyncClient().queue("jobs").worker(block_loop, concurrency=4)
threading = queend.AsyncClient().queue("jobs").worker(use_thread)
"""


@pytest.fixture
def start(tmp_path, queend_broker):
    (tmp_path / "app.py").write_text(APP)
    started = []

    def start(*arguments):
        command = [sys.executable, "-m", "queend", "worker", *arguments]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        started.append(subprocess.Popen(command, cwd=tmp_path, text=True, start_new_session=True, **pipes))
        return started[-1]

    yield start
    for process in started:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@pytest.mark.parametrize("name", ["worker", "async_worker", "blocking", "threading"])
@pytest.mark.parametrize(
    ("signals", "seconds", "state"),
    [([signal.SIGTERM], 0.5, "completed"), ([signal.SIGINT, signal.SIGTERM], 60, "retrying")],
)
def test_one_signal_finishes_the_jobs_and_two_hand_them_back(jobs, start, name, signals, seconds, state):
    job = jobs.push(seconds)
    process = start(f"app:{name}")
    assert process.stdout.readline() == "started\n"
    for number in signals:
        process.send_signal(number)
        time.sleep(0.3)
    assert process.communicate(timeout=20) == ("", "")
    assert process.returncode == 0
    assert job.status().state == state


@pytest.mark.parametrize("signals", [1, 2])
def test_a_handler_that_blocks_the_loop_is_the_last_to_start_after_a_signal(jobs, start, signals):
    handles = jobs.push_many([0.8] * 8)
    process = start("app:blocking")
    assert process.stdout.readline() == "started\n"
    for _ in range(signals):
        process.terminate()
        time.sleep(0.1)
    assert process.communicate(timeout=20) == ("", "")
    assert sorted(handle.status().state for handle in handles) == ["completed"] + ["retrying"] * 3 + ["waiting"] * 4


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ("app", "must look like"),
        ("app:handle", "not a worker"),
        ("app:mial", "app has no variable 'mial'"),
        ("app:empty", "has no task"),
        ("missing:worker", "No module"),
        ("missing:worker --processes 2", "No module"),
        ("app:worker --processes 0", "at least 1"),
        ("app:worker --grace nan", "at least 0"),
    ],
)
def test_a_wrong_command_is_explained(start, arguments, text):
    process = start(*arguments.split())
    assert text in process.communicate(timeout=20)[1]
    assert process.returncode == 2


@pytest.mark.parametrize("name", ["forking", "async_forking"])
def test_a_signal_to_a_forked_child_ends_only_that(jobs, start, name):
    start(f"app:{name}")
    for _ in range(2):
        assert jobs.push(1).result(20) == -signal.SIGTERM


def test_async_handlers_have_the_main_thread_and_their_tasks_are_cancelled_at_the_end(jobs, start):
    process = start("app:spawning")
    jobs.push(1).result(20)
    process.terminate()
    assert process.communicate(timeout=20) == ("flushed MainThread\n", "")


def test_the_fixture_does_not_lead_a_forgotten_client_back_to_the_real_broker(queend_broker, tmp_path):
    (tmp_path / "test_app.py").write_text(f"""
import os
def test_first(queend_broker): pass
def test_later(): assert os.environ["QUEEND_URL"] != {queend_broker.url!r}
""")
    command = [sys.executable, "-m", "pytest", "-p", "queend.pytest_plugin"]
    done = subprocess.run(command, cwd=tmp_path, text=True, capture_output=True, timeout=60)
    assert "2 passed" in done.stdout


@pytest.mark.parametrize("processes", [[], ["--processes", "2"]])
def test_several_queues_are_served_and_the_grace_period_ends_a_long_job(client, jobs, start, processes):
    process = start("app:async_worker", "app:tasks", "--grace", "0.2", *processes)
    assert (client.jobs("tasks").push(None, name="pid").result(30) != process.pid) == bool(processes)
    job = jobs.push(60)
    assert process.stdout.readline() == "started\n"
    process.terminate()
    assert process.communicate(timeout=20) == ("", "")
    assert (process.returncode, job.status().state) == (0, "retrying")


@pytest.mark.parametrize(("name", "state"), [("worker", "completed"), ("converting", "retrying")])
def test_a_signal_to_the_whole_group_counts_once_and_charges_nothing(jobs, start, name, state):
    jobs.declare(options={"retryLimit": 0})
    job = jobs.push(2)
    process = start(f"app:{name}", "--processes", "1")
    assert process.stdout.readline() == "started\n"
    os.killpg(process.pid, signal.SIGTERM)
    assert (process.wait(20), job.status().state) == (0, state)


@pytest.mark.parametrize("how", ["exit", "spin", "hang"])
def test_a_process_that_dies_or_hangs_is_replaced(jobs, start, how):
    start("app:fragile", "app:tasks", "--processes", "1")  # the shorter of their leases counts
    assert jobs.push(how).result(25) == 2


def test_a_refused_token_ends_all_processes(start, monkeypatch):
    with Broker({"JWT_ENABLED": "true", "JWT_SECRET": "s" * 32}) as broker:
        monkeypatch.setenv("QUEEND_URL", broker.url)
        process = start("app:worker", "--processes", "2")
        assert "401" in process.communicate(timeout=15)[1]
    assert process.returncode == 1


@pytest.mark.parametrize("processes", [[], ["--processes", "1"]])
def test_an_application_may_patch_with_gevent(jobs, start, tmp_path, processes):
    patch = "import warnings; warnings.simplefilter('ignore'); from gevent import monkey; monkey.patch_all()"
    (tmp_path / "green.py").write_text(patch + APP)
    process = start("green:worker", *processes)
    assert [handle.result(30) for handle in jobs.push_many([0.2] * 20)] == ["finished"] * 20
    process.terminate()
    assert (process.communicate(timeout=20)[1], process.returncode) == ("", 0)


def test_a_stuck_worker_exits_with_an_error(jobs, start):
    jobs.push("hang")
    process = start("app:fragile")
    assert "still running after a timeout" in process.communicate(timeout=20)[1]
    assert process.returncode == 1


def test_the_processes_end_with_their_supervisor(client, start):
    process = start("app:tasks", "--processes", "1")
    client.jobs("tasks").push(None, name="pid").result(30)
    process.kill()
    process.communicate(timeout=20)  # returns when no process has the pipes


def test_a_process_that_hangs_ends_without_its_supervisor(jobs, start):
    process = start("app:fragile", "--processes", "1")
    job = jobs.push("spin")
    until(lambda: job.status().state == "running")
    time.sleep(0.5)
    process.kill()
    assert "in misbehave" in process.communicate(timeout=15)[1]
