// Turns English text into the terms that the search compares.
/* exported manualLanguage */
"use strict";

const manualLanguage = (() => {
  const wordPattern = /[\p{L}\p{N}]+/gu;
  const stopWords = new Set(`a ability able about am an and any anyone are as at be because been being between but by can certain could did do
    does ever for from had has have how i if in instead into is it its just me my of on onto or our please possible s should so some someone
    specific such than that the their them then there these they this to very via want was way we were what when where whether which while why
    will with would you your`.split(/\s+/));

  // These spellings would lose their meaning if they were split into words.
  const spellings = [
    [/\bnode\.js/g, "node nodejs"], [/\bc#|\B\.net\b/g, "dotnet"], [/\ba\/([ab])\b/g, "a$1"], [/\b(\w+n['’]t|cannot)\b/g, "not"],
    [/\bset(s|ting)? up\b/g, "setup"],
  ];

  // fixedStems has irregular forms, and words whose regular stem has another meaning.
  const fixedStems = new Map(Object.entries({
    kept: "keep", sent: "send", lost: "los", loss: "los", ran: "run", chosen: "choos", written: "writ", hung: "hang", shown: "show",
    taken: "tak", built: "build", rebuilt: "rebuild", rewound: "rewind", broken: "break", using: "use", used: "use", ids: "id",
    analysis: "analyz", comparison: "compar", recovery: "recover", delivery: "deliver", winner: "win", alias: "alias", bias: "bias",
    setting: "setting", settings: "setting", treatment: "treatment", treatments: "treatment", production: "production",
    replication: "replicat", replicate: "replicat", replicates: "replicat", replicated: "replicat", replicating: "replicat",
  }));

  // The stemmer applies these rules in order, so that "restores", "restored" and "restoration" all match "restore".
  const stemRules = [
    [/(..)ie[sd]$/, "$1y"],
    [/(..[^su])s$/, "$1"],
    [/(....)our$/, "$1or"],
    [/(....[iy])s(e|ed|ing|ation)$/, "$1z$2"],
    [/(....)ly$/, "$1"],
    [/ification$/, "ify"],
    [/^(?=.*[aeiouy].*(?:ing|ed)$)(..+[^e])(ing|ed)$/, "$1"],
    [/(....)(ment|ion|ure?|(?<=v|ic)al)$/, "$1"],
    [/(.....)(ate?|[ae]nc[ey]?|[ae]nt)$/, "$1"],
    [/(....)ur$/, "$1"],
    [/ility$/, "le"],
    [/iness$/, "y"],
    [/(...)e$/, "$1"],
    [/(..)([a-z])\2$/, "$1$2"],
  ];
  const stem = (word) => fixedStems.get(word) ?? stemRules.reduce((rest, [ending, replacement]) => rest.replace(ending, replacement), word);
  const stems = new Map();
  const termOf = (word) => stems.get(word) ?? stems.set(word, stem(word.toLowerCase())).get(word);

  const wordsOf = (text) => spellings.reduce((rest, [from, to]) => rest.replace(from, to), text.toLowerCase()).match(wordPattern) ?? [];

  // differByTypo reports whether two words differ by one wrong, missing or extra letter, or by two swapped letters.
  const differByTypo = (a, b) => {
    let i = 0;
    while (i < a.length && a[i] === b[i]) i++;
    const haveSameRest = (skipA, skipB) => a.slice(i + skipA) === b.slice(i + skipB);
    return haveSameRest(1, 1) || haveSameRest(1, 0) || haveSameRest(0, 1) || (a[i] === b[i + 1] && a[i + 1] === b[i] && haveSameRest(2, 2));
  };

  // guessTerms returns the terms for which isKnown holds, and of which a word may be the beginning or a misspelling.
  const guessTerms = (word, isKnown) => {
    const find = (matches) => [...new Set([...stems].filter(([w, term]) => matches(w) && isKnown(term)).map(([, term]) => term))].slice(0, 10);
    const completions = word.length < 3 ? [] : find((w) => w.startsWith(word));
    return completions.length > 0 || word.length < 6 || /\d/.test(word) ? completions : find((w) => w[0] === word[0] && differByTypo(word, w));
  };

  return { wordPattern, stopWords, termOf, wordsOf, guessTerms };
})();
