'use strict';
// The local breaker of the clients' README, and the breakers of a circuit's instances.

// The field `breaker` of a snapshot. `failures` is the shortest run that opens it; 0 turns it off.
const DEFAULT_TUNING = { failures: 5, wait_ms: 250, max_wait_ms: 5000 };
const NOISE_UNIT = 100;
const NOISE_MAX = 14_500;
const RETRY_AFTER_MAX_MS = 10_000;
const INSTANCES_MAX = 256;
const ISOLATED_RUN = 3; // Two dead instances then add four failures to a run, which opens nothing.

/** Opens on a run of failures that is improbable after the failures before it. */
class Breaker {
  tuning = DEFAULT_TUNING;
  state = 'closed';
  until = 0;
  run = 0;
  called = 0; // The last call to a host.
  trips = 0; // How often it has opened.
  streams = 0; // Those that are open. A reset keeps them.
  #broken = false; // The last failure was that of a stream, after its first byte.
  #breaks = 0; // The streams that broke since the last success.
  #noise = 0;
  #wait = 0;

  reset(tuning) {
    this.state = 'closed';
    this.until = this.run = this.#breaks = this.#noise = this.#wait = 0;
    this.#broken = false;
    this.tuning = { ...DEFAULT_TUNING, ...tuning };
  }

  hasTuning(tuning) {
    return Object.entries(DEFAULT_TUNING).every(([key, usual]) => this.tuning[key] === (tuning?.[key] ?? usual));
  }

  get closed() {
    return this.state === 'closed';
  }

  /** Says whether admit() would fail. It does not use up the probe. */
  rejects(clock) {
    return !this.closed && clock() < this.until;
  }

  admit(clock) {
    if (this.closed) return true;
    const now = clock();
    if (now < this.until) return false;
    this.state = 'half_open';
    this.#wait = Math.min(2 * this.#wait, this.tuning.max_wait_ms);
    this.until = now + this.#wait;
    return true;
  }

  success() {
    this.#noise = Math.min(Math.floor(this.#noise * 31 / 32) + NOISE_UNIT * this.run, NOISE_MAX);
    this.state = 'closed';
    this.run = this.#wait = this.#breaks = 0;
  }

  /** Counts a stream that has begun well. So did those that broke, so their run remains. */
  confirm() {
    if (this.#broken) this.state = 'closed';
    else this.success();
  }

  failure(now, retryAfterMs = 0, broken = false) {
    if (!this.tuning.failures) return;
    this.#broken = broken;
    if (this.closed) {
      // The run that confirm() has left ends once that stream has lasted.
      if (this.#wait && now >= this.until + this.tuning.max_wait_ms) this.run = this.#wait = this.#breaks = 0;
      if (broken && ++this.#breaks <= this.streams) return;
      if (++this.run < this.tuning.failures + Math.ceil(this.#noise / NOISE_UNIT)) return;
      this.trips++;
      this.#wait ||= this.tuning.wait_ms;
      this.until = now + this.#wait;
    }
    this.state = 'open';
    this.until = Math.max(this.until, now + Math.min(retryAfterMs, RETRY_AFTER_MAX_MS));
  }
}

/** Returns a map's value for `key`, or creates it. Keeps the `limit` most recently used. */
function useRecent(map, key, limit, create) {
  const value = map.get(key) ?? create();
  map.delete(key);
  if (map.set(key, value).size > limit) map.delete(map.keys().next().value);
  return value;
}

class Instances {
  #breakers = new Map();

  use(name) {
    return useRecent(this.#breakers, name, INSTANCES_MAX, () => new Breaker());
  }

  /** Says whether `breaker` keeps failing, but another that was called `since` does not. */
  isolated(breaker, list, since = -Infinity) {
    return breaker.run >= ISOLATED_RUN && (list ?? [...this.#breakers.keys()]).some((name) => {
      const other = this.#breakers.get(name);
      return !other || (other.run === 0 && other.called >= since);
    });
  }

  /** Says whether more than half of the list, or else all instances, are ejected. */
  mostlyEjected(list) {
    if (!list) return ![...this.#breakers.values()].some((breaker) => breaker.closed);
    return 2 * list.filter((name) => this.#breakers.get(name)?.closed === false).length > list.length;
  }
}

module.exports = { Breaker, Instances, RETRY_AFTER_MAX_MS, useRecent };
