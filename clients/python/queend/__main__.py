"""python -m queend worker MODULE:NAME runs a worker until SIGTERM or SIGINT. A second signal hands its jobs back."""

import argparse
import asyncio
import importlib
import itertools
import logging
import os
import signal
import sys
from collections.abc import Callable

from .errors import Error
from .worker import AsyncWorker, Worker

SIGNALS = (signal.SIGINT, signal.SIGTERM)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m queend", description=__doc__)
    parser.add_argument("command", choices=["worker"])
    parser.add_argument("target", metavar="MODULE:NAME", help="a variable that holds a worker, such as app:worker")
    target = parser.parse_args().target
    module, _, name = target.partition(":")
    if not module or not name:
        parser.error(f"{target!r} must look like app:worker")
    try:
        worker = getattr(importlib.import_module(module), name, None)
    except ModuleNotFoundError as error:
        if error.name != module:
            raise
        parser.error(str(error))
    if not isinstance(worker, Worker | AsyncWorker):
        parser.error(f"{target} is not a worker; make one with queue.worker(handler)")
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")  # unless the application has done so
    if sys.platform != "win32":
        _spare_children()
    try:
        if isinstance(worker, Worker):
            _run(worker)
        else:
            asyncio.run(_run_async(worker))
    except Error as error:
        sys.exit(f"queend: {error}")


def _spare_children() -> None:
    """Gives a forked child the signal handlers from before the worker's. Signals wait until it has them."""
    handlers = {number: signal.getsignal(number) or signal.SIG_DFL for number in SIGNALS}

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)

    def restore() -> None:
        if handlers:  # only once, since the child may set its own and fork again
            signal.set_wakeup_fd(-1)  # through which the child's signals would reach the parent's event loop
        while handlers:
            signal.signal(*handlers.popitem())
        unblock()

    os.register_at_fork(
        before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS),
        after_in_parent=unblock,
        after_in_child=restore,
    )


def _stopper(worker: Worker | AsyncWorker) -> Callable[..., None]:
    graces = itertools.chain([None], itertools.repeat(0))
    return lambda *_: worker.stop(next(graces))


def _run(worker: Worker) -> None:
    stop = _stopper(worker)
    for number in SIGNALS:
        signal.signal(number, stop)
    worker.run()


async def _run_async(worker: AsyncWorker) -> None:
    stop = _stopper(worker)
    for number in SIGNALS:
        asyncio.get_running_loop().add_signal_handler(number, stop)
    await worker.run()


if __name__ == "__main__":
    main()
