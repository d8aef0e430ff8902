package daemon

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/failover/folder"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// openFolder reads the identity of the node's directory. The Ask callback defers the use of d.nodes, which is created
// later.
func (d *daemon) openFolder() (err error) {
	d.folder, err = folder.Open(folder.Options{
		Dir: d.Dir, Self: d.self, Members: d.Members, Join: d.Join, Replaced: d.Replaced,
		Ask: func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error) {
			return d.nodes.IdentityAt(ctx, m)
		},
		Logger: d.Logger,
	})
	return err
}

// folderName returns the name of this node's directory, or "" until the directory has been verified.
func (d *daemon) folderName() string {
	if d.folder == nil {
		return ""
	}
	return d.folder.Name()
}

// knownFolderName returns the name of this node's directory, or "" if the directory is new.
func (d *daemon) knownFolderName() string {
	if d.folder == nil {
		return ""
	}
	return d.folder.Known()
}

// requireVerifiedFolder is middleware that rejects orders and report requests until the node's directory has been
// verified.
func (d *daemon) requireVerifiedFolder(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.folder.Taken() || (r.URL.Path != "/v1/node/report" && r.URL.Path != "/v1/node/orders") {
			next.ServeHTTP(w, r)
			return
		}
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "unavailable", Title: "The node cannot answer now", Status: http.StatusServiceUnavailable},
			Detail: "it is not known yet whether this node's folder is the right one",
		}
		_ = p.Write(w) // A write error means that the client has disconnected.
	})
}
