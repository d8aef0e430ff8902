// Ranks the sections of search-index.js with BM25, and shows the results for the text in the search box.
/* global manualSections */
"use strict";

{
  const maxResults = 30;
  const maxResultsPerPage = 3;
  const snippetLength = 220;
  const wordPattern = /[\p{L}\p{N}]+/gu;
  const stopWords = new Set(`a ability able about an and any are as at be between by can could do does for from has have how i if in into is it me
    my of on one or our please possible should some specific that the their them there they this to want way we what when where which why will
    with would you your`.split(/\s+/));

  // Each group has the manual's term and the words that other tools use for the same thing. A word of a group also finds the others.
  const synonyms = `treatment variant variation arm, flag toggle, primary master, standby replica slave, token apikey,
    reclone reinit reinitialize, remove delete, export download, console ui, postgresql postgres, kubernetes k8s, directory folder,
    configuration config, certificate cert, tls ssl, superuser super, ship launch, dependency dependent depend`;
  const synonymWeight = 0.8;

  // stem removes common English endings, so that "restores", "restored" and "restoring" match "restore".
  const stem = (word) => {
    const singular = word.length > 3 ? word.replace(/ies$/, "y").replace(/([^su])s$/, "$1") : word;
    const root = singular.replace(/^(.{3,}?)(ing|ed|ion|e)$/, "$1");
    return root.length > 3 ? root.replace(/([a-z])\1$/, "$1") : root;
  };
  const stems = new Map();
  const termOf = (word) => stems.get(word) ?? stems.set(word, stem(word.toLowerCase())).get(word);
  const wordsOf = (text) => text.replace(/node\.js/gi, "node nodejs").match(wordPattern) ?? [];
  const termsOf = (text) => wordsOf(text).filter((word) => !stopWords.has(word.toLowerCase())).map(termOf);

  // postings maps each term to its weighted count in each section.
  const postings = new Map();
  const averageLength = manualSections.reduce((sum, s) => sum + s.text.length, 0) / manualSections.length;
  for (const section of manualSections) {
    const textWeight = 1 / (0.4 + 0.6 * section.text.length / averageLength);
    for (const [text, weight] of [[section.title, 4], [section.summary, 2], [section.page, 1], [section.text, textWeight]]) {
      for (const term of termsOf(text)) {
        const counts = postings.get(term) ?? postings.set(term, new Map()).get(term);
        counts.set(section, (counts.get(section) ?? 0) + weight);
      }
    }
  }

  // expand returns the weight of each term that can stand for a word of the query. A word that the manual lacks may be unfinished.
  const synonymGroups = synonyms.split(",").map(termsOf);
  const expand = (term) => {
    const group = synonymGroups.find((g) => g.includes(term));
    if (group) return new Map(group.map((t) => [t, t === term ? 1 : synonymWeight]));
    const terms = postings.has(term) || term.length < 3 ? [term] : [...postings.keys()].filter((t) => t.startsWith(term)).slice(0, 10);
    return new Map(terms.map((t) => [t, 1]));
  };

  // rank takes the result of expand for each word of the query. The terms of one word count as a single term.
  const rank = (query, words) => {
    const scores = new Map();
    const matchedWords = new Map();
    for (const word of words) {
      const counts = new Map();
      for (const [term, weight] of word) {
        for (const [section, count] of postings.get(term) ?? []) counts.set(section, (counts.get(section) ?? 0) + weight * count);
      }
      const rarity = Math.log(1 + (manualSections.length - counts.size + 0.5) / (counts.size + 0.5));
      for (const [section, count] of counts) {
        scores.set(section, (scores.get(section) ?? 0) + rarity * count / (count + 1.2));
        matchedWords.set(section, (matchedWords.get(section) ?? 0) + 1);
      }
    }
    // A section that has most words of a question ranks above a section that has only the rarest word. Several words in a title are the best sign.
    for (const [section, count] of matchedWords) {
      const title = termsOf(section.title);
      const inTitle = words.filter((word) => title.some((term) => word.has(term))).length;
      scores.set(section, scores.get(section) * Math.sqrt(count * Math.max(1, inTitle)));
    }
    // A section that has the exact text, such as a flag or an error message, ranks higher.
    const phrase = query.toLowerCase();
    const bonus = (s) => (s.title.toLowerCase() === phrase ? 3 : `${s.title} ${s.text}`.toLowerCase().includes(phrase) ? 1.5 : 1);
    const ranked = [...scores].map(([s, score]) => [s, score * s.weight * bonus(s)]).sort((a, b) => b[1] - a[1]).map(([s]) => s);
    const shown = new Map();
    return ranked.filter((s) => shown.set(s.page, (shown.get(s.page) ?? 0) + 1).get(s.page) <= maxResultsPerPage).slice(0, maxResults);
  };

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

  const box = document.querySelector("input[type=search]");
  const show = () => {
    const query = box.value.trim().slice(0, box.maxLength);
    const words = [...new Set(termsOf(query))].map(expand);
    const terms = new Set(words.flatMap((word) => [...word.keys()]));
    const results = rank(query, words);
    document.getElementById("search-results").replaceChildren(...results.map((s) => {
      const link = element("a", s.title === s.page ? s.page : `${s.page} › ${s.title}`);
      link.href = s.address;
      return element("li", link, snippet(s.text, terms));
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
