'use strict';
// The table of outcomes in the manual's client protocol.
//
// A verdict has an `outcome`. A failure also has the `condition` for a retry, and may have
// `retryAfterMs`, `quota` if it may concern only the call's key, and `final` to prevent a retry.

const { performance } = require('node:perf_hooks');
const { describe, warn } = require('./agent');
const { RejectedError } = require('./errors');

const warned = new WeakSet();

const SUCCESS = { outcome: 'success' };
const NEUTRAL = { outcome: 'neutral' };
const failure = (condition, fields) => ({ outcome: 'failure', condition, ...fields });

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
  if (status === 429 || retryAfter) {
    return failure('overload', { retryAfterMs: parseRetryAfter(retryAfter), quota: status === 429 });
  }
  return failure(status >= 502 && status <= 504 ? 'gateway_error' : '5xx');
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
  return timeout || performance.now() - start >= slowMs ? failure('timeout', { final: true }) : NEUTRAL;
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
  } else if (result?.response?.status >= 400 && judgeResponse(result.response) === SUCCESS) {
    verdict = SUCCESS; // As axios reports a 404.
  } else {
    verdict = result instanceof RejectedError ? NEUTRAL : failure(http?.condition(result) ?? 'error');
  }
  return options.classify ? classify(attempt, options.classify, threw, result, verdict) : verdict;
}

module.exports = { failure, interrupted, judge };
