"use strict";
// Protects the input of every form that is posted. The script keeps a draft of the form in the tab's session storage, and restores the
// draft after Back or a new sign-in. It also ignores a repeated submission, and warns before unsaved input is left.
//
// A draft is the form's markup, because forms gain and lose rows. Drafts never contain passwords, tokens or files.

{
  const root = document.documentElement;
  const secrets = '[type="password"], [type="file"], [name="form"], [data-secret]';
  const isPostResponse = !("zone" in root.dataset);
  const arrival = performance.getEntriesByType("navigation")[0];
  const signInNext = document.querySelector('form[action="/console/sign-in"] [name="next"]');

  /** @type {(key: string) => any} */
  const load = (key) => {
    try {
      return JSON.parse(sessionStorage.getItem(key));
    } catch {
      return null; // The browser blocks the storage.
    }
  };

  /** @type {(key: string, value: unknown) => void} A null value deletes the entry. */
  const store = (key, value) => {
    try {
      sessionStorage.removeItem(key);
      if (value !== null) sessionStorage.setItem(key, JSON.stringify(value));
    } catch {
      // The storage is blocked or full. The form works without a draft.
    }
  };

  /** @type {(address: string) => string} Returns a page's address without the parameters that do not change its forms. */
  const identifyPage = (address) => {
    const url = new URL(address, location.href);
    url.searchParams.delete("done");
    url.searchParams.delete("followed");
    return url.pathname + url.search;
  };

  /** @type {(form: HTMLFormElement) => HTMLInputElement[]} */
  const listControls = (form) => [...form.querySelectorAll('input:not([type="hidden"]), textarea, select')];

  /** @type {(form: HTMLFormElement) => string} An editor changes its controls, so only other forms are identified by them. */
  const draftKey = (form) => {
    const shape = form.matches(".editor") ? form.getAttribute("enctype") : listControls(form).map((c) => c.name).join();
    return ["draft", identifyPage(location.href), form.getAttribute("action"), shape].join(" ");
  };

  /** @type {(form: HTMLFormElement) => string} */
  const describeInput = (form) => JSON.stringify(listControls(form).filter((c) => !c.matches(secrets)).map((c) => [c.name, c.value, c.checked]));

  /** @type {(form: HTMLFormElement) => void} */
  const saveDraft = (form) => {
    const copy = form.cloneNode(true);
    const originals = listControls(form);
    listControls(copy).forEach((control, i) => {
      const { value, checked } = originals[i];
      if (control.matches("select")) [...control.options].forEach((o) => o.toggleAttribute("selected", o.value === value));
      else if (control.matches("textarea")) control.textContent = "\n" + value; // The parser drops the first line break.
      else if (control.matches('[type="checkbox"], [type="radio"]')) control.toggleAttribute("checked", checked);
      else control.setAttribute("value", value);
    });
    for (const secret of copy.querySelectorAll(secrets)) secret.removeAttribute("value");
    for (const outdated of copy.querySelectorAll("#preview, #bias, #outdated, .copy, .restored")) {
      outdated.replaceWith(...outdated.querySelectorAll(".field")); // A preview can have an input, such as the reason for the change.
    }
    store(draftKey(form), { user: root.dataset.user, input: describeInput(form), markup: copy.innerHTML });
  };

  /** @type {(form: HTMLFormElement) => boolean} */
  const restoreDraft = (form) => {
    const draft = load(draftKey(form));
    if (!draft || draft.user !== root.dataset.user || draft.input === describeInput(form)) return false;
    const token = form.querySelector('[name="form"]').value;
    form.innerHTML = draft.markup;
    form.querySelector('[name="form"]').value = token;
    const notice = Object.assign(document.createElement("p"), { className: "notice restored", role: "status", textContent: "Your unsaved input was restored. " });
    notice.append(Object.assign(document.createElement("a"), { href: identifyPage(location.href), textContent: "Discard input" }));
    form.prepend(notice);
    const details = form.closest("details");
    if (details) details.open = true;
    notice.scrollIntoView({ block: "nearest" });
    return true;
  };

  // The previous page may have submitted a form. A redirect to any page but the sign-in means that the form was saved.
  const submitted = load("submitted");
  store("submitted", null);
  if (isPostResponse && submitted) history.replaceState(null, "", submitted.page + location.hash); // Back then repeats no POST.
  else if (submitted && !signInNext && arrival?.type === "navigate" && arrival.redirectCount > 0) store(submitted.draft, null);

  const isResumed = load("resume") === identifyPage(location.href);
  store("resume", signInNext && identifyPage(signInNext.value));

  /** @type {Set<HTMLFormElement>} */
  const unsaved = new Set();
  const forms = [...document.querySelectorAll('main form[method="post"]')].filter((form) => !signInNext && listControls(form).length > 0);
  for (const form of forms) {
    const isRedisplayed = isPostResponse && (submitted ? submitted.draft === draftKey(form) : form.matches(".editor"));
    if (isRedisplayed || (isResumed || arrival?.type === "back_forward") && restoreDraft(form)) unsaved.add(form);
    else store(draftKey(form), null);
    form.addEventListener("input", () => unsaved.add(form));
  }

  /** @type {HTMLFormElement | null} */
  let sentForm = null;
  let busyUntil = 0; // A submission is under way. The limit applies if the user stops the browser.
  document.addEventListener("submit", (event) => {
    const form = event.target;
    if (form.getAttribute("method") !== "post") return;
    if (Date.now() < busyUntil) return event.preventDefault();
    busyUntil = Date.now() + 15000;
    if (form.getAttribute("action") === "/console/sign-out") {
      unsaved.clear();
      return sessionStorage.clear();
    }
    sentForm = forms.includes(form) ? form : null;
    if (sentForm) saveDraft(form);
    unsaved.delete(form);
    store("submitted", { page: identifyPage(location.href), draft: draftKey(form) });
  });
  addEventListener("pageshow", (event) => {
    if (!event.persisted) return; // Otherwise Back has revived this page, whose input may be older than the draft.
    busyUntil = 0;
    if (sentForm && !load(draftKey(sentForm))) return location.reload(); // The form was saved.
    for (const form of forms.filter(restoreDraft)) unsaved.add(form);
  });
  addEventListener("beforeunload", (event) => {
    if (![...unsaved].some((form) => form.matches(".editor"))) return;
    event.preventDefault();
    busyUntil = 0; // The user may choose to stay.
  });
  addEventListener("pagehide", () => unsaved.forEach(saveDraft));
}
