'use strict';
// The table of outcomes in the clients' README.
//
// A verdict has an `outcome`. A failure also has the `condition` for a retry, and may have
// `retryAfterMs`, `overload`, and `final` to prevent a retry. It is `answered` if the service itself
// answered with it, and then trips no breaker.

const { performance } = require('node:perf_hooks');
const { describe, warn } = require('./agent');
const { RejectedError } = require('./errors');

// The HTTP status for each gRPC code, as google.rpc.Code maps them. OK and CANCELLED have none,
// because they say nothing about a failure of the service.
const GRPC_STATUSES = [0, 0, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];
// The codes of failed connections, timeouts and broken responses.
const TRANSPORT_CODES = [
  /^E(CONN[A-Z]+|(HOST|NET)(UNREACH|DOWN)|ADDRNOTAVAIL|PIPE|PROTO|(SOCKET)?TIMEDOUT|NOTFOUND|AI_[A-Z]+)$/,
  /^(ERR_(SSL|TLS|HTTP2|SOCKET|NETWORK|CANCELED|STREAM_PREMATURE)|HPE_)/,
  /^(CERT_|(DEPTH_ZERO_)?SELF_SIGNED_CERT|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF))/,
  /^UND_ERR_(SOCKET|[A-Z]+_TIMEOUT|RES_CONTENT_LENGTH_MISMATCH)$/,
];
const STREAM_TYPES = /^(text\/event-stream|application\/(x-)?(ndjson|jsonl|jsonlines|json-seq|stream\+json))\s*(;|$)/i;
const CAUSES_MAX = 8; // A chain of causes can be a cycle.

const warned = new WeakSet();

const SUCCESS = { outcome: 'success' };
const NEUTRAL = { outcome: 'neutral' };
const CANCELED = { outcome: 'neutral', canceled: true }; // The agent judges it, by whether others succeed.
const failure = (condition, fields) => ({ outcome: 'failure', condition, ...fields });
const isAnswer = (status) => status < 502 || status > 504;

/** Returns the milliseconds of a Retry-After header (RFC 9110, 10.2.3), or 0 if it is invalid. */
function parseRetryAfter(text) {
  return /^\d+$/.test(text) ? text * 1000 : Math.max(Date.parse(text) - Date.now(), 0) || 0;
}

// Recognizes the responses of fetch, node:http, undici and axios.
function judgeResponse(result) {
  try {
    return judgeStatus(result);
  } catch {
    return null; // The getters of an arbitrary result can throw.
  }
}

function judgeStatus(result) {
  const headers = result?.headers;
  const status = headers && (result.status ?? result.statusCode);
  if (!Number.isInteger(status)) return null;
  if (status < 500 && status !== 429) return SUCCESS;
  const retryAfter = typeof headers.get === 'function' ? headers.get('retry-after') : headers['retry-after'];
  const answered = isAnswer(status);
  if (status === 429 || retryAfter) {
    return failure('overload', { retryAfterMs: parseRetryAfter(retryAfter), overload: true, answered });
  }
  return failure(answered ? '5xx' : 'gateway_error', { answered });
}

// Recognizes the errors of grpc-js, axios, ky, got, the AWS SDK and undici.
function ownStatus(error) {
  if (Number.isInteger(error.code) && typeof error.details === 'string') return GRPC_STATUSES[error.code];
  const { response, $metadata, statusCode, status } = error;
  return [response?.status, response?.statusCode, $metadata?.httpStatusCode, statusCode, status].find(Number.isInteger);
}

function isTransportError({ code, name, message }) {
  if (name === 'TypeError' && (message === 'fetch failed' || message === 'terminated')) return true;
  return name === 'TimeoutError' || name === 'AbortError' || TRANSPORT_CODES.some((pattern) => pattern.test(code));
}

/**
 * Returns the verdict on the answer that an error or one of its causes carries, or null. The
 * innermost status or transport error decides, because a program that wraps an error may make up a
 * status for it. http-errors even adds that status to the original error.
 */
function judgeError(error) {
  let status = 0;
  try {
    for (let depth = 0; error && depth < CAUSES_MAX; depth++, error = error.cause) {
      const own = ownStatus(error);
      if (isTransportError(error)) status = 0;
      else if (own >= 300 && own <= 599) status = own;
    }
  } catch {
    // The getters of an arbitrary error can throw.
  }
  if (status >= 400 && status < 500 && status !== 429) return SUCCESS;
  return status ? failure('error', { answered: isAnswer(status), overload: status === 429 }) : null;
}

/** Returns the verdict if a deadline or a cancellation ended the attempt. */
function interrupted(attempt, threw, signal) {
  if (attempt.timedOut || (attempt.deadline !== Infinity && performance.now() >= attempt.deadline)) {
    return failure('timeout', { final: !threw });
  }
  return threw && signal?.aborted ? canceled(attempt, signal.reason) : null;
}

// The caller's own timeout must count, or a hanging dependency would never open the circuit.
// One that is a timer around abort() can be recognized only by its length.
function canceled({ start, slowMs, flow }, reason) {
  const timeout = reason?.name === 'TimeoutError' || reason?.code === 'ETIMEDOUT';
  if (flow && !timeout) return SUCCESS; // Canceling a stream closes it.
  return timeout || performance.now() - start >= slowMs ? failure('timeout', { final: true }) : CANCELED;
}

function classify(attempt, classifier, threw, result, usual) {
  try {
    const outcome = threw ? classifier(undefined, result) : classifier(result, undefined);
    if (outcome === undefined || outcome === null || outcome === usual.outcome) return usual;
    if (outcome === 'failure') return failure('error');
    if (outcome === 'success' || outcome === 'neutral') return { outcome };
    if (outcome instanceof Promise) outcome.catch(() => {}); // Its rejection would end the process.
    throw new TypeError(`expected "success", "failure", "neutral" or undefined, not ${outcome}`);
  } catch (error) {
    if (!warned.has(attempt.admission)) {
      warn(`a classifier failed: circuit=${attempt.circuit} error=${describe(error)}`);
    }
    warned.add(attempt.admission);
    return NEUTRAL;
  }
}

/** `result` is the error if the attempt `threw`. */
function judge(attempt, threw, result, options, http) {
  let verdict = interrupted(attempt, threw, options.signal);
  if (verdict) return verdict;
  if (!threw) {
    const { nested } = attempt;
    verdict = judgeResponse(result) ?? (nested?.condition ? { ...nested, final: true } : SUCCESS);
  } else if (result?.name === 'AbortError' || result?.code === 'ERR_CANCELED') {
    return canceled(attempt, result.cause); // By a signal that only the function knows.
  } else if (result instanceof RejectedError) {
    verdict = NEUTRAL;
  } else {
    verdict = judgeError(result) ?? failure(http?.condition(result) ?? 'error');
  }
  return options.classify ? classify(attempt, options.classify, threw, result, verdict) : verdict;
}

module.exports = { STREAM_TYPES, failure, interrupted, judge };
