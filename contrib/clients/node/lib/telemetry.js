'use strict';
// Metrics through the application's OpenTelemetry provider. No package is imported for that.

const NAME = 'regent.circuit.name';
const NAMES_MAX = 500; // With one circuit per host, there is no other bound.
const STATES = ['closed', 'open', 'half_open'];
// These are the boundaries of OpenTelemetry's http.client.request.duration.
const BUCKETS_S = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10];

/** The metrics of one client. It records nothing until publish(). */
class Telemetry {
  #names = new Set();
  #instruments = null;
  #stop = null;

  /** `circuits` is the client's map of the watched circuits. */
  publish(provider, circuits) {
    const meter = provider.getMeter('regent');
    const ofCalls = (description) => ({ unit: '{call}', description });
    this.#instruments = {
      calls: meter.createCounter('regent.client.calls', ofCalls('Attempts that have ended.')),
      rejections: meter.createCounter('regent.client.rejections', ofCalls('Calls that were not made.')),
      duration: meter.createHistogram('regent.client.call.duration', {
        unit: 's', description: 'Duration of attempts.', advice: { explicitBucketBoundaries: BUCKETS_S },
      }),
    };
    const active = meter.createObservableUpDownCounter('regent.client.active_calls', ofCalls('Calls in flight.'));
    const status = meter.createObservableUpDownCounter('regent.client.circuit.status', {
      unit: '{circuit}', description: '1 for the current state, and 0 for the others.',
    });
    const collect = (result) => {
      for (const { name, state, counts, expires } of circuits.values()) {
        const isInstance = name.includes('@') && expires !== Infinity;
        if (isInstance || this.#name(name) !== name) continue;
        result.observe(active, counts.in_flight, { [NAME]: name });
        for (const each of STATES) {
          result.observe(status, Number(each === state), { [NAME]: name, 'regent.circuit.state': each });
        }
      }
    };
    this.#stop?.();
    meter.addBatchObservableCallback(collect, [active, status]);
    this.#stop = () => meter.removeBatchObservableCallback(collect, [active, status]);
  }

  #name(circuit) {
    if (this.#names.size < NAMES_MAX) this.#names.add(circuit);
    return this.#names.has(circuit) ? circuit : '_OTHER';
  }

  attempted(circuit, outcome, durationMs) {
    if (!this.#instruments) return;
    const attributes = { [NAME]: this.#name(circuit), 'regent.call.outcome': outcome };
    try {
      this.#instruments.calls.add(1, attributes);
      this.#instruments.duration.record(durationMs / 1000, attributes);
    } catch {
      // A fault of the SDK must not fail the call.
    }
  }

  rejected(circuit, reason) {
    try {
      this.#instruments?.rejections.add(1, { [NAME]: this.#name(circuit), 'regent.rejection.reason': reason });
    } catch {
      // A fault of the SDK must not replace the rejection.
    }
  }
}

module.exports = { Telemetry };
