'use strict';
// The state of a circuit, and the decision whether to admit a call.

const { AsyncResource } = require('node:async_hooks');
const { describe, warn } = require('./agent');
const { Breaker, Instances } = require('./breaker');
const { CircuitOpenError, ConcurrencyLimitError } = require('./errors');
const { Counters, Outcome } = require('./reporter');
const { RetryBudget } = require('./retry');

const CHECK_TIMEOUT_MS = 1000;
const FIRST_LINE_WAIT_MS = 1000;
const EJECTION_MS = 10_000; // Added to a breaker's wait, because others can take the calls.
const IN_USE_MS = 60_000; // A host that is no longer called hides an outage from the agent for this long.
const OUTAGE_WAIT_MS = 60_000; // An outage adds this to the wait of a tripped breaker.
const NO_SNAPSHOT = { known: false, state: 'closed', generation: undefined, admit: 100, settings: null };

const hasEntries = (object) => Boolean(object) && Object.keys(object).length > 0;

// The buffer replaces half of a surrogate pair, for which encodeURIComponent would throw.
const encodeKey = (key) => encodeURIComponent(Buffer.from(describe(key)).toString());

// Calls that a listener makes are not part of the attempt that changed the state.
const outsideOfCalls = new AsyncResource('RegentListener');

/**
 * What all calls through one circuit share.
 *
 * A permit allows one attempt. It has the `subject` under whose name that is reported, a
 * `generation`, and `fromAgent` if the agent has counted it. It is an `exception` if the policy lets
 * it pass the local breaker, and `urgent` if its outcome can end an outage. A denial has a `denial`.
 */
class Admission {
  snapshot = NO_SNAPSHOT;
  state = 'closed';
  budget = new RetryBudget();
  counts = { in_flight: 0, successes: 0, failures: 0, neutral: 0, retries: 0, rejected: 0 };
  listeners = new Set();
  expires = Infinity; // When a host or an instance may leave the watch.
  #link;
  #breaker = new Breaker();
  #forced = null;
  #instances = new Instances();
  #rotation = 0;
  #credit = 0;
  #probing = false;
  #probeDeniedAt = null;
  #connected = false;
  #answered = false;
  #firstWait = null;
  #waiters = new Set();
  #warned = false;
  #warnedUnusable = false;

  /** `link` has a clock, telemetry and, if the circuit is watched, the agent, reporter, watch and track(). */
  constructor(name, link) {
    this.name = name;
    this.counters = new Counters({ circuit: name }, () => !this.#breaker.closed);
    this.telemetry = link.telemetry;
    this.#link = link;
  }

  /** Applies an entry of the watch, unless `fault` says why this version cannot use it. */
  update(fields, fault) {
    if (!fields && !this.#warned && this.expires === Infinity) {
      this.#warned = true;
      warn(`unknown circuit, so its local breaker decides: circuit=${this.name}`);
    }
    if (fault && !this.#warnedUnusable) {
      this.#warnedUnusable = true;
      warn("cannot use the agent's entry, so the local breaker decides; upgrade this library: "
        + `circuit=${this.name} error=${fault}`);
    }
    this.#connected = this.#answered = true;
    if (fault) this.#lapse();
    else this.#store({ ...NO_SNAPSHOT, ...fields, known: Boolean(fields) });
    for (const wake of this.#waiters) wake();
  }

  disconnect() {
    this.#connected = false;
    this.#lapse();
  }

  #lapse() {
    const { settings, slow_ms, passive, breaker } = this.snapshot;
    this.#store({ ...NO_SNAPSHOT, settings, slow_ms, passive, breaker });
  }

  #store(snapshot) {
    if (snapshot.passive || !this.#breaker.hasTuning(snapshot.breaker)) {
      this.#breaker.reset(snapshot.breaker);
    }
    this.snapshot = snapshot;
    this.#announce();
  }

  force(state) {
    this.#forced = state;
    this.#breaker.reset(this.snapshot.breaker);
    this.#announce();
  }

