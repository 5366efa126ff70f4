"""Runs this client for the scenarios that all clients share: python scenario_driver.py TEST_URL threads|asyncio

It asks the test for commands, and its handler asks the test what to do with each job. The commands are written once, as
coroutines. With the client for threads they never suspend, and so run without an event loop.
"""

import asyncio
import inspect
import json
import logging
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import queend

COUNT = {"op": "incr", "ns": "steps", "key": "count", "delta": 1, "forever": True}
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
POOL = ThreadPoolExecutor(512)  # each handler may be asking


def ask(path, body):
    with OPENER.open(sys.argv[1] + path, json.dumps(body).encode()) as response:
        return json.load(response)


def describe(error):
    return f"{type(error).__name__}: {error}"


async def settled(value):
    return await value if inspect.isawaitable(value) else value


async def listed(items):
    return [item async for item in items] if inspect.isasyncgen(items) else list(items)


async def note_of(act):
    try:
        await settled(act())
    except Exception as error:
        return describe(error)
    return "ok"


def end(action):
    """Ends a handler as the action says."""
    match action["do"]:
        case "return":
            return action.get("value")
        case "returnNaN":
            return float("nan")
        case "later":
            raise queend.RetryLater(action["ms"] / 1000)
        case "dead":
            raise queend.DeadLetter("hopeless")
        case "fail":
            raise RuntimeError("declined")
        case "failWithCause":
            raise RuntimeError("declined") from ValueError("no funds")
    raise ValueError(f"unknown action {action}")


class Reports(logging.Handler):
    def __init__(self):
        super().__init__()
        self.texts = []

    def emit(self, record):
        self.texts.append(self.format(record))
        print(self.texts[-1], file=sys.stderr)


class Driver:
    def __init__(self, client):
        self.client = client
        self.workers = []
        self.reports = Reports()
        logging.getLogger("queend").addHandler(self.reports)

    async def serve(self):
        answer = {}
        while True:
            command = await self.ask("/next", answer)
            try:
                answer = await self.obey(command) or {}
            except queend.NotCompleted as error:
                answer = {"error": describe(error)} if command["do"] == "results" else {"state": error.state}
            except Exception as error:
                answer = {"error": describe(error)}

    async def obey(self, command):
        match command["do"]:
            case "stop" | "ended":
                while self.workers:
                    worker, run = self.workers.pop()
                    if command["do"] == "stop":
                        worker.stop()
                    await self.join(run)
            case "reports":
                return {"texts": self.reports.texts}
            case "lock":
                await self.hold(command["id"], command["ttlSeconds"])
            case _:
                open_queue = self.client.jobs if command.get("jobs") else self.client.queue
                return await self.obey_on(open_queue(command["queue"], command.get("group")), command)
        return None

    async def obey_on(self, queue, command):
        id = command.get("id")
        payloads = command.get("payloads")
        delay = command.get("ms", 0) / 1000
        options = {name: command.get(name) for name in ("name", "partition", "headers", "priority")}
        options["ttl"] = command.get("ttlSeconds")
        match command["do"]:
            case "declare":
                await settled(queue.declare(jobs=command.get("jobs", False), options=command.get("options")))
            case "push":
                threads = 1 if options["partition"] else 32
                handles = await self.all(lambda data: queue.push(data, **options), payloads, threads)
                return {"ids": [handle.id for handle in handles]}
            case "enqueue":
                options |= {"id": command.get("jobId"), "delay": delay, "replace": command.get("replace")}
                handles = await self.all(lambda data: queue.push(data, **options), payloads, 1)
                return {"duplicates": [handle.duplicate for handle in handles]}
            case "history":
                texts = []
                for each in (await settled(queue.job(id).status(history=True))).history:
                    texts.append(f"{each.attempt} {each.outcome} {json.dumps(bool(each.error))}")
                    texts += [entry.line for entry in each.log]
                return {"texts": texts}
            case "find":
                found = await settled(self.client.find_jobs(id))
                return {"texts": [f"{job.queue} {job.partition} {job.state}" for job in found.jobs]}
            case "timer":
                await settled(queue.schedule(id, payloads[0], id=command.get("jobId"), delay=delay, **options))
            case "transaction":
                timer = queue.timer(id, payloads[0], delay=delay)
                await settled(self.client.transaction(push=map(queue.message, payloads), kv=[COUNT], timers=[timer]))
            case "result":
                return {"state": "completed", "result": await settled(queue.job(id).result())}
            case "results":
                await self.all(lambda id: queue.job(id).result(), command["ids"], 300)
            case "cancel" | "retry" | "delete":
                await settled(getattr(queue.job(id), command["do"])())
            case "list":
                return {"ids": [job.id for job in await listed(queue.list_jobs(command["state"]))]}
            case "deadLetters":
                return {"ids": [letter.job_id for letter in await listed(queue.dead_letters())]}
            case "retryDeadLetters":
                await settled(queue.retry_dead_letters())
            case "deleteDeadLetters":
                await settled(queue.delete_dead_letters())
            case "work":
                handlers = {each["name"]: self.named(each) for each in command.get("names", [])} or self.handle
                worker = queue.worker(
                    handlers, concurrency=command["concurrency"], lease_seconds=command["leaseSeconds"]
                )
                self.workers.append((worker, self.start(worker)))
            case _:
                raise ValueError(f"unknown command {command}")
        return None

    def named(self, limits):
        timeout = limits.get("timeoutMs", 0) / 1000 or None
        return queend.Handler(self.handle, retries=limits.get("retries"), timeout=timeout)

    async def converse(self, job):
        question = {"id": job.id, "name": job.name or "", "data": job.data, "text": str(job.data), "note": ""}
        while True:
            action = await self.ask("/job", question)
            for line in action.get("lines", []):
                job.log(line)
            if action["do"] == "log":
                question["note"] = "ok"
            elif action["do"] == "await":
                await self.until_told(job.stopping)
                question["note"] = job.stop_reason
            elif action["do"] in ("progress", "step", "follow", "cancelTimer"):
                question["note"] = await note_of(lambda action=action: self.act(job, action))
            else:
                return end(action)

    def act(self, job, action):
        if action["do"] == "progress":
            return job.progress(action["value"])
        to = self.client.queue(action["to"])
        if action["do"] == "cancelTimer":
            return job.complete(timers=[to.timer_cancellation(action["id"])])
        push = [to.message(job.data, id=action.get("id"), replace=action.get("replace"))]
        if action["do"] == "follow":
            return job.complete(push=push)
        return job.complete(push=push, kv=[COUNT], timers=[to.timer(job.id, job.data, delay=3600)])

    async def converse_under(self, name, lock):
        guard = lock.guard()
        question = {"id": name, "data": 0, "note": ""}
        while (action := await self.ask("/job", question))["do"] != "return":
            if action["do"] == "await":
                await self.until_told(lock.lost)
                question["note"] = "lost"
            else:
                push = [self.client.queue(action["to"]).message(0)]
                question["note"] = await note_of(lambda push=push: self.client.transaction(push=push, kv=[guard]))


