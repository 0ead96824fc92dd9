'use strict';
// The conformance driver of the Node client. harness.py describes its protocol.

const { once } = require('node:events');
const readline = require('node:readline');
const regent = require('../../../../contrib/clients/node');

const ERRORS = { CircuitOpenError: 'open', ConcurrencyLimitError: 'limit', TimeoutError: 'timeout' };

async function statusOf(response) {
  await response.arrayBuffer();
  return response.status;
}

function callOnce({ circuit: name, url, via, method, metadata, key }) {
  const circuit = regent.circuit(name);
  if (via !== 'function') {
    return circuit.fetch(url, { method, redirect: 'manual' }, { metadata, key }).then(statusOf);
  }
  return circuit.call(async ({ signal }) => {
    const status = await fetch(url, { method, signal }).then(statusOf);
    if (status >= 400) throw new Error(`HTTP ${status}`);
    return status;
  }, { metadata, key });
}

const operations = {
  state({ circuit }) {
    const { state, settings } = regent.circuit(circuit);
    return { state, settings };
  },

  async call({ count = 1, concurrency = 1, ...command }) {
    const results = [];
    let next = 0;
    await Promise.all(Array.from({ length: concurrency }, async () => {
      while (next < count) {
        results[next++] = await callOnce(command).catch(({ name }) => ERRORS[name] ?? 'error');
      }
    }));
    return { results };
  },

  fork: () => ({ unsupported: true }),

  async serve({ target }) {
    const app = require('express')().use(regent.middleware(target), ({ query }, response) => {
      setTimeout(() => response.sendStatus(Number(query.status ?? 200)), query.sleep_ms ?? 0);
    });
    const server = app.listen(0, '127.0.0.1').unref();
    await once(server, 'listening');
    return { port: server.address().port };
  },
};

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const command = JSON.parse(line);
    console.log(JSON.stringify(await operations[command.op](command)));
  }
})();
