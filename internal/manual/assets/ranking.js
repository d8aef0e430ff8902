// Ranks the sections of search-index.js. A section scores for its whole text (BM25F), its best passage, its heading and its page's topic.
/* global manualLanguage, manualSections, manualSynonyms */
/* exported searchManual */
"use strict";

const searchManual = (() => {
  const { stopWords, termOf, wordsOf, guessTerms } = manualLanguage;
  const maxResults = 30;
  const maxResultsPerPage = 3;
  const maxPhraseWords = 3;
  const saturation = 1.2; // BM25's k1
  const lengthPenalty = 0.6; // BM25's b
  const weights = {
    title: 4, keywords: 3, summary: 2, links: 1.5, page: 1, // a match in one of these fields, relative to a match in the text
    synonym: 0.8, vagueWord: 0.4, partOfPhrase: 0.4, wordPair: 0.3, // relative to a word of the query
    passage: 0.5, heading: 0.3, topic: 0.4, // relative to the score of the whole section
  };

  const termsOf = (text) => wordsOf(text).map(termOf);
  const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
  const getOrAdd = (map, key, create) => map.get(key) ?? map.set(key, create()).get(key);

  // Questions often have these words, which say little about the subject even where the manual rarely uses them.
  const vagueTerms = new Set(termsOf(`add after all allow already always another before best custom different doing error even far get give good happen
    help issue keep know like make many more much need new no not often one only option other out problem properly question same see set setup still support
    take too try unable up use without work xpd`));

  // subjectOf returns the terms of a title or a query, so that "add a node" equals "Adding nodes". The product's name adds no meaning.
  const subjectOf = (text) => wordsOf(text).filter((word) => !stopWords.has(word) && word !== "xpd").map(termOf).join(" ");
  const isPageStart = (section) => section.title === section.page;

  // A field is a passage, a title or another text of a section. fieldsByTerm lists the fields that contain each term.
  const fieldsByTerm = new Map();
  const sectionCounts = new Map();
  const lengthOf = (section) => sum(section.passages.map((text) => text.length));
  const averageLength = sum(manualSections.map(lengthOf)) / manualSections.length;
  for (const section of manualSections) {
    sectionCounts.set(section.page, (sectionCounts.get(section.page) ?? 0) + 1);
    const addField = (text, properties) => {
      const field = { section, terms: termsOf(text), ...properties };
      for (const term of new Set(field.terms)) getOrAdd(fieldsByTerm, term, Array).push(field);
    };
    const titleWords = wordsOf(section.title).filter((word) => !stopWords.has(word)).length;
    addField(section.title, { weight: weights.title, titleWords });
    addField(section.keywords ?? "", { weight: weights.keywords });
    addField(section.page, { weight: weights.page });
    addField(section.summary, { weight: weights.summary });
    addField(section.links?.join(" ") ?? "", { weight: weights.links });
    const weight = 1 / (1 - lengthPenalty + lengthPenalty * lengthOf(section) / averageLength);
    section.passages.forEach((text, passage) => addField(text, { weight, passage }));
  }

  // A phrase is one or more terms, separated by spaces. synonyms maps a phrase to the phrases that it also finds.
  const synonyms = new Map();
  for (const rule of manualSynonyms.split(/[;\n]/)) {
    const [from, to = from] = rule.split(">").map((side) => side.split(",").map((text) => termsOf(text).join(" ")));
    for (const phrase of from) getOrAdd(synonyms, phrase, Array).push(...to);
  }

  // parseQuery returns the concepts of a query. A concept has a weight, and the weighted phrases that can stand for the concept.
  const parseQuery = (query) => {
    const words = wordsOf(query);
    const concepts = new Map();
    const isKnown = (term) => fieldsByTerm.has(term);
    for (let start = 0; start < words.length; start++) {
      for (let end = start + 1; end <= Math.min(words.length, start + maxPhraseWords); end++) {
        const span = words.slice(start, end);
        const phrase = span.map(termOf).join(" ");
        const joined = termOf(span.join("")); // "fail over" also finds "failover".
        const others = [...synonyms.get(phrase) ?? synonyms.get(joined) ?? []];
        const add = (weight) => concepts.set(phrase, { start, end, weight, phrases: new Map([...others.map((p) => [p, weights.synonym]), [phrase, 1]]) });
        if (stopWords.has(span[0]) && !synonyms.has(phrase)) continue;
        if (span.length === 1) {
          if (!isKnown(phrase) && others.length === 0) others.push(...guessTerms(span[0], isKnown));
          add(vagueTerms.has(phrase) || /^\d\d?$/.test(phrase) ? weights.vagueWord : 1);
          continue;
        }
        if (isKnown(joined) && joined !== termOf(span[0])) others.push(joined);
        if (others.length > 0) add(1);
        else if (span.length === 2 && !stopWords.has(span[1])) add(weights.wordPair);
      }
    }
    // In a known phrase, such as "log in", the single words have other meanings.
    const all = [...concepts.values()];
    const isInPhrase = (part) => all.some((c) => c !== part && c.phrases.size > 1 && c.start <= part.start && part.end <= c.end);
    return all.map((c) => ({ phrases: c.phrases, weight: c.weight * (isInPhrase(c) ? weights.partOfPhrase : 1) }));
  };

  // findPhrase returns each field that contains a phrase, with the number of occurrences.
  const findPhrase = (phrase) => {
    const terms = phrase.split(" ");
    const [candidates] = terms.map((term) => fieldsByTerm.get(term) ?? []).sort((a, b) => a.length - b.length);
    const countIn = (text) => text.filter((first, at) => first === terms[0] && terms.every((term, i) => text[at + i] === term)).length;
    return candidates.map((field) => [field, countIn(field.terms)]).filter(([, count]) => count > 0);
  };

  const rarityOf = (sections) => Math.log(1 + (manualSections.length - sections + 0.5) / (sections + 0.5));

  // matchConcept returns, for each section that has a concept, the concept's value and the places where the concept occurs.
  const matchConcept = (concept) => {
    const matches = new Map();
    for (const [phrase, weight] of concept.phrases) {
      for (const [field, count] of findPhrase(phrase)) {
        const match = getOrAdd(matches, field.section, () => ({ count: 0, titleShare: 0, passages: new Set() }));
        match.count += weight * field.weight * count;
        if (field.titleWords) match.titleShare = 1 / field.titleWords;
        if (field.passage === undefined) match.isSubject = true;
        else match.passages.add(field.passage);
      }
    }
    for (const match of matches.values()) match.value = concept.weight * rarityOf(matches.size);
    return matches;
  };

  // scorePages returns how much each page is about a concept. The page's topic tells "backup destination" from "feed destination".
  const scorePages = (matches) => {
    const byPage = new Map();
    for (const [section, match] of matches) getOrAdd(byPage, section.page, Array).push(match);
    return [...byPage].map(([page, found]) => [page, sum(found.map((m) => m.value * m.count)) / (sum(found.map((m) => m.count)) + 2 + sectionCounts.get(page) / 2)]);
  };

  // scoreSection returns a section's score and the number of its best passage. The subject of a section counts for each passage.
  const scoreSection = (section, matches, topic) => {
    const whole = sum(matches.map((m) => m.value * m.count / (m.count + saturation)));
    const passages = section.passages.map((_, i) => sum(matches.map((m) => m.value * (m.passages.has(i) ? 1 : m.isSubject ? 0.9 : 0))));
    const best = Math.max(0, ...passages);
    const inTitle = matches.filter((m) => m.titleShare > 0);
    const heading = sum(inTitle.map((m) => m.value)) * Math.min(1, sum(inTitle.map((m) => m.titleShare)));
    const score = whole + weights.passage * best + weights.heading * heading + weights.topic * topic;
    return { section, passage: passages.indexOf(best), score: section.weight * score };
  };

  // titleBonus favors a section for which the query is a name: its title, the title's first part, a keyword or the text of a link to
  // the section. A heading such as "Installation" names only a part of its page's topic, so the heading yields to a page of that name.
  const sectionsBySubject = new Map();
  for (const section of manualSections) {
    const names = [section.title, section.title.split(/[:,]| and | SDK/)[0], ...section.keywords?.split(",") ?? []];
    if (!isPageStart(section)) names.push(...section.links ?? []); // A link to a whole page can mean any part of the page.
    for (const subject of names.map(subjectOf).filter(Boolean)) getOrAdd(sectionsBySubject, subject, Array).push(section);
  }
  const titleBonus = (section, titled) => {
    if (!titled.includes(section)) return 1;
    return !isPageStart(section) && titled.some(isPageStart) ? 2 : 3;
  };

  // exactBonus favors a section that has the exact text of the query, such as an option or an error message.
  const exactBonus = (section, text) => ([section.title, ...section.passages].some((passage) => passage.toLowerCase().includes(text)) ? 1.5 : 1);

  // termBonus puts a glossary's entry first if the query asks what its term means, and otherwise below the guides.
  const termBonus = (section, query) => {
    if (!section.isTerm) return 1;
    const asked = /^(?:what(?:'s| is| are| does)|define|definition of|meaning of) (?:an? |the )?(.+?)(?: mean)?\W*$/i.exec(query)?.[1] ?? "";
    const isAsked = (name) => termsOf(name).join() === termsOf(asked).join();
    return asked && section.title.split(/[,()]/).some(isAsked) ? 4 : 0.3;
  };

  // An option, an environment variable or the code of a finding is a name, whose single words mean nothing.
  const namePattern = /^(--[a-z][a-z\d-]*|(XPD|PGCTL)_[A-Z\d_]+|[Xx][Pp][Dd]-[Dd]\d{3})$/;

  // searchName returns the sections that have exactly that name. A passage that begins with the name probably defines the name.
  const searchName = (name) => {
    const pattern = new RegExp(`(^|[^\\w-])${name}(?![\\w-])`, "i");
    return manualSections.flatMap((section) => {
      const offsets = section.passages.map((text) => text.search(pattern));
      const count = offsets.filter((offset) => offset >= 0).length;
      const passage = offsets.includes(0) ? offsets.indexOf(0) : offsets.findIndex((offset) => offset >= 0);
      const score = section.weight * (count + (offsets.includes(0) ? 2 : 0) + (pattern.test(section.title) ? 10 : 0));
      return count > 0 ? [{ section, passage, score }] : [];
    });
  };

  // selectBest returns the results with the highest scores, and only a few from each page.
  const selectBest = (scored) => {
    const shown = new Map();
    return scored.sort((a, b) => b.score - a.score)
      .filter(({ section: { page } }) => shown.set(page, (shown.get(page) ?? 0) + 1).get(page) <= maxResultsPerPage).slice(0, maxResults);
  };

  // The search returns the best sections, and the terms to mark in them.
  return (query) => {
    const named = namePattern.test(query) ? searchName(query) : [];
    if (named.length > 0 || /^xpd-d\d{3}$/i.test(query)) return { results: selectBest(named), terms: new Set(termsOf(query)) };
    const concepts = parseQuery(query);
    const matchesBySection = new Map();
    const topicScores = new Map();
    for (const matches of concepts.map(matchConcept)) {
      for (const [section, match] of matches) getOrAdd(matchesBySection, section, Array).push(match);
      for (const [page, score] of scorePages(matches)) topicScores.set(page, (topicScores.get(page) ?? 0) + score);
    }
    const scored = [...matchesBySection].map(([section, matches]) => scoreSection(section, matches, topicScores.get(section.page)));
    const titled = sectionsBySubject.get(subjectOf(query)) ?? [];
    for (const result of scored) {
      const { section } = result;
      result.score *= Math.max(titleBonus(section, titled), exactBonus(section, query.toLowerCase())) * termBonus(section, query);
    }
    return { results: selectBest(scored), terms: new Set(concepts.flatMap((concept) => [...concept.phrases.keys()])) };
  };
})();
