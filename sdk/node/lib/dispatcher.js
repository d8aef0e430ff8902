// Decides when the queues send, and flushes them when the process is about to exit.
"use strict";

const { MAX_BACKOFF, MAX_TIMER, MIN_BACKOFF, addJitter } = require("./transport");

const FLUSH_TIMEOUT = 5e3;

/** @type {Set<Dispatcher>} The dispatchers that have entries. The exit listeners are installed only while there is one. */
const busy = new Set();

/** Sends without delay. Entries that arrive during a request form the next batch. */
class Dispatcher {
  /** @param {import("./queue").Queue[]} queues */
  constructor(queues) {
    this.queues = queues;
    this.scheduled = false;
    this.paused = false;
    this.backoff = MIN_BACKOFF;
    /** @type {Set<() => void>} A check for each flush that is waiting. */
    this.flushes = new Set();
  }

  /** Makes the queues send their new entries. */
  wake() {
    setBusy(this, true);
    if (this.scheduled) return;
    this.scheduled = true;
    Promise.resolve().then(() => { // A promise works even if a test has replaced the timers.
      this.scheduled = false;
      this.send();
    });
  }

  send() {
    if (this.paused) return;
    for (const queue of this.queues) queue.startRequests((succeeded) => this.handleResponse(succeeded));
  }

  /**
   * After a failure, all queues pause together. Node.js emits beforeExit only at a moment when no socket is connecting.
   * @param {boolean} succeeded
   */
  handleResponse(succeeded) {
    this.reportProgress();
    if (succeeded && !this.paused) {
      this.backoff = MIN_BACKOFF;
      return this.send();
    }
    this.paused = true;
    if (this.queues.some((queue) => queue.requests > 0 || queue.closed)) return;
    this.backoff = Math.min(2 * this.backoff, MAX_BACKOFF);
    setTimeout(() => {
      this.paused = false;
      this.send();
    }, addJitter(this.backoff)).unref();
  }

  reportProgress() {
    for (const check of this.flushes) check();
    setBusy(this, this.queues.some((queue) => queue.entries.size > 0));
  }

  /**
   * @param {number} timeout
   * @returns {Promise<boolean>} Whether the entries that are queued now were completed in time.
   */
  flush(timeout) {
    const watches = this.queues.map((queue) => queue.watchCurrentEntries());
    const isFlushed = () => watches.every((isDone) => isDone());
    if (isFlushed()) return Promise.resolve(true);
    return new Promise((resolve) => {
      /** @param {boolean} flushed */
      const finish = (flushed) => {
        clearTimeout(timer);
        this.flushes.delete(check);
        resolve(flushed);
      };
      const check = () => void (isFlushed() && finish(!this.queues.some((queue) => queue.closed)));
      const timer = setTimeout(finish, Math.min(timeout, MAX_TIMER), false); // keeps the process alive
      this.flushes.add(check);
    });
  }

  /**
   * Counts the remaining entries as lost.
   * @param {string} [cause]
   */
  discard(cause) {
    for (const queue of this.queues) queue.discard(cause || `xpd had not confirmed them at shutdown: ${queue.lastError}`);
    this.reportProgress();
  }
}

/** @type {(dispatcher: Dispatcher, isBusy: boolean) => void} */
function setBusy(dispatcher, isBusy) {
  if (isBusy && busy.size === 0) process.on("beforeExit", flushBeforeExit).on("exit", reportLossAtExit);
  if (isBusy) busy.add(dispatcher);
  else if (busy.delete(dispatcher) && busy.size === 0) process.off("beforeExit", flushBeforeExit).off("exit", reportLossAtExit);
}

function flushBeforeExit() {
  for (const dispatcher of busy) dispatcher.flush(FLUSH_TIMEOUT).then((flushed) => flushed || dispatcher.discard());
}

function reportLossAtExit() {
  for (const dispatcher of busy) dispatcher.discard("the process exited before they were sent: await close before process.exit");
}

module.exports = { Dispatcher, FLUSH_TIMEOUT };
