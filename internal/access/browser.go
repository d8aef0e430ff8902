package access

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/xpd-platform/xpd/internal/problem"
)

// BrowserClient is a caller in a web page, whose token every visitor can read. A nil pointer represents any other kind of caller.
// A client is signed if it has a signed user token, which restricts it to specific units, and unsigned if it has the public token.
type BrowserClient struct {
	units   map[string]string // the signed unit IDs by unit type; nil if the client is unsigned
	visitor string            // the key of the per-visitor quota; "" if visitors cannot be distinguished
	quotas  []*quota          // the quotas that the current request is charged to; set by browserLimiter.acquire
}

// BrowserClientOf returns the browser client that made the request of ctx, or nil.
func BrowserClientOf(ctx context.Context) *BrowserClient {
	p, _ := PrincipalOf(ctx)
	return p.Browser
}

// Signed reports whether p has presented a signed user token from the application's server.
func (p *BrowserClient) Signed() bool { return p != nil && p.units != nil }

// MayActFor reports whether the caller may request treatments and send events for a unit. Only signed browser clients
// are restricted.
func (p *BrowserClient) MayActFor(unitType, id string) bool {
	return !p.Signed() || id != "" && p.units[unitType] == id
}

// MayActForID reports whether the caller may act for the unit with this ID, regardless of the unit's type.
func (p *BrowserClient) MayActForID(id string) bool {
	return !p.Signed() || slices.Contains(slices.Collect(maps.Values(p.units)), id)
}

// TooManyRequests is the problem kind for a browser client that exceeds a rate limit.
func TooManyRequests() problem.Kind {
	return problem.Kind{Slug: "too-many-requests", Title: "Rate limit for browser clients exceeded", Status: http.StatusTooManyRequests}
}

const (
	defaultBrowserRate = 1000   // events per second; see Options.BrowserRate
	maxVisitors        = 50_000 // tracked visitors; an evicted visitor gets a new quota, but the shared quota still applies
	largestBatch       = 2500   // the minimum event burst, which exceeds what one request can be charged for its events
)

// rate is a rate limit that allows burst events at once, and then perSecond events per second.
type rate struct {
	perSecond, burst int
	used             bucket
}

func (r *rate) period() time.Duration { return time.Second / time.Duration(r.perSecond) }

// quota holds the limits on one node for one visitor, or for all signed or all unsigned browser clients.
type quota struct {
	name             string // who shares the quota, for error messages
	freeSlots        int    // how many more concurrent requests are allowed
	requests, events rate
}

// newQuota returns a quota of slots concurrent requests and the given number of events per second. The request rate is
// five times the event rate, and both rates allow a burst of at least five seconds.
func newQuota(name string, slots, events int) *quota {
	return &quota{
		name: name, freeSlots: slots,
		requests: rate{perSecond: 5 * events, burst: 25 * events},
		events:   rate{perSecond: events, burst: max(5*events, largestBatch)},
	}
}

// browserLimiter enforces the quotas of browser clients. Signed clients have a separate shared quota, so that users of the
// public token cannot exhaust it. Signed clients need a shared limit too, because anyone can obtain signed tokens for
// many anonymous IDs.
type browserLimiter struct {
	mu               sync.Mutex
	signed, unsigned *quota
	visitors         *simplelru.LRU[string, *quota]
}

func newBrowserLimiter(events int) *browserLimiter {
	visitors, err := simplelru.NewLRU[string, *quota](maxVisitors, nil)
	if err != nil {
		panic(err) // NewLRU fails only if the size is not positive
	}
	events = cmp.Or(events, defaultBrowserRate)
	return &browserLimiter{
		signed:   newQuota("all browser clients with a signed user token (see --page-rate)", 768, events),
		unsigned: newQuota("all browser clients without a signed user token (see --page-rate)", 768, events),
		visitors: visitors,
	}
}

