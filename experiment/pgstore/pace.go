package pgstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// A commit waits until all WAL before it is on two disks, also that of an import, which may write
// faster than they take it. So an import copies a slice of rows at a time, and then waits as a
// commit does.
const (
	sliceRows = 2000
	maxPause  = time.Second // then it is not for the import that commits wait
)

// pacer belongs to the one goroutine that stores a part.
type pacer struct {
	db     DB
	gaveUp bool // or each slice would leave a session behind that waits
}

type pacerKey struct{}

// paced returns a context in which copies keep to the pace of db.
func paced(ctx context.Context, db DB) context.Context {
	return context.WithValue(ctx, pacerKey{}, &pacer{db: db})
}

// keepPace waits, in another session than the caller's, whose transaction goes on. Nothing rests on it.
func keepPace(ctx context.Context) {
	p, _ := ctx.Value(pacerKey{}).(*pacer)
	if p == nil || p.gaveUp {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPause)
	defer cancel()
	err := p.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, proveSQL)
		return err
	})
	p.gaveUp = err != nil
}
