package agent

import (
	"context"
	"fmt"
	"time"
)

// archiveWait is how long a switchover waits for the archiver. Clients are still served during the wait.
const archiveWait = 5 * time.Second

// checkpoint runs a checkpoint and gives the archiver time to catch up, so that a following fast shutdown is short.
func (a *Agent) checkpoint(ctx context.Context) error {
	a.publisher.setStep("running a checkpoint")
	began := time.Now()
	conn, err := a.work.connection(ctx)
	if err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	if !a.archive.HasBacklog() {
		return nil
	}
	a.publisher.setStep("waiting for the WAL archiver to catch up")
	return a.archive.Await(ctx, began.Add(archiveWait))
}
