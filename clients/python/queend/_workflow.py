"""The durable steps, sleeps, events and children of one delivery (rule WF4 of docs/rules/step-rules.md)."""

import asyncio
import contextlib
import functools
import heapq
import inspect
import math
import threading
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Any, Literal, NamedTuple, NoReturn

from . import _checks, _journal, _json, _runtime, _wire
from ._describe import summary_of
from ._hosts import Host, LoopHost
from ._journal import Event, Journal, Moment, moment_of
from ._lease import Delivery
from ._messages import Message, child_of
from ._transport import Request, last_failure, log, route
from .errors import (
    ChildFailed,
    ChildOutcome,
    DeadLetter,
    Error,
    Refused,
    RetryLater,
    StepFailed,
    Stopped,
    Suspended,
)

MAX_NAME_BYTES = 256
POLL_SECONDS = 1  # between the reads for waits, while a step keeps the job from being suspended
REPEAT_SECONDS = 1  # after a refusal that may pass, such as that of a full disk

Kind = Literal["step", "sleep", "wait", "children", "restart"]


class _Call:
    """A call of the handler."""

    is_wanted = True  # its task has not been cancelled

    def __init__(self, kind: Kind, name: str, is_direct: bool, event: str = "") -> None:
        self.kind = kind
        self.name = name
        self.is_direct = is_direct  # no task lies between it and the handler
        self.event = event  # the name of the event that a wait is for
        self.answer: Future[Any] = Future()


class _Write(NamedTuple):
    """An entry that waits for its turn."""

    call: _Call
    members: str  # as JSON
    value: str | None = None  # that of a step, as JSON
    error: str | None = None


class _Departure(NamedTuple):
    """The request that takes the place of the job's ack."""

    action: Literal["suspend", "restart"]
    members: str  # as JSON


