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
	maxErased  = 2000 // units per statement, which is limited to 256 kB
	maxRounds  = 50   // groups of maxErased units per check
)

// erase removes the row versions that refer to a unit that was deleted later, in all generations. The deletion markers
// stay, because otherwise an older version could become visible while the mutation runs. erase records its progress in the
// table erasures, and does nothing if that table has an entry that is newer than eraseAfter.
// A generation is one numbering of the export stream, in which a position identifies a change. An offset (pipeline.Place) is
// a generation and a position.
//
// In a cluster, erase reads the deleted units of all shards, but changes only c's server. Each server has its own progress.
func (c *Client) erase(ctx context.Context, s pipeline.Sink, now time.Time) error {
	if !s.Wants("units") {
		return nil
	}
	before := now.Add(-eraseAfter)
	recent, err := c.Number(ctx, fmt.Sprintf(`SELECT count() FROM %s WHERE begun_at > toDateTime(%d)`, c.Table("erasures"), before.Unix()))
	if err != nil || recent > 0 {
		return err
	}
	for range maxRounds {
		deleted, through, err := c.readDeletedUnits(ctx, before)
		if err != nil || len(deleted) == 0 {
			return err
		}
		if err := c.eraseUnits(ctx, s, deleted, through.Generation); err != nil {
			return err
		}
		if err := c.insert(ctx, erasuresTable(), encodeRow(through.Generation, through.Position, now)); err != nil {
			return err
		}
	}
	return nil
}

// readDeletedUnits returns the next units to erase that were deleted before the given time, all from one generation. The
// map has the position of each unit key's latest deletion, and through is the offset of the last of those deletions.
func (c *Client) readDeletedUnits(ctx context.Context, before time.Time) (deleted map[string]int64, through pipeline.Place, err error) {
	erasures, err := c.Rows(ctx, `SELECT generation, position FROM `+c.Table("erasures")+` ORDER BY generation DESC, position DESC LIMIT 1`)
	if err != nil {
		return nil, through, err
	}
	last := append(erasures, []string{"0", "0"})[0]
	rows, err := c.Rows(ctx, fmt.Sprintf(`
SELECT generation, position, key, changed_at_us FROM %s
WHERE deleted = 1 AND (generation, position) > (toInt64(%s), toInt64(%s)) ORDER BY generation, position LIMIT %d`,
		c.Versions("units"), Quote(last[0]), Quote(last[1]), maxErased))
	deleted = map[string]int64{}
	for _, r := range rows {
		n := Numbers(r)
		if n[3] > before.UnixMicro() || r[0] != rows[0][0] {
			break
		}
		deleted[r[2]], through = n[1], pipeline.Place{Generation: n[0], Position: n[1]}
	}
	return deleted, through, err
}

// Numbers parses the fields of a row as integers. Other fields become 0.
func Numbers(fields []string) []int64 {
	numbers := make([]int64, len(fields))
	for i, f := range fields {
		if f != "" && (f[0] == '-' || f[0] >= '0' && f[0] <= '9') {
			numbers[i], _ = strconv.ParseInt(f, 10, 64)
		}
	}
	return numbers
}

// eraseUnits deletes the row versions that refer to the given unit keys and precede their deletions, in the given
// generation and in all earlier generations.
// deleted maps each unit key to the position of its deletion.
func (c *Client) eraseUnits(ctx context.Context, s pipeline.Sink, deleted map[string]int64, generation int64) error {
	var keys, positions []string
	for key, position := range deleted {
		keys, positions = append(keys, key), append(positions, strconv.FormatInt(position, 10))
	}
	for _, t := range pipeline.Tables() {
		var conditions []string
		for _, col := range t.Columns {
			if s.Wants(t.Name) && slices.Contains([]string{"unit_key", "person"}, col.Name) {
				// Erase only versions from before the deletion, because a user who returns with the same ID has the
				// same key.
				conditions = append(conditions, fmt.Sprintf(`if(generation < %d, 0, position) < transform(ifNull(%s, ''), [%s], CAST([%s] AS Array(Int64)), toInt64(-1))`,
					generation, col.Name, Quote(keys...), strings.Join(positions, ", ")))
			}
		}
		if conditions == nil {
			continue
		}
		err := c.Exec(ctx, fmt.Sprintf(`ALTER TABLE %s DELETE WHERE deleted = 0 AND generation <= %d AND (%s)`,
			c.Table(c.localName(t.Name+versionsSuffix)), generation, strings.Join(conditions, " OR ")))
		if err != nil {
			return err
		}
	}
	return nil
}
