// The results of a request for treatments.
"use strict";

const { copyJSON, encodeJSON } = require("./json");

/** @typedef {import("../index").Treatment} Treatment */
/** @typedef {Record<string, import("../index").FlagValue>} Values */
/** @typedef {{ flag: string, source: string, value?: unknown }} FlagDecision */
/**
 * @typedef {{ experiment: string, reason: string, treatment?: string, values?: Values, run?: number, exposure_epoch?: number }} Decision
 */

/**
 * @param {{ treatments: Decision[], values?: Values, flags?: FlagDecision[], unavailable?: string[] }} response
 * @param {{ unit?: import("../index").Unit, error?: Error }} origin The unit if it is valid, and the error of a failed request.
 * @returns {import("../index").Treatments}
 */
function buildTreatments(response, origin) {
  const treatments = response.treatments.map((decision) => buildTreatment(decision, origin));
  // Older nodes and edges report an unavailable flag only by its source, and send the flag's default as the value.
  const unavailable = response.unavailable || (response.flags || []).filter((f) => f.source === "unavailable").map((f) => f.flag);
  const values = { ...response.values };
  for (const name of unavailable) delete values[name];
  const reason = origin.error ? "error" : "unknown_experiment";
  return {
    values: copyJSON(values, Number),
    unavailable,
    error: origin.error,
    value: createValueGetter(values),
    get: (experiment) => treatments.find((t) => t.experiment === experiment) || buildTreatment({ experiment, reason }, origin),
    embed: ({ token } = {}) => formatOptionsElement(origin.unit, token, response.treatments, values),
    [Symbol.iterator]: () => treatments.values(),
  };
}

/**
 * Returns the HTML element from which the browser SDK reads its options.
 * @type {(unit: import("../index").Unit | undefined, token: string | undefined, decisions: Decision[], values: Values) => string}
 */
function formatOptionsElement(unit, token, decisions, values) {
  const treatments = decisions
    .filter(({ treatment }) => treatment)
    .map(({ experiment, treatment, reason, run = 0, exposure_epoch = 0 }) => ({ experiment, treatment, reason, run, exposure_epoch }));
  // JSON has these characters only inside strings. Without them, no value can end the element or open a comment.
  // "$" is special if the application inserts the element with String.replace.
  const escape = (/** @type {string} */ character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const text = encodeJSON({ unit, token: token || "", treatments, values }).replace(/[<>&$\u2028\u2029]/g, escape);
  return `<script type="application/json" id="xpd">${text}</script>`;
}

/** @type {(decision: Decision, origin: object) => Treatment} */
function buildTreatment({ experiment, reason, treatment: key, values = {}, run, exposure_epoch: exposureEpoch }, origin) {
  const value = createValueGetter(values);
  const result = { experiment, key, reason, values: copyJSON(values, Number), run, exposureEpoch, ...origin, value };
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