// quotasOf returns the visitor's own quota, if the visitor can be identified, and the shared quota. The caller must hold
// l.mu.
func (l *browserLimiter) quotasOf(p *BrowserClient) []*quota {
	common, newOwn := l.unsigned, newQuota("this address", 128, 100) // many users can share an address
	if p.Signed() {
		common, newOwn = l.signed, newQuota("this unit", 32, 10)
	}
	if p.visitor == "" {
		return []*quota{common}
	}
	own, ok := l.visitors.Get(p.visitor)
	if !ok {
		own = newOwn
		l.visitors.Add(p.visitor, own)
	}
	return []*quota{own, common}
}

// acquire counts a request against the quotas of p and takes a concurrency slot. After a success, the caller must call
// release.
func (l *browserLimiter) acquire(p *BrowserClient, now time.Time) *refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.quotas = l.quotasOf(p)
	for _, q := range p.quotas {
		if q.freeSlots == 0 {
			return throttled("concurrent requests", q, time.Second)
		}
	}
	if rejection := p.spend("requests", 1, now, func(q *quota) *rate { return &q.requests }); rejection != nil {
		return rejection
	}
	for _, q := range p.quotas {
		q.freeSlots--
	}
	return nil
}

func (l *browserLimiter) release(p *BrowserClient) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range p.quotas {
		q.freeSlots++
	}
}

// spend charges n to all quotas of p or to none, so that one visitor's rejected requests do not consume the shared
// quota. The function rateOf selects the rate to charge, and resource names that rate in the error message.
func (p *BrowserClient) spend(resource string, n int, now time.Time, rateOf func(*quota) *rate) *refusal {
	for _, q := range p.quotas {
		r := rateOf(q)
		if wait := r.used.wait(now, r.burst-n+1, r.period()); wait > 0 {
			return throttled(resource, q, wait)
		}
	}
	for _, q := range p.quotas {
		rateOf(q).used.add(now, time.Duration(n)*rateOf(q).period())
	}
	return nil
}

// throttled returns the refusal for a request that exceeds the limit of q on resource. wait becomes the Retry-After header.
func throttled(resource string, q *quota, wait time.Duration) *refusal {
	return &refusal{result: resultThrottled, wait: wait, problem: problem.Problem{
		Kind: TooManyRequests(), Detail: "too many " + resource + " from " + q.name + ": the request was not processed; retry after the delay in the Retry-After header",
	}}
}

// AllowEvents charges n events to the caller's quotas if the caller is a browser client. If a quota is exceeded,
// AllowEvents writes the error response and returns false.
func (g *Guard) AllowEvents(w http.ResponseWriter, r *http.Request, n int) bool {
	p := BrowserClientOf(r.Context())
	if p == nil {
		return true
	}
	g.browserLimiter.mu.Lock()
	rejection := p.spend("events", n, g.Now(), func(q *quota) *rate { return &q.events })
	g.browserLimiter.mu.Unlock()
	if rejection != nil {
		g.refuse(w, r, RoleIngest, rejection)
	}
	return rejection == nil
}

// visitorAddr returns the IPv4 address or IPv6 /64 network of the visitor for whom the proxy forwards r. It returns "" if r does
// not come from the proxy or the header has no valid address. Each hop appends to the header, so the last address that
// is not a proxy is used. The visitor can forge all earlier addresses.
func (p *Proxy) visitorAddr(r *http.Request, peer netip.Addr) string {
	isProxy := func(a netip.Addr) bool {
		return slices.ContainsFunc(p.from, func(n netip.Prefix) bool { return n.Contains(a) })
	}
	if p == nil || !isProxy(peer) {
		return ""
	}
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values(p.header), ","), ",")) {
		hop = strings.TrimSpace(hop)
		if host, _, err := net.SplitHostPort(hop); err == nil {
			hop = host
		}
		a, err := netip.ParseAddr(hop)
		if err != nil {
			return ""
		}
		if a = a.Unmap().WithZone(""); !isProxy(a) {
			return SourceOf(a).String()
		}
	}
	return ""
}
