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

// Page is a caller in a browser, whose token every visitor can read. A nil *Page is any
// other caller.
type Page struct {
	units   map[string]string // the signed ids, by type; nil: unsigned
	visitor string            // whose quota it uses; "": nothing tells visitors apart
	quotas  []*quota
}

// PageOf returns the page that makes the request of ctx, or nil.
func PageOf(ctx context.Context) *Page {
	p, _ := PrincipalOf(ctx)
	return p.Page
}

// Signed reports whether the shop's server has said whom p speaks for.
func (p *Page) Signed() bool { return p != nil && p.units != nil }

// SpeaksFor reports whether the caller may ask and report about a unit.
func (p *Page) SpeaksFor(unitType, id string) bool {
	return !p.Signed() || id != "" && p.units[unitType] == id
}

// SpeaksForID is SpeaksFor for a unit of any type.
func (p *Page) SpeaksForID(id string) bool {
	return !p.Signed() || slices.Contains(slices.Collect(maps.Values(p.units)), id)
}

// TooManyRequests is a page that is over a limit.
func TooManyRequests() problem.Kind {
	return problem.Kind{Slug: "too-many-requests", Title: "Pages have sent too much", Status: http.StatusTooManyRequests}
}

const (
	defaultPageRate = 1000
	maxVisitors     = 50_000 // one that is forgotten begins anew, within the common share
	largestBatch    = 2500   // more than the events of one request can count
)

// rate allows burst at once, and then perSecond.
type rate struct {
	perSecond, burst int
	used             bucket
}

func (r *rate) period() time.Duration { return time.Second / time.Duration(r.perSecond) }

// quota is what a visitor, or all pages of a kind, may use of one node.
type quota struct {
	of               string
	places           int // for requests under way, that are free
	requests, events rate
}

func newQuota(of string, places, events int) *quota {
	return &quota{
		of: of, places: places,
		requests: rate{perSecond: 5 * events, burst: 25 * events},
		events:   rate{perSecond: events, burst: max(5*events, largestBatch)},
	}
}

// pageLimiter keeps pages to their share. Signed ones have a share of their own, which the
// public token cannot use up; they need one, as anybody can have many anonymous ids signed.
type pageLimiter struct {
	mu               sync.Mutex
	signed, unsigned *quota
	visitors         *simplelru.LRU[string, *quota]
}

func newPageLimiter(events int) *pageLimiter {
	visitors, err := simplelru.NewLRU[string, *quota](maxVisitors, nil)
	if err != nil {
		panic(err) // the size is a constant above zero
	}
	events = cmp.Or(events, defaultPageRate)
	return &pageLimiter{
		signed:   newQuota("all signed pages (see --page-rate)", 768, events),
		unsigned: newQuota("all unsigned pages (see --page-rate)", 768, events),
		visitors: visitors,
	}
}

func (l *pageLimiter) quotasOf(p *Page) []*quota {
	common, fresh := l.unsigned, newQuota("this address", 128, 100) // many people may be behind it
	if p.Signed() {
		common, fresh = l.signed, newQuota("this unit", 32, 10)
	}
	if p.visitor == "" {
		return []*quota{common}
	}
	own, ok := l.visitors.Get(p.visitor)
	if !ok {
		own = fresh
		l.visitors.Add(p.visitor, own)
	}
	return []*quota{own, common}
}

// enter counts a request and gives it a place, which leave frees.
func (l *pageLimiter) enter(p *Page, now time.Time) *refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.quotas = l.quotasOf(p)
	for _, q := range p.quotas {
		if q.places == 0 {
			return throttled("requests under way", q, time.Second)
		}
	}
	if why := p.spend("requests", 1, now, func(q *quota) *rate { return &q.requests }); why != nil {
		return why
	}
	for _, q := range p.quotas {
		q.places--
	}
	return nil
}

func (l *pageLimiter) leave(p *Page) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range p.quotas {
		q.places++
	}
}

// spend takes n from all quotas of p or from none: what one visitor is refused costs the
// others nothing.
func (p *Page) spend(what string, n int, now time.Time, of func(*quota) *rate) *refusal {
	for _, q := range p.quotas {
		r := of(q)
		if wait := r.used.wait(now, r.burst-n+1, r.period()); wait > 0 {
			return throttled(what, q, wait)
		}
	}
	for _, q := range p.quotas {
		of(q).used.add(now, time.Duration(n)*of(q).period())
	}
	return nil
}

func throttled(what string, q *quota, wait time.Duration) *refusal {
	return &refusal{result: resultThrottled, wait: wait, problem: problem.Problem{
		Kind: TooManyRequests(), Detail: "too many " + what + " from " + q.of + ": nothing was done; try again as Retry-After says",
	}}
}

// AllowEvents counts n events if a page sends them. If they are too many it answers the
// request and returns false.
func (g *Guard) AllowEvents(w http.ResponseWriter, r *http.Request, n int) bool {
	p := PageOf(r.Context())
	if p == nil {
		return true
	}
	g.pageLimiter.mu.Lock()
	why := p.spend("events", n, g.Now(), func(q *quota) *rate { return &q.events })
	g.pageLimiter.mu.Unlock()
	if why != nil {
		g.refuse(w, r, RoleIngest, why)
	}
	return why == nil
}

// visitor returns the address for which the proxy passes r on, "" if r does not come from it
// or it names none. Each hop appends to the header, so the last one that is no proxy counts:
// what stands before it, the visitor wrote.
func (p *Proxy) visitor(r *http.Request, peer netip.Addr) string {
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
