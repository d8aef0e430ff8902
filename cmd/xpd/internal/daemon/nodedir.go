package daemon

import (
	"context"
	"errors"
	"net/http"

	"github.com/xpd-platform/xpd/failover/folder"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// errUnverifiedDirectory means that the node must not take part in the cluster yet. An empty or wrong directory, such as
// an unmounted disk, would lack the data and the promises that the other nodes rely on.
var errUnverifiedDirectory = errors.New("this node's directory has not been verified yet")

// openNodeDir reads the identity of the node's directory. Package folder verifies that identity by querying the other members
// through the callback Ask. Ask is a closure because d.nodes is created later.
func (d *daemon) openNodeDir() (err error) {
	d.nodeDir, err = folder.Open(folder.Options{
		Dir: d.Dir, Self: d.self, Members: d.Members, Join: d.Join, Replaced: d.Replaced,
		Ask: func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error) {
			return d.nodes.IdentityAt(ctx, m)
		},
		Logger: d.Logger,
	})
	return err
}

// verifiedDirID returns the ID of this node's directory, or "" until the directory has been verified.
func (d *daemon) verifiedDirID() string {
	if d.nodeDir == nil {
		return ""
	}
	return d.nodeDir.Name()
}

// knownDirID returns the ID of this node's directory, or "" if the directory has never been part of a cluster.
func (d *daemon) knownDirID() string {
	if d.nodeDir == nil {
		return ""
	}
	return d.nodeDir.Known()
}

// requireVerifiedDir is middleware that rejects the Raft leader's orders and its requests for status reports until the
// node's directory has been verified.
func (d *daemon) requireVerifiedDir(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Taken reports whether the directory has been verified.
		if d.nodeDir.Taken() || (r.URL.Path != "/v1/node/report" && r.URL.Path != "/v1/node/orders") {
			next.ServeHTTP(w, r)
			return
		}
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "unavailable", Title: "The node is not ready", Status: http.StatusServiceUnavailable},
			Detail: errUnverifiedDirectory.Error(),
		}
		_ = p.Write(w) // A write error means that the client has disconnected.
	})
}
