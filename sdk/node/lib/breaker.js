// The circuit breaker, which keeps an outage from making every caller wait for the timeout.
"use strict";

const { UnavailableError } = require("./errors");

// All times are in milliseconds.
const BREAKER_INTERVAL = 1e3; // between trial requests while the circuit breaker is open
const FAILURE_TIME = 60e3; // after which a failure is forgotten
const FAILED_FLAGS_SIZE = 10e3;

/**
 * Opens when a request for treatments fails, and then lets only trial requests through.
 *
 * A node serves most flags without its database. A request for only flags therefore bypasses the breaker, unless the previous request
 * for the same flags failed. The success of such a request says nothing about the database, so it does not close the breaker.
 */
class Breaker {
  constructor() {
    this.lastResponse = 0;
    this.nextTrial = 0; // zero while the circuit breaker is closed
    /** @type {Map<string, number>} By the flags of a request. */
    this.failedUntil = new Map();
  }

  /**
   * Returns the result of send, or rejects with an UnavailableError.
   * @param {string} flags Identifies a request for only flags, and is otherwise empty.
   * @param {number} timeout
   * @param {(retry: boolean) => Promise<any>} send
   * @returns {Promise<any>}
   */
  async call(flags, timeout, send) {
    const began = performance.now();
    const isOpen = this.nextTrial > 0 && began < this.nextTrial + FAILURE_TIME;
    const isGuarded = !flags || began < (this.failedUntil.get(flags) || 0);
    if (isGuarded && began < this.nextTrial) {
      throw new UnavailableError("no xpd address was available for the previous request (the circuit breaker is open)");
    }
    if (isGuarded && isOpen) this.nextTrial = began + timeout + BREAKER_INTERVAL;
    let isAvailable = true;
    try {
      return await send(!isOpen);
    } catch (error) {
      isAvailable = !(error instanceof UnavailableError);
      throw error;
    } finally {
      if (isAvailable) this.recordResponse(flags, isGuarded);
      else this.recordFailure(flags, began, isGuarded);
    }
  }

  /** @type {(flags: string, isGuarded: boolean) => void} */
  recordResponse(flags, isGuarded) {
    this.failedUntil.delete(flags);
    if (isGuarded) [this.lastResponse, this.nextTrial] = [performance.now(), 0];
  }

  /** @type {(flags: string, began: number, isGuarded: boolean) => void} */
  recordFailure(flags, began, isGuarded) {
    const now = performance.now();
    if (this.failedUntil.size >= FAILED_FLAGS_SIZE) this.failedUntil.clear();
    this.failedUntil.set(flags, now + FAILURE_TIME);
    if (this.lastResponse <= began && (isGuarded || this.nextTrial === 0)) this.nextTrial = now + BREAKER_INTERVAL;
  }
}

module.exports = { Breaker };
