'use strict';
// The public interface, which index.d.ts documents.

const { Client } = require('./lib/client');
const {
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
} = require('./lib/errors');

let shared;
const defaultClient = () => (shared ??= new Client());
const circuit = (name) => defaultClient().circuit(name);
const middleware = (target) => defaultClient().middleware(target);
const close = async () => shared?.close();

module.exports = {
  circuit, middleware, close, defaultClient, Client,
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
};
