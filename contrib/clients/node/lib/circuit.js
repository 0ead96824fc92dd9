'use strict';
// The public handle on a circuit.

const { run } = require('./call');
const { fetchThrough } = require('./fetch');

function requireFunction(fn) {
  if (typeof fn !== 'function') throw new TypeError(`expected a function, not ${typeof fn}`);
}

class Circuit {
  #admission;
  #options;

  constructor(admission, options = {}) {
    this.#admission = admission;
    this.#options = options;
  }

  #merge(options) {
    if (!options) return this.#options;
    return { ...this.#options, ...options, defaults: { ...this.#options.defaults, ...options.defaults } };
  }

  get state() {
    return this.#admission.state;
  }

  get settings() {
    return structuredClone(this.#admission.snapshot.settings);
  }

  ready(timeoutMs = 1000) {
    return this.#admission.ready(timeoutMs);
  }

  metrics() {
    const { state, snapshot, counts } = this.#admission;
    return { state, source: snapshot.known ? 'agent' : 'local', ...counts };
  }

  onStateChange(listener) {
    requireFunction(listener);
    this.#admission.listeners.add(listener);
    return () => void this.#admission.listeners.delete(listener);
  }

  force(state) {
    if (!['open', 'closed', null].includes(state)) {
      throw new TypeError(`expected "open", "closed" or null, not ${state}`);
    }
    this.#admission.force(state);
  }

  call(fn, options) {
    requireFunction(fn);
    return run(this.#admission, fn, this.#merge(options));
  }

  wrap(fn, options) {
    requireFunction(fn);
    const admission = this.#admission;
    const fixed = typeof options === 'function' ? null : this.#merge(options);
    const optionsFor = (args) => fixed ?? this.#merge(options(...args));
    return function guarded(...args) {
      return run(admission, () => fn.apply(this, args), optionsFor(args));
    };
  }

  fetch = (input, init, options) => fetchThrough(() => this.#admission, input, init, this.#merge(options));
}

module.exports = { Circuit };
