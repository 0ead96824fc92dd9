'use strict';
// The public interface, which index.d.ts documents.

const { warn } = require('./lib/agent');
const { Client } = require('./lib/client');
const {
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
} = require('./lib/errors');

let shared;

function defaultClient() {
  try {
    return (shared ??= new Client());
  } catch (error) {
    warn(`cannot use the REGENT_AGENT_* variables, so local breakers decide: ${error.message}`);
    return (shared = Client.local());
  }
}

const circuit = (name, options) => defaultClient().circuit(name, options);
const fetchPerHost = (input, init, options) => defaultClient().fetchPerHost(input, init, options);
const middleware = (target) => defaultClient().middleware(target);
const publishMetrics = (provider) => defaultClient().publishMetrics(provider);
const close = async () => shared?.close();

module.exports = {
  circuit, fetchPerHost, middleware, publishMetrics, close, defaultClient, Client,
  CallTimeoutError, CircuitOpenError, ConcurrencyLimitError, RejectedError,
};
