// Failover between addresses, with hedged requests and retries.
"use strict";

const { RejectedError, UnavailableError } = require("./errors");
const { parseJSON } = require("./json");

// All times are in milliseconds.
const HEDGE_DELAY = 100; // before a request also goes to a second address
const LATER_HEDGE_DELAY = 1e3; // before a third address, and before the second address for a background request
const AVOID_TIME = 10e3; // for which a failed or slow address is tried last
const MIN_BACKOFF = 20;
const MAX_BACKOFF = 1e3; // also the wait after a response with Retry-After
const MIN_TICK = 5;
const TICKS_PER_TIMEOUT = 20;
const REPEATS = 2; // how often the only address gets a failed request again without a backoff
const MAX_TIMER = 2 ** 31 - 1; // setTimeout reads a longer delay as 1 ms

const RESULT_FIELDS = { "/v1/treatments": "treatments", "/v1/exposures": "exposures", "/v1/events": "results", "/v1/aliases": "to" };

/** @typedef {import("./address").Address} Address */

/**
 * @typedef {object} Request
 * @property {keyof RESULT_FIELDS} path
 * @property {() => string} buildBody Called for each attempt, so that sent_at is current.
 * @property {number} timeout
 * @property {boolean} retry If false, the request fails as soon as every address has failed.
 * @property {string} [delay] The header Xpd-Delay.
 * @property {boolean} [respondAsync] Lets an edge spool the request. Any 2xx status is then a success.
 * @property {boolean} [background] A background request is hedged later, and does not keep the process alive.
 */

/**
 * One request, sent to the addresses in order until an address completes or rejects it.
 *
 * A hung node looks like a node that is waiting for a new primary. A slow attempt is therefore not cancelled: the request also goes to
 * the next address, and the first response wins.
 *
 * A single address may belong to a load balancer, where a new connection can reach another edge. That address therefore gets a failed
 * request again at once, whatever Retry-After says.
 */
class Call {
  /**
   * @param {Address[]} addresses
   * @param {string} token
   * @param {Request} request
   * @param {(error: Error | null, result?: any) => void} done
   */
  constructor(addresses, token, request, done) {
    this.addresses = addresses;
    this.headers = {
      ...(token && { Authorization: `Bearer ${token}` }),
      ...(request.delay && { "Xpd-Delay": request.delay }),
      ...(request.respondAsync && { Prefer: "respond-async" }),
    };
    this.request = request;
    this.done = done;
    this.hedgeDelay = Math.min(request.background ? LATER_HEDGE_DELAY : HEDGE_DELAY, request.timeout / 3);
    this.backoff = MIN_BACKOFF;
    this.repeats = addresses.length === 1 && !request.background ? REPEATS : 0; // The queues retry background requests.
    /** @type {Address[]} The addresses that this round has not tried yet. */
    this.untried = [];
    /** @type {Map<Address, { started: number, cancel: () => void }>} */
    this.attempts = new Map();
    /** @type {Map<Address, string>} */
    this.failures = new Map();
    /** @type {NodeJS.Timeout | undefined} */
    this.nextStart = undefined;
    this.finished = false;
    /** @type {Address | undefined} The address that completed the request. */
    this.responder = undefined;
    /** @type {NodeJS.Timeout | undefined} */
    this.ticker = undefined;
    this.countDown(request.timeout);
  }

  /**
   * Gives up after the remaining time. A stall of the process must not look like an outage of xpd, so the time passes in short ticks,
   * and a very late tick counts as only two.
   * @param {number} remaining
   */
  countDown(remaining) {
    if (remaining <= 0) return this.giveUp();
    const began = performance.now();
    const tick = Math.min(Math.max(this.request.timeout / TICKS_PER_TIMEOUT, MIN_TICK), remaining, MAX_TIMER);
    this.ticker = setTimeout(() => this.countDown(remaining - Math.min(Math.max(performance.now() - began, tick), 2 * tick)), tick);
    if (this.request.background) this.ticker.unref();
  }

