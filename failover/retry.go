package failover

import (
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
)

// failedPromotions returns the number of promotions that have failed in this operation.
func (op *Operation) failedPromotions() int {
	n := 0
	for _, s := range op.Steps {
		if s.Phase == PhasePromote && s.Epoch < op.Epoch {
			n++
		}
	}
	return n
}

// backoffAfterPromotions is the number of failed promotions after which further attempts are delayed, because the same
// cause would probably fail them too.
const backoffAfterPromotions = 3

// promotionBackoff returns how long a failover waits before it chooses another node, after the given number of failed
// promotions. The wait doubles from a sixteenth of Policy.PromoteWait up to Policy.PromoteWait.
func (p Policy) promotionBackoff(promotions int) time.Duration {
	return backoff.Delay(promotions-backoffAfterPromotions+1, p.PromoteWait/16, p.PromoteWait)
}
