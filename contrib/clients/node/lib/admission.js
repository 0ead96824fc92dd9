'use strict';
// The state of a circuit, and the decision whether to admit a call.

const { warn } = require('./agent');
const { CircuitOpenError, ConcurrencyLimitError } = require('./errors');
const { Counters } = require('./reporter');
const { RetryBudget } = require('./retry');

const CHECK_TIMEOUT_MS = 1000;
const UNKNOWN = { state: 'unknown', generation: undefined, admit: 100, settings: null };

/** What all calls through one circuit share. */
class Admission {
  snapshot = UNKNOWN;
  budget = new RetryBudget();
  #agent;
  #inFlight = 0;
  #credit = 0;
  #probing = false;
  #probeDeniedAt = null;
  #connected = false;
  #waiters = new Set();
  #warned = false;

  constructor(name, agent, reporter) {
    this.name = name;
    this.reporter = reporter;
    this.counters = new Counters({ circuit: name });
    this.#agent = agent;
  }

  update(fields) {
    if (!fields && !this.#warned) {
      this.#warned = true;
      warn(`unknown circuit, allowing all calls: circuit=${this.name}`);
    }
    this.snapshot = { ...UNKNOWN, ...fields };
    this.#connected = true;
    for (const wake of this.#waiters) wake();
  }

  /** Allows all calls, with the last known settings. */
  disconnect() {
    this.snapshot = { ...UNKNOWN, settings: this.snapshot.settings };
    this.#connected = false;
  }

  async ready(timeoutMs) {
    return this.#connected || new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        this.#waiters.delete(wake);
        resolve(this.#connected);
      };
      const timer = setTimeout(wake, timeoutMs);
      this.#waiters.add(wake);
    });
  }

  /** Takes a concurrency slot or throws. Returns what to ask() the agent, or null to proceed. */
  acquire(options) {
    const { admit, settings } = this.snapshot;
    let check = null;
    if (admit < 100) {
      check = this.#planCheck(options);
      if (!check) this.#decideLocally();
    }
    const limit = settings?.max_concurrency;
    if (limit && this.#inFlight >= limit) {
      this.counters.rejected++;
      throw new ConcurrencyLimitError(this.name, `max_concurrency of ${limit} reached`);
    }
    this.#inFlight++;
    return check;
  }

  release() {
    this.#inFlight--;
  }

  /** Returns the agent's permit, or null if the client admits the call. Throws for a denial. */
  async ask({ metadata, key, probe }) {
    const { snapshot } = this;
    let path = `/v1/circuits/${encodeURIComponent(this.name)}`;
    if (metadata) path += '/check';
    else if (key) path += `?key=${encodeURIComponent(key)}`;
    if (probe) this.#probing = true;
    const body = metadata && { request: { metadata }, key };
    const decision = await this.#agent.request(path, body, CHECK_TIMEOUT_MS).catch(() => null);
    if (probe) {
      this.#probing = false;
      this.#probeDeniedAt = decision?.allow ? null : snapshot;
    }
    if (decision?.allow === true) return decision;
    if (decision?.allow === false) throw this.#rejection(decision);
    this.#decideLocally();
    return null;
  }

  #planCheck({ metadata, key }) {
    const { snapshot } = this;
    if (metadata && Object.keys(metadata).length > 0) return { metadata, key };
    if (key && snapshot.admit > 0) return { key };
    const probe = snapshot.probe && !this.#probing && snapshot !== this.#probeDeniedAt;
    return probe ? { key, probe } : null;
  }

  // Admits `admit` percent of the calls, evenly spaced, and throws for the others.
  #decideLocally() {
    this.#credit += this.snapshot.admit;
    if (this.#credit < 100) {
      this.counters.rejected++;
      throw this.#rejection(this.snapshot);
    }
    this.#credit -= 100;
  }

  #rejection(decision) {
    return new CircuitOpenError(this.name, decision.reason || decision.state, decision.retry_after_ms);
  }
}

module.exports = { Admission };
