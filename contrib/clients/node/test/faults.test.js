'use strict';
// No fault of the client reaches the application. An unhandled rejection or error fails a test.

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { PassThrough } = require('node:stream');
const { test } = require('node:test');
const { setImmediate: nextTurn } = require('node:timers/promises');
const regent = require('regent-client');

const local = (options) => regent.Client.local().circuit('payments', options);
const throwUnprintable = () => { throw Object.create(null); };

test('listeners, classifiers and getters may throw anything', async () => {
  const circuit = local();
  circuit.onStateChange(throwUnprintable);
  circuit.force('open');
  for (const classify of [throwUnprintable, async () => throwUnprintable()]) {
    assert.equal(await local({ classify }).call(() => 1), 1);
  }
  await local().call(() => ({ get headers() { return throwUnprintable(); } }));
  await nextTurn();
});

test('the body of a response that a retry replaces may break', async () => {
  const responses = [503, 200].map((statusCode) => ({ statusCode, headers: {}, body: new PassThrough() }));
  const { body } = responses[0];
  await local({ retry: true, defaults: { retries: 1 } }).call(() => responses.shift());
  body.emit('error', new Error('reset'));
});

test('the body of a response that arrives after the deadline may break', async () => {
  const body = new PassThrough();
  const late = ({ signal }) => once(signal, 'abort').then(() => ({ statusCode: 200, headers: {}, body }));
  await assert.rejects(local({ defaults: { timeout_ms: 1 } }).call(late), regent.CallTimeoutError);
  await nextTurn();
  body.emit('error', new Error('reset'));
});

test('a check that cannot be encoded or has no decision is decided locally', async (t) => {
  const agent = createServer(({ url }, response) => {
    if (!url.startsWith('/v1/watch')) return response.end('{}');
    const line = () => response.write('{"circuits": {"payments": {"admit": 50}}}\n');
    const timer = setInterval(line, 20);
    return response.on('close', () => clearInterval(timer));
  }).listen(0, '127.0.0.1');
  await once(agent, 'listening');
  const client = new regent.Client({ url: `http://127.0.0.1:${agent.address().port}` });
  t.after(() => client.close().then(() => agent.close()));
  const circuit = client.circuit('payments');
  await circuit.ready(60_000);
  for (const options of [{ key: '\ud83d' }, { metadata: { id: 1n } }, { metadata: { id: 1 } }]) {
    await assert.rejects(circuit.call(() => 1, options), regent.CircuitOpenError);
    assert.equal(await circuit.call(() => 1, options), 1);
  }
});

test('an unusable environment leaves the local breaker', async () => {
  Object.assign(process.env, { REGENT_AGENT_URL: 'https://127.0.0.1:1', REGENT_AGENT_CA_FILE: 'missing.pem' });
  assert.equal(await regent.circuit('payments').call(() => 1), 1);
});
