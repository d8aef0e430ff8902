package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster/internal/collation"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// textRules holds the encoding and the locale of a database, which cannot change after its creation.
type textRules struct {
	Encoding, Provider string
	Locale             string // the locale of the provider icu or builtin
	Collate, Ctype     string // the locales of the C library, which every database has
}

// textRulesSQL returns the columns of textRules for the row d of pg_database. PostgreSQL 17 renamed daticulocale.
const textRulesSQL = `pg_encoding_to_char(encoding) AS encoding, datcollate AS collate, datctype AS ctype,
	CASE datlocprovider WHEN 'i' THEN 'icu' WHEN 'b' THEN 'builtin' ELSE 'libc' END AS provider,
	coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') AS locale`

func (t textRules) String() string {
	switch {
	case t.Provider != collation.Libc:
		return fmt.Sprintf("encoding %s, %s locale %s", t.Encoding, t.Provider, t.Locale)
	case t.Collate != t.Ctype:
		return fmt.Sprintf("encoding %s, lc_collate %s, lc_ctype %s", t.Encoding, t.Collate, t.Ctype)
	}
	return fmt.Sprintf("encoding %s, locale %s", t.Encoding, t.Collate)
}

// findDifference returns the first field of a file in which t differs from other, and both values. The field is "" if
// there is no difference.
func (t textRules) findDifference(other textRules) (field, own, others string) {
	for _, f := range [][3]string{
		{"encoding", t.Encoding, other.Encoding},
		{"locale_provider", t.Provider, other.Provider},
		{"locale", t.Locale, other.Locale},
		{"lc_collate", t.Collate, other.Collate},
		{"lc_ctype", t.Ctype, other.Ctype},
	} {
		if !collation.IsSameLocale(f[1], f[2]) {
			return f[0], f[1], f[2]
		}
	}
	return "", "", ""
}

// optionsSQL returns the options of CREATE DATABASE. Only template0 can be copied with another encoding or locale.
func (t textRules) optionsSQL() string {
	sql := fmt.Sprintf(" TEMPLATE template0 ENCODING %s LOCALE_PROVIDER %s LC_COLLATE %s LC_CTYPE %s",
		quoteText(t.Encoding), quoteText(t.Provider), quoteText(t.Collate), quoteText(t.Ctype))
	if t.Provider != collation.Libc {
		sql += " " + strings.ToUpper(t.Provider) + "_LOCALE " + quoteText(t.Locale)
	}
	return sql
}

// export sets the fields with which a file creates a database with the same rules.
func (t textRules) export(db *spec.Database) {
	db.Encoding, db.LocaleProvider, db.Locale, db.LCCollate, db.LCCtype = t.Encoding, t.Provider, t.Locale, t.Collate, t.Ctype
	if t.Provider == collation.Libc && t.Collate == t.Ctype {
		db.Locale, db.LCCollate, db.LCCtype = t.Collate, "", ""
	}
}

// locateField returns the path of a field of textRules, or of the field locale if the file has that field instead.
func (d *databaseSession) locateField(field string) spec.Path {
	if field == "lc_collate" && d.want.LCCollate == "" || field == "lc_ctype" && d.want.LCCtype == "" {
		field = "locale"
	}
	return d.at.Child(field)
}

// resolveTextRules returns base, overridden by the fields of the file.
func (d *databaseSession) resolveTextRules(ctx context.Context, base textRules) (textRules, error) {
	want := d.want
	t := textRules{Encoding: base.Encoding, Provider: cmp.Or(want.LocaleProvider, base.Provider)}
	if t.Provider == collation.Libc {
		t.Collate, t.Ctype = cmp.Or(want.LCCollate, want.Locale, base.Collate), cmp.Or(want.LCCtype, want.Locale, base.Ctype)
	} else {
		t.Locale, t.Collate, t.Ctype = cmp.Or(want.Locale, base.Locale), cmp.Or(want.LCCollate, base.Collate), cmp.Or(want.LCCtype, base.Ctype)
	}
	if want.Encoding == "" {
		return t, nil
	}
	if err := d.conn.QueryRow(ctx, "SELECT pg_encoding_to_char(pg_char_to_encoding($1))", want.Encoding).Scan(&t.Encoding); err != nil {
		return t, fmt.Errorf("look up the encoding %s: %w", want.Encoding, err)
	}
	if t.Encoding == "" {
		return t, errorAt(d.at.Child("encoding"), "unknown encoding %q: use a name such as UTF8 or LATIN1", want.Encoding)
	}
	return t, nil
}

