'use strict';
// Usage: node cluster.js URL
// Each worker has its own client, and needs no setup. The agent combines their outcomes.

const cluster = require('node:cluster');
const regent = require('regent-client');

if (cluster.isPrimary) {
  cluster.fork();
  cluster.fork();
} else {
  regent.circuit('payments').fetch(process.argv[2])
    .then((response) => response.text().then(() => response.status), (error) => error.name)
    .then((result) => console.log(`${result}`))
    .finally(() => cluster.worker.disconnect()); // Unlike process.exit(), this sends the last outcomes.
}
