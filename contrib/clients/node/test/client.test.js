'use strict';
// Sets states and reads counts directly. The conformance suite covers the agent's protocol.

const assert = require('node:assert/strict');
const { execFile } = require('node:child_process');
const { once } = require('node:events');
const { readFileSync } = require('node:fs');
const path = require('node:path');
const { test } = require('node:test');
const { promisify } = require('node:util');
const express = require('express');
const regent = require('regent-client');

const internal = (name) => require(path.join(require.resolve('regent-client'), '../lib', name));
const { Admission } = internal('admission');
const { Circuit } = internal('circuit');
const { Counters, Outcome } = internal('reporter');
const { RetryBudget } = internal('retry');

const RETRIES = {
  max_concurrency: 1,
  retries: { max: 2, backoff_ms: 1, max_backoff_ms: 1, on: ['error', '5xx'] },
  retry_budget: { ratio: 1, min_per_second: 100 },
};
const never = () => new Promise(() => {});
const count = (items, field, value) =>
  items.reduce((n, item) => n + (item[field] === value ? item.count : 0), 0);

function setUp(state, request) {
  const admission = new Admission('payments', { agent: { request }, clock: () => 0 });
  admission.update(state);
  const drain = (field, value = true) => {
    const items = [];
    admission.counters.drain(items);
    return count(items, field, value);
  };
  return { circuit: new Circuit(admission), admission, drain };
}

