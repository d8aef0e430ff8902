// Exits, each in a real process.
"use strict";

const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { LONG_TIMEOUT, problem, test } = require("./server");

/**
 * Runs code that has a `client`, and returns its stderr. The process must exit by itself.
 * @type {(server: { url: string }, code: string) => Promise<string>}
 */
async function runProgram({ url }, code) {
  const program = `import { Client } from "xpd"; const client = new Client("${url}", { timeout: 60e3 }); ${code}`;
  return (await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { cwd: __dirname, ...LONG_TIMEOUT })).stderr;
}

test("a process without close sends its events, also after a failure, and exits", async (f) => {
  const failures = [problem(503, "unavailable")];
  const server = await f.serve((path) => (path === "/v1/events" ? failures.pop() : undefined));
  server.http.keepAliveTimeout = 0; // An idle connection must not hold the process.
  const log = await runProgram(server, 'client.expose(await client.treatment("ann", "button")); client.track("ann", "visit");');
  assert.doesNotMatch(log, /lost/);
  assert.equal(server.events.length, 1);
  assert.ok(server.requests.some(({ path }) => path === "/v1/exposures"));
});

test("a process exits during an outage and reports the loss", async (f) => {
  const servers = [await f.serve(f.hang), await f.serve(() => problem(503, "unavailable"))];
  for (const log of await Promise.all(servers.map((server) => runProgram(server, 'client.track("ann", "visit");')))) {
    assert.match(log, /lost 1 event.*not confirmed them at shutdown/);
  }
});

test("process.exit reports the loss", async (f) => {
  assert.match(await runProgram(await f.serve(), 'client.track("ann", "visit"); process.exit();'), /await close before process.exit/);
});

test("many clients leave no listeners behind", async (f) => {
  const server = await f.serve();
  const log = await runProgram(server, `
    const countListeners = () => process.listenerCount("beforeExit") + process.listenerCount("exit");
    const before = countListeners();
    const clients = Array.from({ length: 20 }, () => new Client("${server.url}"));
    await Promise.all(clients.map((c) => c.track("ann", "visit") && c.flush({ timeout: 60e3 })));
    if (countListeners() !== before) throw new Error("a listener remains");`);
  assert.deepEqual([log, server.events.length], ["", 20]);
});
