package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
)

func TestGroupFindings(t *testing.T) {
	t.Parallel()
	got := groupFindings([]failover.Finding{
		{Node: "n1", Problem: "the disk is 91 % full"},
		{Node: "n2", Problem: "the disk is 99 % full"},
		{Problem: "the disk is 91 % full"},
		{Node: "n3", Problem: "the disk is 91 % full"},
	})
	want := []failover.Finding{
		{Node: "n1, n3", Problem: "the disk is 91 % full"},
		{Node: "n2", Problem: "the disk is 99 % full"},
		{Problem: "the disk is 91 % full"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}
