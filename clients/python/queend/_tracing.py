"""Passes trace context from a push to its handler, if OpenTelemetry is installed.

It uses only the two headers of W3C Trace Context. The application's propagators would add its baggage, and headers are
stored unencrypted.
"""

import contextlib
from collections.abc import Iterator, Mapping

try:
    from opentelemetry import context, trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    INSTALLED = False
else:
    INSTALLED = True
    _W3C = TraceContextTextMapPropagator()

_UNTRACED = contextlib.nullcontext()


def with_context(headers: dict[str, str]) -> dict[str, str]:
    """Returns headers together with the current trace context, unless they have their own."""
    pair: dict[str, str] = {}
    if INSTALLED and not any(name.lower() == "traceparent" for name in headers):
        _W3C.inject(pair)
    if not pair:
        return headers
    return pair | {name: value for name, value in headers.items() if name.lower() != "tracestate"}


def processing(queue: str, job_id: str, headers: Mapping[str, str]) -> contextlib.AbstractContextManager[None]:
    """Returns the context of a handler. A job without a trace runs in the root context, and pays for no span."""
    if INSTALLED and ("traceparent" in headers or context.get_current()):
        return _context(queue, job_id, headers)
    return _UNTRACED


@contextlib.contextmanager
def _context(queue: str, job_id: str, headers: Mapping[str, str]) -> Iterator[None]:
    attributes = {"messaging.system": "queend", "messaging.destination.name": queue, "messaging.message.id": job_id}
    parent = _W3C.extract(headers, context.Context())
    with contextlib.ExitStack() as stack:
        stack.callback(context.detach, context.attach(parent))
        if parent:
            start = trace.get_tracer("queend").start_as_current_span
            stack.enter_context(start(f"process {queue}", kind=trace.SpanKind.CONSUMER, attributes=attributes))
        yield
