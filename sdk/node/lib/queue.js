// The bounded queues from which events, exposures and merges are sent in the background.
"use strict";

const { RejectedError, toError } = require("./errors");

const MAX_ENTRY_BYTES = 64e3;
const MAX_BATCH_BYTES = 500e3; // half of a node's limit
const CONFLICT = "conflict"; // xpd has received a merge and keeps its IDs separate, which is not a loss

/** @typedef {{ number: number, text: string, bytes: number, inFlight: boolean, onLoss?: () => void }} Entry */

/**
 * @typedef {object} QueueOptions
 * @property {string} kind "event", "exposure" or "merge"
 * @property {number} capacity
 * @property {number} batchSize
 * @property {number} maxRequests The limit on concurrent requests.
 * @property {(batch: string[]) => Promise<string[]>} send Resolves to the reason for which xpd rejected each entry, CONFLICT or "".
 * @property {import("./errors").ThrottledLog} log
 */

/** Keeps each entry until xpd has stored it or has rejected its content. */
class Queue {
  /** @param {QueueOptions} options */
  constructor(options) {
    this.options = options;
    /** @type {Set<Entry>} In the order of their numbers. */
    this.entries = new Set();
    this.nextNumber = 0;
    this.requests = 0;
    this.sent = 0;
    this.lost = 0;
    this.conflicts = 0;
    this.closed = false;
    this.lastError = "no response";
  }

  /**
   * @param {string} text
   * @param {() => void} [onLoss]
   * @returns {boolean}
   */
  add(text, onLoss) {
    const bytes = Buffer.byteLength(text);
    let cause;
    if (this.closed) {
      cause = "the client is closed";
    } else if (bytes > MAX_ENTRY_BYTES) {
      cause = `the size exceeds ${MAX_ENTRY_BYTES} bytes`;
    } else if (this.entries.size >= this.options.capacity) {
      cause = `the queue is full with ${this.options.capacity} entries: await flush regularly in a batch job, or raise queueSize`;
    } else {
      this.entries.add({ number: this.nextNumber++, text, bytes, inFlight: false, onLoss });
      return true;
    }
    if (onLoss) onLoss();
    this.recordLoss("refused", cause);
    return false;
  }

  /**
   * @param {string} topic
   * @param {string} cause
   */
  recordLoss(topic, cause, count = 1) {
    const { kind, log } = this.options;
    this.lost += count;
    log.warn(`${kind} ${topic}`, `lost ${count} ${kind}(s), ${this.lost} in total: ${cause}`, "error");
  }

  recordConflict() {
    this.conflicts++;
    this.options.log.warn(CONFLICT, `xpd kept the IDs of a queued merge separate, as on a shared device (${this.conflicts} in total)`);
  }

  /**
   * Returns a function that reports whether all entries that are queued now have left the queue.
   * @returns {() => boolean}
   */
  watchCurrentEntries() {
    const end = this.nextNumber;
    return () => {
      const oldest = this.entries.values().next();
      return oldest.done || oldest.value.number >= end;
    };
  }

  /**
   * Counts the remaining entries as lost.
   * @param {string} cause
   */
  discard(cause) {
    if (this.entries.size > 0) this.recordLoss("closed", cause, this.entries.size);
    this.entries.clear();
  }

  /**
   * Starts as many requests as the limit and the waiting entries allow.
   * @param {(succeeded: boolean) => void} onResponse
   */
  startRequests(onResponse) {
    while (this.requests < this.options.maxRequests) {
      const batch = this.takeBatch();
      if (batch.length === 0) return;
      this.deliver(batch).then(onResponse);
    }
  }

  /** @returns {Entry[]} */
  takeBatch() {
    const batch = [];
    let bytes = 0;
    for (const entry of this.entries) {
      if (entry.inFlight) continue;
      bytes += entry.bytes;
      if (batch.length === this.options.batchSize || bytes > MAX_BATCH_BYTES) break;
      entry.inFlight = true;
      batch.push(entry);
    }
    return batch;
  }

  /**
   * Sends a batch, and reports whether that succeeded. After a failure, the entries stay queued.
   * @param {Entry[]} batch
   * @returns {Promise<boolean>}
   */
  async deliver(batch) {
    const { kind, log } = this.options;
    this.requests++;
    try {
      await this.sendOrSplit(batch);
      return true;
    } catch (error) {
      this.lastError = toError(error).message;
      if (!this.closed) log.warn(`${kind} delivery`, `${this.entries.size} ${kind}(s) stay queued and will be retried: ${this.lastError}`);
      return false;
    } finally {
      this.requests--;
      for (const entry of batch) entry.inFlight = false;
    }
  }

  /**
   * Sends a batch. A batch that is refused because of its body is halved until the offending entry is isolated.
   * @param {Entry[]} batch
   * @returns {Promise<void>}
   */
  async sendOrSplit(batch) {
    let rejections;
    try {
      rejections = await this.options.send(batch.map((entry) => entry.text));
    } catch (error) {
      if (!(error instanceof RejectedError && [400, 413, 422].includes(error.status))) throw error;
      if (batch.length > 1) {
        await this.sendOrSplit(batch.slice(0, batch.length >> 1));
        return this.sendOrSplit(batch.slice(batch.length >> 1));
      }
      rejections = [error.message];
    }
    if (rejections.length !== batch.length) throw new Error(`the response has ${rejections.length} results for ${batch.length} entries`);
    for (const [i, entry] of batch.entries()) {
      if (!this.entries.delete(entry)) continue;
      if (!rejections[i]) {
        this.sent++;
      } else if (rejections[i] === CONFLICT) {
        this.recordConflict();
      } else {
        if (entry.onLoss) entry.onLoss();
        this.recordLoss("rejected", `xpd rejected the ${this.options.kind}: ${rejections[i]}`);
      }
    }
  }
}

module.exports = { CONFLICT, Queue };
