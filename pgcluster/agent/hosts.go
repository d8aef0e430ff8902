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
	lookupInterval = 3 * time.Second
	lookupAtStart  = 500 * time.Millisecond // the node does not report before
)

// lookup returns the addresses of a host.
type lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// hostFinder looks up the members that are known by name, for pg_hba.conf.
type hostFinder struct {
	lookup  lookup
	choices *pgconf.Choices
	conf    *configuration
	log     *slog.Logger
}

// run has the files written again whenever a name gives other addresses, until ctx ends.
func (h *hostFinder) run(ctx context.Context) {
	for {
		if h.find(ctx, 2*lookupInterval) { // long enough for the resolver to go on to its second server
			h.conf.renew()
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(lookupInterval):
		}
	}
}

// find looks all names up, and reports whether any has other addresses than before. One that is
// not found keeps those that it had: trouble with DNS must shut no standby out.
func (h *hostFinder) find(ctx context.Context, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	names := pgconf.HostNames(h.choices.Members())
	found := make([][]netip.Addr, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() {
			var err error
			if found[i], err = h.lookup(ctx, "ip", name); err != nil {
				h.log.DebugContext(ctx, "host not found, will retry", "host", name, "error", err)
			}
		})
	}
	asking.Wait()
	hosts, changed := map[string][]netip.Addr{}, false
	if known := h.conf.hosts.Load(); known != nil {
		maps.Copy(hosts, *known)
	}
	for i, name := range names {
		slices.SortFunc(found[i], netip.Addr.Compare)
		if len(found[i]) > 0 && !slices.Equal(found[i], hosts[name]) {
			hosts[name], changed = found[i], true
			h.log.InfoContext(ctx, "a member's host is let in at these addresses", "host", name, "addresses", found[i])
		}
	}
	h.conf.hosts.Store(&hosts)
	return changed
}