  startAttempt() {
    const now = performance.now();
    if (this.untried.length === 0) {
      this.untried = this.addresses.filter((address) => !this.attempts.has(address));
      this.untried.sort((a, b) => Math.max(a.avoidUntil, now) - Math.max(b.avoidUntil, now));
    }
    const address = this.untried.shift();
    if (!address) return;
    this.scheduleAttempt(this.attempts.size > 0 ? LATER_HEDGE_DELAY : this.hedgeDelay);
    const cancel = address.post(this.request.path, this.headers, this.request.buildBody, (outcome) => {
      this.attempts.delete(address);
      if (outcome instanceof Error) this.recordFailure(address, outcome.message);
      else this.interpret(address, outcome);
    });
    this.attempts.set(address, { started: now, cancel });
  }

  /** @param {number} delay */
  scheduleAttempt(delay) {
    clearTimeout(this.nextStart);
    this.nextStart = setTimeout(() => this.startAttempt(), delay).unref();
  }

  /**
   * Finishes with a result or a final refusal, or records a failure that another address may not have.
   * @param {Address} address
   * @param {import("./address").Response} response
   */
  interpret(address, { status, body, hasRetryAfter }) {
    const parsed = parseObject(body);
    if (isSuccess(this.request, status, parsed)) {
      address.avoidUntil = 0;
      this.responder = address;
      return this.finish(null, parsed);
    }
    const type = typeof parsed.type === "string" && parsed.type.startsWith("/problems/") ? parsed.type : "";
    const details = type ? [parsed.title, parsed.field, parsed.detail] : [JSON.stringify(body.slice(0, 100))];
    const message = [`HTTP ${status}`, ...details].filter(Boolean).join(": ");
    if ([401, 403].includes(status)) address.avoidUntil = performance.now() + AVOID_TIME; // This node may lack a new token.
    if (status === 413 || (type && status >= 400 && status < 500 && ![408, 429].includes(status))) {
      return this.finish(new RejectedError(message, status, type));
    }
    if (status < 500) this.repeats = 0;
    if (hasRetryAfter && this.repeats === 0) this.backoff = MAX_BACKOFF;
    this.recordFailure(address, message);
  }

  /**
   * @param {Address} address
   * @param {string} cause
   */
  recordFailure(address, cause) {
    this.failures.set(address, cause);
    address.avoidUntil = performance.now() + AVOID_TIME;
    if (this.repeats > 0) {
      this.repeats--;
      this.untried.push(address);
      address.closeIdle();
    }
    if (this.untried.length > 0) return this.startAttempt();
    if (!this.request.retry && this.attempts.size === 0) return this.giveUp();
    this.scheduleAttempt(addJitter(this.backoff));
    this.backoff = Math.min(2 * this.backoff, MAX_BACKOFF);
  }

  giveUp() {
    for (const address of this.attempts.keys()) this.failures.set(address, `no response in ${this.request.timeout} ms`);
    const causes = [...this.failures].map(([address, cause]) => `${address.url}: ${cause}`);
    this.finish(new UnavailableError(`no xpd address is available (${causes.join("; ")})`));
  }

  /**
   * @param {Error | null} error
   * @param {unknown} [result]
   */
  finish(error, result) {
    if (this.finished) return;
    this.finished = true;
    clearTimeout(this.ticker);
    clearTimeout(this.nextStart);
    const now = performance.now();
    for (const [address, { started, cancel }] of this.attempts) {
      cancel();
      if (now - started >= this.hedgeDelay) address.avoidUntil = now + AVOID_TIME;
    }
    this.done(error, result);
  }
}

/** @type {(request: Request, status: number, body: Record<string, unknown>) => boolean} */
function isSuccess({ path, respondAsync }, status, body) {
  return respondAsync ? status >= 200 && status < 300 : status === 200 && Boolean(body[RESULT_FIELDS[path]]);
}

/** @type {(delay: number) => number} */
const addJitter = (delay) => delay * (0.875 + Math.random() / 4);

/** @type {(text: string) => Record<string, unknown>} */
function parseObject(text) {
  try {
    return Object(parseJSON(text));
  } catch (_) {
    return {};
  }
}

module.exports = { Call, MAX_BACKOFF, MAX_TIMER, MIN_BACKOFF, addJitter };
