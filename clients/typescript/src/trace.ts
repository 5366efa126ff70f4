// Passes trace context through the headers of messages. OpenTelemetry's API keeps what an application has registered
// in a global, so this needs no import that a bundler would have to resolve.

type Headers = Record<string, string>;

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

function registered(): Registered {
  return (globalThis as { [API]?: Registered })[API] ?? {};
}

/** Adds the current trace context to headers, unless they have their own. */
export function withTraceContext(headers?: Headers): Headers | undefined {
  const { context, propagation } = registered();
  if (!context || !propagation) return headers;
  const carrier: Headers = {};
  propagation.inject(context.active(), carrier, ACCESS);
  return Object.keys(carrier).length > 0 ? { ...carrier, ...headers } : headers;
}

/** Calls run in the trace context of headers. */
export function inTraceContext<T>(headers: Headers | undefined, run: () => T): T {
  if (!headers) return run();
  const { context, propagation } = registered();
  if (!context || !propagation) return run();
  return context.with(propagation.extract(context.active(), headers, ACCESS), run);
}
