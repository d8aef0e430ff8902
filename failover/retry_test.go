package failover

import (
	"strings"
	"testing"
	"time"
)

// The first promotions are retried immediately. The backoff then grows up to PromoteWait.
func TestPolicy_promotionBackoff(t *testing.T) {
	t.Parallel()
	p := DefaultPolicy()
	last := time.Duration(0)
	for n := range 50 {
		got := p.promotionBackoff(n)
		if (n < backoffAfterPromotions) != (got == 0) || got < last || got > p.PromoteWait {
			t.Errorf("promotionBackoff(%d) = %v, after %v", n, got, last)
		}
		last = got
	}
	if last != p.PromoteWait {
		t.Errorf("the wait ends at %v, want %v", last, p.PromoteWait)
	}
}

// The status shows the number of failed promotions and the reason for the last failure.
func TestStep_repeatedFailedPromotions(t *testing.T) {
	t.Parallel()
	op := &Operation{Kind: KindFailover, Epoch: 9, Phase: PhaseRecruit, Reason: "n2 was not promoted within 15s"}
	for e := range uint64(4) {
		op.Steps = append(op.Steps, PhaseTime{Phase: PhaseRecruit, Epoch: 5 + e}, PhaseTime{Phase: PhasePromote, Epoch: 5 + e})
	}
	if got := Explain(State{Op: op}, View{}, DefaultPolicy()).Writes; op.failedPromotions() != 4 || !strings.Contains(got, "4 failed promotions") || !strings.Contains(got, op.Reason) {
		t.Errorf("%d promotions, %q", op.failedPromotions(), got)
	}
}
