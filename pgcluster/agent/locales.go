package agent

import (
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster/internal/collation"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// codeDefaultLocale means that a new database has inherited a locale that sorts by code point.
const codeDefaultLocale finding.Code = "XPD-D083"

// checkLocales returns the locales that this node lacks, or has in another collation version than the primary.
func (a *Agent) checkLocales(ctx context.Context, locales []spec.Locale) (problems []spec.Problem, err error) {
	err = a.withReplicatedSession(ctx, "", func(conn *pgx.Conn) error {
		for i, l := range locales {
			at := spec.Path{"locales", strconv.Itoa(i)}
			switch version, err := collation.ReadVersion(ctx, conn, l.Provider, l.Name); {
			case err != nil:
				problems = append(problems, at.Problem("%v", err))
			case version != l.Version:
				problems = append(problems, at.Problem("the locale %s has the collation version %s, but the primary has %s, so indexes on text would be wrong on this node: "+
					"install the same operating system release on all hosts, or choose the locale C.UTF-8", l.Name, version, l.Version))
			}
		}
		return nil
	})
	return problems, err
}

// defaultLocaleSQL lists, on a primary, the applications' databases of the last day that have the locale of template1, if
// that locale sorts by code point. PostgreSQL records no creation time, but never rewrites the file PG_VERSION.
const defaultLocaleSQL = `
SELECT d.datname::text FROM pg_database d JOIN pg_database t
	ON t.datname = 'template1' AND (t.datlocprovider, t.datcollate, t.datctype) = (d.datlocprovider, d.datcollate, d.datctype)
WHERE NOT pg_is_in_recovery() AND NOT d.datistemplate AND d.datname NOT IN ('postgres', '` + Database + `')
	AND d.datlocprovider = 'c' AND d.datcollate IN ('C', 'POSIX')
	AND (pg_stat_file('base/' || d.oid || '/PG_VERSION', true)).modification > now() - interval '1 day'
ORDER BY 1`

// reportDefaultLocales announces the locale of new databases while it is still easy to create them again.
func (mt *maintainer) reportDefaultLocales(ctx context.Context, conn *pgx.Conn) error {
	names, err := queryStrings(ctx, conn, defaultLocaleSQL)
	if err != nil {
		return fmt.Errorf("list the new databases with the default locale: %w", err)
	}
	var findings []finding.Finding
	if len(names) > 0 {
		findings = append(findings, finding.Finding{
			Code: codeDefaultLocale, Severity: finding.SeverityNotice,
			Problem: `these new databases have the default locale C, which sorts "Zebra" before "apple": ` + words.ShortList(names),
			Do: "no action is needed if this order suits the application; otherwise create the database again, with locale_provider and locale in the file " +
				"of pgctl apply, or with CREATE DATABASE name TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'",
		})
	}
	mt.publisher.publishFindings(findings, codeDefaultLocale)
	return nil
}
