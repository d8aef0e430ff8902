// The cache that keeps an application from sending the same exposure for every page.
"use strict";

const CACHE_TIME = 600e3; // milliseconds
const CACHE_SIZE = 50e3;

/** @typedef {import("../index").Unit} Unit */

/** Remembers recent exposures. A new run or an erasure makes the cached exposure obsolete, because the unit is assigned again. */
class ExposureCache {
  constructor() {
    /** @type {Map<string, { run?: number, exposureEpoch?: number, expiry: number }>} The oldest entry is first. */
    this.entries = new Map();
  }

  /**
   * Remembers an exposure. Returns false if the exposure is a repeat.
   * @type {(unit: Unit, treatment: import("../index").Treatment) => boolean}
   */
  add(unit, { experiment, run, exposureEpoch }) {
    const key = formatKey(unit, experiment);
    const cached = this.entries.get(key);
    const now = performance.now();
    if (cached && cached.run === run && cached.exposureEpoch === exposureEpoch && now < cached.expiry) return false;
    this.entries.delete(key);
    this.entries.set(key, { run, exposureEpoch, expiry: now + CACHE_TIME });
    if (this.entries.size > CACHE_SIZE) this.entries.delete(this.entries.keys().next().value);
    return true;
  }

  /** @type {(unit: Unit, experiment: string) => void} */
  forget(unit, experiment) {
    this.entries.delete(formatKey(unit, experiment));
  }
}

/** @type {(unit: Unit, experiment: string) => string} */
const formatKey = (unit, experiment) => JSON.stringify([unit.type, unit.id, experiment]);

module.exports = { ExposureCache };
