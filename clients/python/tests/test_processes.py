"""The client under gevent, across forks, and with few descriptors."""

import os
import signal
import subprocess
import sys
import time

import pytest
from conftest import run


def test_a_producer_needs_no_thread(queend_broker):
    program = """
import threading, queend
client = queend.Client()
for _ in range(20):
    client.jobs("q").push(client.keys("ns").increment("n")).status()
print(threading.active_count())
"""
    assert run(program) == ["1"]


GEVENT = """
import asyncio, gevent, time, queend

def in_loop():
    return asyncio._get_running_loop() is not None

def handle(job):
    time.sleep(1.5)
    job.progress(1)
    return [job.attempt, in_loop()]

client = queend.Client()
queue = client.jobs("q")
worker = queue.worker(handle, concurrency=50, lease_seconds=1)
working = gevent.spawn(worker.run)
with client.lock("l", ttl=1):
    calls = gevent.joinall([gevent.spawn(lambda: queue.push(1).result(30)) for _ in range(50)], raise_error=True)
worker.stop()
working.get()
print(all(call.value == [1, False] for call in calls), in_loop())
"""


@pytest.mark.parametrize("before", ["", "import queend, warnings; warnings.simplefilter('ignore')\n"])
def test_producers_and_workers_run_under_gevent_without_an_event_loop(queend_broker, before):
    assert run(before + "from gevent import monkey; monkey.patch_all()" + GEVENT) == ["True", "False"]


def test_many_waits_need_few_descriptors_and_a_slow_job_holds_back_no_other(queend_broker):
    program = """
import asyncio, resource, queend
resource.setrlimit(resource.RLIMIT_NOFILE, (200, 200))

async def main():
    queue = queend.AsyncClient().jobs("q")
    slow = await queue.push_many([queue.message(0, delay=3600) for _ in range(50)])
    waits = [asyncio.create_task(handle.result()) for handle in slow]
    late = asyncio.gather(slow[0].result(0.1), queue.job("unknown").result(), return_exceptions=True)
    handles = await queue.push_many(range(1500))
    worker = queue.worker(lambda job: "x" * 200_000 if job.data < 50 else job.data)
    working = asyncio.create_task(worker.run())
    await asyncio.gather(*(handle.status() for handle in handles[:500]))
    results = await asyncio.gather(*(handle.result() for handle in handles))
    worker.stop()
    await working
    print(results == ["x" * 200_000] * 50 + list(range(50, 1500)), *(type(error).__name__ for error in await late))

asyncio.run(main())
"""
    assert run(program) == ["True", "ResultTimeout", "NotFound"]


def test_a_child_that_exits_in_a_handler_leaves_the_job_to_its_parent(queend_broker):
    program = """
import os, sys, queend

def handle(job):
    if (child := os.fork()) == 0:
        queue.push("child", delay=60)
        sys.exit(7)
    worker.stop()
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

queue = queend.Client().jobs("q")
handle_of_job = queue.push(1)
worker = queue.worker(handle)
worker.run()
print(handle_of_job.result(0), len(list(queue.list_jobs("scheduled"))))
"""
    assert run(program) == ["7", "1"]


def test_a_forked_child_does_not_keep_the_poll_of_a_dead_worker_alive(jobs):
    program = """
import os, threading, time, queend
threading.Thread(target=queend.Client().queue("jobs").worker(print).run).start()
time.sleep(1)
if child := os.fork():
    print(child, flush=True)
    os._exit(0)
time.sleep(30)
"""
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) as parent:
        child = int(parent.stdout.readline())
    try:
        time.sleep(0.5)
        handle = jobs.push(1)
        time.sleep(0.3)
        assert handle.status().state == "waiting"
    finally:
        os.kill(child, signal.SIGKILL)


def test_a_signal_handler_may_push_during_a_push(proxy):
    proxy.serve = lambda path, body, forward: time.sleep(0.3) or forward()
    program = f"""
import signal, queend
queue = queend.Client({proxy.url!r}).jobs("q")
signal.signal(signal.SIGALRM, lambda *_: print(queue.push(2, id="inner").id))
signal.setitimer(signal.ITIMER_REAL, 0.1)
print(queue.push(1, id="outer").id)
"""
    assert run(program) == ["inner", "outer"]


def test_a_child_that_is_forked_under_gevent_takes_no_jobs(queend_broker):
    program = """
from gevent import monkey; monkey.patch_all()
import gevent, os, time, queend
queue = queend.Client().jobs("q")
worker = queue.worker(lambda job: os.getpid())
working = gevent.spawn(worker.run)
queue.push(0).result(20)
if (child := os.fork()) == 0:
    pids = {queue.push(n).result(20) for n in range(20)}
    os._exit(pids != {os.getppid()})
print(os.waitpid(child, 0)[1])
worker.stop()
working.get()
"""
    assert run(program) == ["0"]
