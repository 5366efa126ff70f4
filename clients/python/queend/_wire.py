"""The JSON of the API. Each type has the name of its schema in api/openapi.json, and the members that are used."""

from typing import Any, Literal, TypedDict


class PushedItem(TypedDict, total=False):
    queue: str
    payload: Any
    transactionId: str
    partition: str
    delayMs: float
    priority: int
    ttlSeconds: int
    headers: dict[str, str]
    replace: bool
    preset: str


class PushResult(TypedDict, total=False):
    status: str
    partition: str
    error: str


class TimerOperation(TypedDict, total=False):
    op: Literal["schedule", "cancel"]
    queue: str
    timerKey: str
    txn: str
    follow: bool
    payload: str
    delayMs: float
    cron: str
    timeZone: str
    partition: str
    priority: int
    ttlSeconds: int
    headers: dict[str, str]
    preset: str


class ConfigureRequest(TypedDict, total=False):
    queue: str
    mode: str
    preset: str
    requireKey: bool
    options: dict[str, Any]


class JobLogLine(TypedDict, total=False):
    at: str
    line: str


class JobAttempt(TypedDict, total=False):
    attempt: int
    outcome: str
    startedAt: str
    endedAt: str
    worker: str
    error: str
    log: list[JobLogLine]


class Job(TypedDict, total=False):
    id: str
    queue: str
    partition: str
    group: str
    state: str
    attempts: int
    error: str
    worker: str
    cancelRequested: bool
    progress: Any
    result: Any
    incomplete: bool
    createdAt: str
    startedAt: str
    nextAttemptAt: str
    endedAt: str
    timerKey: str
    deadLetterId: str
    history: list[JobAttempt]


class FoundJobs(TypedDict, total=False):
    jobs: list[Job]
    partial: bool


class DeadLetterRow(TypedDict, total=False):
    id: str
    transactionId: str
    originalTransactionId: str
    partition: str
    consumerGroup: str
    data: Any
    headers: dict[str, str]
    errorMessage: str
    failedAt: str


class PoppedMessage(TypedDict, total=False):
    id: str
    originalId: str
    transactionId: str
    originalTransactionId: str
    partition: str
    partitionId: str
    leaseId: str
    deliveryAttempt: int
    headers: dict[str, str]
    data: Any
    createdAt: str
    journal: bool


class PopAnswer(TypedDict, total=False):
    messages: list[PoppedMessage]
    maxRunSeconds: int


class AckItem(TypedDict, total=False):
    transactionId: str
    partitionId: str
    leaseId: str
    status: str
    error: str
    delayMs: int
    retryLimit: int
    result: Any


class AckAnswer(TypedDict, total=False):
    success: bool
    error: str


class ExtendBody(TypedDict, total=False):
    seconds: int
    partitionIds: list[str]


class CancelledUnderLease(TypedDict, total=False):
    partitionId: str


class ExtendAnswer(TypedDict, total=False):
    renewed: int
    lostPartitionIds: list[str]
    cancelled: list[CancelledUnderLease]


class ProgressRequest(TypedDict, total=False):
    leaseId: str
    partition: str
    group: str
    progress: Any


class ProgressStored(TypedDict, total=False):
    cancelled: bool


class LogRequest(TypedDict, total=False):
    leaseId: str
    partition: str
    lines: list[str]


class LogStored(TypedDict, total=False):
    cancelled: bool
    stored: int


class JournalEntry(TypedDict, total=False):
    index: int
    kind: str
    at: str
    name: str
    event: str
    until: str
    number: int
    count: int
    queue: str
    id: str
    state: str
    value: Any
    error: str
    valueOmitted: bool


class Journal(TypedDict, total=False):
    entries: list[JournalEntry]
    earlier: str
    now: str
    length: int
    written: int
    generation: int
    events: int
    childrenEnded: int


class TxnAnswer(TypedDict, total=False):
    success: bool
    reason: str
    kvReason: str
    failedIndex: int
    error: str


class KvOperation(TypedDict, total=False):
    op: Literal["get", "getMany", "getPrefix", "put", "putIfAbsent", "delete", "incr", "check"]
    ns: str
    key: str
    keys: list[str]
    prefix: str
    after: str
    limit: int
    keysOnly: bool
    value: Any
    ttlSeconds: int
    forever: bool
    expect: int
    required: bool
    delta: float
    min: float
    max: float


class KvResult(TypedDict, total=False):
    found: bool
    applied: bool
    reason: str
    value: Any
    version: int


class LockOperation(TypedDict, total=False):
    op: Literal["acquire", "renew", "release"]
    name: str
    owner: str
    token: int
    ttlSeconds: int


class LockResult(TypedDict, total=False):
    acquired: bool
    renewed: bool
    released: bool
    token: int
    guard: KvOperation


class RateShown(TypedDict):
    messages: int
    perSeconds: int
    burst: int


class LimitsShown(TypedDict, total=False):
    rate: RateShown
    concurrency: int
    weight: int


class FlowStatus(TypedDict, total=False):
    rate: RateShown
    concurrency: int
    keySeparator: str
    perKey: LimitsShown
    warnings: list[str]
