'use strict';
// The Fetch API through a circuit.

const { performance } = require('node:perf_hooks');
const { run } = require('./call');
const { CallTimeoutError } = require('./errors');

const IDEMPOTENT_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);
const TIMEOUT_CODES = new Set(['UND_ERR_HEADERS_TIMEOUT', 'ETIMEDOUT']);

// A Request follows the caller's signal only until it is collected, so each body retains its own.
const requestOfBody = new WeakMap();

/** Returns the milliseconds of a Retry-After header (RFC 9110, 10.2.3), or 0 if it is invalid. */
function parseRetryAfter(text) {
  return /^\d+$/.test(text) ? text * 1000 : Math.max(Date.parse(text) - Date.now(), 0) || 0;
}

function failure({ status, headers }) {
  if (status < 500 && status !== 429) return null;
  const retryAfter = headers.get('retry-after');
  if (status === 429 || retryAfter) {
    return { condition: 'overload', retryAfterMs: parseRetryAfter(retryAfter) };
  }
  return { condition: status >= 502 && status <= 504 ? 'gateway_error' : '5xx' };
}

function condition(error, mayHaveBeenSent) {
  // A host with several addresses yields an AggregateError.
  const { syscall, code } = error.cause?.errors?.[0] ?? error.cause ?? {};
  if (syscall === 'connect' || syscall === 'getaddrinfo' || code === 'UND_ERR_CONNECT_TIMEOUT') {
    return mayHaveBeenSent ? 'error' : 'connect_failure';
  }
  return TIMEOUT_CODES.has(code) ? 'timeout' : 'error';
}

function discard(response) {
  response.body?.cancel().catch(() => {});
}

async function send(request, dispatcher, attempt) {
  const { referrer, referrerPolicy, signal } = request;
  signal.addEventListener('abort', () => attempt.abort(signal.reason));
  const response = await fetch(request, {
    dispatcher, referrer, referrerPolicy, signal: attempt.signal,
  });
  const { body } = response;
  if (body) requestOfBody.set(body, request);
  if (body && attempt.deadline !== Infinity) limitBody(new WeakRef(body), attempt);
  return response;
}

// Aborts a body that is being read at the deadline. An unread one may be complete, and is kept.
function limitBody(body, attempt) {
  setTimeout(() => {
    if (body.deref()?.locked) attempt.abort(new CallTimeoutError(attempt.circuit));
  }, Math.max(Math.ceil(attempt.deadline - performance.now()), 0)).unref();
}

async function fetchThrough(admission, input, init, { metadata, key, retry = true } = {}) {
  // Invalid arguments throw here, and so do not count against the dependency.
  const first = new Request(input, init);
  const replayable = !(init?.body ?? input.body)?.[Symbol.asyncIterator];
  const idempotent = IDEMPOTENT_METHODS.has(first.method) || first.headers.has('idempotency-key');
  // A connection can fail after a redirect, when the first server has processed the request.
  const mayHaveBeenSent = !idempotent && first.redirect === 'follow';
  let sent = 0;
  return run(
    admission,
    (attempt) => send(sent++ ? new Request(input, init) : first, init?.dispatcher, attempt),
    { metadata, key, retry: retry && replayable, signal: first.signal },
    { failure, condition: (error) => condition(error, mayHaveBeenSent), discard, idempotent },
  );
}

module.exports = { fetchThrough };
