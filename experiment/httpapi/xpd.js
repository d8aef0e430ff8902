// xpd's browser SDK: requests treatments once, and sends exposures and events. See docs/sdks/browser.md.
// Apache License 2.0.

const MINUTE = 60e3;
const MAX_QUEUED = 1000; // events and exposures
const BATCH = 12e3; // bytes: all requests of a closing page must fit into 64 kB
const MEMORY = "xpd:memory";
const QUEUE = "xpd:queue:"; // one key per item, so that tabs never overwrite each other's items

const text = (value) => JSON.stringify(value, function (name, v) {
  if (typeof v == "bigint") return JSON.rawJSON?.(String(v)) ?? Number(v);
  if (typeof v == "string" && this[name].toFixed) return Number(v); // a decimal
  return v instanceof Set ? [...v] : v;
});
const typeOf = (value) => (Array.isArray(value) ? "array" : typeof value);
const bytes = (value) => new Blob([text(value)]).size;
const fill = (pattern) => pattern.replace(/x/g, () => (crypto.getRandomValues(new Uint8Array(1))[0] & 15).toString(16));
const uuid = () => fill("xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx");
// Time-ordered IDs (UUID version 7) are cheaper to store.
const eventId = () => fill(Date.now().toString(16).padStart(12, 0).replace(/.{8}/, "$&-") + "-7xxx-8xxx-xxxxxxxxxxxx");
// The values that xpd does not know during an outage. Older nodes mark them only in flags.
const listUnavailable = (json) => json.unavailable || json.flags?.filter((f) => f.source == "unavailable").map((f) => f.flag) || [];

// Storage may be blocked, full or corrupt.
function attempt(f) {
  try {
    return f();
  } catch {}
}

function whenVisible(f) {
  if (!document.hidden) return f();
  document.addEventListener("visibilitychange", () => whenVisible(f), { once: true });
}

