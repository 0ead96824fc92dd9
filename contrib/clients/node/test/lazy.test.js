'use strict';
// A result whose errors the circuit would not see is refused.

const assert = require('node:assert/strict');
const { EventEmitter, on, once } = require('node:events');
const { createReadStream, opendirSync } = require('node:fs');
const { Readable } = require('node:stream');
const { test } = require('node:test');
const { of } = require('rxjs');
const regent = require('regent-client');

const local = () => regent.Client.local().circuit('payments', { fallback: String });

test('a lazy result is refused', async () => {
  for (const fn of [
    function* generate() {},
    async function* generate() {},
    () => ({ async* [Symbol.asyncIterator]() {} }),
    () => on(new EventEmitter(), 'data'),
    async () => of(1),
    () => Readable.from([1]),
    () => new ReadableStream(),
    () => createReadStream('missing'),
  ]) {
    const circuit = local();
    await assert.rejects(circuit.wrap(fn)(), { name: 'TypeError', message: /inside the function/ }, `${fn}`);
    assert.deepEqual(circuit.metrics(), { ...local().metrics(), neutral: 1 });
  }
});

test('a thenable is judged when it settles', async () => {
  const circuit = local();
  await circuit.call(() => ({ then: (resolve, reject) => setImmediate(reject, new Error()) }));
  assert.equal(circuit.metrics().failures, 1);
});

test('iterable results are ordinary', async () => {
  const file = createReadStream(__filename);
  await once(file, 'ready');
  const response = Object.assign(Readable.from([1]), { statusCode: 200, headers: {} });
  const page = { data: [1], async* [Symbol.asyncIterator]() {} };
  for (const result of [[1], new Map().keys(), file, opendirSync('.'), response, page, { subscribe() {} }]) {
    assert.equal(await local().call(() => result), result);
    await result.close?.();
  }
});
