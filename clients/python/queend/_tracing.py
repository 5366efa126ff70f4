"""Passes trace context from a push to its handler, if OpenTelemetry is installed."""

import contextlib
from collections.abc import Iterator, Mapping

try:
    from opentelemetry import context, propagate, trace
except ImportError:
    INSTALLED = False
else:
    INSTALLED = True


def with_context(headers: Mapping[str, str] | None) -> dict[str, str]:
    """Returns headers together with the current trace context, unless they have their own."""
    headers = dict(headers or {})
    carrier: dict[str, str] = {}
    if INSTALLED and "traceparent" not in headers:
        propagate.inject(carrier)
    return carrier | headers


def processing(queue: str, job_id: str, headers: Mapping[str, str]) -> contextlib.AbstractContextManager[None]:
    """Returns the span of a handler. A job without headers has no trace to continue, and does not pay for one."""
    return _span(queue, job_id, headers) if INSTALLED and headers else contextlib.nullcontext()


@contextlib.contextmanager
def _span(queue: str, job_id: str, headers: Mapping[str, str]) -> Iterator[None]:
    attributes = {"messaging.system": "queend", "messaging.destination.name": queue, "messaging.message.id": job_id}
    tracer = trace.get_tracer("queend")
    token = context.attach(propagate.extract(headers))
    try:
        with tracer.start_as_current_span(f"process {queue}", kind=trace.SpanKind.CONSUMER, attributes=attributes):
            yield
    finally:
        context.detach(token)
