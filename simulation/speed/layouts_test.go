package speed

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The layout benchmark is a model of one table with a random key. Every number of rows is divided by layoutScale. The WAL per
// row depends only on the ratios between the rows per checkpoint, per merge and in total, so the model gives the same result.
const (
	layoutScale    = 100
	rowsPerDay     = 5_000_000 / layoutScale
	rowsPerMinute  = 75 // 125 rows per second, about twice the daily average
	measuredRows   = 22_500
	tablesPerMerge = 8
)

// layout is a way to store rows with unique random keys.
type layout struct {
	name              string
	checkpointMinutes int
	activeRows        int  // the size at which the small active table is emptied; 0 means that there is only one table
	isTiered          bool // full active tables stay immutable, and tablesPerMerge tables of equal size are merged into a new one
	isOrdered         bool // keys increase, as in version 7 UUIDs
}

// TestLayouts compares the WAL and the lookup cost of table layouts. make bench-layouts runs it.
func TestLayouts(t *testing.T) { //nolint:paralleltest // it measures the server's WAL
	if os.Getenv("XPD_BENCH") != "layouts" {
		t.Skip("make bench-layouts runs this test")
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "history\tlayout\tWAL per row\tof that for merges\tindexes searched per row\ttime per row")
	for _, days := range []int{2, 30} {
		for _, l := range []layout{
			{name: "one table", checkpointMinutes: 5},
			{name: "one table, checkpoints every 30 minutes", checkpointMinutes: 30},
			{name: "one table, time-ordered keys", checkpointMinutes: 5, isOrdered: true},
			{name: "active table, merged at 100,000 rows", checkpointMinutes: 5, activeRows: 100_000 / layoutScale},
			{name: "active table, merged at 1,000,000 rows", checkpointMinutes: 5, activeRows: 1_000_000 / layoutScale},
			{name: "immutable tables, merged in tiers", checkpointMinutes: 5, activeRows: 100_000 / layoutScale, isTiered: true},
		} {
			m := &layoutModel{layout: l, t: t, pool: pgtest.New(t)}
			fmt.Fprintf(w, "%d days\t%s\t%s\n", days, l.name, m.measure(days*rowsPerDay))
		}
	}
	testkit.NoError(t, w.Flush())
	t.Log("\n" + table.String())
}

// layoutModel is a database with one layout. New rows go to the table active.
type layoutModel struct {
	layout

	t    *testing.T
	pool *pgxpool.Pool

	tiers                [][]string // the other tables, by the number of merges that produced them
	created              int        // the number of tables that were created for tiers
	activeCount          int
	mergeWAL, mergedRows float64 // the WAL of all merges, and the rows that have left the active table
}

func (m *layoutModel) exec(format string, args ...any) {
	m.t.Helper()
	_, err := m.pool.Exec(m.t.Context(), fmt.Sprintf(format, args...))
	testkit.NoError(m.t, err)
}

func (m *layoutModel) walPosition() (n float64) {
	m.t.Helper()
	testkit.NoError(m.t, m.pool.QueryRow(m.t.Context(), `SELECT (pg_current_wal_insert_lsn() - '0/0')::float8`).Scan(&n))
	return n
}

// insert adds n rows to a table, unless one of the tables in others has the key.
func (m *layoutModel) insert(table string, n int, others []string) {
	key := `gen_random_uuid()`
	if m.isOrdered {
		key = `lpad(to_hex(nextval('clock')), 32, '0')::uuid`
	}
	var checks strings.Builder
	for _, other := range others {
		checks.WriteString(` AND NOT EXISTS (SELECT FROM ` + other + ` o WHERE o.key = new.key OFFSET 0)`)
	}
	m.exec(`INSERT INTO %s SELECT key, now(), 1, 1 FROM (SELECT %s AS key FROM generate_series(1, %d) OFFSET 0) new WHERE true%s ON CONFLICT DO NOTHING`,
		table, key, n, &checks)
}

// fill creates the tables with the given number of earlier rows.
func (m *layoutModel) fill(history int) {
	for _, setting := range []string{"full_page_writes = on", "wal_compression = lz4", "max_wal_size = '8GB'", "autovacuum = off", "enable_seqscan = off"} {
		m.exec(`ALTER SYSTEM SET %s`, setting)
	}
	m.exec(`SELECT pg_reload_conf()`)
	m.exec(`CREATE SEQUENCE clock CACHE 1000000; CREATE TABLE active (key uuid PRIMARY KEY, at timestamptz, version bigint, run integer)`)
	switch {
	case m.activeRows == 0:
		m.insert("active", history, nil)
	case m.isTiered: // The large merges are rare, so their cost is averaged over the whole history.
		for range history / m.activeRows {
			m.insert("active", m.activeRows, nil)
			m.activeCount = m.activeRows
			m.emptyActive()
		}
	default:
		m.exec(`CREATE TABLE large (LIKE active INCLUDING ALL)`)
		m.insert("large", history, nil)
		m.tiers = [][]string{{"large"}}
	}
	m.exec(`VACUUM`)
}

// emptyActive moves the rows of the active table to other tables.
func (m *layoutModel) emptyActive() {
	before := m.walPosition()
	defer func() {
		m.mergeWAL, m.mergedRows, m.activeCount = m.mergeWAL+m.walPosition()-before, m.mergedRows+float64(m.activeCount), 0
	}()
	if !m.isTiered {
		m.exec(`INSERT INTO large SELECT * FROM active ORDER BY key; TRUNCATE active`)
		return
	}
	newName := func() string { m.created++; return fmt.Sprint("closed_", m.created) }
	name := newName()
	m.exec(`ALTER TABLE active RENAME TO %[1]s; CREATE TABLE active (LIKE %[1]s INCLUDING ALL)`, name)
	for tier := 0; ; tier++ {
		if tier == len(m.tiers) {
			m.tiers = append(m.tiers, nil)
		}
		if m.tiers[tier] = append(m.tiers[tier], name); len(m.tiers[tier]) < tablesPerMerge {
			return
		}
		name = newName()
		m.exec(`CREATE TABLE %[1]s AS TABLE %[2]s; ALTER TABLE %[1]s ADD PRIMARY KEY (key); DROP TABLE %[3]s`,
			name, strings.Join(m.tiers[tier], " UNION ALL TABLE "), strings.Join(m.tiers[tier], ", "))
		m.tiers[tier] = nil
	}
}

// measure inserts measuredRows rows after the history, and returns the results as tab-separated text.
func (m *layoutModel) measure(history int) string {
	m.fill(history)
	var insertWAL, searched float64
	var took time.Duration
	for minute := range measuredRows / rowsPerMinute {
		if minute%m.checkpointMinutes == 0 {
			m.exec(`CHECKPOINT`)
		}
		var others []string
		for _, tier := range m.tiers {
			others = append(others, tier...)
		}
		before, began := m.walPosition(), time.Now()
		m.insert("active", rowsPerMinute, others)
		took += time.Since(began)
		insertWAL += m.walPosition() - before
		searched += float64(rowsPerMinute * (1 + len(others)))
		if m.activeCount += rowsPerMinute; m.activeRows > 0 && m.activeCount >= m.activeRows {
			m.emptyActive()
		}
	}
	merge := m.mergeWAL / max(m.mergedRows, 1)
	return fmt.Sprintf("%.0f B\t%.0f B\t%.1f\t%v", insertWAL/measuredRows+merge, merge, searched/measuredRows, (took / measuredRows).Round(time.Microsecond))
}
