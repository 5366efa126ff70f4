"""What the queues of one client share."""

from collections import defaultdict

from . import _runtime
from ._handlers import Handler
from ._pusher import Pusher
from ._queue import QueueRef
from ._results import Results
from ._transport import Transport


class Session:
    def __init__(self, transport: Transport) -> None:
        self.transport = transport
        self.pusher = _runtime.PerProcess(lambda: Pusher(transport))
        self.results = _runtime.PerProcess(Results)
        self._tasks: defaultdict[tuple[str, str | None], dict[str, Handler]] = defaultdict(dict)  # by queue and group

    def tasks_of(self, queue: QueueRef) -> dict[str, Handler]:
        """The modules of an application may each name the queue, and its worker must know all their tasks."""
        return self._tasks[queue.name, queue.group]
