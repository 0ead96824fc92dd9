'use strict';
// The stream of circuit states from the agent.

const { BODY_LENGTH_MAX, warn } = require('./agent');

const SILENCE_MS = 5000;
const RECONNECT_MIN_MS = 50;
const RECONNECT_MAX_MS = 1000;
const STATES = ['closed', 'open', 'half_open'];

/** Returns why an entry would break or reject calls by accident, or null if it can be applied. */
function findFault({ state = 'closed', admit, limit = 0, slow_ms: slowMs = 0, settings, breaker }) {
  if (!STATES.includes(state)) return `unknown state ${JSON.stringify(state)}`;
  const { timeout_ms: timeoutMs = 0, max_concurrency: concurrency = 0, retries } = settings ?? {};
  const { failures = 0, wait_ms: waitMs = 0, max_wait_ms: maxWaitMs = 0 } = breaker ?? {};
  const numbers = [admit, limit, slowMs, timeoutMs, concurrency, failures, waitMs, maxWaitMs];
  if (retries) numbers.push(retries.max, retries.backoff_ms, retries.max_backoff_ms, retries.per_try_timeout_ms ?? 0);
  const isValid = numbers.every((n) => typeof n === 'number' && n >= 0) && (!retries || Array.isArray(retries.on));
  return isValid && breaker !== null ? null : 'invalid settings';
}

class Watch {
  absent = false; // Calls do not wait for the agent.
  #agent;
  #admissions = new Set();
  #waiters = new Set();
  #connection = null;
  #timer;
  #backoffMs = RECONNECT_MIN_MS;
  #closed = false;

  constructor(agent) {
    this.#agent = agent;
  }

  /** Reconnects with one more circuit. The known states stay in force meanwhile. */
  add(admission) {
    this.#admissions.add(admission);
    this.#reopen(0);
  }

  delete(admission) {
    this.#admissions.delete(admission);
  }

  /** Resolves when a line makes `isDone` true, or the agent is absent, as it is after `timeoutMs`. */
  wait(isDone, timeoutMs) {
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#setAbsent(true), timeoutMs);
      const check = () => {
        if (!this.absent && !isDone()) return;
        clearTimeout(timer);
        this.#waiters.delete(check);
        resolve();
      };
      this.#waiters.add(check);
    });
  }

  #setAbsent(absent) {
    this.absent = absent;
    for (const check of this.#waiters) check();
  }

  close() {
    this.#closed = true;
    this.#disconnect();
  }

  #reopen(delayMs) {
    this.#connection?.abort();
    clearTimeout(this.#timer);
    if (this.#closed) return;
    this.#timer = setTimeout(() => {
      this.#connection = new AbortController();
      const { signal } = this.#connection;
      this.#stream(signal).catch((error) => signal.aborted || this.#fail(error.message));
    }, delayMs).unref();
  }

  #fail(cause) {
    if (this.#backoffMs === RECONNECT_MIN_MS) {
      warn(`cannot watch the agent, so local breakers decide: ${cause}`);
    }
    this.#disconnect();
  }

  #disconnect() {
    for (const admission of this.#admissions) admission.disconnect();
    this.#setAbsent(true);
    this.#reopen(this.#backoffMs * (1 + Math.random()) / 2);
    this.#backoffMs = Math.min(this.#backoffMs * 2, RECONNECT_MAX_MS);
  }

  async #stream(signal) {
    this.#timer = setTimeout(() => this.#fail('the agent is silent'), SILENCE_MS).unref();
    const names = [...this.#admissions].map(({ name }) => encodeURIComponent(name));
    const path = `/v1/watch?circuits=${names.join(',')}`;
    let partial = '';
    for await (const chunk of await this.#agent.send(path, { signal, background: true })) {
      if (signal.aborted) return;
      const lines = (partial + chunk).split('\n');
      partial = lines.pop();
      if (partial.length > BODY_LENGTH_MAX) throw new Error('a line is too long');
      // The last snapshot replaces all others. Any other line is a notification of a later agent.
      let circuits;
      while (!circuits && lines.length > 0) ({ circuits } = JSON.parse(lines.pop()));
      if (!circuits) continue;
      for (const admission of this.#admissions) {
        const fields = circuits[admission.name];
        admission.update(fields, fields && findFault(fields));
      }
      this.#setAbsent(false);
      this.#backoffMs = RECONNECT_MIN_MS;
      this.#timer.refresh();
    }
    throw new Error('the agent closed the connection');
  }
}

module.exports = { Watch };
