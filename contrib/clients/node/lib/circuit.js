'use strict';
// The public handle on a circuit.

const { run } = require('./call');
const { fetchThrough } = require('./fetch');

function requireFunction(fn) {
  if (typeof fn !== 'function') throw new TypeError(`expected a function, not ${typeof fn}`);
}

class Circuit {
  #admission;

  constructor(admission) {
    this.#admission = admission;
  }

  get state() {
    return this.#admission.snapshot.state;
  }

  get settings() {
    return structuredClone(this.#admission.snapshot.settings);
  }

  ready(timeoutMs = 1000) {
    return this.#admission.ready(timeoutMs);
  }

  call(fn, options = {}) {
    requireFunction(fn);
    return run(this.#admission, fn, options);
  }

  wrap(fn, options = {}) {
    requireFunction(fn);
    const admission = this.#admission;
    return function guarded(...args) {
      const resolved = typeof options === 'function' ? options(...args) : options;
      return run(admission, () => fn.apply(this, args), resolved);
    };
  }

  fetch = (input, init, options) => fetchThrough(this.#admission, input, init, options);
}

module.exports = { Circuit };
