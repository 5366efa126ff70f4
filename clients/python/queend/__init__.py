"""The client of the message broker queend. Start with Client for threads, or AsyncClient for asyncio."""

from ._dead_letters import FailedJob
from ._flow import FlowPolicy, KeyLimits
from ._handlers import Handler
from ._journal import Event, JournalEntry
from ._messages import Message, PushOptions, Timer
from ._queue import FailureNotice, FoundJobs, JobAttempt, JobStatus, LogLine
from ._store import Entry
from ._wire import KvOperation
from .async_client import AsyncClient, AsyncJobHandle, AsyncKeys, AsyncLock, AsyncQueue
from .client import Client, JobHandle, Keys, Lock, Queue
from .errors import (
    ChildFailed,
    ChildOutcome,
    Conflict,
    DeadLetter,
    Duplicate,
    Error,
    LockHeld,
    LockLost,
    NotCompleted,
    NotFound,
    OutcomeUnknown,
    Overloaded,
    PartlyPushed,
    Refused,
    ResultTimeout,
    RetryLater,
    StepFailed,
    Stopped,
    StorageFull,
    Suspended,
    Unauthorized,
    Unavailable,
    UnknownJob,
    WorkerStuck,
)
from .job import AsyncJob, Job
from .task import AsyncTask, Task
from .worker import AsyncWorker, Worker

__all__ = [
    "AsyncClient",
    "AsyncJob",
    "AsyncJobHandle",
    "AsyncKeys",
    "AsyncLock",
    "AsyncQueue",
    "AsyncTask",
    "AsyncWorker",
    "ChildFailed",
    "ChildOutcome",
    "Client",
    "Conflict",
    "DeadLetter",
    "Duplicate",
    "Entry",
    "Error",
    "Event",
    "FailedJob",
    "FailureNotice",
    "FlowPolicy",
    "FoundJobs",
    "Handler",
    "Job",
    "JobAttempt",
    "JobHandle",
    "JobStatus",
    "JournalEntry",
    "KeyLimits",
    "Keys",
    "KvOperation",
    "Lock",
    "LockHeld",
    "LockLost",
    "LogLine",
    "Message",
    "NotCompleted",
    "NotFound",
    "OutcomeUnknown",
    "Overloaded",
    "PartlyPushed",
    "PushOptions",
    "Queue",
    "Refused",
    "ResultTimeout",
    "RetryLater",
    "StepFailed",
    "Stopped",
    "StorageFull",
    "Suspended",
    "Task",
    "Timer",
    "Unauthorized",
    "Unavailable",
    "UnknownJob",
    "Worker",
    "WorkerStuck",
]
