// Treatments, failover, timeouts and connections.
"use strict";

const assert = require("node:assert/strict");
const { mkdtempSync, rmSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { setTimeout: sleep } = require("node:timers/promises");
const { inspect } = require("node:util");
const { Client, RejectedError, UnavailableError } = require("../index");
const { LONG_TIMEOUT, problem, test } = require("./server");

test("a value has the type of the fallback", async (f) => {
  const { key, value } = await f.connect([await f.serve()]).treatment("ann", "button");
  assert.equal(key, "green");
  assert.deepEqual([value("button", "blue"), value("button", 1), value("button"), value("missing", "blue")], ["green", 1, "green", "blue"]);
  assert.deepEqual([value("columns", 3), value("columns", false), value("new", false), value("toString")], [4, false, true, undefined]);
});

test("a JSON value is an exact copy", async (f) => {
  const body = '{"treatments": [], "values": {"menu": {"ids": [9007199254740993, "\\"9007199254740993", 2]}, "id": 9007199254740993}}';
  const server = await f.serve(() => `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  const { value, values } = await f.connect([server]).treatments("ann");
  const id = BigInt("9007199254740993");
  value("menu", { ids: [0] }).ids.pop();
  assert.deepEqual(value("menu", {}), { ids: [id, '"9007199254740993', 2] });
  assert.deepEqual([value("menu", []), value("id", BigInt(0)), value("id", 0)], [[], id, 2 ** 53]);
  assert.equal(JSON.parse(JSON.stringify(values)).id, 2 ** 53); // Applications embed the values in pages.
});

test("attributes can be sets, decimals and objects with toJSON", async (f) => {
  const server = await f.serve();
  const price = { toFixed: () => "19.99", toJSON: () => "19.99" };
  const attributes = { tags: new Set(["new", BigInt(3)]), price, zip: { toJSON: () => "12345" }, long: BigInt(2) ** BigInt(63) };
  await f.connect([server]).treatment("ann", "button", { attributes });
  assert.deepEqual(server.requests[0].body.attributes, { tags: ["new", 3], price: 19.99, zip: "12345", long: "9223372036854775808" });
});

test("an empty list of experiments enrolls in none", async (f) => {
  const server = await f.serve();
  assert.deepEqual([...(await f.connect([server]).treatments("ann", []))], []);
  assert.deepEqual(server.requests, []);
});

test("an invalid ID gets the fallbacks without a request", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  /** @type {any[]} */
  const invalid = [undefined, null, "", "undefined", true, 1.5, 2 ** 53, "a\nb", "\ud800", "é".repeat(129), {}, { type: "User", id: 1 }];
  for (const unit of invalid) {
    const treatment = await client.treatment(unit, "button");
    assert.deepEqual([treatment.value("button", "blue"), treatment.reason], ["blue", "error"]);
    assert.ok(treatment.error instanceof TypeError);
    assert.ok(client.expose(treatment));
  }
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(server.requests, []);
  f.assertLoggedOnce("the unit ID must be a string, a safe integer or a bigint, not undefined");
});

test("the next address responds after a failure", async (f) => {
  const refusing = await f.serve();
  refusing.http.close();
  /** @type {import("./server").Reply[]} */
  const replies = [
    problem(503, "unavailable"), problem(429, "too-many-requests"), [404, {}], [302, {}], [200, { status: "not xpd" }], "",
    "nonsense\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n{",
  ];
  for (const reply of replies) {
    const client = f.connect([refusing, await f.serve(() => reply), await f.serve()]);
    assert.equal((await client.treatment("ann", "button")).key, "green", String(reply));
  }
});

test("a failed address is tried last", async (f) => {
  /** @type {string[]} */
  const order = [];
  const broken = await f.serve((_, body) => (order.push(`broken ${body.unit.id}`), problem(503, "unavailable")));
  const client = f.connect([broken, await f.serve((_, body) => void order.push(`healthy ${body.unit.id}`))]);
  await client.treatment("ann", "button");
  await client.treatment("bob", "button");
  assert.deepEqual(order.slice(0, 3), ["broken ann", "healthy ann", "healthy bob"]);
});

test("a hung address is hedged", async (f) => {
  assert.equal((await f.connect([await f.serve(f.hang), await f.serve()]).treatment("ann", "button")).key, "green");
});

test("a slow attempt can still win", async (f) => {
  const slow = await f.serve(f.hang);
  const failing = await f.serve(() => (f.release(), problem(503, "unavailable")));
  assert.equal((await f.connect([slow, failing]).treatment("ann", "button")).key, "green");
  assert.equal(slow.requests.length, 1);
});

test("the only address gets a failed request again on a new connection", async (f) => {
  for (const failure of ["HTTP/1.1 503 X\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n", problem(503, "unavailable")]) {
    const server = await f.serve();
    server.script = () => (server.connections === 1 ? failure : undefined);
    assert.equal((await f.connect([server], { timeout: 850 }).treatment("ann", "button")).key, "green");
  }
});

test("the repeats at the only address are limited", async (f) => {
  for (const [status, want] of [[503, 3], [429, 1]]) {
    const server = await f.serve(() => problem(status, "busy"));
    const request = { path: "/v1/treatments", buildBody: () => "{}", ...LONG_TIMEOUT, retry: false };
    await assert.rejects(Object(f.connect([server]))._session.post(request), UnavailableError);
    assert.equal(server.requests.length, want);
  }
});

test("a rejection is not retried", async (f) => {
  const server = await f.serve(() => problem(401, "unauthorized"));
  const { error } = await f.connect([server]).treatment("ann", "button");
  assert.ok(error instanceof RejectedError);
  assert.deepEqual([error.status, error.type, server.requests.length], [401, "/problems/unauthorized", 1]);
});

test("a timeout gives the fallbacks and opens the circuit breaker until xpd recovers", async (f) => {
  const server = await f.serve(f.hang);
  const client = f.connect([server], { timeout: 200 });
  const [first, second] = [await client.treatment("ann", "button"), await client.treatment("bob", "button")];
  assert.equal(first.value("button", "blue"), "blue");
  assert.equal(String(first.error), `UnavailableError: no xpd address is available (${server.url}: no response in 200 ms)`);
  assert.match(String(second.error), /circuit breaker/);
  f.assertLoggedOnce("the fallbacks apply");
  f.release();
  for (const deadline = Date.now() + LONG_TIMEOUT.timeout; (await client.treatment("ann", "button")).error; await sleep(20)) {
    assert.ok(Date.now() < deadline);
  }
});

/** @type {(milliseconds: number) => unknown} */
const blockEventLoop = (milliseconds) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);

test("a stall of the event loop is not a timeout", async (f) => {
  const client = f.connect([await f.serve()], { timeout: 1000 });
  const stalled = client.flag("ann", "new", false);
  blockEventLoop(1100);
  assert.deepEqual([await stalled, await client.flag("bob", "new", false), f.logged], [true, true, []]);
});

test("an outage opens the circuit breaker of a process that stalls all the time", async (f) => {
  const client = f.connect([await f.serve(f.hang)], { timeout: 50 });
  const stalls = setInterval(blockEventLoop, 1, 60);
  f.cleanups.push(() => clearInterval(stalls));
  assert.match(String((await client.treatment("ann", "button")).error), /no response/);
  assert.match(String((await client.treatment("bob", "button")).error), /circuit breaker/);
});

test("a flag that needs no database passes the open circuit breaker", async (f) => {
  const fromMemory = { treatments: [], values: { killed: false } };
  const server = await f.serve((_, { flags }) => (String(flags) === "killed" ? [200, fromMemory] : problem(503, "unavailable")));
  const client = f.connect([server], { timeout: 200 });
  assert.equal(await client.flag("ann", "tested", true), true);
  const session = Object(client)._session;
  assert.ok(session.breaker.nextTrial > 0);
  session.breaker.nextTrial = Infinity; // No trial request is due, however slow the test is.
  session.timeout = LONG_TIMEOUT.timeout;
  const getError = async (/** @type {string} */ flag) => String((await client.treatments("ann", [], { flags: [flag] })).error);
  for (let i = 0; i < 2; i++) {
    assert.equal(await client.flag("ann", "killed", true), false);
    assert.match(await getError("tested"), /circuit breaker/);
    assert.match(String((await client.treatment("ann", "button")).error), /circuit breaker/);
  }
  assert.match(await getError("other"), /HTTP 503/);
  assert.match(await getError("other"), /circuit breaker/);
});

test("an unavailable flag gets the fallback without an exposure", async (f) => {
  const known = { treatments: [{ experiment: "button", treatment: "green", reason: "assigned" }], values: { chat: true } };
  const current = { flags: [{ flag: "beta", source: "unavailable" }], unavailable: ["beta"] };
  const older = { flags: [{ flag: "beta", source: "unavailable", value: false }], values: { chat: true, beta: false } };
  for (const response of [current, older]) {
    const client = f.connect([await f.serve(() => [200, { ...known, ...response }])]);
    assert.equal(await client.flag("ann", "beta", true), true);
    const { values, unavailable, error } = await client.treatments("ann", [], { flags: ["beta", "chat"] });
    assert.deepEqual([values, unavailable, error], [{ chat: true }, ["beta"], undefined]);
    assert.deepEqual(client.stats(), { queued: 0, sent: 0, lost: 0 });
    assert.deepEqual(f.logged.splice(0), ["xpd: xpd cannot evaluate beta during an outage, so the fallbacks apply"]);
  }
});

test("flag refuses the wildcard", async (f) => {
  const server = await f.serve();
  assert.equal(await f.connect([server]).flag("ann", "*", false), false);
  assert.deepEqual(server.requests, []);
  f.assertLoggedOnce("needs the key of one flag");
});

test("alias reports each outcome", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  assert.equal(await client.alias("anon", 12, LONG_TIMEOUT), true);
  assert.deepEqual(server.requests[0].body, { from: { type: "user", id: "anon" }, to: { type: "user", id: "12" } });
  server.script = () => problem(409, "not-joined");
  assert.equal(await client.alias("anon", "bob", LONG_TIMEOUT), false);
  server.script = f.hang;
  await assert.rejects(client.alias("anon", "bob", { timeout: 50 }), UnavailableError);
});

test("a connection is reused, and its reset is not a failure", async (f) => {
  const server = await f.serve();
  server.script = () => (server.requests.length === 3 ? "" : undefined);
  const client = f.connect([server]);
  for (let i = 0; i < 4; i++) {
    client.track("ann", "visit"); // An event has no retry within its request, so a failure would be logged.
    assert.ok(await client.flush(LONG_TIMEOUT));
  }
  assert.deepEqual([server.events.length, server.connections, f.logged], [4, 2, []]);
});

test("addresses can be Unix sockets, host names and paths", async (f) => {
  const directory = mkdtempSync(`${tmpdir()}/xpd-`);
  f.cleanups.push(() => rmSync(directory, { recursive: true }));
  const [unix, tcp] = [await f.serve(undefined, `${directory}/the edge.sock`), await f.serve()];
  for (const url of [unix.url, unix.url.replace(":", "://"), `${tcp.url.replace("127.0.0.1", "localhost")}/xpd/`]) {
    assert.equal((await f.connect([{ url }], { token: "secret\n" }).treatment("ann", "button")).key, "green");
  }
  assert.deepEqual([tcp.requests[0].path, tcp.requests[0].authorization], ["/xpd/v1/treatments", "Bearer secret"]);
});

test("invalid options throw, and nothing reveals the token", async () => {
  /** @type {[any, any, RegExp][]} */
  const cases = [
    [undefined, {}, /at least one address/],
    ["localhost:8301", {}, /is invalid/],
    ["unix://edge.sock", {}, /is invalid/],
    ["https://ann:secret@xpd.example", {}, /password/],
    ["http://localhost, http://xpd.example", { token: "secret" }, /unencrypted to http:..xpd.example/],
    ["http://localhost", { token: "secret\r\nX: y" }, /invalid character/],
    ["http://localhost", { timeout: 0.3 }, /in milliseconds/],
    ["http://localhost", { apiKey: "secret" }, /"apiKey" is unknown/],
  ];
  for (const [addresses, options, message] of cases) {
    assert.throws(() => new Client(addresses, options), (error) => message.test(String(error)) && !String(error).includes("secret"));
  }
  assert.doesNotMatch(inspect(new Client("http://[::1]:8301", { token: "secret" }), { depth: 9 }), /secret/);
});

test("an offline edge is the last resort", async (f) => {
  const offline = await f.serve(() => [200, { treatments: [{ experiment: "button", reason: "lease_ended" }] }]);
  const failing = await f.serve(() => problem(503, "unavailable"));
  assert.equal((await f.connect([offline, offline, await f.serve()]).treatment("ann", "button")).key, "green");
  assert.equal((await f.connect([offline, failing]).treatment("ann", "button")).reason, "lease_ended");
});

test("the newest site term is repeated", async (f) => {
  const server = await f.serve();
  const client = f.connect([server]);
  for (const [term, want] of [["", ""], ["a/9", "a/9"], ["a/10", "a/10"], ["a/9", "a/10"], ["a/x", "a/10"], ["b/1", "b/1"]]) {
    server.siteTerm = term;
    await client.treatment("ann", "button");
    await client.treatment("ann", "button");
    assert.equal(server.receivedSiteTerm, want);
  }
});

test("a replaced site receives the term of the promoted site", async (f) => {
  const [promoted, replaced] = [await f.serve(), await f.serve(() => problem(503, "unavailable"))];
  [promoted.siteTerm, replaced.siteTerm] = ["a/2", "a/1"];
  const client = f.connect([promoted, replaced]);
  await client.treatment("ann", "button");
  [promoted.script, replaced.script] = [replaced.script, promoted.script];
  await client.treatment("ann", "button");
  assert.equal(replaced.receivedSiteTerm, "a/2");
});