def run_without_loop(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as ended:
        return ended.value
    raise RuntimeError("the client for threads has suspended")


class Threads(Driver):
    async def ask(self, path, body):
        return ask(path, body)

    async def all(self, call, values, threads):
        with ThreadPoolExecutor(threads) as pool:
            return list(pool.map(call, values))

    def start(self, worker):
        return POOL.submit(worker.run)

    async def join(self, run):
        run.result()

    def handle(self, job):
        return run_without_loop(self.converse(job))

    async def until_told(self, event):
        event.wait()

    async def hold(self, name, ttl):
        with self.client.lock(name, ttl=ttl) as lock:
            await self.converse_under(name, lock)


class Asyncio(Driver):
    """A dialogue with the test runs in a task of its own, which outlives the cancellation of its handler or block."""

    def __init__(self, client):
        super().__init__(client)
        self.cancelled = {}  # an event for each dialogue

    async def ask(self, path, body):
        return await asyncio.wrap_future(POOL.submit(ask, path, body))

    async def all(self, call, values, _):
        return await asyncio.gather(*map(call, values))

    def start(self, worker):
        return asyncio.create_task(worker.run())

    async def join(self, run):
        await run

    async def handle(self, job):
        return await self.shielded(self.converse(job))

    async def shielded(self, coroutine):
        dialogue = asyncio.create_task(coroutine)
        self.cancelled[dialogue] = asyncio.Event()
        try:
            return await asyncio.shield(dialogue)
        except asyncio.CancelledError:
            self.cancelled[dialogue].set()
            return await dialogue

    async def until_told(self, _):
        await self.cancelled[asyncio.current_task()].wait()

    async def hold(self, name, ttl):
        async with await self.client.lock(name, ttl=ttl) as lock:
            await self.shielded(self.converse_under(name, lock))


if __name__ == "__main__":
    if sys.argv[2] == "asyncio":
        asyncio.run(Asyncio(queend.AsyncClient()).serve())
    else:
        run_without_loop(Threads(queend.Client()).serve())