class Workflow:
    """A job gets one when it has a journal, or at its first step. Its coroutines await only its host.

    The calls of the handler only note what they need. One loop, whose decisions are in _next, makes all requests, one
    at a time, and answers the calls. It answers one, lets the handler run until that waits again, and then answers the
    next, in the order in which they have ended in the journal. So a replay sees the order that the first run has seen.
    """

    _written = 0
    _generation = 0
    _running = 0  # functions of steps
    _is_stale = False  # the open calls need a read
    _is_quiet = False  # the handler has had the time to react to all that has happened
    _is_driving = False
    _is_polling = False
    _is_ended = False  # the handler has
    _is_closed = False  # nothing more is recorded
    _has_departed = False  # the handler was told that the job is suspended
    _departure: _Departure | None = None
    _failure: BaseException | None = None  # it decides the job, even if the handler catches it
    _idle: Future[None] | None = None  # end waits for it

    def __init__(self, delivery: Delivery, host: Host) -> None:
        self._delivery = delivery
        self._host = host
        self._fence = _json.encode({"leaseId": delivery.lease.id, "partition": delivery.message["partition"]})[:-1]
        self._path = route("jobs", delivery.lease.queue.name, delivery.transaction_id)
        self._lock = threading.RLock()  # for all members, as a handler may have threads; nothing is awaited under it
        self._journal = Journal()
        self._names: dict[str, bool] = {}  # that this delivery has used, and whether it has recorded them
        self._writes: deque[_Write] = deque()
        self._open: dict[_Call, None] = {}  # their ends are not among the entries that were read
        self._ended: list[tuple[Moment, _Call]] = []  # a heap of those that are to be answered

    async def load(self) -> None:
        """Reads the journal before the handler starts."""
        page = await self._read()
        self._journal.add(page)
        self._written = page["written"]
        self._generation = page["generation"]

    def has(self, name: str) -> bool:
        _checks.text("the name of a step", name, required=True)
        return self._names.get(name, False) or name in self._journal.calls

    async def step(self, name: str, function: Callable[[str], object], catch: bool) -> Any:
        if not callable(function):
            raise TypeError(f"a step needs a function, not {type(function).__name__}")
        call = _Call("step", name, self._host.is_handler())
        with self._lock:
            is_new = self._begin(call)
            self._running += is_new
        if is_new:
            try:
                await self._perform(call, function, catch)
            finally:
                with self._lock:
                    self._running -= 1
                    self._is_quiet = False
                self._drive()
        return await self._answer_to(call)

    async def sleep(self, name: str, seconds: float) -> None:
        members = {"kind": "sleep", "name": name, "delayMs": _delay_ms("the duration of a sleep", seconds)}
        await self._wait(_Call("sleep", name, self._host.is_handler()), _json.encode(members))

    async def event(self, event: str, timeout: float | None, step: str | None) -> Event | None:
        _checks.text("the name of an event", event, required=True)
        call = _Call("wait", event if step is None else step, self._host.is_handler(), event)
        members: dict[str, object] = {"kind": "wait", "name": call.name, "event": event}
        if timeout is not None:
            members["delayMs"] = _delay_ms("timeout", timeout)
        taken: Event | None = await self._wait(call, _json.encode(members))
        return taken

    async def children(self, name: str, messages: Iterable[Message]) -> list[Any]:
        items = ",".join(map(child_of, messages))
        call = _Call("children", name, self._host.is_handler())
        if not items and not self.has(name):
            with self._lock:
                if self._begin(call):
                    return []
            await self._answer_to(call)  # which raises, because the job is being suspended
        members = _json.with_member(_json.encode({"kind": "children", "name": name}), "items", f"[{items}]")
        results: list[Any] = await self._wait(call, members)
        return results

    async def restart(self, data: object) -> NoReturn:
        members = _json.encode({"payload": data})
        call = _Call("restart", "", self._host.is_handler())
        with self._lock:
            self._check_going_on()
            self._departure = self._departure or _Departure("restart", members)
            self._open[call] = None
        await self._answer_to(call)
        raise AssertionError("a restart has been answered")

    async def end(self, error: BaseException | None) -> BaseException | None:
        """Is called with the error of the handler, and returns that of the job. It suspends the job if that is due.

        After an error it waits for the steps that are still running, as in a gather, so that the next attempt does not
        run them again.
        """
        while True:
            with self._lock:
                self._is_ended = True
                has_work = bool(self._writes) or (error is not None and self._running > 0)
                is_over = self._failure is not None or self._has_departed or not has_work
                if is_over and not self._is_driving:
                    self._is_closed = True
                    self._dismiss(Suspended(f"the handler of job {self._delivery.id!r} has ended"))
                    break
                idle = self._idle = Future()
            await self._host.join(idle)
        if self._has_departed and self._departure and not self._failure:
            return await self._depart(self._departure)
        return self._failure or error

    def _check_going_on(self) -> None:
        delivery = self._delivery
        if self._failure:
            raise self._failure
        if self._has_departed or self._is_ended:
            raise Suspended(f"job {delivery.id!r} is suspended, or its handler has ended")
        if delivery.stop_reason:
            raise Stopped(f"job {delivery.id!r} should stop: {delivery.stop_reason}")
        if delivery.ending:
            raise RuntimeError(f"job {delivery.id!r} is already completed, or may be")

    def _begin(self, call: _Call) -> bool:
        """Takes the name of a call, and reports whether the call is new. The journal answers any other."""
        name = call.name
        _checks.text("the name of a step", name, required=True)
        self._check_going_on()
        if self._departure:  # which dismisses it
            self._open[call] = None
            return False
        recorded = self._journal.calls.get(name)
        # The broker would refuse such a name too, but only after the step has had its effect.
        if len(name.encode()) > MAX_NAME_BYTES or min(name) < " ":
            limits = f"more than {MAX_NAME_BYTES} bytes or a control character"
            raise self._fail(DeadLetter(f"the name {name[:MAX_NAME_BYTES]!r} has {limits}"))
        if name in self._names:
            advice = "; to await an event again, give each wait its own step=" if call.kind == "wait" else ""
            raise self._fail(DeadLetter(f"the name {name!r} is used for two steps{advice}"))
        if recorded and recorded["kind"] != call.kind:
            raise self._fail(DeadLetter(f"the journal has {name!r} as {recorded['kind']!r}, and not as {call.kind!r}"))
        self._names[name] = False
        self._is_quiet = False
        if not recorded:
            return True
        if not (moment := self._end_of(call)):
            self._open[call] = None
        elif call.is_direct and not self._ended:  # it is in no race
            self._answer(call)
        else:
            heapq.heappush(self._ended, (moment, call))
        return False

    async def _wait(self, call: _Call, members: str) -> Any:
        with self._lock:
            if self._begin(call):
                self._open[call] = None
                self._writes.append(_Write(call, members))
        return await self._answer_to(call)

    async def _answer_to(self, call: _Call) -> Any:
        if call.answer.done():
            return call.answer.result()
        self._drive()
        try:
            return await self._host.join(call.answer)
        except asyncio.CancelledError:  # as the loser of a race is
            with self._lock:
                call.is_wanted = False
                self._open.pop(call, None)
                self._is_quiet = False
            raise

    async def _perform(self, call: _Call, function: Callable[[str], object], catch: bool) -> None:
        message = self._delivery.message
        generation = f".{self._generation}" if self._generation else ""
        try:
            value = function(f"{message.get('originalId') or message['id']}{generation}:{call.name}")
            if isinstance(self._host, LoopHost) and inspect.isawaitable(value):
                value = await value
        except Exception as error:
            # Neither a stop nor RetryLater is the outcome of the step.
            if not catch or self._delivery.stop_reason or isinstance(error, RetryLater):
                raise
            summary = summary_of(error)
            members = _json.encode({"kind": "step", "name": call.name, "error": summary})
            return self._record(_Write(call, members, error=summary))
        try:
            encoded = None if value is None else _json.encode(value)
        except Exception as error:  # another attempt would only repeat the effect of the step
            raise self._fail(DeadLetter(f"the value of {call.name!r} is not JSON: {error}")) from error
        members = _json.encode({"kind": "step", "name": call.name})
        self._record(_Write(call, _json.with_member(members, "value", encoded) if encoded else members, encoded))

    def _record(self, write: _Write) -> None:
        with self._lock:
            if self._failure or self._has_departed or self._is_closed:
                self._check_going_on()
            self._writes.append(write)

    def _drive(self) -> None:
        with self._lock:
            if self._is_driving:
                return
            self._is_driving = True
        self._host.start(self._loop())

    async def _loop(self) -> None:
        while True:
            try:
                with self._lock:
                    if not (action := self._next()):
                        self._is_driving = False
                        if self._idle and not self._idle.done():
                            self._idle.set_result(None)
                        return
                await action
            except BaseException as error:  # even a cancel must leave no call waiting
                self._fail(error)

    def _next(self) -> _runtime.Work[None] | None:
        """Returns the most urgent action, or None if only the handler or a step can go on."""
        if self._failure or self._has_departed:
            return None
        is_answering = not self._is_ended and not self._departure
        if is_answering and self._ended:
            return self._answer_next()
        if self._writes:
            return self._write(self._writes[0])
        if self._is_ended or not self._open:
            return None
        if is_answering and self._is_stale:
            return self._refresh()
        if not self._is_quiet:
            return self._await_quiet()
        if self._delivery.ending:
            raise RuntimeError(f"job {self._delivery.id!r} is already completed, or may be")
        if is_answering and (write := self._receive()):
            self._writes.append(write)
            return self._write(write)
        if is_answering and self._running:
            self._poll_soon()
            return None
        self._departure = self._departure or _Departure("suspend", _json.encode(self._suspension()))
        self._has_departed = True
        self._delivery.deadline = math.inf
        # A task that ended with an error could pass for the winner of a race, so such a handler is cancelled.
        if not any(call.is_direct for call in self._unanswered()) and (interrupt := self._delivery.interrupt):
            interrupt()
        self._dismiss(Suspended(f"job {self._delivery.id!r} is suspended"))
        return None

    async def _answer_next(self) -> None:
        await self._host.let_handler_run()
        with self._lock:
            if self._ended:
                self._answer(heapq.heappop(self._ended)[1])

    def _answer(self, call: _Call) -> None:
        self._is_quiet = False
        _runtime.settle(call.answer, functools.partial(self._outcome_of, call))

    async def _await_quiet(self) -> None:
        """A handler that awaits job.progress or job.complete is not waiting for its open calls."""
        self._is_quiet = True
        last_call = self._delivery.last_call
        may_depart = not self._running or self._departure
        if may_depart:
            await self._join_calls()
        await self._host.let_handler_run()
        if may_depart and last_call is not self._delivery.last_call:
            self._is_quiet = False

    async def _join_calls(self) -> None:
        if last_call := self._delivery.last_call:
            with contextlib.suppress(Exception):  # its own caller gets that
                await self._host.join(last_call)

    async def _write(self, write: _Write) -> None:
        """The entry stays among the writes meanwhile, so that a failure reaches its call."""
        call = write.call
        body = f'{self._fence},"sequence":{self._written + 1},{write.members[1:]}'
        request = Request(f"{self._path}/steps", "cancelled", body)
        stored: _wire.ProgressStored = await self._request(request, f"{call.name!r} cannot be recorded")
        if stored["cancelled"]:
            self._delivery.stop("cancelled")
        with self._lock:
            self._writes.popleft()
            self._written += 1
            self._names[call.name] = True
            self._is_stale = True
            if call.kind != "step" or not call.is_wanted or self._failure:
                return
            if self._delivery.replays_steps and not self._running and not self._writes:
                past = _json.encode({"until": self._delivery.message["createdAt"]})
                self._departure = self._departure or _Departure("suspend", past)
            # Only the journal can tell whether an open call has ended before this step.
            if self._open or self._ended or self._departure:
                self._open[call] = None
            elif write.error:
                call.answer.set_exception(StepFailed(call.name, write.error))
            else:
                call.answer.set_result(write.value and _json.decode(write.value))
        if not call.is_direct:  # or else the next answer might overtake this one
            await self._host.let_handler_run()

    async def _read(self) -> _wire.Journal:
        delivery = self._delivery
        query = {"leaseId": delivery.lease.id, "partition": delivery.message["partition"], "from": self._journal.length}

        def get(earlier: str | None) -> _runtime.Work[_wire.Journal]:
            request = Request(self._path + route("journal", earlier=earlier, **query), "entries")
            return self._request(request, "the journal cannot be read", proves_loss=earlier is None)

        return await _journal.read(get)

    async def _refresh(self) -> None:
        self._is_stale = False
        page = await self._read()
        with self._lock:
            self._journal.add(page)
            for call in list(self._open):
                if moment := self._end_of(call):
                    del self._open[call]
                    heapq.heappush(self._ended, (moment, call))

    def _poll_soon(self) -> None:
        def poll() -> None:
            with self._lock:
                self._is_polling = False
                self._is_stale = True
            self._drive()

        if not self._is_polling:
            self._is_polling = True
            self._host.later(POLL_SECONDS, poll)

    def _end_of(self, call: _Call) -> Moment | None:
        """No two calls have the same moment, as each has an entry of its own."""
        journal = self._journal
        if call.kind == "children":
            family = journal.families.get(call.name)
            return family.last if family and not family.missing else None
        entry = (journal.received if call.kind == "wait" else journal.calls).get(call.name)
        if entry and call.kind == "sleep":
            return (entry["until"], entry["index"]) if entry["until"] <= journal.now else None
        return moment_of(entry) if entry else None

    def _outcome_of(self, call: _Call) -> object:
        journal = self._journal
        if call.kind == "children":
            return _results_of(call.name, [end for _, end in sorted(journal.families[call.name].ends.items())])
        if call.kind == "wait":
            event = journal.events.get(journal.received[call.name].get("number", 0))
            return Event(event["name"], event.get("value"), event["at"]) if event else None
        entry = journal.calls[call.name]
        if error := entry.get("error"):
            raise StepFailed(call.name, error)
        return entry.get("value")

    def _receive(self) -> _Write | None:
        """Returns the entry with which the wait with the earliest event or timeout takes that, if there is one."""
        journal = self._journal
        choices: list[tuple[Moment, _Call, dict[str, int]]] = []
        for call in self._open:
            if call.kind == "wait":
                wait = journal.calls[call.name]
                until = wait.get("until")
                event = journal.next_event(call.event)
                if event and event["at"] <= (until or event["at"]):
                    choices.append((moment_of(event), call, {"number": event["number"]}))
                elif until and until <= journal.now:
                    choices.append(((until, wait["index"]), call, {}))
        if not choices:
            return None
        _, call, members = min(choices, key=lambda choice: choice[0])
        return _Write(call, _json.encode({"kind": "received", "name": call.name, **members}))

    def _suspension(self) -> dict[str, object]:
        """Returns the conditions of which the first may end an open call."""
        journal = self._journal
        wake: dict[str, object] = {}
        if times := [until for call in self._open if (until := journal.calls[call.name].get("until"))]:
            wake["until"] = min(times)
        if any(call.kind == "wait" for call in self._open):
            wake["events"] = journal.event_count
        if missing := [journal.families[call.name].missing for call in self._open if call.kind == "children"]:
            wake["childrenEnded"] = journal.children_ended + min(missing)
        return wake

    async def _depart(self, departure: _Departure) -> BaseException | None:
        delivery = self._delivery
        await self._join_calls()
        if delivery.ending or delivery.closed:  # a finally block has completed the job, or the worker has decided it
            return None
        delivery.ending = True
        request = Request(f"{self._path}/{departure.action}", "state", f"{self._fence},{departure.members[1:]}")
        try:
            await self._request(request, f"the job cannot {departure.action}")
        except (DeadLetter, Refused, Stopped) as error:
            delivery.ending = False
            return error
        delivery.needs_ack = False
        delivery.lease.release(delivery)
        return None

    def _request(self, request: Request, problem: str, proves_loss: bool = True) -> _runtime.Work[Any]:
        return self._host.request(_send(self._delivery, request, problem, proves_loss))

    def _unanswered(self) -> list[_Call]:
        calls = [*self._open, *(write.call for write in self._writes), *(call for _, call in self._ended)]
        return [call for call in dict.fromkeys(calls) if not call.answer.done()]

    def _dismiss(self, suspended: Suspended) -> None:
        """Ends the calls that will get no answer. A task that is cancelled has no error for anybody to retrieve."""
        for call in self._unanswered():
            call.answer.set_exception(suspended if call.is_direct else asyncio.CancelledError())

    def _fail(self, error: BaseException) -> BaseException:
        """Fails all calls that have no answer, and returns the first failure."""
        with self._lock:
            self._failure = self._failure or error
            for call in self._unanswered():
                call.answer.set_exception(self._failure)
            return self._failure


