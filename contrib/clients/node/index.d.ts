/** Returns a circuit of the default client. It does not wait for the agent. */
export function circuit(name: string): Circuit;

/** Returns Express middleware that reports requests for the scaling target `target`. */
export function middleware(target: string): Middleware;

/** Closes the default client. Await it before `process.exit()` to report the last outcomes. */
export function close(): Promise<void>;

/** Returns the client that the environment configures, and creates it on first use. */
export function defaultClient(): Client;

/** A connection to an agent. It never keeps the process alive. */
export class Client {
  /**
   * The defaults are REGENT_AGENT_URL, REGENT_AGENT_TOKEN, REGENT_AGENT_TOKEN_FILE and
   * REGENT_AGENT_CA_FILE. Without a token, the token file is read for every request.
   */
  constructor(options?: { url?: string; token?: string; tokenFile?: string; caFile?: string });
  /** The number of outcomes that could not be reported. */
  readonly dropped: number;
  circuit(name: string): Circuit;
  middleware(target: string): Middleware;
  /** Sends the buffered outcomes. It never rejects. */
  flush(): Promise<void>;
  /** Flushes and disconnects. Circuits then allow all calls. */
  close(): Promise<void>;
}

export interface Circuit {
  readonly state: 'unknown' | 'closed' | 'open' | 'half_open';
  /** A copy of the last known call settings. */
  readonly settings: Settings | null;
  /** Resolves to true when the agent has sent the state, or to false after `timeoutMs` (1000). */
  ready(timeoutMs?: number): Promise<boolean>;
  /** Returns a function that calls `fn` through the circuit. Options can depend on its arguments. */
  wrap<This, Args extends unknown[], Result>(
    fn: (this: This, ...args: Args) => Result,
    options?: CallOptions | ((...args: Args) => CallOptions),
  ): (this: This, ...args: Args) => Promise<Awaited<Result>>;
  /** Calls `fn` through the circuit. The signal aborts when the attempt is abandoned. */
  call<Result>(
    fn: (attempt: { readonly signal: AbortSignal }) => Result,
    options?: CallOptions,
  ): Promise<Awaited<Result>>;
  /** The global `fetch` through the circuit. It is bound, so it can be passed to libraries. */
  readonly fetch: (
    input: string | URL | Request,
    init?: RequestInit,
    options?: RequestOptions,
  ) => Promise<Response>;
}

export interface RequestOptions {
  /** While the circuit rejects calls, the policy sees this as `input.request.metadata`. */
  metadata?: Record<string, unknown>;
  /** While the circuit sheds load, calls with the same key get the same decision. */
  key?: string;
  /** Set to false for a call that is not safe to repeat. */
  retry?: boolean;
}

export interface CallOptions extends RequestOptions {
  /** An error for which this returns false is thrown as usual, but counts as a success. */
  isFailure?: (error: unknown) => boolean;
  /** Cancels the call. That is a failure only if the reason is a `TimeoutError`. */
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
    non_idempotent: boolean;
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

/** This process already has `max_concurrency` calls in flight. */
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
