// The results of a request for treatments.
"use strict";

const { copyJSON } = require("./json");

/** @typedef {import("../index").Treatment} Treatment */
/** @typedef {Record<string, import("../index").FlagValue>} Values */
/** @typedef {{ experiment: string, reason: string, treatment?: string, values?: Values, run?: number }} Decision */

/**
 * @param {{ treatments: Decision[], values?: Values }} response
 * @param {{ unit?: import("../index").Unit, error?: Error }} origin The unit of a successful request, or the error of a failed one.
 * @returns {import("../index").Treatments}
 */
function buildTreatments(response, origin) {
  const treatments = response.treatments.map((decision) => buildTreatment(decision, origin));
  const values = response.values || {};
  const reason = origin.error ? "error" : "unknown_experiment";
  return {
    values: copyJSON(values, Number),
    error: origin.error,
    value: createValueGetter(values),
    get: (experiment) => treatments.find((t) => t.experiment === experiment) || buildTreatment({ experiment, reason }, origin),
    [Symbol.iterator]: () => treatments.values(),
  };
}

/** @type {(decision: Decision, origin: object) => Treatment} */
function buildTreatment({ experiment, reason, treatment, values = {}, run }, origin) {
  const result = { experiment, key: treatment, reason, values: copyJSON(values, Number), run, ...origin, value: createValueGetter(values) };
  return Object.defineProperty(result, "value", { enumerable: false }); // so that structuredClone accepts the treatment
}

/** @type {(values: Values) => import("../index").ValueGetter} */
function createValueGetter(values) {
  return (/** @type {string} */ name, /** @type {any} */ fallback) => {
    const exists = Object.prototype.hasOwnProperty.call(values, name);
    const value = exists ? convertValue(values[name], fallback) : undefined;
    return value === undefined ? fallback : value;
  };
}

/**
 * Returns a copy of a value in the type of the fallback, or undefined if the types do not match.
 * @param {unknown} value
 * @param {unknown} fallback
 * @returns {any}
 */
function convertValue(value, fallback) {
  if (typeof fallback === "bigint") return typeof value === "bigint" || Number.isInteger(value) ? BigInt(Object(value)) : undefined;
  const copy = typeof value === "bigint" ? Number(value) : copyJSON(value);
  return fallback == null || (typeof copy === typeof fallback && Array.isArray(copy) === Array.isArray(fallback)) ? copy : undefined;
}

module.exports = { buildTreatments, convertValue };
