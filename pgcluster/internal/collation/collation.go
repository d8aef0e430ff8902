// Package collation finds out which locales a node has, and in which version. It only reads, and so works on a standby.
package collation

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The locale providers of PostgreSQL.
const (
	Libc    = "libc"
	ICU     = "icu"
	Builtin = "builtin"
)

func normalize(locale string) string {
	return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(locale))
}

// IsSameLocale reports whether two names are spellings of one locale, such as en_US.UTF-8 and en_US.utf8.
func IsSameLocale(a, b string) bool {
	isC := func(name string) bool { return name == "C" || name == "POSIX" }
	return normalize(a) == normalize(b) || isC(a) && isC(b)
}

// SortsByCodePoint reports whether a database with this provider and LC_COLLATE ignores the rules of all languages.
func SortsByCodePoint(provider, collate string) bool {
	return provider == Builtin || provider == Libc && slices.Contains([]string{"c", "posix", "c.utf8"}, normalize(collate))
}

// ReadVersion returns the collation version of a locale on this host, whose PostgreSQL conn is connected to. The
// version is "" if the sort order never changes. The error says what to do about a missing locale.
func ReadVersion(ctx context.Context, conn *pgx.Conn, provider, locale string) (string, error) {
	if provider == ICU {
		return readICUVersion(ctx, conn, locale)
	}
	// The running server must load the locale. The setting ends with the statement's transaction.
	_, err := conn.Exec(ctx, "SELECT set_config('lc_time', $1, true)", locale)
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.InvalidParameterValue {
		return "", fmt.Errorf("PostgreSQL cannot load the locale %s: for a language tag such as en-US, add locale_provider: icu; "+
			"otherwise add the locale to /etc/locale.gen and run locale-gen on every host, then run pgctl restart --all", locale)
	} else if err != nil {
		return "", fmt.Errorf("load the locale %s: %w", locale, err)
	}
	if SortsByCodePoint(Libc, locale) {
		return "", nil
	}
	// PostgreSQL uses the version of glibc, but shows that version only for the locales that are in its catalog.
	out, err := exec.CommandContext(ctx, "getconf", "GNU_LIBC_VERSION").Output()
	if err != nil {
		return "", fmt.Errorf("cannot read the collation version of the locale %s with getconf GNU_LIBC_VERSION: %w", locale, err)
	}
	return strings.TrimSpace(strings.TrimPrefix(string(out), "glibc")), nil
}

// readICUVersion returns the version of the predefined collation that is closest to a locale. ICU itself accepts any name, and
// falls back to its root locale.
func readICUVersion(ctx context.Context, conn *pgx.Conn, locale string) (version string, err error) {
	err = conn.QueryRow(ctx, `SELECT pg_collation_actual_version(oid) FROM pg_collation
		WHERE collprovider = 'i' AND collnamespace = 'pg_catalog'::regnamespace AND collname ~ '-x-icu$'
		AND starts_with(lower(translate($1, '_@.', '---')) || '-', lower(left(collname, -length('x-icu'))))
		ORDER BY length(collname) DESC LIMIT 1`, locale).Scan(&version)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", fmt.Errorf("PostgreSQL does not know the ICU locale %s: use a language tag such as en-US, or und for rules that suit most languages", locale)
	} else if err != nil {
		return "", fmt.Errorf("read the collation version of the locale %s: %w", locale, err)
	}
	return version, nil
}
