package clickhouse

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

const (
	eraseCheckInterval = time.Hour
	// eraseAfter delays erasure. The data at a recent offset thus stay stable for comparisons, and one rewrite of the
	// tables covers many users.
	eraseAfter = 24 * time.Hour
	maxErased  = 2000 // per statement, which is limited to 256 kB
	maxRounds  = 50
)

// erase removes the row versions that refer to a unit that was deleted later, in all generations. The deletion markers
// stay, because otherwise an older version could become visible while the mutation runs.
func (w *writer) erase(ctx context.Context, now time.Time) error {
	if !w.sink.Wants("units") {
		return nil
	}
	before := now.Add(-eraseAfter)
	recent, err := w.Number(ctx, fmt.Sprintf(`SELECT count() FROM %s WHERE begun_at > toDateTime(%d)`, w.Table("erasures"), before.Unix()))
	if err != nil || recent > 0 {
		return err
	}
	for range maxRounds {
		gone, through, err := w.deletedUnits(ctx, before)
		if err != nil || len(gone) == 0 {
			return err
		}
		if err := w.eraseUnits(ctx, gone, through.Generation); err != nil {
			return err
		}
		if err := w.insert(ctx, erasuresTable(), encodeRow(through.Generation, through.Position, now)); err != nil {
			return err
		}
	}
	return nil
}

// deletedUnits returns the next deleted units to erase, all from one generation, each with the position of its latest
// deletion.
func (w *writer) deletedUnits(ctx context.Context, before time.Time) (gone map[string]int64, through pipeline.Place, err error) {
	done, err := w.Rows(ctx, `SELECT generation, position FROM `+w.Table("erasures")+` ORDER BY generation DESC, position DESC LIMIT 1`)
	if err != nil {
		return nil, through, err
	}
	last := append(done, []string{"0", "0"})[0]
	rows, err := w.Rows(ctx, fmt.Sprintf(`
SELECT generation, position, key, changed_at_us FROM %s
WHERE deleted = 1 AND (generation, position) > (toInt64(%s), toInt64(%s)) ORDER BY generation, position LIMIT %d`,
		w.Versions("units"), Quote(last[0]), Quote(last[1]), maxErased))
	gone = map[string]int64{}
	for _, r := range rows {
		n := Numbers(r)
		if n[3] > before.UnixMicro() || r[0] != rows[0][0] {
			break
		}
		gone[r[2]], through = n[1], pipeline.Place{Generation: n[0], Position: n[1]}
	}
	return gone, through, err
}

// Numbers parses the fields of a row as integers. Other fields become 0.
func Numbers(fields []string) []int64 {
	all := make([]int64, len(fields))
	for i, f := range fields {
		if f != "" && (f[0] == '-' || f[0] >= '0' && f[0] <= '9') {
			all[i], _ = strconv.ParseInt(f, 10, 64)
		}
	}
	return all
}

func (w *writer) eraseUnits(ctx context.Context, gone map[string]int64, generation int64) error {
	var keys, positions []string
	for key, position := range gone {
		keys, positions = append(keys, key), append(positions, strconv.FormatInt(position, 10))
	}
	for _, t := range pipeline.Tables() {
		var named []string
		for _, c := range t.Columns {
			if w.sink.Wants(t.Name) && slices.Contains([]string{"unit_key", "person"}, c.Name) {
				// Erase only versions from before the deletion, because a user who returns with the same ID has the
				// same key.
				named = append(named, fmt.Sprintf(`if(generation < %d, 0, position) < transform(ifNull(%s, ''), [%s], CAST([%s] AS Array(Int64)), toInt64(-1))`,
					generation, c.Name, Quote(keys...), strings.Join(positions, ", ")))
			}
		}
		if named == nil {
			continue
		}
		err := w.Exec(ctx, fmt.Sprintf(`ALTER TABLE %s DELETE WHERE deleted = 0 AND generation <= %d AND (%s)`, w.Versions(t.Name), generation, strings.Join(named, " OR ")))
		if err != nil {
			return err
		}
	}
	return nil
}
