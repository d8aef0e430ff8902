// xpd for pages: asks once, exposes what is seen, and delivers events. See docs/sdks/browser.md.
// Apache License 2.0.

const MINUTE = 60e3;
const ROOM = 1000; // events and exposures that wait
const BATCH = 12e3; // bytes: all that a page sends as it is left must fit into 64 kB
const MEMORY = "xpd:memory";
const QUEUE = "xpd:queue:"; // a key for each item, so that tabs never overwrite each other's

const text = JSON.stringify;
const bytes = (value) => new Blob([text(value)]).size;
const uuid = () =>
  "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replace(/x/g, () => (crypto.getRandomValues(new Uint8Array(1))[0] & 15).toString(16));

// Storage may be forbidden, full or spoilt.
function attempt(f) {
  try {
    return f();
  } catch {}
}

function whenVisible(f) {
  if (!document.hidden) return f();
  document.addEventListener("visibilitychange", () => whenVisible(f), { once: true });
}

// Options are laid over those in <script type="application/json" id="xpd">.
export function connect(options) {
  const written = JSON.parse(document.getElementById("xpd")?.textContent || "{}");
  if (written.unit && options?.unit && written.unit.id != options.unit.id) {
    for (const name of ["token", "treatments", "values"]) delete written[name]; // they are another visitor's
  }
  const o = { ...written, ...options };
  const { unit, token, timeout = 1000, maxAge = MINUTE, onError = (e) => console.warn("xpd:", e) } = o;
  const servers = (o.servers?.length ? o.servers : [new URL(".", import.meta.url).href]).map((s) => s.replace(/\/$/, ""));
  const storage = "storage" in o ? o.storage : attempt(() => localStorage);
  const load = (key) => attempt(() => JSON.parse(storage.getItem(key)));
  const save = (key, value) => attempt(() => storage.setItem(key, text(value)));
  const warn = (message) => void attempt(() => onError(message));

  const who = text([unit?.type, unit?.id]);
  let memory = load(MEMORY);
  if (memory?.who != who) memory = { who, first: 0, seen: {} };

  // A node that hangs looks like a slow one. So the next is asked besides after a while, and the
  // first answer counts. Resolves to nothing if there is none.
  function post(path, body, token, wait) {
    return new Promise((resolve) => {
      const stop = new AbortController();
      const first = memory.first;
      const lanes = wait ? Math.max(2, servers.length) : Math.min(2, servers.length);
      const limit = setTimeout(end, 15e3);
      let asked = 0, open = 0, timer;
      function end(answer) {
        clearTimeout(timer);
        clearTimeout(limit);
        stop.abort();
        resolve(answer);
      }
      async function next() {
        clearTimeout(timer);
        if (stop.signal.aborted || asked == lanes) return open || end();
        const n = (first + asked++) % servers.length;
        const request = body();
        open++;
        const answer = fetch(servers[n] + path, {
          method: request ? "POST" : "GET", body: text(request), keepalive: bytes(request) < 2 * BATCH, signal: stop.signal, credentials: "omit",
          headers: { "Content-Type": "application/json", ...(token && { Authorization: "Bearer " + token }) },
        });
        if (wait) timer = setTimeout(next, wait);
        else if (asked < lanes) next();
        try {
          const response = await answer;
          const { ok, status } = response;
          const json = status == 413 ? { detail: "too large" } : await response.json();
          if (ok || [400, 401, 403, 413, 422].includes(status) || (!request && status == 404)) {
            memory.first = n;
            save(MEMORY, memory);
            for (const warning of json.warnings || []) warn(warning);
            if (!ok) warn(`${path}: ${status} ${json.field || ""} ${json.detail}`);
            return end({ ok, status, json });
          }
        } catch {}
        open--;
        next();
      }
      next();
    });
  }

  // What this page shows never changes: an answer that comes late is for the next.
  let shown;
  async function ask() {
    if ("treatments" in o) return (shown = o);
    const linked = new URLSearchParams(location.search).getAll("xpd_preview"); // as the console's links have them
    const { units, attributes, experiments, previews = linked.length ? linked : undefined } = o;
    const question = { unit, units, experiments, previews, attributes: { user_agent: navigator.userAgent, ...attributes } };
    const key = text(question);
    const had = memory.question == key ? memory.answer : null;
    const age = Math.abs(Date.now() - memory.at);
    if (had && age < maxAge) return (shown = had);
    const asking = post("/v1/treatments", () => question, token, timeout / 3).then((answer) => {
      if (!answer?.ok) return answer;
      save(MEMORY, Object.assign(memory, { question: key, answer: answer.json, at: Date.now() }));
      return answer;
    });
    const answer = await Promise.race([asking, new Promise((late) => setTimeout(late, timeout))]);
    if (!answer) warn(`no answer from ${servers}: is it there and well, and does its --allow-origin name ${location.origin}?`);
    shown = answer?.ok ? answer.json : (age < 10 * MINUTE && had) || {};
  }
  const ready = ask().then(() => xpd);
  const known = () => shown || warn("await ready first") || {};
  const decision = (experiment) => known().treatments?.find((t) => t.experiment == experiment);

  // An item stays in storage until a node has answered for it. A page that is left hears no
  // answer, so the next one sends it again, and it counts once.
  const queue = new Map();
  let timer, sending, failures = 0, gone;
  const drop = (key) => queue.delete(key) && attempt(() => storage.removeItem(key));
  for (const key of (attempt(() => Object.keys(storage)) || []).filter((k) => k.startsWith(QUEUE)).sort()) {
    const item = load(key);
    queue.set(key, item);
    if (!(Date.now() - item?.at < 7 * 24 * 60 * MINUTE)) drop(key);
    else if (item.who == who) item.token = token; // the old one may have expired
  }

  let count = 0;
  function put(item) {
    if (queue.size >= ROOM) return warn("too many events wait");
    const key = `${QUEUE}${Date.now()}:${1e6 + count++}:${uuid()}`;
    queue.set(key, Object.assign(item, { who, token, at: Date.now() }));
    save(key, item);
    if (gone || document.hidden) leave();
    else timer ||= setTimeout(flush, 1000);
  }

  function batches(entries) {
    const all = [];
    let open;
    for (const [key, item] of entries) {
      const size = bytes(item);
      if (item.event && open && open.token == item.token && (open.size += size) < BATCH) {
        open.items.set(key, item);
        continue;
      }
      all.push({ ...item, size, items: new Map([[key, item]]) });
      if (item.event) open = all.at(-1);
    }
    return all;
  }

  // Reports whether the batch is done with. By sent_at a node corrects the visitor's clock.
  async function send(batch, wait) {
    const answer = await post(batch.event ? "/v1/events" : "/v1/exposures", () => {
      const now = Date.now();
      const time = (item) => new Date(Math.min(item.at, now));
      const body = batch.event
        ? { events: [...batch.items.values()].map((item) => ({ occurred_at: time(item), ...item.event })) }
        : { ...batch.exposure, exposed_at: time(batch) };
      return { ...body, sent_at: new Date(now) };
    }, batch.token, wait);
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

  // There is no time for a second try, so two nodes are asked at once.
  const parting = new Set();
  function leave() {
    for (const batch of batches([...queue].filter(([key]) => !parting.has(key)))) {
      for (const key of batch.items.keys()) parting.add(key);
      send(batch, 0).then((done) => {
        for (const key of batch.items.keys()) parting.delete(key);
        if (!done) timer ||= setTimeout(flush, 1000);
      });
    }
  }
  document.addEventListener("visibilitychange", () => document.hidden && leave());
  addEventListener("pagehide", () => leave((gone = true)));
  addEventListener("pageshow", () => (gone = false));
  addEventListener("online", flush);
  if (queue.size) flush();

  function seen({ experiment, run }) {
    const last = memory.seen[experiment];
    if (last?.run === run && Math.abs(Date.now() - last?.at) < 10 * MINUTE) return;
    memory.seen[experiment] = { run, at: Date.now() };
    save(MEMORY, memory);
    // The answer does not say which id the experiment goes by; for the others nothing is stored.
    for (const u of [unit, ...(o.units || [])]) put({ exposure: { unit: u, experiments: [experiment] } });
  }

  const xpd = {
    ready,
    flush,
    treatment: (experiment) => decision(experiment)?.treatment,
    value(name, otherwise) {
      const { values, treatments } = known();
      const value = values?.[name] ?? treatments?.find((t) => t.values?.[name] != null)?.values[name];
      return value != null && (otherwise == null || typeof value == typeof otherwise) ? value : otherwise;
    },
    async expose(experiment, ...where) {
      await ready;
      const t = decision(experiment);
      if (t?.reason != "assigned") return;
      if (!where.length) return whenVisible(() => seen(t));
      const elements = where.flatMap((e) => (typeof e == "string" ? [...document.querySelectorAll(e)] : e || []));
      if (!elements.length) return warn(`${experiment}: there is no element ${where}`);
      const observer = new IntersectionObserver((changes) => {
        if (!changes.some((c) => c.isIntersecting)) return;
        observer.disconnect();
        whenVisible(() => seen(t));
      });
      for (const element of elements) observer.observe(element);
    },
    async recommend(model, more) {
      const query = new URLSearchParams(Object.entries({ model, ...more }).flatMap(([name, v]) => [v ?? []].flat().map((one) => [name, one])));
      const asking = post(`/v1/units/${unit?.type}/${encodeURIComponent(unit?.id)}/recommendations?${query}`, () => {}, token, timeout / 3);
      const answer = await Promise.race([asking, new Promise((late) => setTimeout(late, timeout))]);
      return answer?.ok ? answer.json : { items: [] };
    },
    shown({ model, version, items }) {
      items.forEach(({ item }, i) => xpd.track("recommended", { properties: { item, model, version, position: i + 1 } }));
    },
    track(type, fields) {
      const event = attempt(() => JSON.parse(text({ id: uuid(), unit, type, ...fields }, (_, v) => (typeof v == "bigint" ? Number(v) : v))));
      if (event) put({ event });
      else warn(`${type}: the event is no JSON`);
    },
  };
  return xpd;
}