async function serve(t, handler) {
  const server = express().set('env', 'test').use(handler).listen(0, '127.0.0.1');
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server, 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

test('import and require yield the same exports', async () => {
  const imported = await import('regent-client');
  for (const name of Object.keys(regent)) assert.equal(imported[name], regent[name]);
});

test('a tripped process probes once a minute in an outage', async () => {
  let now;
  const admission = new Admission('payments', { clock: () => now });
  admission.update({ state: 'open', admit: 0, outage: true, breaker: { failures: 1 } });
  const fail = new Circuit(admission).wrap(JSON.parse);
  for (const [at, made] of [[0, true], [60_249, false], [60_250, true], [120_000, false]]) {
    now = at;
    await assert.rejects(fail('{'), made ? SyntaxError : regent.CircuitOpenError);
  }
});

test('wrap passes this and arguments, and retries only if that is declared', async () => {
  const { circuit, drain } = setUp({ settings: RETRIES });
  assert.equal(await circuit.wrap(String.prototype.repeat).call('a', 2), 'aa');
  for (const [options, failures] of [[{ retry: true }, 3], [{}, 1], [{ classify: () => 'success' }, 0]]) {
    await assert.rejects(circuit.wrap(JSON.parse, () => options)('{'), SyntaxError);
    assert.equal(drain('ok', false), failures);
  }
});

test('an abort is neutral unless it is a timeout, and frees the slot', async () => {
  const { circuit, drain } = setUp({ settings: RETRIES });
  for (const [name, ...outcome] of [['AbortError', 'neutral'], ['TimeoutError', 'ok', false]]) {
    const controller = new AbortController();
    const call = circuit.call(never, { signal: controller.signal });
    await assert.rejects(circuit.call(never), regent.ConcurrencyLimitError);
    controller.abort(new DOMException('', name));
    await assert.rejects(call, { name });
    assert.equal(drain(...outcome), 1);
  }
});

test('one probe is requested at a time, and none after a denial', async () => {
  const state = { admit: 0, probe: true };
  let checks = 0;
  const { circuit, admission } = setUp(state, async () => ({ allow: ++checks > 1 }));
  const rejects = () => assert.rejects(circuit.call(() => 1), regent.CircuitOpenError);
  await Promise.all([rejects(), rejects()]).then(rejects);
  admission.update(state);
  assert.equal(await circuit.call(() => checks), 2);
});

test('fetch repeats only bodies that can be replayed', async (t) => {
  const url = await serve(t, (request, response) => request.pipe(response.status(503)));
  const { circuit, drain } = setUp({ settings: RETRIES, breaker: { failures: 0 } });
  const init = { method: 'POST', headers: { 'Idempotency-Key': '1' }, body: 'body' };
  const stream = { ...init, body: new Blob(['body']).stream(), duplex: 'half' };
  const noKey = { ...init, headers: { 'Idempotency-Key': '' } };
  const cases = [[3, url, init], [1, url, stream], [1, new Request(url, init)], [1, url, noKey]];
  for (const [attempts, ...args] of cases) {
    assert.equal(await (await circuit.fetch(...args)).text(), 'body');
    assert.equal(drain('ok', false), attempts);
  }
});

test('a POST is not repeated if the target of its redirect is down', async (t) => {
  let posts = 0;
  const url = await serve(t, (request, response) => {
    posts++;
    response.redirect(303, 'http://127.0.0.1:4/');
  });
  const retries = { ...RETRIES.retries, on: ['connect_failure', 'error'] };
  const { circuit } = setUp({ settings: { ...RETRIES, retries } });
  await assert.rejects(circuit.fetch(url, { method: 'POST' }), (e) => e.cause.syscall === 'connect');
  assert.equal(posts, 1);
});

test('the deadline and the signal also end a response body', async (t) => {
  const url = await serve(t, (request, response) => response.write('.'));
  const controller = new AbortController();
  const text = (await setUp({}).circuit.fetch(url, { signal: controller.signal })).text();
  controller.abort();
  await assert.rejects(text);
  const { circuit } = setUp({ settings: { timeout_ms: 100 } });
  await assert.rejects(circuit.fetch(url).then((response) => response.text()));
});

test('Express turns a rejection into a 503, which the middleware reports', async (t) => {
  const items = [];
  const agent = await serve(t, [express.json(), (request, response) => {
    items.push(...request.body.outcomes ?? []);
    response.json({});
  }]);
  const client = new regent.Client({ url: agent });
  const url = await serve(t, [client.middleware('web'), setUp({ admit: 0 }).circuit.wrap(never)]);
  while (items.length === 0) {
    assert.equal((await fetch(url)).status, 503);
    await client.flush();
  }
  await client.close();
  assert.equal(items[0].ok, false);
});

test('a hanging agent does not keep the process alive', async (t) => {
  const script = `const regent = require('regent-client');
    regent.middleware('web');
    regent.circuit('payments').wrap(() => 1)();`;
  const env = { ...process.env, REGENT_AGENT_URL: await serve(t, never) };
  await promisify(execFile)(process.execPath, ['-e', script], { env, timeout: 120_000 });
});

test('a call whose body is unread ends before the exit', async (t) => {
  const url = await serve(t, (request, response) => response.json({}));
  const script = `const circuit = require('regent-client').circuit('payments');
    circuit.fetch('${url}');
    process.on('exit', () => console.log(circuit.metrics().successes));`;
  const env = { ...process.env, REGENT_AGENT_URL: 'http://127.0.0.1:4' };
  assert.match((await promisify(execFile)(process.execPath, ['-e', script], { env })).stdout, /1/);
});

test('the local breaker passes the vectors', () => {
  let now = 0;
  const admission = new Admission('payments', { clock: () => now });
  const isAdmitted = () => {
    const permit = admission.admit({});
    if (!permit.denial) admission.acquire(permit);
    return !permit.denial;
  };
  const vectors = process.env.VECTORS ??
    path.join(__dirname, '../../../../tests/integration/clients/local_breaker.txt');
  for (const line of readFileSync(vectors, 'utf8').match(/^\w.*/gm)) {
    const [operation, time, retryAfterMs, times, expected, state] = line.split(' ');
    let admitted = 0;
    now = Number(time);
    for (let i = 0; i < times; i++) {
      if (operation === 'admit') admitted += isAdmitted();
      else if (/^(reset|force_)/.test(operation)) admission.force(operation.split('_')[1] ?? null);
      else admission.record({}, { outcome: operation, retryAfterMs: Number(retryAfterMs) });
    }
    assert.deepEqual([admitted, admission.state], [Number(expected), state], line);
  }
});

test('a call is nested only in a running attempt of its circuit', async () => {
  const client = regent.Client.local();
  const [circuit, other] = ['a', 'b'].map((name) => client.circuit(name, { defaults: { max_concurrency: 1 } }));
  let later;
  await circuit.call(() => {
    later = new Promise(setImmediate).then(() => circuit.call(() => 1));
    return other.call(() => circuit.call(() => 1));
  });
  await later;
  other.force('open');
  await assert.rejects(circuit.call(() => other.call(never)), regent.CircuitOpenError);
  assert.deepEqual(circuit.metrics(), {
    state: 'closed', source: 'local', in_flight: 0, successes: 2, failures: 0, neutral: 1, retries: 0, rejected: 0,
  });
});

test('a slow cancellation is a failure, and a broken classifier is neutral', async () => {
  const circuit = regent.Client.local().circuit('a', { defaults: { slow_ms: 0 } });
  const controller = new AbortController();
  await assert.rejects(circuit.call(() => controller.abort(), { signal: controller.signal }));
  assert.equal(await circuit.call(() => 1, { classify: JSON.parse.bind(null, '{') }), 1);
  assert.deepEqual([circuit.metrics().failures, circuit.metrics().neutral], [1, 1]);
});

test('only errors without an answer trip', async () => {
  for (const [error, state, failures] of [
    [{ response: { status: 200 } }, 'open', 5],
    [{ response: { status: 404 } }, 'closed', 0],
    [{ response: { status: 429 } }, 'closed', 5],
    [{ response: { status: 503 } }, 'open', 5],
    [{ response: { statusCode: 500 } }, 'closed', 5],
    [{ $metadata: { httpStatusCode: 500 } }, 'closed', 5],
    [{ cause: { statusCode: 500 } }, 'closed', 5],
    [{ status: 500, cause: new TypeError('fetch failed') }, 'open', 5],
    [{ status: 500, code: 'ECONNREFUSED' }, 'open', 5],
    [{ status: 500, response: { statusCode: 500 }, cause: { code: 'ECONNRESET' } }, 'open', 5],
    [{ status: 424, cause: { name: 'TimeoutError' } }, 'open', 5],
    [{ response: { statusCode: 500 }, cause: { response: { status: 503 } } }, 'open', 5],
    [{ response: { statusCode: 502 }, cause: { response: { status: 500 } } }, 'closed', 5],
    [{ status: 500, cause: new SyntaxError() }, 'closed', 5],
    [{ status: 500, response: 'oops' }, 'closed', 5],
    [{ status: 500, response: { status: 'error' } }, 'closed', 5],
    [{ code: 13, details: 'INTERNAL' }, 'closed', 5],
    [{ code: 14, details: 'UNAVAILABLE' }, 'open', 5],
  ]) {
    const circuit = regent.Client.local().circuit('a');
    for (let i = 0; i < 5; i++) await assert.rejects(circuit.call(() => Promise.reject(error)));
    const metrics = circuit.metrics();
    assert.deepEqual([metrics.state, metrics.failures], [state, failures], JSON.stringify(error));
  }
});

test('an unread or canceled body is a success, and the response keeps its properties', async (t) => {
  const url = await serve(t, (request, response) => response.json(1));
  const circuit = regent.Client.local().circuit('a');
  await (await circuit.fetch(url)).body.cancel();
  assert.equal(circuit.metrics().successes, 1);
  const response = await circuit.fetch(url);
  assert.equal(circuit.metrics().in_flight, 1);
  while (circuit.metrics().in_flight) await new Promise((resolve) => setTimeout(resolve, 20));
  assert.equal(response.clone().url, `${url}/`);
  assert.equal(await response.json(), 1);
  assert.equal(circuit.metrics().successes, 2);
});

test('an idle host yields its name', async () => {
  let now = 0;
  const client = regent.Client.local(() => now);
  const signal = AbortSignal.abort();
  const use = (i) => assert.rejects(client.fetchPerHost(`http://host-${i}/`, { signal }));
  for (let i = 0; i < 128; i++) await use(i);
  client.circuit('host-0').force('open');
  now = 300_000;
  await use(128);
  const room = Array.from({ length: 254 }, (_, i) => client.circuit(`named-${i}`));
  room.at(-1).force('open');
  for (let i = 0; i < 1024; i++) client.circuit(`unwatched-${i}`);
  assert.deepEqual(['host-0', 'named-253'].map((name) => client.circuit(name).state), ['open', 'open']);
});

test('the budget forgets old requests', () => {
  const budget = new RetryBudget();
  const settings = { ratio: 1, min_per_second: 0 };
  budget.deposit(0);
  budget.deposit(0);
  assert.ok(budget.withdraw(9000, settings) && !budget.withdraw(11_000, settings));
});

test('the buffer is bounded', () => {
  const counters = new Counters({});
  const items = [];
  for (let i = 0; i < 2050; i++) counters.record(Outcome.OK, i, false, 100);
  assert.equal(counters.drain(items), 2);
  assert.ok(Math.abs(items[0].duration_ms - 100) < 2.5);
});
