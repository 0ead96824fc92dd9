'use strict';
// The errors that a circuit throws.

class RejectedError extends Error {
  statusCode = 503;

  constructor(circuit, reason, retryAfterMs = 0) {
    super(`circuit ${circuit} rejected the call: ${reason}`);
    Object.assign(this, { circuit, reason, retryAfterMs });
  }
}

class CircuitOpenError extends RejectedError {
  name = 'CircuitOpenError';
  code = 'REGENT_CIRCUIT_OPEN';
}

class ConcurrencyLimitError extends RejectedError {
  name = 'ConcurrencyLimitError';
  code = 'REGENT_CONCURRENCY_LIMIT';
}

class CallTimeoutError extends Error {
  name = 'TimeoutError'; // Callers of fetch test for this name.
  code = 'ETIMEDOUT';

  constructor(circuit) {
    super(`call through circuit ${circuit} timed out`);
    this.circuit = circuit;
  }
}

module.exports = { RejectedError, CircuitOpenError, ConcurrencyLimitError, CallTimeoutError };
