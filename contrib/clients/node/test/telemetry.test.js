'use strict';
// Reads the published metrics through the OpenTelemetry SDK.

const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const path = require('node:path');
const { test } = require('node:test');
const { MeterProvider, MetricReader } = require('@opentelemetry/sdk-metrics');
const regent = require('regent-client');

/** Runs `use`, and returns the metrics in the format of metrics.txt. */
async function published(use) {
  const client = regent.Client.local();
  const reader = new MetricReader();
  const provider = new MeterProvider({ readers: [reader] });
  client.publishMetrics(provider);
  client.publishMetrics(provider); // Nothing is counted twice.
  await use(client);
  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0];
  return metrics.flatMap(({ descriptor, dataPoints }) => dataPoints.map(({ attributes, value }) => {
    const pairs = Object.entries(attributes).map((pair) => pair.join('=')).sort();
    return `${descriptor.name} ${pairs} ${value.count ?? value}`;
  })).sort();
}

test('the metrics are those of every client', { skip: !process.env.VECTORS }, async () => {
  const expected = readFileSync(path.join(process.env.VECTORS, '../metrics.txt'), 'utf8').match(/^regent.*/gm);
  assert.deepEqual(await published(async (client) => {
    const circuit = client.circuit('payments', { defaults: { max_concurrency: 1 }, fallback: String });
    await Promise.all([circuit.call(() => 1), circuit.call(() => 1)]);
    await circuit.call(() => Promise.reject(new Error()));
    circuit.force('open');
    await circuit.call(() => 1);
  }), expected);
});

test('names are bounded', async () => {
  const lines = await published(async (client) => {
    for (let i = 0; i < 502; i++) await client.circuit(`${i}`).call(() => 1);
  });
  assert.ok(lines.some((line) => line.endsWith('regent.circuit.name=_OTHER 2')));
});
