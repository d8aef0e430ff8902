package failover_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
)

func TestDescribeSite_namesReplacedPeer(t *testing.T) {
	t.Parallel()
	for cause, want := range map[string]string{
		"connection refused":                            "the active site west is unreachable",
		"503 Unavailable: " + explain.UnpairedCluster:   "a different cluster responds at the address of site west",
		"x509: certificate signed by unknown authority": "or that site has another certificate authority",
	} {
		f := standbySite().with(loseLink)
		f.v.Site.Error = cause
		f.change("n1", stopped)
		if got := (explain.NoActiveSite{Site: *failover.DescribeSite(f.s, f.v, policy)}).String(); !strings.Contains(got, want) {
			t.Errorf("after the error %q, the status says %q, want %q", cause, got, want)
		}
	}
}

// The refusal to remove the relay recommends a fence.
func TestShrinkToSingleNode_fenceMovesRelay(t *testing.T) {
	t.Parallel()
	f := standbySite()
	if _, err := failover.ShrinkToSingleNode(f.s, f.v, policy, "n1"); err == nil || !strings.Contains(err.Error(), "pgctl fence n1") {
		t.Fatalf("the removal of the relay has the error %v", err)
	}
	s, err := failover.Fence(f.s, f.v, policy, "n1", "")
	if err != nil {
		t.Fatal(err)
	}
	s, _ = failover.Decide(s, f.v, policy)
	if s, err = failover.ShrinkToSingleNode(s, f.v, policy, "n1"); err != nil || !s.SingleNode {
		t.Errorf("after the fence, the relay is %s, and the removal has the error %v", s.Site.Relay, err)
	}
}
