// Shows the results for the text in the search box.
/* global manualLanguage, searchManual */
"use strict";

{
  const snippetLength = 220;
  const { wordPattern, termOf } = manualLanguage;

  const element = (tag, ...children) => {
    const e = document.createElement(tag);
    e.append(...children);
    return e;
  };

  // snippet returns the part of a text that has the most different terms, with the terms marked.
  const snippet = (text, terms) => {
    const matches = [...text.matchAll(wordPattern)].filter((m) => terms.has(termOf(m[0])));
    const within = (start) => matches.filter((m) => m.index >= start && m.index + m[0].length <= start + snippetLength);
    const variety = (start) => new Set(within(start).map((m) => termOf(m[0]))).size;
    const starts = matches.slice(0, 50).map((m) => text.lastIndexOf(" ", m.index - 40) + 1);
    const start = starts.reduce((best, next) => (variety(next) > variety(best) ? next : best), 0);
    const p = element("p", start > 0 ? "… " : "");
    let at = start;
    for (const m of within(start)) {
      p.append(text.slice(at, m.index), element("mark", m[0]));
      at = m.index + m[0].length;
    }
    const end = text.indexOf(" ", start + snippetLength);
    p.append(end < 0 ? text.slice(at) : `${text.slice(at, end)} …`);
    return p;
  };

  // excerpt returns the passage with the given number. The next passages fill up a short passage.
  const excerpt = (section, passage) => section.passages.slice(passage).reduce((text, next) => (text.length < snippetLength ? `${text} ${next}` : text), "");

  const box = document.querySelector("input[type=search]");
  const show = () => {
    const query = box.value.trim().slice(0, box.maxLength);
    const { results, terms } = searchManual(query);
    document.getElementById("search-results").replaceChildren(...results.map(({ section: s, passage }) => {
      const link = element("a", s.title === s.page ? s.page : `${s.page} › ${s.title}`);
      link.href = s.address;
      return element("li", link, snippet(excerpt(s, passage), terms));
    }));
    let status = `The best results for “${query}”:`;
    if (results.length === 0) status = query ? `No page has “${query}”. Try other words, or see the contents.` : "Enter a term, a question or an error message.";
    document.getElementById("search-status").textContent = status;
  };

  box.value = new URLSearchParams(location.search).get("q") ?? "";
  box.addEventListener("input", () => {
    history.replaceState(null, "", `?${new URLSearchParams({ q: box.value })}`);
    show();
  });
  show();
}