def _delay_ms(name: str, seconds: float) -> int:
    """Takes a negative time for one that has passed, as the time until a date is in the delivery after that date."""
    if isinstance(seconds, int | float) and seconds < 0:
        return 0
    _checks.seconds(name, seconds, required=True)
    return math.ceil(seconds * 1000)


async def _send(delivery: Delivery, request: Request, problem: str, proves_loss: bool) -> Any:
    """Repeats a request for as long as the job should run.

    It raises DeadLetter or Stopped, or a refusal such as that of 403, which fails the attempt. Without proves_loss, a
    Conflict does not mean that the lease is lost, and is raised as it is.
    """
    lease = delivery.lease
    while True:
        try:
            return await lease.queue.transport.request(
                request, repeatable=True, deadline=lease.expiry, patience=lease.patience, lane="lease"
            )
        except Error as error:
            await _runtime.own_thread()
            last = last_failure(error)
            status = last.status if isinstance(last, Refused) else 0
            if status in (400, 413):
                raise DeadLetter(f"{problem}: {last}") from None
            if status == 409:
                if not proves_loss:
                    raise
                delivery.needs_ack = False
                if not delivery.ending:
                    raise delivery.lose(str(error)) from error
                lease.release(delivery)  # by an earlier attempt of a suspension, or by an atomic step
                raise Stopped(f"job {delivery.id!r} has ended") from error
            if lease.draining():
                delivery.stop("shutdown")
            if not lease.holds(delivery):
                delivery.stop("lost")
            if delivery.stop_reason:
                raise Stopped(f"job {delivery.id!r} should stop: {delivery.stop_reason}") from error
            if isinstance(last, Refused) and status < 500:  # which would otherwise keep the job running for ever
                raise type(last)(f"{problem}: {last}", status, last.code) from None
            log.warning("a request of job %r has failed, and is repeated: %s", delivery.id, error)
        await _runtime.pause(REPEAT_SECONDS)


def _results_of(name: str, ends: list[_wire.JournalEntry]) -> list[Any]:
    if all(end["state"] == "completed" and not end.get("valueOmitted") for end in ends):
        return [end.get("value") for end in ends]
    outcomes = [
        ChildOutcome(end["queue"], end["id"], end["state"], end.get("value"), end.get("error"), "valueOmitted" in end)
        for end in ends
    ]
    raise ChildFailed(name, outcomes)
