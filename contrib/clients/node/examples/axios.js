'use strict';
// Usage: node axios.js URL...
// Sends axios's requests through a circuit, and prints each status and the metrics.

const axios = require('axios');
const regent = require('regent-client');

const payments = regent.circuit('payments', { defaults: { timeout_ms: 60_000, retries: 1 } });
const http = axios.create({ adapter: 'fetch', env: { fetch: payments.fetch } });

(async () => {
  for (const url of process.argv.slice(2)) {
    const { status } = await http.get(url, { timeout: url.endsWith('hang') ? 200 : 0 }).catch((error) => error);
    console.log(status ?? 'error');
  }
  console.log(JSON.stringify(payments.metrics()));
})();
