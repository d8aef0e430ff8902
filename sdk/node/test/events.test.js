// The encoding and the delivery of events and exposures.
"use strict";

const assert = require("node:assert/strict");
const { LONG_TIMEOUT, problem, test } = require("./server");

test("IDs, amounts, times and properties are converted", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  const ids = [0, BigInt(2) ** BigInt(70), "Zoë/東京🙂"];
  for (const id of ids) client.track({ type: "device", id }, "visit");
  const eventId = "7d444840-9dc0-11d1-b245-5ffdce74fad2";
  /** @type {any} */
  const properties = { nan: NaN, gift: false, day: new Date(0), item: ids[1], absent: null, long: "é".repeat(129) };
  properties.cycle = properties;
  client.track("ann", "purchase", {
    itemsTotal: 19.99 * 100, discounts: BigInt(0), currency: "EUR", orderId: 17, occurredAt: new Date(1e12), eventId, properties,
  });
  properties.gift = true; // Later changes do not reach the queued event.
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(server.events.slice(0, 3).map(({ unit }) => unit.id), ["0", "1180591620717411303424", "Zoë/東京🙂"]);
  assert.match(server.events[0].id, /^.{8}-.{4}-7...-[89ab]...-.{12}$/);
  assert.deepEqual(server.events[3], {
    created_at: server.events[3].created_at,
    id: eventId, unit: { type: "user", id: "ann" }, type: "purchase", occurred_at: "2001-09-09T01:46:40.000Z", items_total: 1999,
    discounts: 0, currency: "EUR", order_id: "17", properties: { gift: false, day: "1970-01-01T00:00:00.000Z", item: String(ids[1]) },
  });
  f.assertLoggedOnce('the property "nan" is ignored');
});

test("an event accepts the field names of the browser SDK", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  const [id, time] = ["0b6f1c52-8f0e-4c55-9d53-0c6f4a1d7e11", new Date(1e12)];
  client.track("ann", "purchase", { itemsTotal: 1999, currency: "EUR", orderId: 17, occurredAt: time, eventId: id });
  client.track("ann", "purchase", { items_total: 1999, currency: "EUR", order_id: 17, occurred_at: time, id });
  assert.ok(await client.flush(LONG_TIMEOUT));
  const [first, second] = server.events.map((event) => ({ ...event, created_at: "" }));
  assert.deepEqual(second, first);
});

test("an invalid event is counted and logged", async (f) => {
  const server = await f.serve();
  /** @type {[string, any, string][]} */
  const cases = [
    ["Add to cart", {}, "1 to 64 characters"],
    ["purchase", { itemsTotal: 19.99, currency: "EUR" }, "pass 1999 for 19.99"],
    ["purchase", { itemTotal: 1999, currency: "EUR" }, '"itemTotal" is unknown'],
    ["purchase", { items_total: 1999, itemsTotal: 999, currency: "EUR" }, "are the same field"],
    ["purchase", { value: 19.99 }, "needs itemsTotal"],
    ["visit", 19.99, "must be an object"],
    ["visit", { currency: "EUR" }, "only an event of type"],
    ["visit", { value: NaN }, "finite number"],
    ["visit", { eventId: "A-17" }, "must be a UUID"],
    ["visit", { occurredAt: new Date("yesterday") }, "valid Date"],
    ["visit", { properties: { ...Array(400).fill("x".repeat(200)) } }, "size exceeds"],
  ];
  for (const [type, fields, message] of cases) {
    const client = f.connect([server]);
    assert.equal(client.track("ann", type, fields), false);
    assert.deepEqual(client.stats(), { queued: 0, sent: 0, lost: 1 });
    f.assertLoggedOnce(message);
  }
});

test("stamps increase within a millisecond", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  const began = Date.now();
  for (let i = 0; i < 500; i++) client.track("ann", "visit", { occurredAt: new Date(1e12) });
  assert.ok(await client.flush(LONG_TIMEOUT));
  const stamps = server.events.map((event) => String(event.created_at));
  assert.deepEqual(stamps, [...new Set(stamps)].sort());
  assert.ok(stamps.every((stamp) => /\.\d{6}Z$/.test(stamp) && Date.parse(stamp) >= began && Date.parse(stamp) <= Date.now() + 1));
});

test("an older node gets events without stamps", async (f) => {
  const server = await f.serve((_, /** @type {{ events: any[] }} */ { events }) => {
    const fields = events.map((event) => (event.value === 2 ? "type" : event.created_at && "created_at"));
    const results = fields.map((field, i) => ({ result: "rejected", field: `events[${i}].${field}` }));
    return fields.every(Boolean) ? [200, { results }] : undefined;
  });
  const client = f.connect([server]);
  const properties = { a: 1, created_at: "x" };
  for (let value = 0; value < 5; value++) client.track("ann", "visit", { value, properties });
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(server.events.map((event) => [event.value, event.properties]), [0, 1, 3, 4].map((value) => [value, properties]));
  assert.deepEqual(client.stats(), { queued: 0, sent: 4, lost: 1 });
});

