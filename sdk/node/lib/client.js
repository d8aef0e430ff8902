// The client that applications use. index.d.ts documents the methods.
"use strict";

const { readFileSync } = require("node:fs");
const { Address } = require("./address");
const { FLUSH_TIMEOUT } = require("./dispatcher");
const { buildEvent, convertAttribute, convertFields } = require("./encoding");
const { RejectedError, ThrottledLog, toError } = require("./errors");
const { Session } = require("./session");
const { SiteTerm } = require("./site-term");
const { buildTreatments, convertValue } = require("./treatments");
const { describe, parseUnit } = require("./units");

const ALIAS_TIMEOUT = 5e3;

/** @typedef {import("../index").Client} API */

/** @implements {API} */
class Client {
  /**
   * @param {string | readonly string[]} addresses
   * @param {import("../index").ClientOptions} options
   */
  constructor(addresses, { token, timeout = 1000, caFile, queueSize = 10e3, logger = console, ...unknown } = {}) {
    const urls = typeof addresses === "string" ? addresses.split(",") : addresses;
    if (!Array.isArray(urls) || urls.length === 0) throw new TypeError("at least one address is required, such as http://localhost:8301");
    for (const name of Object.keys(unknown)) {
      throw new TypeError(`the option "${name}" is unknown: use token, timeout, caFile, queueSize or logger`);
    }
    if (!(Number.isFinite(timeout) && timeout >= 1 && queueSize >= 1)) {
      throw new RangeError(`timeout (in milliseconds) and queueSize must be at least 1, but are ${describe(timeout)} and ${queueSize}`);
    }
    const ca = caFile ? readFileSync(caFile) : undefined;
    const siteTerm = new SiteTerm();
    const targets = urls.map((url) => new Address(url.trim(), ca, siteTerm));
    this._session = new Session(targets, { timeout, queueSize, log: new ThrottledLog(logger) });
    this.setToken(token);
  }

  /** @type {API["setToken"]} */
  setToken(token) {
    this._session.setToken((token || "").trim());
  }

  /**
   * @param {import("../index").UnitLike} unit
   * @param {string} key
   * @param {any} fallback
   * @param {import("../index").TreatmentOptions} [options]
   * @returns {Promise<any>}
   */
  async flag(unit, key, fallback, options) {
    if (key === "*") { // xpd would enroll the unit in the experiments of all flags.
      this._session.log.warn("*", 'flag() needs the key of one flag, so the fallback applies: use treatments() with { flags: ["*"] }');
      return fallback;
    }
    const treatments = await this.treatments(unit, undefined, { ...options, flags: [key] });
    if (treatments.unavailable.includes(key)) return fallback;
    const served = treatments.value(key);
    if (served !== undefined && convertValue(served, fallback) === undefined) { // The user does not see the treatment.
      this._session.log.warn(`type of ${key}`, `the flag "${key}" has another type than the fallback, so the fallback applies`);
      return fallback;
    }
    this.expose(treatments);
    return treatments.value(key, fallback);
  }

  /** @type {API["treatment"]} */
  async treatment(unit, experiment, options) {
    return (await this.treatments(unit, [experiment], options)).get(experiment);
  }

  /** @type {API["treatments"]} */
  async treatments(unit, experiments, options) {
    const { log } = this._session;
    let parsed;
    try {
      const { attributes, previews, flags, ...unknown } = options || {};
      for (const name of Object.keys(unknown)) log.warn("option", `the option "${name}" is ignored: pass targeting data in attributes`);
      parsed = parseUnit(unit);
      const request = {
        unit: parsed,
        experiments: typeof experiments === "string" ? [experiments] : experiments,
        attributes: attributes && convertFields("attribute", attributes, convertAttribute, log),
        previews,
        flags,
      };
      const asksForNone = request.experiments && request.experiments.length === 0 && !flags;
      const response = asksForNone ? { treatments: [] } : await this._session.fetchTreatments(request);
      const treatments = buildTreatments(response, { unit: parsed });
      warnAboutFallbacks(log, treatments, flags, response.flags);
      return treatments;
    } catch (thrown) {
      const error = toError(thrown);
      log.warn(error.name, `cannot get treatments, so the fallbacks apply: ${error.message}`);
      return buildTreatments({ treatments: [] }, { unit: parsed, error });
    }
  }

