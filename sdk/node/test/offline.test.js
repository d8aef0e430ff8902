// The parts that need no server: signed user tokens and the test double.
"use strict";

const assert = require("node:assert/strict");
const { UnavailableError, signUserToken } = require("../index");
const { FakeClient } = require("../testing");
const { test } = require("./server");

test("a signed user token matches the documented format", async (f) => {
  const { now } = Date;
  f.cleanups.push(() => (Date.now = now));
  Date.now = () => 1800000000e3;
  const token = signUserToken("shop:key\n", "Zoë", { otherUnits: [{ type: "company", id: 12 }], expiresIn: 3600e3 });
  assert.equal(token, "shop:1800003600:user:5a6fc3ab:company:3132:6a3c39bfded8524fccbe267c0e8f2827a3889f2325a005e953d8f927391472e8");
});

test("signUserToken refuses invalid arguments", async () => {
  assert.throws(() => signUserToken("server-token", "ann"), /signing key/);
  assert.throws(() => signUserToken("shop:key", "undefined"), /placeholder/);
  assert.throws(() => signUserToken("shop:key", "ann", { expiresIn: Date.now() }), /31 days/);
});

test("the fake assigns and records", async ({ logger }) => {
  const fake = new FakeClient({ logger });
  fake.assign("button", "green", { color: "green" });
  fake.assign("button", "red", { color: "red" }, { unit: 12 });
  assert.equal((await fake.treatments("ann")).value("color", "blue"), "green");
  assert.equal((await fake.treatments("12")).value("color", "blue"), "red");
  const treatments = await fake.treatments("ann", ["button", "typo"]);
  assert.equal(treatments.get("typo").reason, "unknown_experiment");
  assert.ok(fake.expose(treatments, treatments.get("button")));
  assert.deepEqual(fake.exposures, [{ unit: { type: "user", id: "ann" }, experiment: "button" }]);
  assert.equal(fake.track("ann", "purchase", { itemsTotal: 1999, currency: "EUR" }), true);
  assert.equal(fake.track("ann", "purchase", { itemsTotal: 19.99, currency: "EUR" }), false);
  assert.deepEqual(fake.events.map((event) => event.items_total), [1999]);
  assert.deepEqual(fake.stats(), { queued: 0, sent: 2, lost: 1 });
});

test("the fake merges identities", async ({ logger }) => {
  const fake = new FakeClient({ logger });
  fake.assign("button", "red", {}, { unit: "anon" });
  assert.deepEqual(await Promise.all(["ann", "ann", "bob"].map((account) => fake.alias("anon", account))), [true, true, false]);
  assert.deepEqual([(await fake.treatment("ann", "button")).key, (await fake.treatment("bob", "button")).key], ["red", undefined]);
});

test("the fake simulates an outage", async ({ logger }) => {
  const fake = new FakeClient({ logger });
  fake.assign("button", "green", { color: "green" });
  fake.down = true;
  assert.equal((await fake.treatment("ann", "button")).value("color", "blue"), "blue");
  await assert.rejects(fake.alias("anon", "ann"), UnavailableError);
  fake.down = false;
  assert.equal((await fake.treatment("ann", "button")).key, "green");
});

test("a value that falls back records no exposure", async (f) => {
  const fake = new FakeClient({ logger: f.logger });
  fake.assign("menu", "long", { items: ["a", "b"] });
  assert.deepEqual(await fake.flag("ann", "items", { a: 1 }), { a: 1 });
  f.assertLoggedOnce("another type");
  assert.deepEqual(await fake.flag("bob", "items", ["c"]), ["a", "b"]);
  assert.deepEqual(fake.exposures.map(({ unit }) => unit.id), ["bob"]);
});

test("a flag exposes only its experiments", async () => {
  const fake = new FakeClient();
  fake.setFlag("color", "red", { unit: "bob" });
  fake.setFlag("color", "gray");
  fake.assign("button", "green", { color: "green" }, { unit: "eva" });
  fake.assign("other", "on");
  assert.deepEqual(await Promise.all(["ann", "bob", "eva"].map((user) => fake.flag(user, "color", ""))), ["gray", "red", "green"]);
  assert.equal(await fake.flag("ann", "color", false), false);
  assert.deepEqual(fake.exposures, [{ unit: { type: "user", id: "eva" }, experiment: "button" }]);
});

/** @type {(element: string) => unknown} */
function readOptions(element) {
  const [, text] = /^<script type="application\/json" id="xpd">([^<>&$]*)<\/script>$/.exec(element) || assert.fail(element);
  return JSON.parse(text);
}

test("embedded text stays text", async () => {
  const fake = new FakeClient();
  const text = "</script><!--<script>&amp;$`\u2028\\";
  fake.assign("button", "green", { label: text, ids: [BigInt(7)] });
  fake.assign("secret", "on", {}, { unit: "bob" });
  assert.deepEqual(readOptions((await fake.treatments(text)).embed({ token: "signed" })), {
    unit: { type: "user", id: text }, token: "signed", values: { label: text, ids: [7] },
    treatments: [{ experiment: "button", treatment: "green", reason: "assigned", run: 1, exposure_epoch: 0 }],
  });
});

test("a failed request embeds the unit", async ({ logger }) => {
  const fake = new FakeClient({ logger });
  fake.down = true;
  const want = { unit: { type: "user", id: "12" }, token: "", treatments: [], values: {} };
  assert.deepEqual(readOptions((await fake.treatments(12)).embed()), want);
});
