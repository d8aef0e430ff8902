// Queued merges.
"use strict";

const assert = require("node:assert/strict");
const { FakeClient } = require("../testing");
const { LONG_TIMEOUT, problem, test } = require("./server");

/** @type {(server: { requests: { body: any }[] }) => string[]} */
const listAccounts = (server) => server.requests.map(({ body }) => body.to.id);

test("any success status ends a merge", async (f) => {
  /** @type {import("./server").Reply[]} */
  const replies = [undefined, [202, {}], "HTTP/1.1 204 No Content\r\n\r\n"];
  for (const reply of replies) {
    const server = await f.serve(() => reply);
    const [client, began] = [f.connect([server]), Date.now()];
    assert.equal(client.queueAlias("anon", 12), true);
    const ended = Date.now();
    assert.ok(await client.flush(LONG_TIMEOUT));
    const [{ path, prefer, body: { merged_at: time, ...ids } }] = server.requests;
    assert.ok(began <= Date.parse(time) && Date.parse(time) <= ended, time);
    assert.deepEqual(ids, { from: { type: "user", id: "anon" }, to: { type: "user", id: "12" } });
    assert.deepEqual([path, prefer, client.stats(), f.logged], ["/v1/aliases", "respond-async", { queued: 0, sent: 1, lost: 0 }, []]);
  }
});

test("merges outlast an outage in order", async (f) => {
  const server = await f.serve();
  server.script = () => (server.requests.length <= 3 ? problem(503, "unavailable") : undefined);
  const client = f.connect([server]);
  for (const account of ["ann", "bob", "eve"]) client.queueAlias("tablet", account);
  assert.ok(await client.close(LONG_TIMEOUT));
  assert.deepEqual(listAccounts(server), ["ann", "ann", "ann", "ann", "bob", "eve"]);
  assert.deepEqual(server.requests[0], server.requests[3]);
});

test("a waiting merge does not delay the retry of an event", async (f) => {
  let attempts = 0;
  const server = await f.serve((path) => {
    if (path === "/v1/aliases") return f.hang();
    return ++attempts === 1 ? problem(503, "unavailable") : f.release();
  });
  const client = f.connect([server]);
  client.queueAlias("anon", "ann");
  client.track("ann", "visit");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.equal(server.requests.filter(({ path }) => path === "/v1/aliases").length, 1);
});

test("a conflict is neither retried nor lost", async (f) => {
  const server = await f.serve((_, { to }) => (to.id === "bob" ? problem(409, "not-joined") : undefined));
  const client = f.connect([server]);
  client.queueAlias("tablet", "bob");
  client.queueAlias("phone", "eve");
  assert.ok(await client.close(LONG_TIMEOUT));
  assert.deepEqual([client.stats(), client.stats().conflicts, listAccounts(server)], [{ queued: 0, sent: 1, lost: 0 }, 1, ["bob", "eve"]]);
  assert.deepEqual(f.logged, ["xpd: xpd kept the IDs of a queued merge separate, as on a shared device (1 in total)"]);
});

test("an older node gets a merge without its time", async (f) => {
  const client = f.connect([await f.serve((_, body) => (body.merged_at ? problem(400, "unknown-field") : undefined))]);
  client.queueAlias("anon", "ann");
  assert.ok(await client.flush(LONG_TIMEOUT));
  assert.deepEqual(client.stats(), { queued: 0, sent: 1, lost: 0 });
});

test("lost merges are counted", async (f) => {
  const client = f.connect([await f.serve(f.hang)], { queueSize: 1 });
  /** @type {any[]} */
  const ids = [null, "undefined", { type: "company", id: "acme" }, "a", "b"];
  assert.deepEqual(ids.map((anonymous) => client.queueAlias(anonymous, "ann")), [false, false, false, true, false]);
  assert.deepEqual(client.stats(), { queued: 1, sent: 0, lost: 4 });
  assert.equal(await client.close({ timeout: 0 }), false);
  f.assertLoggedOnce("and 5 merge(s)");
});

test("the fake records queued merges", async ({ logger }) => {
  const fake = new FakeClient({ logger });
  fake.down = true;
  assert.deepEqual(["ann", "ann", "bob", ""].map((account) => fake.queueAlias("tablet", account)), [true, true, true, false]);
  assert.deepEqual(fake.aliases, [{ from: { type: "user", id: "tablet" }, to: { type: "user", id: "ann" } }]);
  assert.deepEqual([fake.stats(), fake.stats().conflicts], [{ queued: 0, sent: 2, lost: 1 }, 1]);
});