  #announce() {
    const from = this.state;
    const to = this.#forced ?? (this.#breaker.closed ? this.snapshot.state : this.#breaker.state);
    if (from === to) return;
    this.state = to;
    for (const listener of this.listeners) {
      outsideOfCalls.runInAsyncScope(() => Promise.resolve().then(() => listener(from, to))
        .catch((error) => warn(`a listener failed: circuit=${this.name} error=${describe(error)}`)));
    }
  }

  async ready(timeoutMs) {
    return this.#connected || Boolean(this.#link.watch) && new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        this.#waiters.delete(wake);
        resolve(this.#connected);
      };
      const timer = setTimeout(wake, timeoutMs);
      this.#waiters.add(wake);
    });
  }

  /** Returns a promise if calls have to wait for the first line. It keeps the process alive. */
  firstWait() {
    const { watch } = this.#link;
    if (this.#answered || !watch || watch.absent) return null;
    return (this.#firstWait ??= watch.wait(() => this.#answered, FIRST_LINE_WAIT_MS));
  }

  /** Returns a permit or a denial, or a promise of one. `host` is the caller's own choice. */
  admit(options, host) {
    const { clock } = this.#link;
    const deny = (reason, breaker) => ({
      denial: { reason, retry_after_ms: breaker && Math.max(breaker.until - clock(), 0) },
    });
    if (host) {
      const breaker = this.#instances.use(host);
      breaker.called = clock();
      if (this.#avoids(breaker) && !breaker.admit(clock)) {
        return { ...deny(`instance ${host} is down`, breaker), unreported: true };
      }
    }
    if (this.#forced) return this.#forced === 'open' ? deny('forced open by the program') : this.permit();
    const { known, outage, admit } = this.snapshot;
    if (this.#breaker.rejects(clock)) {
      const tripped = deny('recent calls of this process failed', this.#breaker);
      const { metadata, key } = options;
      return known && hasEntries(metadata) ? this.#ask({ metadata, key, tripped }) : tripped;
    }
    if (outage && admit < 100 && (this.#breaker.closed || clock() >= this.#breaker.until + OUTAGE_WAIT_MS)) {
      return { subject: this, urgent: true };
    }
    return this.decide(options);
  }

  /** Gives a permit back and returns true if the local breaker began to reject during its check. */
  overtaken(permit) {
    if (permit.denial || permit.exception || !this.#breaker.rejects(this.#link.clock)) return false;
    if (permit.fromAgent) this.report(permit, Outcome.NEUTRAL, false, 0);
    return true;
  }

  /** Counts a call as in flight, or throws its rejection. Only the former uses up the breaker's probe. */
  acquire(permit, maxConcurrency) {
    const { denial, fromAgent } = permit;
    const limit = Math.min(maxConcurrency || Infinity, this.snapshot.limit || Infinity);
    if (!denial && this.counts.in_flight < limit) {
      this.counts.in_flight++;
      this.#breaker.admit(this.#link.clock);
      this.#announce();
      return;
    }
    this.counts.rejected++;
    this.telemetry?.rejected(this.name, denial ? 'open' : 'concurrency_limit');
    if (!denial || !(fromAgent || permit.unreported)) this.counters.rejected++;
    if (denial) throw new CircuitOpenError(this.name, denial.reason || denial.state, denial.retry_after_ms);
    if (fromAgent) this.report(permit, Outcome.NEUTRAL, false, 0); // This frees a probe permit.
    throw new ConcurrencyLimitError(this.name, `the concurrency limit of ${limit} is reached`);
  }

  permit() {
    return { subject: this, generation: this.snapshot.generation };
  }

  get mayRetry() {
    const { admit, limit } = this.snapshot;
    return admit >= 100 && !limit && this.#breaker.closed && this.#forced !== 'open';
  }

  /** Applies the snapshot. Returns a permit or a denial, or a promise of one. */
  decide({ metadata, key }) {
    const { snapshot } = this;
    if (snapshot.admit >= 100) return this.permit();
    if (hasEntries(metadata)) return this.#ask({ metadata, key });
    if (key && snapshot.admit > 0) return this.#ask({ key });
    const probe = snapshot.probe && !this.#probing && snapshot !== this.#probeDeniedAt;
    return probe ? this.#ask({ key, probe }) : this.#decideLocally();
  }

  // `tripped` is the local breaker's denial, which stands unless the policy makes an exception.
  async #ask({ metadata, key, probe, tripped }) {
    const { snapshot } = this;
    let path = `/v1/circuits/${encodeURIComponent(this.name)}`;
    if (metadata) path += '/check';
    else if (key) path += `?key=${encodeKey(key)}`;
    if (probe) this.#probing = true;
    const body = metadata && { request: { metadata }, key, tripped: tripped && true };
    const decision = await this.#link.agent.request(path, body, CHECK_TIMEOUT_MS).catch(() => null);
    if (probe) {
      this.#probing = false;
      this.#probeDeniedAt = decision?.allow ? null : snapshot;
    }
    if (typeof decision?.allow !== 'boolean') return tripped ?? this.#decideLocally();
    const { allow, generation } = decision;
    const denial = allow ? null : tripped?.denial ?? decision;
    return { subject: this, generation, fromAgent: true, exception: Boolean(tripped), denial };
  }

  // Admits `admit` percent of the calls, evenly spaced.
  #decideLocally() {
    this.#credit += this.snapshot.admit;
    if (this.#credit < 100) return { denial: this.snapshot };
    this.#credit -= 100;
    return this.permit();
  }

  #avoids(breaker, list) {
    return !breaker.closed && !this.#forced && !this.snapshot.passive && !this.#instances.mostlyEjected(list);
  }

  // Returns the agent's circuit for the attempt's instance, if one applies.
  #tracked({ instance, permit }) {
    if (!this.snapshot.instances || this.snapshot.admit < 100 || permit?.fromAgent || this.#forced) return null;
    const tracked = this.#link.track(`${this.name}@${instance}`);
    return tracked?.snapshot.known ? tracked : null;
  }

  /** Sets the attempt's instance, and its permit if the agent tracks that instance. */
  async choose(attempt, list, options) {
    const { clock } = this.#link;
    attempt.list = list;
    const candidates = list ?? [attempt.instance];
    const first = list ? this.#rotation++ : 0;
    for (let i = 0; i < candidates.length; i++) {
      attempt.instance = candidates[(first + i) % candidates.length];
      const breaker = this.#instances.use(attempt.instance);
      if (list && this.#avoids(breaker, list) &&
        !(clock() >= breaker.until + EJECTION_MS && breaker.admit(clock))) continue;
      const tracked = this.#tracked(attempt);
      if (tracked && attempt.outer) { // It is not reported, so it must not take a probe permit.
        if (tracked.snapshot.admit < 100) continue;
      } else if (tracked) {
        let permit = tracked.decide(options);
        if (permit.then) permit = await permit;
        if (permit.denial) continue;
        attempt.permit = permit;
      }
      this.#rotation += i;
      return;
    }
    attempt.instance = candidates[first % candidates.length];
    const subject = this.#tracked(attempt);
    if (subject) attempt.permit = { subject };
  }

  /**
   * Frees the place of a stream at its first byte, and returns its flow: the `latencyMs` until then,
   * the breaker's `trips`, the `breakers` that count it as open, and what was `reported` before its end.
   */
  beginFlow({ instance, outer, permit }, latencyMs) {
    const flow = { latencyMs, trips: this.#breaker.trips, breakers: [], reported: null };
    if (outer) return flow;
    this.counts.in_flight--;
    flow.breakers = [this.#breaker, this.#instances.use(instance)];
    for (const breaker of flow.breakers) breaker.streams++;
    // This tells the agent that the call does not hang. A probe keeps its permit instead.
    if (!permit.fromAgent && permit.subject.snapshot.state === 'closed') {
      flow.reported = Outcome.NEUTRAL;
      this.report(permit, flow.reported, false, latencyMs);
    }
    return flow;
  }

  /** Reports a stream with the verdict on its headers, so that no circuit waits for its end. */
  confirmFlow({ permit, retry, flow }, { outcome }) {
    if (!this.#breaker.closed) this.#link.reporter?.expedite();
    if (outcome === 'success' && this.#breaker.trips === flow.trips) {
      for (const breaker of flow.breakers) breaker.confirm();
      this.#announce();
    }
    if (outcome !== 'success' && flow.reported) return;
    flow.reported = outcome === 'success' ? Outcome.OK : Outcome.NEUTRAL;
    this.report(permit, flow.reported, retry, flow.latencyMs);
  }

  /** Feeds an attempt to the metrics and the local breakers. Returns true to report it as neutral. */
  record({ instance, list, outer, retry, permit, flow }, { outcome, retryAfterMs, answered }) {
    const { counts, snapshot } = this;
    let ignored = outcome === 'neutral';
    const failed = outcome === 'failure';
    if (flow) for (const breaker of flow.breakers) breaker.streams--;
    // A stream that breaks together with those that tripped the breaker says nothing new.
    let hidden = failed && Boolean(flow) && this.#breaker.trips > flow.trips;
    ignored ||= hidden;
    if (!ignored && instance && instance !== outer?.instance) {
      const breaker = this.#instances.use(instance);
      // Without a list, an ejection rejects calls, which one caller's answers must not cause.
      this.#feed(breaker, failed && (Boolean(list) || !answered), retryAfterMs, flow);
      ignored = this.#instances.isolated(breaker, list);
      hidden = ignored && !list && permit?.subject === this &&
        this.#instances.isolated(breaker, null, this.#link.clock() - IN_USE_MS);
      ignored &&= !answered;
    }
    if (outer) return false;
    counts[failed ? 'failures' : outcome === 'neutral' ? 'neutral' : 'successes']++;
    if (retry) counts.retries++;
    if (ignored || this.#forced || snapshot.passive) return hidden;
    if (!this.#breaker.closed) this.#link.reporter?.expedite();
    this.#feed(this.#breaker, failed && !answered, retryAfterMs, flow);
    this.#announce();
    return hidden;
  }

  #feed(breaker, failed, retryAfterMs, flow) {
    const { clock } = this.#link;
    if (failed) breaker.failure(clock(), retryAfterMs, Boolean(flow));
    else breaker.success();
  }

  report({ subject, generation, fromAgent, urgent }, outcome, retry, durationMs) {
    subject.counters.record(outcome, generation, retry && outcome !== Outcome.NEUTRAL, durationMs);
    if (fromAgent || urgent || outcome.fields.ok === false) this.#link.reporter?.expedite();
  }
}

module.exports = { Admission };
