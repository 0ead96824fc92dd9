/** Returns a circuit of the default client. It does not wait for the agent. */
export function circuit(name: string, options?: CallOptions): Circuit;

/** `Client.fetchPerHost` of the default client. */
export const fetchPerHost: Fetch;

/** Returns Express middleware that reports requests for the scaling target `target`. */
export function middleware(target: string): Middleware;

/** `Client.publishMetrics` of the default client. */
export function publishMetrics(provider: MeterProvider): void;

/** OpenTelemetry's type of that name, from `@opentelemetry/api` 1.7 or newer. */
export interface MeterProvider {
  getMeter(name: string): unknown;
}

/** Closes the default client. Await it before `process.exit()` to report the last outcomes. */
export function close(): Promise<void>;

/** Returns the client that the environment configures, and creates it on first use. */
export function defaultClient(): Client;

/** A connection to an agent. Only calls keep the process alive. */
export class Client {
  /**
   * The defaults are REGENT_AGENT_URL, REGENT_AGENT_TOKEN, REGENT_AGENT_TOKEN_FILE and
   * REGENT_AGENT_CA_FILE. Without a token, the token file is read for every request.
   * The URL "none" selects a local client.
   */
  constructor(options?: { url?: string; token?: string; tokenFile?: string; caFile?: string });
  /** Returns a client without an agent, as for unit tests. Its breakers read `clock`, in milliseconds. */
  static local(clock?: () => number): Client;
  /** The number of outcomes that could not be reported. */
  readonly dropped: number;
  /** Returns a handle with its own options. All handles with one name share everything else. */
  circuit(name: string, options?: CallOptions): Circuit;
  /** Like `Circuit.fetch`, with the circuit HOST, or HOST-PORT unless the port is the default. */
  readonly fetchPerHost: Fetch;
  middleware(target: string): Middleware;
  /** Records the calls of all circuits through OpenTelemetry from now on. It replaces an earlier provider. */
  publishMetrics(provider: MeterProvider): void;
  /** Sends the buffered outcomes. It never rejects. */
  flush(): Promise<void>;
  /** Flushes and disconnects. Local breakers then decide. */
  close(): Promise<void>;
}

export type State = 'closed' | 'open' | 'half_open';
export type Fetch = (input: string | URL | Request, init?: RequestInit, options?: RequestOptions) => Promise<Response>;

export interface Circuit {
  readonly state: State;
  /** A copy of the last known call settings. */
  readonly settings: Settings | null;
  /** Resolves to true when the agent has sent the state, or to false after `timeoutMs` (1000). */
  ready(timeoutMs?: number): Promise<boolean>;
  metrics(): Metrics;
  /** Adds a listener, which runs in a microtask. Returns a function that removes it. */
  onStateChange(listener: (from: State, to: State) => unknown): () => void;
  /** Holds the state in this process, whatever the outcomes and the agent say. Null releases it. */
  force(state: 'open' | 'closed' | null): void;
  /** Returns a function that calls `fn` through the circuit. Options can depend on its arguments. */
  wrap<This, Args extends unknown[], Result, Fallback = never>(
    fn: (this: This, ...args: Args) => Result,
    options?: CallOptions<Fallback> | ((...args: Args) => CallOptions<Fallback>),
  ): (this: This, ...args: Args) => Promise<Awaited<Result | Fallback>>;
  /** Calls `fn` through the circuit. It rejects with a TypeError if that returns a generator, stream or Observable. */
  call<Result, Fallback = never>(
    fn: (attempt: Attempt) => Result,
    options?: CallOptions<Fallback>,
  ): Promise<Awaited<Result | Fallback>>;
  /** The global `fetch` through the circuit. It is bound, so it can be passed to libraries. */
  readonly fetch: Fetch;
}

export interface Attempt {
  /** Aborts when the attempt is abandoned. */
  readonly signal: AbortSignal;
  /** The one that was chosen from `instances`. */
  readonly instance: string | undefined;
}

export interface Metrics {
  state: State;
  source: 'agent' | 'local';
  /** Calls that have not ended. */
  in_flight: number;
  successes: number;
  failures: number;
  neutral: number;
  /** Attempts that were not the first of their call. */
  retries: number;
  /** Calls that were not made. */
  rejected: number;
}

export interface RequestOptions {
  /** While the circuit rejects calls, the policy sees this as `input.request.metadata`. */
  metadata?: Record<string, unknown>;
  /** While the circuit sheds load, calls with the same key get the same decision. */
  key?: string;
  /** Whether the call is safe to repeat. By default, only idempotent or unsent HTTP requests are. */
  retry?: boolean;
  /** Each applies unless the agent supplies that setting. */
  defaults?: { timeout_ms?: number; retries?: number; max_concurrency?: number; slow_ms?: number };
  /** Decides about a result or an error. Undefined leaves that to the usual rules. */
  classify?: (result: unknown, error: unknown) => 'success' | 'failure' | 'neutral' | undefined;
  /** Each attempt gets one that is not down, in turn. `fetch` needs the form HOST:PORT. */
  instances?: readonly string[];
}

export interface CallOptions<Fallback = unknown> extends RequestOptions {
  /** Replaces the error of a call that was rejected or failed. `fetch` ignores it. */
  fallback?: (error: unknown) => Fallback;
  /** Cancels the call. That is a failure if the reason is a `TimeoutError`, or after `slow_ms`. */
  signal?: AbortSignal;
}

export interface Settings {
  timeout_ms?: number;
  retries?: {
    max: number;
    backoff_ms: number;
    max_backoff_ms: number;
    per_try_timeout_ms: number;
    on: ('connect_failure' | 'error' | 'timeout' | 'gateway_error' | '5xx' | 'overload')[];
  };
  retry_budget?: { ratio: number; min_per_second: number };
  max_concurrency?: number;
  custom?: Record<string, unknown>;
}

export type Middleware = (
  request: unknown,
  response: { statusCode: number; once(event: 'close', listener: () => void): unknown },
  next?: () => void,
) => void;

/** The call was not made. */
export class RejectedError extends Error {
  constructor(circuit: string, reason: string, retryAfterMs?: number);
  readonly circuit: string;
  readonly reason: string;
  /** It is 0 if unknown. */
  readonly retryAfterMs: number;
  /** Express responds with this status if the error is not handled. */
  readonly statusCode: 503;
}

/** The circuit is open or sheds load. */
export class CircuitOpenError extends RejectedError {
  readonly code: 'REGENT_CIRCUIT_OPEN';
}

/** This process already has as many calls in flight as `max_concurrency` or the agent allows. */
export class ConcurrencyLimitError extends RejectedError {
  readonly code: 'REGENT_CONCURRENCY_LIMIT';
}

/** The call exceeded `timeout_ms`, or its last attempt exceeded `per_try_timeout_ms`. */
export class CallTimeoutError extends Error {
  constructor(circuit: string);
  readonly name: 'TimeoutError';
  readonly code: 'ETIMEDOUT';
  readonly circuit: string;
}
