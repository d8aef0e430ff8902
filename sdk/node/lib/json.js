// JSON with exact integers. JSON.stringify refuses a bigint, and JSON.parse rounds integers beyond 2^53.
"use strict";

const { randomUUID } = require("node:crypto");

// An integer passes through the built-in functions as a string with this prefix, which no other string has.
const MARK = randomUUID();
const MARKED_INTEGER = new RegExp(`"${MARK}(-?\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @type {(value: unknown) => string} */
function encodeJSON(value) {
  return JSON.stringify(value, (_, item) => (typeof item === "bigint" ? `${MARK}${item}` : item)).replace(MARKED_INTEGER, "$1");
}

/**
 * Parses JSON. An integer that is not a safe integer becomes a bigint.
 * @param {string} text
 * @returns {any}
 */
function parseJSON(text) {
  const rounded = JSON.parse(text);
  if (!/\d{16}/.test(text)) return rounded;
  const isUnsafe = (/** @type {string} */ token) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
  const marked = text.replace(STRING_OR_NUMBER, (token) => (isUnsafe(token) ? `"${MARK}${token}"` : token));
  return JSON.parse(marked, (_, item) => (typeof item === "string" && item.startsWith(MARK) ? BigInt(item.slice(MARK.length)) : item));
}

/**
 * Returns a deep copy of parsed JSON, and applies `convertBigInt` to each bigint.
 * @param {unknown} value
 * @param {(integer: bigint) => unknown} convertBigInt
 * @returns {any}
 */
function copyJSON(value, convertBigInt = BigInt) {
  if (typeof value === "bigint") return convertBigInt(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => copyJSON(item, convertBigInt));
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, copyJSON(item, convertBigInt)]));
}

module.exports = { copyJSON, encodeJSON, parseJSON };
