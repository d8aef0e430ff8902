package agent

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

const (
	lookupInterval       = 3 * time.Second
	startupLookupTimeout = 500 * time.Millisecond // short, because the node's first report waits for it
)

// lookupFunc returns the IP addresses of a host.
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// hostResolver resolves the members' host names for pg_hba.conf.
type hostResolver struct {
	lookup       lookupFunc
	userSettings *pgconf.UserSettings
	conf         *configuration
	log          *slog.Logger
}

// run schedules a rewrite of the configuration files whenever a name resolves to different addresses, until ctx ends.
func (h *hostResolver) run(ctx context.Context) {
	for {
		if h.resolveAll(ctx, 2*lookupInterval) { // long enough for the resolver to try its second name server
			h.conf.requestRewrite()
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(lookupInterval):
		}
	}
}

// resolveAll resolves all host names and reports whether any address has changed. A name that fails to resolve keeps
// its previous addresses, so that a DNS outage does not lock out a standby.
func (h *hostResolver) resolveAll(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	names := pgconf.HostNames(h.userSettings.MembersOfAllSites())
	found := make([][]netip.Addr, len(names))
	var lookups sync.WaitGroup
	for i, name := range names {
		lookups.Go(func() {
			var err error
			if found[i], err = h.lookup(ctx, "ip", name); err != nil {
				h.log.DebugContext(ctx, "cannot resolve a member's host name, will retry", "host", name, "error", err)
			}
		})
	}
	lookups.Wait()
	hosts, changed := map[string][]netip.Addr{}, false
	if known := h.conf.hosts.Load(); known != nil {
		maps.Copy(hosts, *known)
	}
	for i, name := range names {
		slices.SortFunc(found[i], netip.Addr.Compare)
		if len(found[i]) > 0 && !slices.Equal(found[i], hosts[name]) {
			hosts[name], changed = found[i], true
			h.log.InfoContext(ctx, "allowing connections from the resolved addresses of a member's host name", "host", name, "addresses", found[i])
		}
	}
	h.conf.hosts.Store(&hosts)
	return changed
}
