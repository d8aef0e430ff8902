// A test double for applications that use Client. testing.d.ts documents the API.
"use strict";

const { Client } = require("./lib/client");
const { RejectedError, UnavailableError } = require("./lib/errors");
const { encodeJSON, parseJSON } = require("./lib/json");
const { Session } = require("./lib/session");
const { parseUnit } = require("./lib/units");

/** @typedef {import("./testing").FakeClient} API */
/** @typedef {import("./index").Unit} Unit */
/** @typedef {import("./lib/treatments").Decision} Decision */

/** @implements {API} */
class FakeClient extends Client {
  /** @param {{ logger?: import("./index").Logger }} options */
  constructor({ logger } = {}) {
    super("http://localhost", { logger });
    this.down = false;
    /** @type {API["events"]} */
    this.events = [];
    /** @type {API["exposures"]} */
    this.exposures = [];
    /** @type {API["aliases"]} */
    this.aliases = [];
    /** @type {{ unit?: Unit, decision: Decision }[]} The latest assignment is first. */
    this._assignments = [];
    /** @type {{ unit?: Unit, key: string, value: import("./index").FlagValue }[]} */
    this._flags = [];
    /** @type {Session} */
    this._session = new FakeSession(this, this._session.log);
  }

  /** @type {API["setFlag"]} */
  setFlag(key, value, options) {
    const { unit } = options || {};
    this._flags.push({ unit: unit === undefined ? undefined : parseUnit(unit), key, value });
  }

  /** @type {API["assign"]} */
  assign(experiment, treatment, values = {}, options) {
    const { unit } = options || {};
    const decision = { experiment, reason: "assigned", treatment, values: { ...values }, run: 1 };
    this._assignments.unshift({ unit: unit === undefined ? undefined : parseUnit(unit), decision });
  }
}

class FakeSession extends Session {
  /**
   * @param {FakeClient} fake
   * @param {import("./lib/errors").ThrottledLog} log
   */
  constructor(fake, log) {
    super([], { timeout: 1, queueSize: 1, log });
    this.fake = fake;
  }

  /** @type {Session["fetchTreatments"]} */
  async fetchTreatments({ unit, experiments, flags }) {
    this.checkAvailable();
    const everything = !experiments && !flags;
    const named = flags || [];
    const configured = [undefined, unit].flatMap((candidate) => this.fake._flags.filter((flag) => isSameUnit(flag.unit, candidate)));
    const requested = configured.filter(({ key }) => everything || named.includes("*") || named.includes(key));
    const values = Object.fromEntries(requested.map(({ key, value }) => [key, value]));
    const implied = this.fake._assignments
      .filter(({ decision }) => everything || Object.keys(decision.values || {}).some((name) => name in values || named.includes(name)))
      .map(({ decision }) => decision.experiment);
    const keys = [...new Set([...(experiments || []), ...implied.sort()])];
    const treatments = keys.map((key) => this.decide(unit, key));
    return { treatments, values: Object.assign(values, ...treatments.map((decision) => decision.values)) };
  }

  /**
   * Merges two IDs. The other requests do not reach this method.
   * @type {Session["post"]}
   */
  async post(request) {
    this.checkAvailable();
    const alias = JSON.parse(request.buildBody());
    if (!this.mergeIDs(alias.from, alias.to)) {
      throw new RejectedError("the anonymous ID belongs to another account", 409, "/problems/not-joined");
    }
    return alias;
  }

  /** @type {Session["addMerge"]} */
  addMerge(from, to) {
    if (this.mergeIDs(from, to)) this.merges.sent++;
    else this.merges.recordConflict();
    return true;
  }

  /** @type {(from: Unit, to: Unit) => boolean} */
  mergeIDs(from, to) {
    const earlier = this.fake.aliases.find((alias) => isSameUnit(alias.from, from));
    if (!earlier) this.fake.aliases.push({ from, to });
    return !earlier || isSameUnit(earlier.to, to);
  }

  /** @type {Session["addEvent"]} */
  addEvent(event) {
    if (!this.fake.events.some(({ id }) => id === event.id)) this.fake.events.push(parseJSON(encodeJSON(event)));
    this.events.sent++;
    return true;
  }

  /** @type {Session["addExposure"]} */
  addExposure(unit, { experiment }) {
    if (!this.fake.exposures.some((e) => e.experiment === experiment && isSameUnit(e.unit, unit))) {
      this.fake.exposures.push({ unit, experiment });
      this.exposures.sent++;
    }
    return true;
  }

  /**
   * @param {Unit} unit
   * @param {string} experiment
   * @returns {Decision}
   */
  decide(unit, experiment) {
    const { aliases, _assignments } = this.fake;
    const account = (aliases.find(({ from }) => isSameUnit(from, unit)) || { to: unit }).to;
    const merged = aliases.filter(({ to }) => isSameUnit(to, account)).map(({ from }) => from);
    const assignments = _assignments.filter(({ decision }) => decision.experiment === experiment);
    for (const candidate of [...merged, account, undefined]) {
      const match = assignments.find((assignment) => isSameUnit(assignment.unit, candidate));
      if (match) return match.decision;
    }
    return { experiment, reason: assignments.length > 0 ? "traffic" : "unknown_experiment" };
  }

  checkAvailable() {
    if (this.fake.down) throw new UnavailableError("no xpd address is available (FakeClient.down is set)");
  }
}

/** @type {(a?: Unit, b?: Unit) => boolean} */
function isSameUnit(a, b) {
  return a && b ? a.type === b.type && a.id === b.id : a === b;
}

module.exports = { FakeClient };
