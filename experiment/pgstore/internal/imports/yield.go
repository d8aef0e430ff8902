package imports

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/internal/throttle"
)

const (
	// throttledRows replaces chunkRows and unitsPerTransaction while the import yields to requests. It divides chunkRows.
	throttledRows = 200
	// yieldBudget is how long one step of a part may keep pausing. The step then continues at full speed, because the
	// request for the part has a timeout, and other imports and feeds wait for the step's lock.
	yieldBudget = 8 * time.Second
)

type yieldUntilKey struct{}

// allowYields returns a context in which an import pauses between chunks, for yieldBudget. Use it only for steps that
// hold neither the definitions lock nor uncommitted units, because edits and requests wait for those.
func allowYields(ctx context.Context) context.Context {
	return context.WithValue(ctx, yieldUntilKey{}, time.Now().Add(yieldBudget))
}

// forbidYields undoes allowYields.
func forbidYields(ctx context.Context) context.Context {
	return context.WithValue(ctx, yieldUntilKey{}, time.Time{})
}

// shouldYield reports whether the import should write throttledRows rows and then call throttle.Yield.
func shouldYield(ctx context.Context) bool {
	until, _ := ctx.Value(yieldUntilKey{}).(time.Time)
	return time.Now().Before(until) && throttle.IsLimited(ctx)
}
