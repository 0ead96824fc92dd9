// Driver for OPA's JavaScript SDK, which must be in NODE_PATH. `node client.js URL`
// reads a list of [method, arguments...] from stdin and prints the list of results.
"use strict";
const { readFileSync } = require("node:fs");
const { dirname, join } = require("node:path");
const { gzipSync } = require("node:zlib");

const { OPAClient } = require("@open-policy-agent/opa");
// The package does not export its low-level client.
const sdkDir = dirname(require.resolve("@open-policy-agent/opa"));
const { OpaApiClient } = require(join(sdkDir, "sdk"));
const { HTTPClient } = require(join(sdkDir, "lib", "http.js"));

const serverURL = process.argv[2];
// The SDK sets Content-Encoding on request but leaves the compression to the caller.
const httpClient = new HTTPClient().addHook("beforeRequest", async (request) =>
  request.headers.get("Content-Encoding") !== "gzip" ? request :
    new Request(request, { body: gzipSync(await request.text()) }));
const clients = [new OPAClient(serverURL), new OpaApiClient({ serverURL, httpClient })];

// Removes the HTTP metadata from a low-level result, except for the content encoding.
function stripHttpMeta(result) {
  if (!result?.httpMeta) return result;
  const { httpMeta, headers, ...rest } = result;
  return { ...rest, packed: httpMeta.response.headers.get("Content-Encoding") ?? undefined };
}

function describeError(error) {
  return { thrown: error.name ?? error, status: error.httpMeta?.response.status,
    code: error.code, message: error.data$?.message,
    errors: error.errors?.map((one) => [one.code, one.location?.row]) };
}

async function main() {
  const results = [];
  for (const [method, ...args] of JSON.parse(readFileSync(0, "utf8"))) {
    const client = clients.find((one) => method in one);
    results.push(await client[method](...args.map((one) => one ?? undefined))
      .then(stripHttpMeta, describeError));
  }
  console.log(JSON.stringify(results));
}

main();
