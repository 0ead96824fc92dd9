// Calls OPA's SDK for JavaScript, which is in NODE_PATH: `node client.js URL` reads a list
// of [method, arguments...] and prints a list of what came of each.
"use strict";
const { readFileSync } = require("node:fs");
const { dirname, join } = require("node:path");
const { gzipSync } = require("node:zlib");

const { OPAClient } = require("@open-policy-agent/opa");
// The package has no names for what is below that client.
const below = dirname(require.resolve("@open-policy-agent/opa"));
const { OpaApiClient } = require(join(below, "sdk"));
const { HTTPClient } = require(join(below, "lib", "http.js"));

const serverURL = process.argv[2];
// The SDK says that a body is packed where it is told to, and leaves the packing to us.
const httpClient = new HTTPClient().addHook("beforeRequest", async (request) =>
  request.headers.get("Content-Encoding") !== "gzip" ? request :
    new Request(request, { body: gzipSync(await request.text()) }));
const clients = [new OPAClient(serverURL), new OpaApiClient({ serverURL, httpClient })];

// Of the lower client's answers, without what is about HTTP but for the packing.
function plain(answer) {
  if (!answer?.httpMeta) return answer;
  const { httpMeta, headers, ...rest } = answer;
  return { ...rest, packed: httpMeta.response.headers.get("Content-Encoding") ?? undefined };
}

function thrown(error) {
  return { thrown: error.name ?? error, status: error.httpMeta?.response.status,
    code: error.code, message: error.data$?.message,
    errors: error.errors?.map((one) => [one.code, one.location?.row]) };
}

async function main() {
  const answers = [];
  for (const [method, ...args] of JSON.parse(readFileSync(0, "utf8"))) {
    const client = clients.find((one) => method in one);
    answers.push(await client[method](...args.map((one) => one ?? undefined))
      .then(plain, thrown));
  }
  console.log(JSON.stringify(answers));
}

main();
