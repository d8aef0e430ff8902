// HTTP requests to one address. No socket keeps the process alive: a caller that waits for a response has a timer that does.
"use strict";

const http = require("node:http");
const https = require("node:https");
const { isIPv4 } = require("node:net");

const MAX_IDLE_CONNECTIONS = 32;
const MAX_IDLE_TIME = 30e3; // shorter than the time after which nodes, load balancers and NAT gateways drop a connection
const CONNECT_TIMEOUT = 3e3; // Node.js cannot exit while a socket is connecting
const MAX_RESPONSE_BYTES = 16 << 20;

/** @typedef {{ status: number, body: string, hasRetryAfter: boolean }} Response */

/** An address with its pool of connections: http://HOST:PORT, https://HOST:PORT or unix:PATH. */
class Address {
  /**
   * @param {string} url
   * @param {Buffer | undefined} ca
   * @param {import("./site-term").SiteTerm} siteTerm Shared with the other addresses.
   */
  constructor(url, ca, siteTerm) {
    const { protocol, hostname, port, pathname } = parseURL(url);
    const usesTLS = protocol === "https:";
    const host = hostname.replace(/^\[|\]$/g, "") || "localhost";
    this.url = url;
    this.siteTerm = siteTerm;
    this.protectsToken = usesTLS || host === "localhost" || host === "::1" || (isIPv4(host) && host.startsWith("127."));
    this.avoidUntil = 0; // until this time, other addresses are tried first
    this.prefix = protocol === "unix:" ? "" : pathname.replace(/\/+$/, "");
    this.protocol = usesTLS ? https : http;
    this.agent = new this.protocol.Agent({ keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS, timeout: MAX_IDLE_TIME, ca });
    // Without autoSelectFamily, Node.js 18 tries only ::1 for localhost, although the node may listen on 127.0.0.1.
    this.target = protocol === "unix:" ? { socketPath: decodeURIComponent(pathname) } : { host, port, autoSelectFamily: true };
  }

  /** Makes the next request open a new connection. */
  closeIdle() {
    for (const socket of Object.values(this.agent.freeSockets).flat()) if (socket) socket.destroy();
  }

  /**
   * Starts a request and calls `done` once, unless the request is cancelled.
   * @param {string} path
   * @param {Record<string, string>} extraHeaders
   * @param {() => string} buildBody
   * @param {(outcome: Response | Error) => void} done
   * @returns {() => void} A function that cancels the request.
   */
  post(path, extraHeaders, buildBody, done) {
    const headers = { "Content-Type": "application/json", "User-Agent": "xpd-node", ...this.siteTerm.toHeaders(), ...extraHeaders };
    const request = this.protocol.request({ ...this.target, agent: this.agent, method: "POST", path: this.prefix + path, headers });
    let finished = false;
    /** @type {() => unknown} */
    let cancel = () => request.destroy();
    /** @param {Response | Error} outcome */
    const finish = (outcome) => {
      if (finished) return;
      finished = true;
      if (outcome instanceof Error && request.reusedSocket) {
        // The server closed the idle connection. Every request is idempotent, so send it again.
        cancel = this.post(path, extraHeaders, buildBody, done);
      } else {
        done(outcome);
      }
    };
    request.on("socket", (socket) => {
      socket.unref();
      if (!socket.connecting) return;
      const timer = setTimeout(() => request.destroy(new Error("the connection timed out")), CONNECT_TIMEOUT).unref();
      socket.once("connect", () => clearTimeout(timer)).once("close", () => clearTimeout(timer));
    });
    request.on("response", (response) => {
      this.siteTerm.observe(response.headers);
      readResponse(response, finish);
    });
    // An AggregateError, for a host name with several IP addresses, has only a code.
    request.on("error", (/** @type {NodeJS.ErrnoException} */ error) => finish(new Error(error.message || error.code)));
    request.end(buildBody());
    return () => {
      finished = true;
      cancel();
    };
  }
}

/** @type {(response: http.IncomingMessage, done: (outcome: Response | Error) => void) => void} */
function readResponse(response, done) {
  let body = "";
  response.setEncoding("utf8");
  response.on("data", (chunk) => {
    body += chunk;
    if (body.length > MAX_RESPONSE_BYTES) response.destroy(new Error("the response is too large"));
  });
  response.on("error", (error) => done(new Error(error.message)));
  response.on("end", () => done({ status: response.statusCode || 0, body, hasRetryAfter: "retry-after" in response.headers }));
}

/** @type {(text: string) => URL} */
function parseURL(text) {
  if (/^https?:\/\/[^/]*@/i.test(text)) {
    throw new TypeError("an address must not contain a user name or password: pass the token option instead");
  }
  if (!/^(https?:\/\/[^/]|unix:(\/\/)?\/[^/])/i.test(text)) {
    throw new TypeError(`the address "${text}" is invalid: use http://HOST:PORT, https://HOST:PORT or unix:/PATH`);
  }
  return new URL(text);
}

module.exports = { Address };
