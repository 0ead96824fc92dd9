// Plays a plan of bench_breakers.py, which describes the input and output, through opossum.
"use strict";
const fs = require("node:fs");
const http2 = require("node:http2");
const { setTimeout: sleep } = require("node:timers/promises");
const CircuitBreaker = require("opossum");

Error.stackTraceLimit = 0; // Each rejection creates an error.
fs.writeSync(1, "ready\n");
const plan = JSON.parse(fs.readFileSync(0, "utf8"));
const now = () => (performance.timeOrigin + performance.now()) / 1000 - plan.start;

function newClient() {
  const session = http2.connect(plan.urls[0]);
  session.unref();
  const get = (path) => new Promise((resolve, reject) => {
    const request = session.request({ ":path": path }).resume();
    const timer = setTimeout(() => {
      reject(new Error("timeout"));
      request.close(http2.constants.NGHTTP2_CANCEL);
    }, plan.timeout * 1000);
    request.on("error", reject).on("response", (headers) => {
      clearTimeout(timer);
      if (headers[":status"] === 200) resolve();
      else reject(new Error(`status ${headers[":status"]}`));
    });
  });
  // Percentiles and snapshots cost CPU time, and do not affect the breaker's decisions.
  return new CircuitBreaker(get, {
    resetTimeout: plan.reset * 1000, rollingPercentilesEnabled: false, enableSnapshots: false,
  });
}

async function call(breaker, { at, draw, client }) {
  const start = now();
  const attempt = () => breaker.fire(`/?${draw},${client}`).then(
    () => "ok", (error) => (error.code === "EOPENBREAKER" ? "rejected" : "failed"));
  let result = await attempt();
  for (let tries = 1; result !== "ok" && tries < plan.tries; tries++) {
    await sleep(plan.pause * 1000);
    result = await attempt();
  }
  fs.writeSync(1, `${at} ${start} ${now()} ${result} ${start} ${client}\n`);
}

async function main() {
  const clients = Array.from({ length: plan.clients }, newClient);
  for (const planned of plan.calls) {
    const delay = (planned.at - now()) * 1000;
    if (delay > 0) await sleep(delay);
    call(clients[planned.client], planned);
  }
}

main();
