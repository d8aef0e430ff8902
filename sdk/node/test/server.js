// A scriptable HTTP server for failures that a real node does not produce on demand. simulation/conformance uses real nodes.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const nodeTest = require("node:test");
const { Client } = require("../index");

const LONG_TIMEOUT = { timeout: 60e3 }; // for everything that is expected to succeed

/**
 * A status with a body, a raw response after which the connection closes, or nothing for the normal response.
 * @typedef {[number, object] | string | void} Reply
 */
/** @typedef {(path: string, body: any) => Reply | Promise<Reply>} Script */

/** @type {(status: number, name: string) => Reply} */
const problem = (status, name) => [status, { type: `/problems/${name}`, title: name }];

/** @type {(path: string, body: any) => object} */
function respondNormally(path, body) {
  const values = { button: "green", columns: 4, new: true };
  /** @type {string[]} */
  const experiments = body.experiments || ["button"];
  if (path.endsWith("/treatments")) {
    const decision = { treatment: "green", reason: "assigned", run: 1, values };
    return { treatments: experiments.map((experiment) => ({ experiment, ...decision })), values };
  }
  if (path.endsWith("/exposures")) return { exposures: experiments.map((experiment) => ({ experiment, result: "confirmed" })) };
  return path.endsWith("/events") ? { results: body.events.map(() => ({ result: "accepted" })) } : body;
}

class Server {
  /** @param {Script} script */
  constructor(script) {
    this.script = script;
    this.url = "";
    /** @type {{ path: string, body: any, authorization?: string, delay?: unknown, prefer?: unknown }[]} */
    this.requests = [];
    /** @type {(import("../testing").RecordedEvent & { created_at?: string })[]} The events that got the normal response. */
    this.events = [];
    this.siteTerm = ""; // the header Xpd-Site-Term of responses
    this.receivedSiteTerm = ""; // of the latest request
    this.connections = 0;
    this.http = http.createServer((request, response) => {
      let text = "";
      request.setEncoding("utf8").on("data", (chunk) => (text += chunk));
      request.on("end", () => this.respond(request, JSON.parse(text), response));
    });
    this.http.on("connection", () => this.connections++);
  }

  /** @type {(request: http.IncomingMessage, body: any, response: http.ServerResponse) => Promise<unknown>} */
  async respond({ url: path = "", headers, socket }, body, response) {
    this.requests.push({ path, body, authorization: headers.authorization, delay: headers["xpd-delay"], prefer: headers.prefer });
    this.receivedSiteTerm = String(headers["xpd-site-term"] || "");
    if (this.siteTerm) response.setHeader("Xpd-Site-Term", this.siteTerm);
    const reply = await this.script(path, body);
    if (typeof reply === "string") return socket.end(reply);
    if (!reply) this.events.push(...(body.events || []));
    const [status, result] = reply || [200, respondNormally(path, body)];
    return response.writeHead(status).end(JSON.stringify(result));
  }
}

/** Starts servers and clients for one test, and collects the SDK's log in `logged`. */
class Fixture {
  constructor() {
    /** @type {string[]} */
    this.logged = [];
    const log = (/** @type {string} */ line) => this.logged.push(line);
    this.logger = { warn: log, error: log };
    /** @type {(() => unknown)[]} */
    this.cleanups = [];
    this.release = () => {};
    /** @type {Promise<void>} */
    const released = new Promise((resolve) => (this.release = resolve));
    this.hang = () => released; // a script that responds only after `release` is called
  }

  /** @param {Script} script */
  async serve(script = () => {}, socketPath = "") {
    const server = new Server(script);
    await once(server.http.listen(socketPath ? { path: socketPath } : { host: "127.0.0.1", port: 0 }), "listening");
    server.url = socketPath ? `unix:${socketPath}` : `http://127.0.0.1:${Object(server.http.address()).port}`;
    this.cleanups.push(() => server.http.closeAllConnections(), () => server.http.close());
    return server;
  }

  /**
   * @param {{ url: string }[]} servers
   * @param {import("../index").ClientOptions} options
   */
  connect(servers, options = {}) {
    const client = new Client(servers.map(({ url }) => url), { ...LONG_TIMEOUT, logger: this.logger, ...options });
    this.cleanups.push(() => client.close({ timeout: 0 }));
    return client;
  }

  /** @param {string} text */
  assertLoggedOnce(text) {
    assert.equal(this.logged.filter((line) => line.includes(text)).length, 1, `"${text}" in ${JSON.stringify(this.logged)}`);
  }
}

/** @type {(name: string, body: (fixture: Fixture) => Promise<void>) => void} */
function test(name, body) {
  nodeTest.test(name, async () => {
    const fixture = new Fixture();
    try {
      await body(fixture);
    } finally {
      for (const cleanup of fixture.cleanups.reverse()) await cleanup();
    }
  });
}

module.exports = { LONG_TIMEOUT, problem, test };
