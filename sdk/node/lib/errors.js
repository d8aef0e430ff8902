// The SDK's errors, and the log to which it reports errors that it does not throw.
"use strict";

const LOG_INTERVAL = 10e3; // between two messages on the same topic

class UnavailableError extends Error {}
UnavailableError.prototype.name = "UnavailableError";

class RejectedError extends Error {
  /**
   * @param {string} message
   * @param {number} status
   * @param {string} type
   */
  constructor(message, status, type) {
    super(message);
    this.status = status;
    this.type = type;
  }
}
RejectedError.prototype.name = "RejectedError";

/** Logs each topic at most once per LOG_INTERVAL, so that an outage does not flood the application's log. */
class ThrottledLog {
  /** @param {import("../index").Logger} logger */
  constructor(logger) {
    this.logger = logger;
    /** @type {Map<string, number>} */
    this.quietUntil = new Map();
  }

  /**
   * @param {string} topic
   * @param {string} message
   * @param {"warn" | "error"} level
   */
  warn(topic, message, level = "warn") {
    const now = performance.now();
    if (now < (this.quietUntil.get(topic) || 0)) return;
    this.quietUntil.set(topic, now + LOG_INTERVAL);
    try {
      this.logger[level](`xpd: ${message}`);
    } catch (_) {
      // A failing logger must not stop the delivery or crash the process with an unhandled rejection.
    }
  }
}

/**
 * @param {unknown} thrown
 * @returns {Error}
 */
function toError(thrown) {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

module.exports = { RejectedError, ThrottledLog, UnavailableError, toError };
