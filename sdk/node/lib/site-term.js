// The fencing token that keeps a client from returning to a site that a promotion has replaced.
"use strict";

const HEADER = "xpd-site-term";

/** The newest term that any address has reported. An active site with an older term refuses the requests that repeat this term. */
class SiteTerm {
  constructor() {
    this.pair = "";
    this.number = 0;
  }

  /**
   * Records the term of a response. A term of another pair of sites replaces the known term.
   * @param {import("node:http").IncomingHttpHeaders} headers
   */
  observe(headers) {
    const [, pair, digits] = /^(\w+)\/(\d{1,15})$/.exec(String(headers[HEADER])) || [];
    if (pair && (pair !== this.pair || Number(digits) > this.number)) [this.pair, this.number] = [pair, Number(digits)];
  }

  /** @returns {Record<string, string>} */
  toHeaders() {
    return this.pair ? { [HEADER]: `${this.pair}/${this.number}` } : {};
  }
}

module.exports = { SiteTerm };
