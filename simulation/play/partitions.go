package play

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// startEventPartition starts a partition of the event table, as a large cluster does every month. Retries, corrections and
// reports then span several partitions.
func startEventPartition(ctx context.Context, c *localcluster.Cluster, primary pgcluster.NodeID) error {
	conn, err := c.Admin(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	sql := fmt.Sprintf(`SET ROLE xpd; SET search_path = public; SELECT start_event_partition('event_%d')`, time.Now().UnixMilli())
	err = poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, err := conn.Exec(ctx, sql)
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.LockNotAvailable {
			return false, nil
		}
		return true, err
	})
	if err != nil {
		return fmt.Errorf("start an event partition: %w", err)
	}
	return nil
}
