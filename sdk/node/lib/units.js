// Units, their validation, and signed user tokens.
"use strict";

const { createHmac } = require("node:crypto");

const MAX_ID_BYTES = 256;
const HOUR = 3600e3;

// The texts that programming languages print for a missing value. xpd rejects them, because many users would share one ID.
const PLACEHOLDER_IDS = new Set([
  "", "undefined", "null", "NULL", "(null)", "None", "nil", "<nil>", "<no value>", "NaN", "[object Object]", "[object Promise]",
]);

/**
 * Returns the unit with its ID as a string, or throws a TypeError.
 * @param {import("../index").UnitLike} unit
 * @returns {import("../index").Unit}
 */
function parseUnit(unit) {
  const { type, id } = typeof unit === "object" && unit !== null ? unit : { type: "user", id: unit };
  const text = formatID("the unit ID", id);
  if (PLACEHOLDER_IDS.has(text.trim())) {
    throw new TypeError(`the unit ID "${text}" is a placeholder for a missing ID: give each visitor a unique ID`);
  }
  if (/[\p{Cc}\p{Cs}\ufffd]/u.test(text) || Buffer.byteLength(text) > MAX_ID_BYTES) {
    throw new TypeError(`the unit ID must be valid Unicode of at most ${MAX_ID_BYTES} bytes, without control characters`);
  }
  return { type: checkKey("the unit type", type), id: text };
}

/**
 * Returns an ID as a string. A number above 2^53 is refused, because rounding has already merged it with its neighbors.
 * @param {string} name
 * @param {unknown} id
 * @returns {string}
 */
function formatID(name, id) {
  if (typeof id === "string" || typeof id === "bigint" || Number.isSafeInteger(id)) return String(id);
  throw new TypeError(`${name} must be a string, a safe integer or a bigint, not ${describe(id)}`);
}

/**
 * @param {string} name
 * @param {unknown} key
 * @returns {string}
 */
function checkKey(name, key) {
  if (typeof key === "string" && /^[a-z0-9_-]{1,64}$/.test(key)) return key;
  throw new TypeError(`${name} must have 1 to 64 characters from a-z, 0-9, _ and -, but is ${describe(key)}`);
}

/**
 * Describes a value for an error message, without the contents of an object.
 * @param {unknown} value
 * @returns {string}
 */
function describe(value) {
  if (typeof value === "string") return JSON.stringify(value);
  return Object(value) === value ? "an object" : String(value);
}

/** @type {typeof import("../index").signUserToken} */
function signUserToken(signingKey, unit, { expiresIn = 12 * HOUR, otherUnits = [] } = {}) {
  const key = String(signingKey).trim();
  if (!key.includes(":")) { // This may be the server's own token, which must not reach a browser.
    throw new TypeError("the signing key is invalid: use the output of xpd token signing-key");
  }
  if (!(typeof expiresIn === "number" && expiresIn > 0 && expiresIn <= 31 * 24 * HOUR)) {
    throw new RangeError(`expiresIn is ${describe(expiresIn)}, but must be a positive number of milliseconds, at most 31 days`);
  }
  const units = [unit, ...otherUnits].map(parseUnit).map(({ type, id }) => `${type}:${Buffer.from(id).toString("hex")}`);
  const text = [key.split(":")[0], Math.floor((Date.now() + expiresIn) / 1000), ...units].join(":");
  return `${text}:${createHmac("sha256", key).update(text).digest("hex")}`;
}

module.exports = { checkKey, describe, formatID, parseUnit, signUserToken };
