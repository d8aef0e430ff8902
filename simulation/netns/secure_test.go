package netns_test

import (
	"testing"

	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// TestF10_secured partitions the primary of a cluster that uses TLS and tokens, as xpd requires for hosts with their
// own addresses.
func TestF10_secured(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	b := bed{secure: true}
	t.Cleanup(b.remove)
	faulttest.ExpectMove(t, b.runUnderLoad(t, faulttest.Rules{}, partitionPrimary), true)
}