// requireTextRules returns an error if an existing database has another encoding or locale than the file.
func (d *databaseSession) requireTextRules(ctx context.Context, have textRules) error {
	want, err := d.resolveTextRules(ctx, have)
	if err != nil {
		return err
	}
	if have.Provider == collation.ICU && want.Provider == collation.ICU && !collation.IsSameLocale(want.Locale, have.Locale) {
		if want.Locale, err = d.canonicalizeICULocale(ctx, want.Locale); err != nil {
			return err
		}
	}
	if field, current, wanted := have.findDifference(want); field != "" {
		return errorAt(d.locateField(field), "the database %s has the %s %s, which PostgreSQL cannot change to %s: "+
			"correct the file, or dump the database and restore the dump into a new database", d.name, field, current, wanted)
	}
	return nil
}

// canonicalizeICULocale returns the name that PostgreSQL stores for a locale. Since version 16, that name is a language tag.
func (d *databaseSession) canonicalizeICULocale(ctx context.Context, locale string) (string, error) {
	_, err := d.conn.Exec(ctx, "SAVEPOINT probe; CREATE COLLATION pg_temp.probe (provider = icu, locale = "+quoteText(locale)+")")
	if err == nil {
		err = d.conn.QueryRow(ctx, `SELECT coalesce(to_jsonb(c) ->> 'colllocale', to_jsonb(c) ->> 'colliculocale')
			FROM pg_collation c WHERE collnamespace = pg_my_temp_schema()`).Scan(&locale)
	}
	if err == nil {
		_, err = d.conn.Exec(ctx, "ROLLBACK TO probe")
	}
	return locale, locateError(d.at.Child("locale"), d.object, err)
}

// planTextRules validates the encoding and the locale of a new database. It returns them, and the options of CREATE DATABASE.
func (d *databaseSession) planTextRules(ctx context.Context) (textRules, string, error) {
	template := d.databases["template1"].textRules
	rules, err := d.resolveTextRules(ctx, template)
	if err != nil {
		return rules, "", err
	}
	if d.want.Locale+d.want.LCCollate == "" && collation.SortsByCodePoint(rules.Provider, rules.Collate) {
		d.warn(d.at, `the new database %s gets the locale %s, which sorts "Zebra" before "apple" and cannot be changed later: `+
			"add locale_provider: icu and a locale such as en-US, or confirm this order with lc_collate: C", d.name, cmp.Or(rules.Locale, rules.Collate))
	}
	if field, _, _ := rules.findDifference(template); field == "" {
		return template, "", nil
	}
	if err := d.checkLocalesOnNodes(ctx, rules); err != nil {
		return rules, "", err
	}
	return rules, rules.optionsSQL(), d.tryTextRules(ctx, rules)
}

// checkLocalesOnNodes requires that every node sorts text as the primary does. A standby with other rules would miss rows in
// its indexes, and would corrupt the indexes after a promotion.
func (d *databaseSession) checkLocalesOnNodes(ctx context.Context, rules textRules) error {
	locales := []spec.Locale{{Provider: collation.Libc, Name: rules.Collate}, {Provider: collation.Libc, Name: rules.Ctype}}
	fields := []string{"lc_collate", "lc_ctype"}
	if rules.Provider == collation.ICU {
		locales, fields = append(locales, spec.Locale{Provider: collation.ICU, Name: rules.Locale}), append(fields, "locale")
	}
	for i, l := range locales {
		var err error
		if locales[i].Version, err = collation.ReadVersion(ctx, d.conn, l.Provider, l.Name); err != nil {
			return errorAt(d.locateField(fields[i]), "%v", err)
		}
	}
	if d.CheckLocales == nil {
		return nil
	}
	result := d.CheckLocales(locales)
	for _, w := range result.Warnings {
		d.warn(d.at.Child("locale"), "%s", w.Message)
	}
	if len(result.Errors) > 0 {
		return errorAt(d.at.Child("locale"), "%s", result.Errors[0].Message)
	}
	return nil
}

// tryTextRules has PostgreSQL validate the options of CREATE DATABASE. The statement always fails, because PostgreSQL
// checks the options first and then finds that the name is taken.
func (d *databaseSession) tryTextRules(ctx context.Context, rules textRules) error {
	_, err := d.conn.Exec(ctx, "CREATE DATABASE template0"+rules.optionsSQL())
	switch pgErr, isRejected := errors.AsType[*pgconn.PgError](err); {
	case !isRejected:
	case pgErr.Code == pgerrcode.DuplicateDatabase:
		return nil
	case pgErr.Code == pgerrcode.SyntaxError && rules.Provider == collation.Builtin:
		return errorAt(d.at.Child("locale_provider"), "the provider builtin needs PostgreSQL 17 or later: use icu or libc")
	case d.want.Encoding != "":
		return errorAt(d.at.Child("encoding"), "%s", describeError(pgErr))
	}
	return locateError(d.at.Child("locale"), d.object, err)
}
