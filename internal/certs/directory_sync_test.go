package certs

import (
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Make renews a certificate that has less than a third of its lifetime left, and keeps the certificate's host names.
func TestMake_renews(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := Spec{
			Dir: filepath.Join(t.TempDir(), "tls"), Cluster: "test", CALife: 400 * day, NodeLife: 30 * day,
			Nodes: []Request{{Node: "n1", Hosts: []string{"n1.test", "FD00::0:1", "n1.test"}}},
		}
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{0, ActionCreated}, {0, ActionUnchanged}, {19 * day, ActionUnchanged}, {2 * day, ActionRenewed}, {19 * day, ActionUnchanged}, {12 * day, ActionRenewed}} {
			time.Sleep(step.after) // The synctest clock advances immediately.
			r, err := Make(o)
			if err != nil {
				t.Fatal(err)
			}
			n := r.Nodes[0]
			if n.Action != step.want {
				t.Errorf("%v later: %s (%s), want %s", step.after, n.Action, n.Reason, step.want)
			}
			if want := []string{"n1.test", "fd00::1"}; !slices.Equal(n.Hosts, want) {
				t.Errorf("%v later: names %q, want %q", step.after, n.Hosts, want)
			}
			o.Nodes = nil // Later runs read the nodes from the directory.
		}
	})
}
