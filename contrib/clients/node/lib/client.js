'use strict';
// The registry of circuits and targets, and the server middleware.

const { Admission } = require('./admission');
const { Agent, warn } = require('./agent');
const { Circuit } = require('./circuit');
const { Reporter, Target } = require('./reporter');
const { Watch } = require('./watch');

const DEFAULT_URL = 'http://127.0.0.1:7420';
const CIRCUITS_MAX = 256;
const NAME = /^[!-+\--~]{1,255}$/; // Visible ASCII except the comma.

// The agent rejects a whole request for one invalid name.
function validate(name) {
  if (typeof name === 'string' && NAME.test(name)) return name;
  throw new TypeError(
    `invalid name "${name}": expected 1 to 255 ASCII characters without spaces or commas`);
}

class Client {
  #agent;
  #reporter;
  #watch;
  #circuits = new Map();
  #targets = new Map();
  #warned = false;
  #beforeExit = () => this.flush();

  constructor({
    url = process.env.REGENT_AGENT_URL,
    tokenFile,
    token = tokenFile ? undefined : process.env.REGENT_AGENT_TOKEN,
    caFile = process.env.REGENT_AGENT_CA_FILE,
  } = {}) {
    this.#agent = new Agent(url || DEFAULT_URL, token, caFile,
      tokenFile || process.env.REGENT_AGENT_TOKEN_FILE);
    this.#reporter = new Reporter(this.#agent);
    this.#watch = new Watch(this.#agent);
    process.on('beforeExit', this.#beforeExit);
  }

  get dropped() {
    return this.#reporter.dropped;
  }

  circuit(name) {
    if (this.#circuits.has(name)) return this.#circuits.get(name);
    const admission = new Admission(validate(name), this.#agent, this.#reporter);
    const circuit = new Circuit(admission);
    if (this.#circuits.size < CIRCUITS_MAX) {
      this.#circuits.set(name, circuit);
      this.#reporter.sources.push(admission.counters);
      this.#watch.add(admission);
    } else if (!this.#warned) {
      this.#warned = true;
      warn(`too many circuits, further ones allow all calls: limit=${CIRCUITS_MAX} circuit=${name}`);
    }
    return circuit;
  }

  middleware(name) {
    let target = this.#targets.get(name);
    if (!target) {
      target = new Target({ target: validate(name) });
      this.#targets.set(name, target);
      this.#reporter.sources.push(target);
    }
    return function regent(request, response, next) {
      const start = target.begin();
      const end = () => target.end(start, response.statusCode < 500);
      // The peer may have disconnected while earlier middleware ran.
      if (response.destroyed) end();
      else response.once('close', end);
      next?.();
    };
  }

  flush() {
    return this.#reporter.flush();
  }

  async close() {
    process.off('beforeExit', this.#beforeExit);
    this.#watch.close();
    await this.#reporter.close();
    this.#agent.close();
  }
}

module.exports = { Client };
