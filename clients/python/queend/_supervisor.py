"""Keeps several processes of the worker command running.

Each child imports the application itself, so it shares no connections with others and the supervisor runs none of its
code. On a pipe, a child sends heartbeats, and the supervisor sends the grace period of a shutdown. Signals are not
passed on, because one that is sent to the whole group would then count twice.
"""

import contextlib
import faulthandler
import logging
import math
import multiprocessing
import signal
import threading
import time
from collections.abc import Sequence
from multiprocessing.connection import Connection

from ._engine import HAND_BACK_SECONDS, TICK_SECONDS, UNWIND_SECONDS
from ._process import EXIT_SECONDS, LOG_FORMAT, SIGNALS, Process
from ._transport import log

BEAT_SECONDS = 0.5
MIN_SILENCE_SECONDS = 5  # a child that is silent for this long, and for longer than its shortest lease, hangs
ORPHAN_SECONDS = 2  # a child that hangs ends itself this much later, in case its supervisor has died
REFUSED = 77  # the exit code of a child whose pop the broker has refused, as it would that of a new child
MAX_PAUSE_SECONDS = 30  # between two starts of a child that keeps dying
KILL_SECONDS = UNWIND_SECONDS + HAND_BACK_SECONDS + EXIT_SECONDS + 1  # after the grace period


class Child:
    def __init__(self, targets: Sequence[str], grace: float) -> None:
        context = multiprocessing.get_context("spawn")
        self._pipe, theirs = context.Pipe()
        self.process = context.Process(target=_serve, args=(targets, grace, theirs))
        self.process.start()
        theirs.close()
        self.born = time.monotonic()
        self.ready = False  # it has loaded the application
        self._hangs_at = math.inf

    def tell(self, grace: float) -> None:
        if not self.ready:
            self.process.terminate()  # its import may never end
        with contextlib.suppress(OSError):  # it has died
            self._pipe.send(grace)

    def hangs(self) -> bool:
        with contextlib.suppress(EOFError, OSError):  # it is ending
            while self._pipe.poll():
                self._hangs_at = time.monotonic() + max(self._pipe.recv(), MIN_SILENCE_SECONDS)
                self.ready = True
        return time.monotonic() > self._hangs_at


class Supervisor:
    def __init__(self, targets: Sequence[str], count: int, grace: float) -> None:
        self._targets = targets
        self._grace = grace
        self._children: list[Child] = []
        self._starts = [0.0] * count  # when each missing child is to be started
        self._pause = 0.0
        self._has_worked = False  # some child has loaded the application
        self._signals = 0
        self._kill_at = math.inf
        self._code = 0

    def run(self) -> int:
        """Returns the exit code."""
        logging.basicConfig(format=LOG_FORMAT)
        for number in SIGNALS:
            signal.signal(number, self._on_signal)
        handled = 0
        while self._children or not self._signals:
            if handled < self._signals:
                handled += 1
                self._stop(self._grace if handled == 1 else 0)
            if not self._signals:
                self._start_due()
            time.sleep(TICK_SECONDS)
            for child in list(self._children):
                self._check(child)
        return self._code

    def _on_signal(self, *_: object) -> None:
        self._signals += 1

    def _stop(self, grace: float) -> None:
        self._kill_at = min(self._kill_at, time.monotonic() + grace + KILL_SECONDS)
        for child in self._children:
            child.tell(grace)

    def _start_due(self) -> None:
        for due in [due for due in self._starts if due <= time.monotonic()]:
            self._starts.remove(due)
            self._children.append(Child(self._targets, self._grace))

    def _check(self, child: Child) -> None:
        code = child.process.exitcode
        hangs = child.hangs()
        self._has_worked |= child.ready
        if code is None:
            if not hangs and time.monotonic() < self._kill_at:
                return
            log.error("process %d hangs, and is killed", child.process.pid)
            child.process.kill()
            child.process.join()
            code = -signal.SIGKILL
        self._children.remove(child)
        if self._signals:
            self._code = self._code or int(code != 0 and child.ready)
        elif code == REFUSED or (code > 0 and not self._has_worked):  # no other start would fare better
            self._code = 1 if code == REFUSED else code
            self._signals += 1
        else:
            short_lived = time.monotonic() - child.born < MAX_PAUSE_SECONDS
            self._pause = min(max(self._pause * 2, 0.1), MAX_PAUSE_SECONDS) if short_lived else 0
            self._starts.append(time.monotonic() + self._pause)
            log.warning("process %d has ended with %d, and is replaced", child.process.pid, code)


def _serve(targets: Sequence[str], grace: float, pipe: Connection) -> None:
    """The main function of a child."""
    multiprocessing.set_start_method(None, force=True)  # the application's own pools get their usual default
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C during the import needs no traceback from each child
    process = Process(targets, REFUSED)
    patience = max(process.lease_seconds, MIN_SILENCE_SECONDS) + ORPHAN_SECONDS

    def postpone_end() -> None:
        """The timer of faulthandler works even while a handler keeps the interpreter lock."""
        faulthandler.dump_traceback_later(patience, exit=True, file=2)

    def beat() -> None:
        try:
            while True:
                postpone_end()
                if pipe.poll(BEAT_SECONDS):
                    process.stop(pipe.recv())
                pipe.send(process.lease_seconds)
        except (EOFError, OSError):  # the supervisor has died
            process.stop(grace)
        while True:
            postpone_end()
            time.sleep(BEAT_SECONDS)

    pipe.send(process.lease_seconds)
    threading.Thread(target=beat, daemon=True).start()
    process.run(on_signal=lambda: process.stop(grace))