// The options override the options in <script type="application/json" id="xpd">.
export function connect(options) {
  const embedded = JSON.parse(document.getElementById("xpd")?.textContent || "{}");
  if (embedded.unit && options?.unit && (embedded.unit.id != options.unit.id || embedded.unit.type != options.unit.type)) {
    for (const name of ["token", "units", "treatments", "values"]) delete embedded[name]; // these belong to another unit
  }
  const o = { ...embedded, ...options };
  const { unit, token, timeout = 1000, maxAge = MINUTE, onError = (e) => console.warn("xpd:", e) } = o;
  const servers = (o.servers?.length ? o.servers : [new URL(".", import.meta.url).href]).map((s) => s.replace(/\/$/, ""));
  const storage = "storage" in o ? o.storage : attempt(() => localStorage);
  const load = (key) => attempt(() => JSON.parse(storage.getItem(key)));
  const save = (key, value) => attempt(() => storage.setItem(key, text(value)));
  const warn = (message) => void attempt(() => onError(message));

  const who = text([unit?.type, unit?.id]); // the unit that owns stored data
  let memory = load(MEMORY);
  if (memory?.who != who) memory = { who, first: 0, seen: {} };

  // A hung node looks like a slow node, so the request also goes to the next node after wait ms
  // (immediately if wait is 0). Resolves to the first response, or to undefined if no node responds.
  function post(path, body, token, wait) {
    return new Promise((resolve) => {
      const stop = new AbortController();
      const first = memory.first;
      const maxAttempts = wait ? Math.max(2, servers.length) : Math.min(2, servers.length);
      const limit = setTimeout(end, 15e3);
      let attempts = 0, pending = 0, timer;
      function end(answer) {
        clearTimeout(timer);
        clearTimeout(limit);
        stop.abort();
        resolve(answer);
      }
      async function next() {
        clearTimeout(timer);
        if (stop.signal.aborted || attempts == maxAttempts) return pending || end();
        const n = (first + attempts++) % servers.length;
        const request = body();
        pending++;
        const answer = fetch(servers[n] + path, {
          method: request ? "POST" : "GET", body: text(request), keepalive: bytes(request) < 2 * BATCH, signal: stop.signal, credentials: "omit",
          headers: { "Content-Type": "application/json", ...(token && { Authorization: "Bearer " + token }) },
        });
        if (wait) timer = setTimeout(next, wait);
        else if (attempts < maxAttempts) next();
        try {
          const response = await answer;
          const { ok, status } = response;
          const json = status == 413 ? { detail: "the request is too large" } : await response.json();
          if (ok || [400, 401, 403, 413, 422].includes(status) || (!request && status == 404)) {
            memory.first = n;
            save(MEMORY, memory);
            for (const warning of json.warnings || []) warn(warning);
            if (!ok && json.field != "runs") warn(`${path}: ${status} ${json.field || ""} ${json.detail}`);
            return end({ ok, status, json });
          }
        } catch {}
        pending--;
        next();
      }
      next();
    });
  }

  // The treatments of this page never change. A late response is cached for the next page.
  let shown, awaited = [];
  async function loadTreatments() {
    const linked = new URLSearchParams(location.search).getAll("xpd_preview"); // from the console's preview links
    let { units, attributes, experiments, flags, previews = linked.length ? linked : undefined } = o;
    if ("treatments" in o) {
      if (previews?.length && !o.treatments?.some((t) => t.reason == "forced")) warn("the preview is ignored: pass previews in the server's request");
      if (embedded.treatments && units?.length && !embedded.units) warn("the embedded treatments name no units: pass units in the server's request");
      shown = o;
      if (!o.treatments) return;
      // Only the names that the server left out are requested. In an embedded response of the API, flags has objects instead of names.
      const listMissing = (names, has) => [names || []].flat().filter((name) => typeof name == "string" && !has(name));
      flags = listMissing(flags, (name) => findValue(name) != null);
      experiments = listMissing(experiments, decision);
      awaited = [...flags, ...experiments];
      if (!awaited.length) return attributes && warn("the attributes are ignored: pass attributes in the server's request");
    }
    const question = { unit, units, experiments, flags, previews, attributes: { user_agent: navigator.userAgent, ...attributes } };
    const key = text(question);
    const cached = memory.question == key ? memory.answer : null;
    const age = Math.abs(Date.now() - memory.at);
    if (cached && age < maxAge) return show(cached);
    const pending = post("/v1/treatments", () => question, token, timeout / 3).then((answer) => {
      if (answer?.ok && !listUnavailable(answer.json).length) save(MEMORY, Object.assign(memory, { question: key, answer: answer.json, at: Date.now() }));
      return answer;
    });
    const answer = await Promise.race([pending, new Promise((late) => setTimeout(late, timeout))]);
    if (!answer) warn(`no response from ${servers}: check that xpd is reachable and that its --allow-origin includes ${location.origin}`);
    const recent = (age < 10 * MINUTE && cached) || {};
    const json = answer?.ok ? answer.json : recent;
    for (const name of listUnavailable(json)) (json.values ||= {})[name] = recent.values?.[name];
    show(json);
  }
  // Embedded results win, because the page already shows them.
  function show({ treatments, values }) {
    shown = { treatments: [...(shown?.treatments || []), ...(treatments || [])], values: { ...values, ...shown?.values } };
    awaited = [];
  }
  const known = (name) => (shown && !awaited.includes(name) ? shown : warn("await ready first") || {});
  const decision = (experiment) => known(experiment).treatments?.find((t) => t.experiment == experiment);
  function findValue(name) {
    const { values, treatments } = known(name);
    return values?.[name] ?? treatments?.find((t) => t.values?.[name] != null)?.values[name];
  }
  const ready = loadTreatments().then(() => xpd);

  // An item stays in storage until a node acknowledges it. A closing page gets no response,
  // so the next page sends the item again, and xpd deduplicates it.
  const queue = new Map();
  let timer, sending, failures = 0, closing;
  const drop = (key) => queue.delete(key) && attempt(() => storage.removeItem(key));
  for (const key of (attempt(() => Object.keys(storage)) || []).filter((k) => k.startsWith(QUEUE)).sort()) {
    const item = load(key);
    queue.set(key, item);
    if (!(Date.now() - item?.at < 7 * 24 * 60 * MINUTE)) drop(key);
    else if (item.who == who) item.token = token; // the stored token may have expired
  }

  let count = 0;
  function enqueue(item) {
    if (queue.size >= MAX_QUEUED) return warn("event or exposure dropped: the queue is full");
    const key = `${QUEUE}${Date.now()}:${1e6 + count++}:${uuid()}`;
    queue.set(key, Object.assign(item, { who, token, at: Date.now() }));
    save(key, item);
    if (closing || document.hidden) sendOnClose();
    else timer ||= setTimeout(flush, 1000);
  }

  function batches(entries) {
    const result = [];
    let current;
    for (const [key, item] of entries) {
      const size = bytes(item);
      if (item.event && current && current.token == item.token && (current.size += size) < BATCH) {
        current.items.set(key, item);
        continue;
      }
      result.push({ ...item, size, items: new Map([[key, item]]) });
      if (item.event) current = result.at(-1);
    }
    return result;
  }

  // Resolves to false if the batch must be retried. The node uses sent_at to correct the browser's clock.
  async function send(batch, wait) {
    const answer = await post(batch.event ? "/v1/events" : "/v1/exposures", () => {
      const now = Date.now();
      const time = (item) => new Date(Math.min(item.at, now));
      const body = batch.event
        ? { events: [...batch.items.values()].map((item) => ({ occurred_at: time(item), ...item.event })) }
        : { ...batch.exposure, runs: batch.runs, exposed_at: time(batch) };
      return { ...body, sent_at: new Date(now) };
    }, batch.token, wait);
    if (answer?.json.field == "runs" && batch.runs) return send({ ...batch, runs: undefined }, wait); // an older node
    if (!answer || answer.json.field == "sent_at" || (answer.status == 401 && batch.who == who)) return false;
    for (const r of answer.json.results || []) if (r.result == "rejected") warn(`${r.field}: ${r.reason}`);
    for (const key of batch.items.keys()) drop(key);
    return true;
  }

  function flush() {
    const before = sending;
    return (sending = (async () => {
      await before;
      timer = clearTimeout(timer);
      for (const batch of batches([...queue])) {
        if (await send(batch, 2000)) continue;
        clearTimeout(timer);
        timer = setTimeout(flush, Math.min(MINUTE, 1000 * 2 ** failures++) * (1 + Math.random() / 2));
        return false;
      }
      failures = 0;
      return true;
    })());
  }

  // A closing page has no time to retry, so each batch goes to two nodes at once.
  const inFlight = new Set();
  function sendOnClose() {
    for (const batch of batches([...queue].filter(([key]) => !inFlight.has(key)))) {
      for (const key of batch.items.keys()) inFlight.add(key);
      send(batch, 0).then((done) => {
        for (const key of batch.items.keys()) inFlight.delete(key);
        if (!done) timer ||= setTimeout(flush, 1000);
      });
    }
  }
  document.addEventListener("visibilitychange", () => document.hidden && sendOnClose());
  addEventListener("pagehide", () => sendOnClose((closing = true)));
  addEventListener("pageshow", () => (closing = false));
  addEventListener("online", flush);
  if (queue.size) flush();

  // The epoch changes with every erasure, after which an exposure is not a repeat.
  function recordExposure({ experiment, run, exposure_epoch }) {
    const last = memory.seen[experiment], epoch = exposure_epoch || undefined;
    if (last?.run === run && last?.epoch === epoch && Math.abs(Date.now() - last?.at) < 10 * MINUTE) return;
    memory.seen[experiment] = { run, epoch, at: Date.now() };
    save(MEMORY, memory);
    // The response omits the experiment's unit type, so send all units. xpd ignores units of other types.
    for (const u of [unit, ...(o.units || [])]) enqueue({ exposure: { unit: u, experiments: [experiment] }, runs: { [experiment]: run } });
  }

  const xpd = {
    ready,
    flush,
    treatment: (experiment) => decision(experiment)?.treatment,
    value(name, otherwise) {
      const value = findValue(name);
      return value != null && (otherwise == null || typeOf(value) == typeOf(otherwise)) ? structuredClone(value) : otherwise;
    },
    async expose(experiment, ...where) {
      await ready;
      const t = decision(experiment);
      if (t?.reason != "assigned") return;
      if (!where.length) return whenVisible(() => recordExposure(t));
      const elements = where.flatMap((e) => (typeof e == "string" ? [...document.querySelectorAll(e)] : e || []));
      if (!elements.length) return warn(`${experiment}: no element matches ${where}`);
      const observer = new IntersectionObserver((changes) => {
        if (!changes.some((c) => c.isIntersecting)) return;
        observer.disconnect();
        whenVisible(() => recordExposure(t));
      });
      for (const element of elements) observer.observe(element);
    },
    async recommend(model, more) {
      const query = new URLSearchParams(Object.entries({ model, ...more }).flatMap(([name, v]) => [v ?? []].flat().map((one) => [name, one])));
      const pending = post(`/v1/units/${unit?.type}/${encodeURIComponent(unit?.id)}/recommendations?${query}`, () => {}, token, timeout / 3);
      const answer = await Promise.race([pending, new Promise((late) => setTimeout(late, timeout))]);
      return answer?.ok ? answer.json : { items: [] };
    },
    shown({ model, version, items }) {
      items.forEach(({ item }, i) => xpd.track("recommended", { properties: { item, model, version, position: i + 1 } }));
    },
    track(type, fields) {
      const named = { id: eventId(), unit, type };
      // The Node.js SDK's names, such as itemsTotal and eventId, work too.
      for (const [name, value] of Object.entries(fields || {})) {
        const field = name.replace(/[A-Z]/g, "_$&").toLowerCase().replace("event_id", "id");
        if (value != null) named[field] = field == "order_id" && (typeof value == "bigint" || Number.isSafeInteger(value)) ? String(value) : value;
      }
      const event = attempt(() => JSON.parse(text(named)));
      if (event) enqueue({ event });
      else warn(`${type}: the event cannot be encoded as JSON`);
    },
  };
  return xpd;
}
