// Converts the application's values to JSON. Events are encoded when they are queued, so one bad value cannot fail a batch.
"use strict";

const { randomUUID } = require("node:crypto");
const { isDate, isSet } = require("node:util").types;
const { toError } = require("./errors");
const { checkKey, describe, formatID, parseUnit } = require("./units");

/** @typedef {import("./errors").ThrottledLog} ThrottledLog */
/** @typedef {string | number | boolean | bigint} Scalar */

const MAX_PROPERTY_BYTES = 256;
const ROUNDING_ERROR = 1e-4; // 19.99 * 100 is 1998.9999999999998, which means 1999
const EVENT_FIELDS = ["value", "properties", "itemsTotal", "discounts", "currency", "orderId", "occurredAt", "eventId"];
// The names of the HTTP API, which the browser SDK uses, and those of the Python SDK.
const OTHER_NAMES = new Map(Object.entries({
  items_total: "itemsTotal", order_id: "orderId", occurred_at: "occurredAt", event_id: "eventId", id: "eventId",
}));

/**
 * Returns an event in the form of the HTTP API, or throws if the event is invalid.
 * @param {import("../index").UnitLike} unit
 * @param {string} type
 * @param {import("../index").EventFields} given
 * @param {ThrottledLog} log
 * @returns {import("../testing").RecordedEvent}
 */
function buildEvent(unit, type, given, log) {
  const fields = normalizeFields(given);
  const event = {
    id: convertOptional("eventId", fields.eventId, checkUUID) || generateEventID(),
    unit: parseUnit(unit),
    type: checkKey("the event type", type),
    occurred_at: convertOptional("occurredAt", fields.occurredAt, formatTime) || new Date().toISOString(),
    value: convertOptional("value", fields.value, convertNumber),
    properties: fields.properties ? convertFields("property", fields.properties, convertProperty, log) : undefined,
    items_total: convertOptional("itemsTotal", fields.itemsTotal, convertAmount),
    discounts: convertOptional("discounts", fields.discounts, convertAmount),
    currency: convertOptional("currency", fields.currency, (_, currency) => String(currency).toUpperCase()),
    order_id: convertOptional("orderId", fields.orderId, formatID),
  };
  if (type !== "purchase") {
    if ([event.items_total, event.discounts, event.currency, event.order_id].some((field) => field !== undefined)) {
      throw new TypeError('only an event of type "purchase" can have itemsTotal, discounts, currency or orderId');
    }
  } else if (event.items_total === undefined || !/^[A-Z]{3}$/.test(event.currency || "")) {
    throw new TypeError('a purchase needs itemsTotal, and a currency code such as "EUR"');
  }
  return event;
}

/**
 * Returns the fields of an event under the names in EVENT_FIELDS, or throws if a name is unknown.
 * @param {Record<string, any>} given
 * @returns {import("../index").EventFields}
 */
function normalizeFields(given) {
  if (typeof given !== "object") throw new TypeError(`the event's fields must be an object such as { value: 1 }, not ${describe(given)}`);
  const fields = Object.fromEntries(EVENT_FIELDS.map((name) => [name, given[name]]));
  for (const [name, value] of Object.entries(given)) {
    if (EVENT_FIELDS.includes(name)) continue;
    const field = OTHER_NAMES.get(name);
    if (!field) throw new TypeError(`the field "${name}" is unknown: use one of ${EVENT_FIELDS.join(", ")}`);
    if (value == null) continue;
    if (fields[field] != null) throw new TypeError(`"${name}" and "${field}" are the same field: pass only one of them`);
    fields[field] = value;
  }
  return fields;
}

/**
 * Converts attributes or properties. An invalid field is dropped with a warning, so that the rest of the request still counts.
 * @template T
 * @param {string} kind
 * @param {Record<string, unknown>} fields
 * @param {(value: unknown) => T} convert
 * @param {ThrottledLog} log
 * @returns {Record<string, T>}
 */
