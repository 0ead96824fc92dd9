'use strict';
// The public interface, which index.d.ts documents.

const { Client } = require('./lib/client');
const {
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
} = require('./lib/errors');

let shared;
const defaultClient = () => (shared ??= new Client());
const circuit = (name, options) => defaultClient().circuit(name, options);
const fetchPerHost = (input, init, options) => defaultClient().fetchPerHost(input, init, options);
const middleware = (target) => defaultClient().middleware(target);
const close = async () => shared?.close();

module.exports = {
  circuit, fetchPerHost, middleware, close, defaultClient, Client,
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
};