test("an exposure is sent again after an erasure", async (f) => {
  const decision = { experiment: "button", treatment: "green", reason: "assigned", run: 1 };
  const client = f.connect([await f.serve((path) => (path === "/v1/treatments" ? [200, { treatments: [decision] }] : undefined))]);
  for (const [change, want] of [[{}, 1], [{}, 1], [{ exposure_epoch: 7 }, 2], [{}, 2], [{ run: 2 }, 3]]) {
    Object.assign(decision, change);
    client.expose(await client.treatment("ann", "button"));
    assert.ok(await client.flush(LONG_TIMEOUT));
    assert.equal(client.stats().sent, want);
  }
});

test("a pending exposure is no loss and is not cached", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  const treatment = await client.treatment("ann", "button");
  server.script = () => [200, { exposures: [{ experiment: "button", result: "not_assigned", pending: true }] }];
  for (let i = 0; i < 2; i++) {
    client.expose(treatment);
    assert.ok(await client.flush(LONG_TIMEOUT));
  }
  assert.deepEqual([client.stats(), f.logged], [{ queued: 0, sent: 2, lost: 0 }, []]);
});

test("retries keep the event and renew sent_at, even if the logger throws", async (f) => {
  /** @type {import("./server").Reply[]} */
  const failures = ["", problem(500, "internal"), problem(403, "forbidden"), [400, { from: "a proxy" }]];
  const server = await f.serve(() => failures.pop());
  const client = f.connect([server], { logger: { warn: assert.fail, error: assert.fail } });
  client.track("ann", "visit");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(server.requests.map(({ body }) => body.events), Array(5).fill(server.events));
  assert.ok(server.requests[4].body.sent_at > server.requests[0].body.sent_at);
  assert.deepEqual(client.stats(), { queued: 0, sent: 1, lost: 0 });
});

test("a delayed request is repeated with its duration", async (f) => {
  const failures = [problem(409, "delayed")];
  const server = await f.serve(() => failures.pop());
  const client = f.connect([server]);
  client.track("ann", "visit");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.match(server.requests.map(({ delay }) => delay).join(" "), /^unknown \d+$/);
  assert.deepEqual([server.events.length, f.logged], [1, []]);
});

test("a new token sends the queued events", async (f) => {
  const server = await f.serve();
  server.script = () => (server.requests.slice(-1)[0].authorization === "Bearer new" ? undefined : problem(401, "unauthorized"));
  const client = f.connect([server], { token: "old" });
  client.track("ann", "visit");
  assert.equal(await client.flush({ timeout: 100 }), false);
  client.setToken("new");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.equal(server.events.length, 1);
});

test("a refused batch loses only the offending event", async (f) => {
  const server = await f.serve((_, body) => (JSON.stringify(body).includes('"value":7,') ? [413, {}] : undefined));
  const client = f.connect([server]);
  const values = [...Array(1000).keys()];
  for (const value of values) client.track("ann", "visit", { value });
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(server.events.map(({ value }) => value), values.filter((value) => value !== 7));
  assert.deepEqual(client.stats(), { queued: 0, sent: 999, lost: 1 });
  assert.equal(server.requests[0].body.events.length, 400);
});

test("a full queue and close count losses without flooding the log", async (f) => {
  const client = f.connect([await f.serve(f.hang)], { queueSize: 3 });
  assert.deepEqual(Array.from({ length: 50 }, () => client.track("ann", "visit")), [...Array(3).fill(true), ...Array(47).fill(false)]);
  f.assertLoggedOnce("the queue is full");
  assert.deepEqual(await Promise.all([client.flush({ timeout: Infinity }), client.close({ timeout: 50 })]), [false, false]);
  f.assertLoggedOnce("this client lost 50 event(s)");
  assert.equal(client.track("ann", "visit"), false);
  assert.deepEqual(client.stats(), { queued: 0, sent: 0, lost: 51 });
});

test("flush ignores later events", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  server.script = () => void client.track("bob", "visit");
  client.track("ann", "visit");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.equal(server.events[0].unit.id, "ann");
});

test("an exposure is sent once, unless it was lost", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  const treatment = await client.treatment("ann", "button");
  server.script = () => [200, { exposures: [{ experiment: "button", result: "not_assigned" }] }];
  for (let i = 0; i < 3; i++) {
    client.expose(treatment);
    assert.ok(await client.flush(LONG_TIMEOUT));
    server.script = () => {};
  }
  assert.deepEqual(client.stats(), { queued: 0, sent: 1, lost: 1 });
  assert.ok(server.requests[2].body.sent_at);
  f.assertLoggedOnce("button: not_assigned");
  assert.equal(client.expose(/** @type {any} */ (Promise.resolve(treatment))), false);
  f.assertLoggedOnce("needs the awaited result");
});

test("an older node gets exposures without runs", async (f) => {
  const server = await f.serve((_, body) => (body.runs ? problem(400, "unknown-field") : undefined));
  const client = f.connect([server]);
  client.expose(await client.treatment("ann", "button"));
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual([server.requests.slice(1).map(({ body }) => body.runs), f.logged], [[{ button: 1 }, undefined], []]);
});
