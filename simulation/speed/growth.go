package speed

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/simulation"
)

// growthRuns is how often each cluster is measured. The result is the median.
const growthRuns = 9

// Size holds the results for a cluster with a given number of assignments.
type Size struct {
	Assignments int               `json:"assignments"`
	Runs        []Run             `json:"runs"`
	P99         simulation.Millis `json:"p99_ms"`                // the median of the runs
	EmptyP99    simulation.Millis `json:"empty_p99_ms"`          // the same for empty requests, which measure the machine's noise
	WAL         float64           `json:"wal_bytes_per_request"` // measured after a checkpoint, when the WAL volume is highest
	Memory      int64             `json:"xpd_resident_bytes"`    // the maximum over all nodes
}

// Growth fills the large cluster with the given number of assignments and the small cluster with a twentieth of that,
// and measures both alternately. Returning units are chosen from all units, so almost every lookup misses the node's
// cache.
func Growth(ctx context.Context, small, large *Bench, assignments int) ([]Size, error) {
	benches, sizes := []*Bench{small, large}, []Size{{Assignments: assignments / 20}, {Assignments: assignments}}
	for i, b := range benches {
		b.logf("Copying %s assignments …", words.Count(sizes[i].Assignments))
		if err := b.fill(ctx, sizes[i].Assignments/len(simulation.Samples())); err != nil {
			return nil, fmt.Errorf("fill the tables: %w", err)
		}
	}
	small.logf("Measuring both clusters alternately …")
	for range growthRuns {
		for i, b := range benches {
			if err := b.runInto(ctx, &sizes[i]); err != nil {
				return nil, err
			}
		}
	}
	for i, b := range benches {
		var xpd, empty []simulation.Millis
		for _, r := range sizes[i].Runs {
			xpd, empty = append(xpd, r.XPD.P99), append(empty, r.Empty.P99)
		}
		sizes[i].P99, sizes[i].EmptyP99 = median(xpd), median(empty)
		for _, m := range b.Cluster.Members() {
			sizes[i].Memory = max(sizes[i].Memory, b.readUsage(m.ID).memory)
		}
	}
	return sizes, nil
}

// runInto measures one run and adds its results to s.
func (b *Bench) runInto(ctx context.Context, s *Size) error {
	const writtenSQL = `SELECT (pg_current_wal_lsn() - '0/0')::float8`
	var before, after float64
	if err := b.admin.QueryRow(ctx, writtenSQL).Scan(&before); err != nil {
		return err
	}
	r, err := b.run(ctx, b.Each/4)
	if err != nil {
		return err
	}
	err = b.admin.QueryRow(ctx, writtenSQL).Scan(&after)
	s.Runs, s.WAL = append(s.Runs, r), s.WAL+(after-before)/float64(r.XPD.Count+warmUp)/growthRuns
	return err
}

// fill stores an assignment in each experiment for the given number of units, and waits until all nodes are idle.
func (b *Bench) fill(ctx context.Context, units int) error {
	type keyed struct {
		key experiment.UnitKey
		no  int
	}
	users := newPopulation(b.Seed + 1)
	users.filled, b.xpd.population = units, users
	sorted := make([]keyed, units)
	for i := range sorted {
		sorted[i] = keyed{experiment.Unit{Type: "user", ID: users.id(i)}.Key(), i}
	}
	slices.SortFunc(sorted, func(x, y keyed) int { return bytes.Compare(x.key[:], y.key[:]) }) // COPY is several times faster in key order
	var runs []int32
	var treatments []int16
	const runsSQL = `SELECT array_agg(run_id ORDER BY run_id), array_agg(no ORDER BY run_id) FROM experiment e JOIN treatment ON experiment_id = e.id AND control`
	if err := b.admin.QueryRow(ctx, runsSQL).Scan(&runs, &treatments); err != nil {
		return err
	}
	// Fill the index pages only as much as random inserts would. Otherwise every page would split on its next insert.
	const looseSQL = `ALTER INDEX unit_pkey %[1]s; ALTER INDEX assignment_pkey %[1]s`
	if _, err := b.admin.Exec(ctx, fmt.Sprintf(looseSQL, "SET (fillfactor = 70)")); err != nil {
		return err
	}
	now := time.Now()
	for part := range slices.Chunk(sorted, 100_000) { // one commit per chunk limits the replication lag
		_, err := b.admin.CopyFrom(ctx, pgx.Identifier{"unit"}, []string{"key", "type", "id"},
			pgx.CopyFromSlice(len(part), func(i int) ([]any, error) { return []any{[16]byte(part[i].key), "user", users.id(part[i].no)}, nil }))
		if err != nil {
			return err
		}
		_, err = b.admin.CopyFrom(ctx, pgx.Identifier{"assignment"}, []string{"unit_key", "run_id", "treatment", "version", "assigned_at"},
			pgx.CopyFromSlice(len(part)*len(runs), func(i int) ([]any, error) {
				return []any{[16]byte(part[i/len(runs)].key), runs[i%len(runs)], treatments[i%len(runs)], int64(1), now}, nil
			}))
		if err != nil {
			return err
		}
	}
	if _, err := b.admin.Exec(ctx, fmt.Sprintf(looseSQL, "RESET (fillfactor)")); err != nil {
		return err
	}
	if _, err := b.admin.Exec(ctx, `VACUUM (ANALYZE) unit, assignment`); err != nil { // autovacuum would do this within minutes
		return err
	}
	return b.checkpoint(ctx, func(*pgx.Conn) error { return nil })
}
