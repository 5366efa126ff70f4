// The headers that the client adds to a message: the name of its job, and the W3C trace context of its push. Baggage
// stays out, because headers are stored in clear.
//
// OpenTelemetry's API keeps what an application has registered in a global, so this needs no import that a bundler
// would have to resolve.

type Headers = Record<string, string>;

export const NAME_HEADER = 'queen:job';

interface Registered {
  context?: { active(): unknown; with<T>(context: unknown, run: () => T): T };
  propagation?: {
    inject(context: unknown, carrier: Headers, access: typeof ACCESS): void;
    extract(context: unknown, carrier: Headers, access: typeof ACCESS): unknown;
  };
}

const API = Symbol.for('opentelemetry.js.api.1');

const ACCESS = {
  keys: (carrier: Headers) => Object.keys(carrier),
  get: (carrier: Headers, name: string) => carrier[name],
  set: (carrier: Headers, name: string, value: string) => void (carrier[name] = value),
};

/** OpenTelemetry's Context, whose empty root is not in the global. */
function contextOf(values: Map<symbol, unknown>): unknown {
  return {
    getValue: (key: symbol) => values.get(key),
    setValue: (key: symbol, value: unknown) => contextOf(new Map(values).set(key, value)),
    deleteValue: (key: symbol) => contextOf(new Map(values).set(key, undefined)),
  };
}

const ROOT = contextOf(new Map());

function registered(): Registered | undefined {
  return (globalThis as { [API]?: Registered })[API];
}

/** Returns the headers of a message. The given ones may be another job's, so its name is dropped. */
export function headersFor(given: Headers | undefined, name: string | undefined, isTraced: boolean) {
  const headers = { ...given };
  delete headers[NAME_HEADER];
  if (name !== undefined) headers[NAME_HEADER] = name;
  const current = isTraced && !headers.traceparent ? currentTrace() : {};
  if (current.traceparent) delete headers.tracestate;
  Object.assign(headers, current);
  return Object.keys(headers).length > 0 ? headers : undefined;
}

/** Calls run in the trace context of headers, or in none if they have none. */
export function inTraceContext<T>(headers: Headers | undefined, run: () => T): T {
  const { context, propagation } = registered() ?? {};
  if (!context) return run();
  return context.with(propagation?.extract(ROOT, traceOf(headers ?? {}), ACCESS) ?? ROOT, run);
}

function currentTrace(): Headers {
  const { context, propagation } = registered() ?? {};
  const carrier: Headers = {};
  if (context) propagation?.inject(context.active(), carrier, ACCESS);
  return traceOf(carrier);
}

/** A tracestate counts only together with its traceparent. */
function traceOf({ traceparent, tracestate }: Headers): Headers {
  if (!traceparent) return {};
  return tracestate ? { traceparent, tracestate } : { traceparent };
}
