'use strict';
// Times an empty function behind each breaker: the median of many short, alternating rounds.

const { setImmediate } = require('node:timers/promises');
const Opossum = require('opossum');
const regent = require('../../../../../contrib/clients/node');

const ROUNDS = 2000;
const CALLS = 500;

(async () => {
  const circuit = regent.circuit('payments');
  if (!await circuit.ready(30_000) || circuit.state !== 'closed' || circuit.metrics().source !== 'agent') {
    throw new Error('the agent at REGENT_AGENT_URL has no closed circuit named payments');
  }
  const empty = async () => 1;
  const opossum = new Opossum(empty, { timeout: circuit.settings?.timeout_ms ?? false });
  const subjects = [['regent', circuit.wrap(empty), []], ['opossum', () => opossum.fire(), []]];
  for (let round = 0; round < ROUNDS; round++) {
    for (const [, call, times] of subjects) {
      const start = performance.now();
      for (let i = 0; i < CALLS; i++) await call();
      times.push(performance.now() - start);
      await setImmediate();
    }
  }
  for (const [name, , times] of subjects) {
    console.log(name, Math.round(times.sort((a, b) => a - b)[ROUNDS / 2] / CALLS * 1e6));
  }
})();
