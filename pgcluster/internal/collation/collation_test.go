package collation_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster/internal/collation"
)

func TestReadVersion_agreesWithPostgreSQL(t *testing.T) {
	t.Parallel()
	conn, err := pgx.Connect(t.Context(), pgtest.NewCluster(t, 1).DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for locale, provider := range map[string]string{
		"C": collation.Libc, "C.UTF-8": collation.Libc, "C_XX.UTF-8": collation.Libc, // glibc falls back to C.UTF-8, and PostgreSQL records a version
		"und": collation.ICU, "en-US": collation.ICU, "sv_SE": collation.ICU, "de-u-kn": collation.ICU, "zh-Hant-TW": collation.ICU,
	} {
		var want string
		_, err := conn.Exec(t.Context(), "DROP COLLATION IF EXISTS c; CREATE COLLATION c (provider = "+provider+", locale = '"+locale+"')")
		if err == nil {
			err = conn.QueryRow(t.Context(), "SELECT coalesce(collversion, '') FROM pg_collation WHERE collname = 'c'").Scan(&want)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := collation.ReadVersion(t.Context(), conn, provider, locale); got != want || err != nil {
			t.Errorf("ReadVersion(%s, %s) = %q, %v, want %q", provider, locale, got, err, want)
		}
	}
}
