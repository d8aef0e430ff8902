package daemon

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/failover/folder"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// openFolder reads which node the folder belongs to. Which nodes to ask about it is known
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

// folderName returns the name of this node's folder, "" before it is known to be the right one.
func (d *daemon) folderName() string {
	if d.folder == nil {
		return ""
	}
	return d.folder.Name()
}

// known returns the name of this node's folder, "" if it is new.
func (d *daemon) known() string {
	if d.folder == nil {
		return ""
	}
	return d.folder.Known()
}

// afterFolderCheck answers no orders, and tells no leader how this node is, before its folder is
// known to be the right one.
func (d *daemon) afterFolderCheck(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.folder.Taken() || (r.URL.Path != "/v1/node/report" && r.URL.Path != "/v1/node/orders") {
			next.ServeHTTP(w, r)
			return
		}
		p := problem.Problem{
			Kind:   problem.Kind{Slug: "unavailable", Title: "The node cannot answer now", Status: http.StatusServiceUnavailable},
			Detail: "it is not known yet whether this node's folder is the right one",
		}
		_ = p.Write(w) // the client has gone: nobody is left to tell
	})
}
