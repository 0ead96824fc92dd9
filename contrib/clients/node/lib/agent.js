'use strict';
// HTTP connections to the agent.

const { readFileSync } = require('node:fs');
const http = require('node:http');
const https = require('node:https');

const BODY_LENGTH_MAX = 8 << 20;
const CONNECTIONS_MAX = 16;

const warn = (message) => process.emitWarning(message, 'RegentWarning');

/** Returns the text of whatever was thrown, which need not be convertible to a string. */
function describe(error) {
  try {
    return String(error);
  } catch {
    return typeof error;
  }
}

async function readText(response) {
  let text = '';
  for await (const chunk of response) {
    text += chunk;
    if (text.length > BODY_LENGTH_MAX) throw new Error('the response is too large');
  }
  return text;
}

class Agent {
  #url;
  #protocol;
  #pool;
  #ca;
  #token;
  #tokenFile;

  constructor(url, token, caFile, tokenFile) {
    if (!/^https?:\/\/[^/]/.test(url)) {
      throw new TypeError(`invalid agent URL "${url}": expected http://HOST:PORT`);
    }
    this.#url = url.replace(/\/+$/, '');
    this.#protocol = url.startsWith('https:') ? https : http;
    this.#pool = new this.#protocol.Agent({ keepAlive: true, maxSockets: CONNECTIONS_MAX });
    if (caFile && this.#protocol === https) this.#ca = readFileSync(caFile, 'utf8');
    this.#token = token;
    this.#tokenFile = tokenFile;
  }

  #headers() {
    // Kubernetes replaces the file before its token expires.
    const token = this.#token || (this.#tokenFile && readFileSync(this.#tokenFile, 'utf8'));
    const headers = { 'content-type': 'application/json' };
    if (token) headers.authorization = `Bearer ${token.trim()}`;
    return headers;
  }

  /** Sends a GET, or a POST if there is a body. Rejects unless the status is 2xx. */
  async send(path, { body, signal, background }) {
    const data = JSON.stringify(body);
    const response = await new Promise((resolve, reject) => {
      const agent = background ? false : this.#pool;
      const method = data ? 'POST' : 'GET';
      const options = { method, headers: this.#headers(), ca: this.#ca, agent, signal };
      const request = this.#protocol.request(this.#url + path, options, resolve);
      if (background) request.on('socket', (socket) => socket.unref());
      request.on('error', reject).end(data);
    });
    response.setEncoding('utf8');
    if (response.statusCode < 300) return response;
    throw new Error(`HTTP ${response.statusCode}: ${(await readText(response)).slice(0, 500)}`);
  }

  /** Sends a request and returns the decoded response. */
  request(path, body, timeoutMs) {
    const controller = new AbortController();
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        reject(new Error(`no response in ${timeoutMs} ms`));
        controller.abort();
      }, timeoutMs);
      this.send(path, { body, signal: controller.signal })
        .then(readText).then(JSON.parse).then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  close() {
    this.#pool.destroy();
  }
}

module.exports = { Agent, BODY_LENGTH_MAX, describe, warn };