function convertFields(kind, fields, convert, log) {
  /** @type {[string, T][]} */
  const converted = [];
  for (const [name, value] of Object.entries(fields)) {
    try {
      if (value != null) converted.push([name, convert(value)]);
    } catch (error) {
      log.warn(kind, `the ${kind} "${name}" is ignored: ${toError(error).message}`);
    }
  }
  return Object.fromEntries(converted);
}

/** @type {<T>(name: string, value: unknown, convert: (name: string, value: unknown) => T) => T | undefined} */
const convertOptional = (name, value, convert) => (value == null ? undefined : convert(name, value));

/**
 * Returns a time-ordered UUID (version 7), which xpd stores more cheaply than a random UUID.
 * @returns {string}
 */
function generateEventID() {
  const time = Date.now().toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}

let lastStamp = 0; // in microseconds

/**
 * Returns the current time with six decimal places. Each result is later than the previous result.
 * @returns {string}
 */
function createStamp() {
  lastStamp = Math.max(Date.now() * 1000, lastStamp + 1);
  return new Date(Math.floor(lastStamp / 1000)).toISOString().replace("Z", `${String(lastStamp % 1000).padStart(3, "0")}Z`);
}

/** @type {(name: string, value: unknown) => string} */
function checkUUID(name, value) {
  if (typeof value === "string" && /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(value)) return value;
  throw new TypeError(`${name} is ${describe(value)}, but must be a UUID: pass an order number as orderId instead`);
}

/** @type {(name: string, value: unknown) => string} */
function formatTime(name, value) {
  if (isDate(value) && !Number.isNaN(value.getTime())) return value.toISOString();
  throw new TypeError(`${name} must be a valid Date`);
}

/** @type {(name: string, value: unknown) => number} */
function convertNumber(name, value) {
  const number = isDecimal(value) ? Number(value.toFixed()) : value;
  if ((typeof number === "number" || typeof number === "bigint") && Number.isFinite(Number(number))) return Number(number);
  throw new TypeError(`${name} must be a finite number, not ${describe(value)}`);
}

/** @type {(name: string, value: unknown) => number} */
function convertAmount(name, value) {
  const number = convertNumber(name, value);
  if (Math.abs(number - Math.round(number)) <= ROUNDING_ERROR) return Math.round(number);
  throw new TypeError(`${name} is ${number}, but must be a whole number of minor units: pass 1999 for 19.99 EUR`);
}

/**
 * Recognizes the numbers of decimal.js, big.js, bignumber.js and Prisma.
 * @param {any} value
 * @returns {value is import("../index").Decimal}
 */
function isDecimal(value) {
  return typeof Object(value).toFixed === "function" && typeof value.toJSON === "function";
}

/** @type {(value: bigint) => Scalar} */
function convertInteger(value) {
  return BigInt.asIntN(64, value) === value ? value : String(value); // xpd would round a longer number.
}

/** @type {(value: any) => Scalar} */
function convertScalar(value) {
  if (isDate(value)) return formatTime("the value", value);
  if (typeof value === "bigint") return convertInteger(value);
  if (isDecimal(value)) {
    return /^-?\d+$/.test(value.toFixed()) ? convertInteger(BigInt(value.toFixed())) : convertNumber("the value", value);
  }
  const plain = typeof Object(value).toJSON === "function" ? value.toJSON() : value;
  if (typeof plain === "string" || typeof plain === "boolean") return plain;
  if (typeof plain === "number") return convertNumber("the value", plain);
  throw new TypeError(`the value must be a string, a number or a boolean, not ${describe(value)}`);
}

/** @type {(value: unknown) => Scalar | Scalar[]} */
function convertAttribute(value) {
  return Array.isArray(value) || isSet(value) ? Array.from(Object(value), convertScalar) : convertScalar(value);
}

/** @type {(value: unknown) => Scalar} */
function convertProperty(value) {
  const scalar = convertScalar(value);
  if (typeof scalar !== "string" || Buffer.byteLength(scalar) <= MAX_PROPERTY_BYTES) return scalar;
  throw new TypeError(`the value is longer than ${MAX_PROPERTY_BYTES} bytes`);
}

module.exports = { buildEvent, convertAttribute, convertFields, createStamp };
