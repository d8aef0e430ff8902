package clickhouse

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// searchWindow is how many positions before an offset Shows searches. It exceeds the size of any batch after the
// backfill.
const searchWindow = 1_000_000

// Shows reports whether the sink has reached an offset (reached), and whether its row versions up to that offset match
// xpd's data at that time (complete). complete requires that the backfill was complete in the last batch at or before the
// offset. If no batch ends exactly at the offset, the backfill must also have been complete in the next batch.
// An offset (pipeline.Place) is a position within a generation, which is one numbering of the export stream.
// In a cluster, both results must hold for every shard.
func (c *Client) Shows(ctx context.Context, at pipeline.Place) (reached, complete bool, err error) {
	rows, err := c.queryOffsets(ctx, fmt.Sprintf(`countIf(position = %[1]d), countIf(position > %[1]d),
argMaxIf(whole, batch, position <= %[1]d), argMinIf(whole, batch, position > %[1]d)`, at.Position),
		fmt.Sprintf(`generation = %d AND position > %d`, at.Generation, at.Position-searchWindow))
	if err != nil || len(rows) != c.Shards() {
		return false, false, err
	}
	reached, complete = true, true
	for _, row := range rows {
		if len(row) != 4 {
			return false, false, nil
		}
		n := Numbers(row)
		reached, complete = reached && n[0]+n[1] > 0, complete && n[2] == 1 && (n[0] > 0 || n[3] == 1)
	}
	return reached, complete, nil
}

// RebuiltAt returns the position at which the backfill of a shard that had lost all its data began, or 0 if no shard was
// rebuilt in the generation. Row versions before that position survive only on the other shards. Once the backfill is complete,
// the versions from that position on are a full copy of xpd's data.
func (c *Client) RebuiltAt(ctx context.Context, generation int64) (int64, error) {
	if !c.IsCluster() {
		return 0, nil
	}
	rows, err := c.queryOffsets(ctx, `min(position), argMin(whole, batch)`, fmt.Sprintf(`generation = %d`, generation))
	earliest, latestBackfill := int64(math.MaxInt64), int64(0)
	for _, row := range rows {
		n := append(Numbers(row), 0)
		first, whole := n[0], n[1]
		if earliest = min(earliest, first); whole == 0 {
			latestBackfill = max(latestBackfill, first)
		}
	}
	if latestBackfill <= earliest {
		return 0, err
	}
	return latestBackfill, err
}

// hasReached reports whether every shard has stored the offset at, or a later offset of the same generation.
func (c *Client) hasReached(ctx context.Context, at pipeline.Place) (bool, error) {
	rows, err := c.queryOffsets(ctx, `count()`, fmt.Sprintf(`generation = %d AND position >= %d`, at.Generation, at.Position))
	return len(rows) == c.Shards() && Numbers(rows[0])[0] > 0, err
}

// queryOffsets computes aggregates of the offsets that meet a condition. In a cluster, it returns a row for each shard that has
// such an offset. It reads through the Distributed table, and so checks the servers that other queries really reach.
func (c *Client) queryOffsets(ctx context.Context, aggregates, condition string) ([][]string, error) {
	if err := c.checkCluster(ctx); err != nil { // ClickHouse reloads the definition of a cluster while it runs
		return nil, err
	}
	if c.IsCluster() {
		condition += fmt.Sprintf(` AND %[1]s <= %[2]d GROUP BY %[1]s`, shardColumn, c.Shards())
	}
	return c.Rows(ctx, `SELECT `+aggregates+` FROM `+c.Table(offsetsTable().name)+` WHERE `+condition)
}

// insertOffset records the offset of a batch on every server.
func (c *Client) insertOffset(ctx context.Context, b pipeline.Batch, now time.Time) error {
	t := c.shardOffsetsTable()
	t.name = c.localName(t.name)
	row := encodeRow(b.Through.Generation, b.Through.Position, b.Whole, b.ID, now)
	if !c.IsCluster() {
		return c.insert(ctx, t, row)
	}
	for i, server := range c.servers() {
		if err := server.insert(ctx, t, slices.Concat(row, encodeRow(int64(i+1)))); err != nil {
			return err
		}
	}
	reached, err := c.hasReached(ctx, b.Through)
	if err == nil && !reached {
		err = fmt.Errorf("the servers in the address are not the shards of the cluster %q: compare the address with system.clusters", c.cluster)
	}
	return err
}