  /** @type {API["expose"]} */
  expose(...treatments) {
    const session = this._session;
    const shown = treatments.flatMap((item) => (Symbol.iterator in Object(item) ? Array.from(Object(item)) : [item]));
    const queued = shown.map((treatment) => {
      const { reason, unit } = Object(treatment);
      if (reason) return reason !== "assigned" || !unit || session.addExposure(unit, Object(treatment));
      session.exposures.recordLoss("invalid", `expose needs the awaited result of treatment, not ${describe(treatment)}`);
      return false;
    });
    return queued.every(Boolean);
  }

  /** @type {API["track"]} */
  track(unit, type, fields) {
    try {
      return this._session.addEvent(buildEvent(unit, type, fields == null ? {} : fields, this._session.log));
    } catch (error) {
      this._session.events.recordLoss("invalid", `the ${describe(type)} event is invalid: ${toError(error).message}`);
      return false;
    }
  }

  /** @type {API["alias"]} */
  async alias(anonymous, account, { timeout = ALIAS_TIMEOUT } = {}) {
    const body = JSON.stringify({ from: parseUnit(anonymous), to: parseUnit(account) });
    try {
      await this._session.post({ path: "/v1/aliases", buildBody: () => body, timeout, retry: true });
      return true;
    } catch (error) {
      if (error instanceof RejectedError && error.type === "/problems/not-joined") return false;
      throw error;
    }
  }

  /** @type {API["queueAlias"]} */
  queueAlias(anonymous, account) {
    try {
      const [from, to] = [parseUnit(anonymous), parseUnit(account)];
      if (from.type !== to.type) throw new TypeError(`both IDs must have the same unit type, but have "${from.type}" and "${to.type}"`);
      return this._session.addMerge(from, to);
    } catch (error) {
      this._session.merges.recordLoss("invalid", `the merge is invalid: ${toError(error).message}`);
      return false;
    }
  }

  /** @type {API["flush"]} */
  flush({ timeout = FLUSH_TIMEOUT } = {}) {
    return this._session.flush(timeout);
  }

  /** @type {API["close"]} */
  close({ timeout = FLUSH_TIMEOUT } = {}) {
    return this._session.close(timeout);
  }

  /** @type {API["stats"]} */
  stats() {
    const { queues, merges } = this._session;
    const stats = { queued: 0, sent: 0, lost: 0, conflicts: merges.conflicts };
    for (const { entries, sent, lost } of queues) {
      stats.queued += entries.size;
      stats.sent += sent;
      stats.lost += lost;
    }
    return Object.defineProperty(stats, "conflicts", { enumerable: false }); // Callers compare and iterate over the three counts.
  }
}

/**
 * @param {ThrottledLog} log
 * @param {import("../index").Treatments} treatments
 * @param {readonly string[]} requested The keys of the requested flags.
 * @param {import("./treatments").FlagDecision[]} flags
 */
function warnAboutFallbacks(log, treatments, requested = [], flags = []) {
  const names = [...treatments.unavailable];
  for (const { flag, source, value } of flags) {
    if (value !== undefined || !requested.includes(flag) || names.includes(flag)) continue;
    log.warn(`flag ${flag}`, `the flag "${flag}" has no value (${source}), so the fallback applies`);
  }
  for (const { experiment, reason } of treatments) {
    if (reason === "unknown_experiment") log.warn("unknown", `the experiment "${experiment}" does not exist, so the fallbacks apply`);
    if (reason === "unavailable") names.push(experiment);
  }
  if (names.length > 0) log.warn("unavailable", `xpd cannot evaluate ${names.join(", ")} during an outage, so the fallbacks apply`);
}

module.exports = { Client };
