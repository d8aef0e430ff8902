package erase_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

// BenchmarkApply repeats 1,000 erasures in a database with one million IDs.
func BenchmarkApply(b *testing.B) {
	pool := storetest.NewDB(b)
	exec := func(sql string) {
		if _, err := pool.Exec(b.Context(), sql); err != nil {
			b.Fatal(err)
		}
	}
	exec(`INSERT INTO unit SELECT lpad(to_hex(i), 32, '0')::uuid, 'user', i FROM generate_series(1, 1000000) i; ANALYZE`)
	db := pgstore.NewErasureLedger(pgtest.DB{Pool: pool})
	for b.Loop() {
		b.StopTimer()
		exec(`TRUNCATE erasure; INSERT INTO erasure SELECT erasure_hash(key), now() FROM unit LIMIT 1000`)
		l, err := db.Read(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		exec(`TRUNCATE erasure`)
		b.StartTimer()
		if err := db.Apply(b.Context(), l); err != nil {
			b.Fatal(err)
		}
	}
	if left := storetest.Count(b, pool, `SELECT count(*) FROM unit`); left != 1_000_000-1000*b.N {
		b.Errorf("%d IDs are left after %d rounds", left, b.N)
	}
}
