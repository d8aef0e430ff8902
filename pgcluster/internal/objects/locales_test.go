package objects_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

func TestReconcile_localeAndEncoding(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.expectWarnings(`databases: {plain: {}}`, `the new database plain gets the locale C.UTF-8, which sorts "Zebra" before "apple"`)
	f.expectWarnings(`databases: {plain: {lc_collate: C}, words: {locale_provider: icu, locale: und}}`)
	const text = `databases: {plain: {}, words: {locale_provider: icu, locale: en_US, extensions: {citext: {}}}, old: {encoding: latin-1, locale: POSIX},
  phones: {locale_provider: icu, locale: de@collation=phonebook}, mixed: {lc_collate: C, lc_ctype: C.utf8}}`
	f.apply(text)
	f.expectWarnings(text)
	verify := func() {
		f.assert("words", `'apple' < 'Zebra'`, `lower('Ä') = 'ä'`)
		f.assert("phones", `'Mueller' < 'Müller' AND 'Müller' < 'Muffler'`)
		f.assert("plain", `'Zebra' < 'apple'`)
		f.assert("old", `current_setting('server_encoding') = 'LATIN1'`)
	}
	verify()
	exported := f.export()
	f.apply(`databases: {words: {state: absent}, phones: {state: absent}, old: {state: absent}, mixed: {state: absent}}`)
	f.apply(exported)
	if verify(); f.export() != exported {
		t.Errorf("applying\n%s\nresulted in\n%s", exported, f.export())
	}

	f.expectErrors(map[string]string{
		`databases: {plain: {locale_provider: icu, locale: en-US}}`: "has the locale_provider libc, which PostgreSQL cannot change to icu",
		`databases: {words: {locale: sv}}`:                          "databases.words.locale: the database words has the locale en",
		`databases: {old: {encoding: UTF8}}`:                        "has the encoding LATIN1",
		`databases: {e: {encoding: UTF9}}`:                          "databases.e.encoding: unknown encoding",
		`databases: {e: {encoding: LATIN1}}`:                        `databases.e.encoding: encoding "LATIN1" does not match locale`,
		`databases: {e: {locale: xx_XX.UTF-8}}`:                     "databases.e.locale: PostgreSQL cannot load the locale xx_XX.UTF-8",
		`databases: {e: {locale_provider: icu, locale: english}}`:   "does not know the ICU locale english",
		`databases: {e: {locale_provider: icu}}`:                    "needs a locale",
		`databases: {e: {locale_provider: glibc}}`:                  "unknown locale provider",
		`databases: {e: {locale: "en US"}}`:                         "invalid locale",
	})
	const builtin = `databases: {e: {locale_provider: builtin, locale: C.UTF-8}}`
	if pgtest.Major(t) < "17" {
		f.expectErrors(map[string]string{builtin: "needs PostgreSQL 17"})
	} else {
		f.apply(builtin)
	}
}
