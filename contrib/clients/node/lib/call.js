'use strict';
// One call through a circuit: admission, attempts, deadline and retries.

const { performance } = require('node:perf_hooks');
const { setTimeout: sleep } = require('node:timers/promises');
const { CallTimeoutError } = require('./errors');
const { Outcome } = require('./reporter');

const RETRY_AFTER_MAX_MS = 10_000;
const TIMER_RESOLUTION_MS = 2;

/** One invocation of the caller's function. Its signal is created on demand, as that is slow. */
class Attempt {
  timedOut = false;
  #controller = null;

  constructor(circuit, deadline) {
    this.circuit = circuit;
    this.deadline = deadline;
  }

  get signal() {
    return (this.#controller ??= new AbortController()).signal;
  }

  abort(reason) {
    (this.#controller ??= new AbortController()).abort(reason);
  }

  /** Calls `fn`, and stops waiting for it at the deadline or when `signal` aborts. */
  run(fn, now, signal) {
    if (this.deadline === Infinity && !signal) return fn(this);
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      let timer;
      const settle = (callback, value) => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', cancel);
        callback(value);
      };
      const abandon = (reason) => {
        settle(reject, reason);
        this.abort(reason);
      };
      const cancel = () => abandon(signal.reason);
      signal?.addEventListener('abort', cancel);
      if (this.deadline !== Infinity) {
        timer = setTimeout(() => {
          this.timedOut = true;
          abandon(new CallTimeoutError(this.circuit));
        }, Math.round(this.deadline - now));
      }
      try {
        Promise.resolve(fn(this))
          .then((value) => settle(resolve, value), (error) => settle(reject, error));
      } catch (error) {
        settle(reject, error);
      }
    });
  }
}

/** Returns the failure that an error stands for, or null if the attempt did not fail. */
function classifyError(error, attempt, options, classifier) {
  if (attempt.timedOut) return { condition: 'timeout' };
  // The caller's own timeout must count, or a hanging dependency would never open the circuit.
  if (options.signal?.aborted) {
    return options.signal.reason?.name === 'TimeoutError' ? { condition: 'timeout' } : null;
  }
  if (options.isFailure && !options.isFailure(error)) return null;
  return { condition: classifier?.condition(error) ?? 'error' };
}

/** Returns the delay before a retry, or Infinity if the policy allows none. */
function backoffMs(policy, retries, { condition, retryAfterMs = 0 }, idempotent) {
  if (!policy || retries >= policy.max || retryAfterMs > RETRY_AFTER_MAX_MS) return Infinity;
  const listed = policy.on.includes(condition) ||
    (condition === 'gateway_error' && policy.on.includes('5xx'));
  const safe = idempotent || condition === 'connect_failure' || policy.non_idempotent;
  if (!listed || !safe) return Infinity;
  const ceiling = Math.min(policy.backoff_ms * 2 ** retries, policy.max_backoff_ms);
  return Math.max(retryAfterMs && retryAfterMs + TIMER_RESOLUTION_MS, Math.random() * ceiling);
}

/** Waits for `delayMs` and returns true if the circuit, deadline and budget allow a retry. */
async function awaitRetry(admission, settings, delayMs, deadline, { retry, signal }) {
  const possibleIn = (ms) => admission.snapshot.admit >= 100 &&
    performance.now() + ms + TIMER_RESOLUTION_MS < deadline;
  if (retry === false || signal?.aborted || !possibleIn(delayMs)) return false;
  if (!admission.budget.withdraw(performance.now(), settings.retry_budget)) return false;
  await sleep(delayMs, undefined, { signal }).catch(() => signal.throwIfAborted());
  return possibleIn(0);
}

/** Calls `fn` through a circuit. Without a `classifier`, only errors are failures. */
async function run(admission, fn, options, classifier) {
  options.signal?.throwIfAborted();
  const check = admission.acquire(options);
  try {
    let permit = check && await admission.ask(check);
    const { counters, snapshot: { settings } } = admission;
    const policy = settings?.retries;
    let start = performance.now();
    const deadline = start + (settings?.timeout_ms || Infinity);
    if (policy) admission.budget.deposit(start);

    for (let retries = 0; ; retries++) {
      const { generation } = permit ?? admission.snapshot;
      if (!permit) counters.start(generation); // The agent counts the attempts that it admits.
      const tryDeadline = Math.min(deadline, start + (policy?.per_try_timeout_ms || Infinity));
      const attempt = new Attempt(admission.name, tryDeadline);
      let result, failure;
      let threw = false;
      let outcome = Outcome.NEUTRAL;
      try {
        result = await attempt.run(fn, start, options.signal);
        failure = classifier?.failure(result);
        outcome = Outcome.OK;
      } catch (error) {
        threw = true;
        result = error;
        failure = classifyError(error, attempt, options, classifier);
        if (!options.signal?.aborted) outcome = Outcome.OK;
      } finally {
        if (failure) outcome = failure.condition === 'overload' ? Outcome.OVERLOAD : Outcome.FAILED;
        const retry = retries > 0 && outcome !== Outcome.NEUTRAL;
        counters.record(outcome, generation, retry, performance.now() - start);
        if (failure || permit) admission.reporter.expedite();
      }

      const delayMs = failure && backoffMs(policy, retries, failure, classifier?.idempotent ?? true);
      if (!failure || !await awaitRetry(admission, settings, delayMs, deadline, options)) {
        if (threw) throw result;
        return result;
      }
      if (!threw) classifier.discard(result);
      permit = null;
      start = performance.now();
    }
  } finally {
    admission.release();
  }
}

module.exports = { run };
