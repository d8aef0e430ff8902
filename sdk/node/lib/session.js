// A client's connections, queues and circuit breaker.
"use strict";

const { Breaker } = require("./breaker");
const { Dispatcher } = require("./dispatcher");
const { createStamp } = require("./encoding");
const { RejectedError, UnavailableError } = require("./errors");
const { ExposureCache } = require("./exposure-cache");
const { encodeJSON } = require("./json");
const { CONFLICT, Queue } = require("./queue");
const { Call } = require("./transport");

const BACKGROUND_TIMEOUT = 20e3; // milliseconds; longer than a node waits for a new primary

/** @typedef {import("../index").Unit} Unit */
/** @typedef {{ result: string, field?: string, reason?: string }} EventResult */

/** @type {WeakMap<Session, string>} The tokens are kept here, so that printing a client does not reveal its token. */
const tokens = new WeakMap();

/** @type {(response: { treatments?: { reason: string }[] }) => boolean} */
const isFromOfflineEdge = ({ treatments = [] }) => treatments.some(({ reason }) => reason === "lease_ended");

class Session {
  /**
   * @param {import("./address").Address[]} addresses
   * @param {{ timeout: number, queueSize: number, log: import("./errors").ThrottledLog }} options
   */
  constructor(addresses, { timeout, queueSize: capacity, log }) {
    this.addresses = addresses;
    this.timeout = timeout;
    this.log = log;
    // Events have one request at a time, because older nodes order a purchase and its correction by their arrival.
    this.events = new Queue({ kind: "event", capacity, batchSize: 400, maxRequests: 1, log, send: (b) => this.sendEvents(b) });
    this.exposures = new Queue({ kind: "exposure", capacity, batchSize: 1, maxRequests: 32, log, send: (b) => this.sendExposure(b[0]) });
    // Merges have one request at a time, because a shared device belongs to its first user.
    this.merges = new Queue({ kind: "merge", capacity, batchSize: 1, maxRequests: 1, log, send: (b) => this.sendMerge(b[0]) });
    this.queues = [this.events, this.exposures, this.merges];
    this.dispatcher = new Dispatcher([this.events, this.exposures]);
    // During an outage, an older edge refuses merges but accepts events. The merges must therefore not pause the other queues.
    this.mergeDispatcher = new Dispatcher([this.merges]);
    /** @type {Set<Call>} */
    this.calls = new Set();
    this.exposed = new ExposureCache();
    this.breaker = new Breaker();
  }

  /** @param {string} token */
  setToken(token) {
    if (!/^[!-~]*$/.test(token)) throw new TypeError("the token contains an invalid character, such as a space or a line break");
    const unprotected = this.addresses.find((address) => !address.protectsToken);
    if (token && unprotected) {
      throw new TypeError(`refusing to send a token unencrypted to ${unprotected.url}: use https, a loopback address or a Unix socket`);
    }
    tokens.set(this, token);
  }

  /**
   * Sends a request. If an offline edge could not enroll the unit, the other addresses are briefly tried too.
   * @param {import("./transport").Request} request
   * @returns {Promise<any>}
   */
  async post(request, addresses = this.addresses) {
    const [response, responder] = await new Promise((resolve, reject) => {
      const call = new Call(addresses, tokens.get(this) || "", request, (error, result) => {
        this.calls.delete(call);
        if (error) reject(error);
        else resolve([result, call.responder]);
      });
      this.calls.add(call);
      call.startAttempt();
    });
    for (const warning of response.warnings || []) this.log.warn(request.path, `${request.path} returned a warning: ${warning}`);
    const others = isFromOfflineEdge(response) ? addresses.filter((a) => a !== responder && a.avoidUntil <= performance.now()) : [];
    if (others.length === 0) return response;
    const other = await this.post({ ...request, timeout: request.timeout / 4, retry: false }, others).catch(() => response);
    return isFromOfflineEdge(other) ? response : other;
  }

  /**
   * Requests treatments through the circuit breaker.
   * @param {{ unit: Unit, experiments?: readonly string[], flags?: readonly string[] }} request
   * @returns {Promise<any>}
   */
  async fetchTreatments(request) {
    const body = encodeJSON(request);
    const { timeout } = this;
    const flags = (request.experiments || []).length === 0 ? String(request.flags || "") : "";
    return this.breaker.call(flags, timeout, (retry) => this.post({ path: "/v1/treatments", buildBody: () => body, timeout, retry }));
  }

  /**
   * Queues an event with its creation stamp, which tells xpd the order of events that pass through different queues.
   * @param {import("../testing").RecordedEvent} event
   * @returns {boolean}
   */
  addEvent(event) {
    const added = this.events.add(encodeJSON({ ...event, created_at: createStamp() }));
    if (added) this.dispatcher.wake();
    return added;
  }

