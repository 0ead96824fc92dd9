'use strict';
// The local breaker of the manual's client protocol, and the breakers of a circuit's instances.

const MIN_RUN = 5;
const NOISE_UNIT = 100;
const NOISE_MAX = 14_500;
const FIRST_WAIT_MS = 250;
const WAIT_MAX_MS = 5000;
const RETRY_AFTER_MAX_MS = 10_000;
const INSTANCES_MAX = 256;
const ISOLATED_RUN = 3; // Two dead instances then add four failures to a run, which opens nothing.

/** Opens on a run of failures that is improbable after the failures before it. */
class Breaker {
  state = 'closed';
  until = 0;
  run = 0;
  called = 0; // The last call to a host.
  #noise = 0;
  #wait = 0;

  get closed() {
    return this.state === 'closed';
  }

  admit(clock) {
    if (this.closed) return true;
    const now = clock();
    if (now < this.until) return false;
    this.state = 'half_open';
    this.#wait = Math.min(2 * this.#wait, WAIT_MAX_MS);
    this.until = now + this.#wait;
    return true;
  }

  success() {
    this.#noise = Math.min(Math.floor(this.#noise * 31 / 32) + NOISE_UNIT * this.run, NOISE_MAX);
    this.state = 'closed';
    this.run = 0;
  }

  failure(now, retryAfterMs = 0) {
    if (this.closed) {
      if (++this.run < MIN_RUN + Math.ceil(this.#noise / NOISE_UNIT)) return;
      this.#wait = FIRST_WAIT_MS;
      this.until = now + FIRST_WAIT_MS;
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