  /**
   * Queues an exposure, unless the same exposure was queued recently.
   * @param {Unit} unit
   * @param {import("../index").Treatment} treatment
   * @returns {boolean}
   */
  addExposure(unit, treatment) {
    if (!this.exposed.add(unit, treatment)) return true;
    const { experiment } = treatment;
    const exposure = { unit, experiments: [experiment], exposed_at: new Date(), runs: { [experiment]: treatment.run } };
    const added = this.exposures.add(JSON.stringify(exposure), () => this.exposed.forget(unit, experiment));
    if (added) this.dispatcher.wake();
    return added;
  }

  /** @type {(from: Unit, to: Unit) => boolean} */
  addMerge(from, to) {
    const added = this.merges.add(JSON.stringify({ from, to, merged_at: createStamp() }));
    if (added) this.mergeDispatcher.wake();
    return added;
  }

  /**
   * @param {number} timeout
   * @returns {Promise<boolean>}
   */
  async flush(timeout) {
    return (await Promise.all([this.dispatcher.flush(timeout), this.mergeDispatcher.flush(timeout)])).every(Boolean);
  }

  /**
   * @param {number} timeout
   * @returns {Promise<boolean>}
   */
  async close(timeout) {
    const flushed = await this.flush(timeout);
    for (const queue of this.queues) queue.closed = true;
    this.dispatcher.discard();
    this.mergeDispatcher.discard();
    if (this.queues.some((queue) => queue.lost > 0)) {
      const merges = this.merges.lost > 0 ? `, and ${this.merges.lost} merge(s)` : "";
      this.log.warn("total", `this client lost ${this.events.lost} event(s) and ${this.exposures.lost} exposure(s)${merges}`, "error");
    }
    for (const call of this.calls) call.finish(new UnavailableError("the client is closed"));
    for (const address of this.addresses) address.agent.destroy();
    return flushed;
  }

  /**
   * @param {string[]} batch
   * @returns {Promise<string[]>}
   */
  async sendEvents(batch) {
    /** @type {(events: string[]) => Promise<EventResult[]>} */
    const postEvents = async (events) => (await this.postWithSentAt("/v1/events", `{"events":[${events.join(",")}]}`)).results;
    const results = await postEvents(batch);
    // Older nodes and edges reject the stamp, which is the last member. Behind a load balancer, the next request may reach a newer node.
    const refused = [...results.keys()].filter((i) => results[i].field === `events[${i}].created_at`);
    if (refused.length > 0) {
      const repeated = await postEvents(refused.map((i) => batch[i].replace(/,"created_at":"[^"]*"}$/, "}")));
      repeated.forEach((result, n) => (results[refused[n]] = result));
    }
    return results.map(({ result, field, reason }) => (result === "rejected" ? `${field}: ${reason}` : ""));
  }

  /**
   * @param {string} exposure
   * @returns {Promise<string[]>}
   */
  async sendExposure(exposure) {
    const response = await this.postWithSentAt("/v1/exposures", exposure).catch((error) => {
      if (error.type !== "/problems/unknown-field") throw error; // Older nodes and edges reject the runs.
      return this.postWithSentAt("/v1/exposures", JSON.stringify({ ...JSON.parse(exposure), runs: undefined }));
    });
    const [{ experiment, result, pending }] = response.exposures;
    // xpd keeps a pending exposure until the assignment arrives, which may never happen.
    if (pending) this.exposed.forget(JSON.parse(exposure).unit, experiment);
    return [!pending && ["not_assigned", "unknown_experiment"].includes(result) ? `${experiment}: ${result}` : ""];
  }

  /**
   * @param {string} merge
   * @returns {Promise<string[]>}
   */
  async sendMerge(merge) {
    const request = { timeout: BACKGROUND_TIMEOUT, retry: false, background: true, respondAsync: true };
    const post = (/** @type {string} */ body) => this.post({ ...request, path: "/v1/aliases", buildBody: () => body });
    try {
      await post(merge).catch((error) => {
        if (error.type !== "/problems/unknown-field") throw error; // Older nodes and edges reject the time.
        return post(JSON.stringify({ ...JSON.parse(merge), merged_at: undefined }));
      });
      return [""];
    } catch (error) {
      if (error instanceof RejectedError && error.status === 409) return [CONFLICT];
      throw error;
    }
  }

  /**
   * Adds the current time to a JSON object and sends it. xpd uses sent_at to correct the timestamps of a host with a wrong clock.
   * @param {"/v1/events" | "/v1/exposures"} path
   * @param {string} body
   * @returns {Promise<any>}
   */
  async postWithSentAt(path, body) {
    const buildBody = () => `${body.slice(0, -1)},"sent_at":"${new Date().toISOString()}"}`;
    const request = { path, buildBody, timeout: BACKGROUND_TIMEOUT, retry: false, background: true };
    const began = performance.now();
    try {
      return await this.post({ ...request, delay: "unknown" });
    } catch (error) {
      if (!(error instanceof RejectedError && error.type === "/problems/delayed")) throw error;
    }
    // Only the sender can tell whether the request was slow or the clock is behind.
    return this.post({ ...request, delay: (performance.now() - began).toFixed() });
  }
}

module.exports = { Session };
