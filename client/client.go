// Package client is the Go SDK and typed HTTP client of xpd.
//
// A [Client] knows several nodes, and any node can serve any call. If a node is unreachable, unavailable or slow, the
// client sends the request to the next node, until the caller's context ends. These retries are safe because the API is
// idempotent: a repeated call gets the same response as the first call. Operations on the cluster itself, such as
// [Client.Switchover], are retried only if they certainly had no effect.
//
// The client caches exposures within a run, and caches treatments if [Options.KeepTreatments] is set. A [Recorder]
// sends events and exposures in the background.
//
// Accessors such as [Client.Sinks] and [Client.Backups] group the administrative calls by feature. The argument reason
// of an administrative call is free text that tells other operators why the change was made.
package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/siteterm"
)

// Client calls a group of xpd nodes. It is safe for concurrent use.
type Client struct {
	urls     []string
	http     *http.Client
	operator string // the name under which the cluster's history records this client's changes; see Operator

	auth  atomic.Pointer[authenticator]
	clock clockCheck
	site  siteterm.Tracker

	nodes        nodeHealth
	hedgeAfter   time.Duration // negative if hedging is disabled
	hedges       semaphore     // limits the hedged attempts in flight
	strict       bool          // Options.Strict
	callTimeout  time.Duration // Options.GiveUp
	treatmentTTL time.Duration // Options.KeepTreatments
	treatments   *ttlCache[treatmentsKey, cachedTreatments]
	exposures    *ttlCache[exposureKey, cachedExposure]

	idleClosedAt atomic.Int64 // when idle connections were last closed, in Unix nanoseconds

	// The counters that Stats returns.
	calls   atomic.Uint64
	retries atomic.Uint64
	failed  atomic.Uint64
}

// New returns a client for the nodes with the given base URLs, such as http://127.0.0.1:8300. If hc is nil, the client
// uses NewTransport. A Timeout in hc limits each attempt, not the whole call.
func New(urls []string, hc *http.Client) (*Client, error) {
	return NewWith(urls, Options{HTTP: hc})
}

// NewWith is like New but takes options, such as a token and a TLS configuration. It returns a *BarredError if the
// token would be sent to a node unencrypted.
func NewWith(urls []string, o Options) (*Client, error) {
	if len(urls) == 0 {
		return nil, errors.New("client: at least one node URL is required")
	}
	if o.HTTP != nil && o.TLS != nil {
		return nil, errors.New("client: Options.TLS and Options.HTTP cannot be combined: configure TLS in the HTTP client's transport (see NewTransport)")
	}
	c := &Client{
		http: o.HTTP, hedgeAfter: cmp.Or(o.HedgeAfter, defaultHedgeDelay), hedges: make(semaphore, maxHedges),
		nodes: nodeHealth{penalizedUntil: make([]time.Time, len(urls))}, strict: o.Strict, callTimeout: o.GiveUp,
		treatmentTTL: o.KeepTreatments, treatments: newTTLCache[treatmentsKey, cachedTreatments](treatmentCacheSize, max(o.KeepTreatments, maxStaleAge)),
		exposures: newTTLCache[exposureKey, cachedExposure](cmp.Or(o.Exposures, defaultExposureCacheSize), exposureTTL),
	}
	for _, raw := range urls {
		base, err := parseURL(raw, o.Token != "")
		if err != nil {
			return nil, err
		}
		c.urls = append(c.urls, base)
	}
	if c.http == nil {
		c.http = &http.Client{Transport: NewTransport(o.TLS)}
	}
	if err := c.useToken(o.Token); err != nil {
		return nil, err
	}
	return c, nil
}

// CallTimeout returns Options.GiveUp.
func (c *Client) CallTimeout() time.Duration { return c.callTimeout }

// Stats counts the calls of a Client since it was created.
type Stats struct {
	Calls   uint64 // calls that were started
	Retries uint64 // attempts after the first attempt of a call
	Failed  uint64 // calls that got no result from any node
}

// Stats returns the client's call counters.
func (c *Client) Stats() Stats {
	return Stats{Calls: c.calls.Load(), Retries: c.retries.Load(), Failed: c.failed.Load()}
}

// call describes an API request, independently of the node that receives it.
type call struct {
	method   string
	path     string // escaped, including the query string
	ifMatch  string // the If-Match header, if not empty
	operator string // the X-Xpd-Operator header, if not empty
	eventIDs string // the X-Xpd-Event-Ids header, if not empty; see ImportPart.IDs
	prefer   string // the Prefer header, if not empty
	in       any    // the JSON body, or nil for none
	lines    []byte // a body of tab-separated values, instead of in

	hedgeable  bool // may be sent to a second node while the first attempt is pending, like any GET
	background bool // not latency-sensitive: no circuit breaker, and more errors are retried
	sentAt     bool // each attempt adds its own time to the body as sent_at, so that a retry does not distort the correction
	slow       bool // the service may take half a minute; never hedged
	long       bool // a slow call whose body may take an hour

	endsAtComputing bool // ProblemComputing is returned to the caller instead of being retried

	flags           string // the keys in a request for only flags; empty for all other calls
	bypassesBreaker bool   // the call may need no database, so the circuit breaker neither stops it nor closes on its response
}

// do executes a call and decodes the response into out, unless out is nil. It returns a *Problem if a node refused the
// call permanently, and a *BarredError if the client's configuration works with no node. If ctx ends before a node
// completes the call, the error wraps ctx.Err().
func (c *Client) do(ctx context.Context, q call, out any) error {
	body := q.lines
	if q.in != nil {
		var err error
		if body, err = json.Marshal(q.in); err != nil {
			return fmt.Errorf("%s %s: encode request: %w", q.method, q.path, err)
		}
	}
	c.calls.Add(1)
	respBody, err := c.tryWithBreaker(ctx, q, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", q.method, q.path, err)
	}
	copyImpact(ctx, q.method, respBody)
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(respBody, out); err != nil {
		return fmt.Errorf("%s %s: decode response: %w", q.method, q.path, err)
	}
	return nil
}

// fetch executes a call and decodes the response as a T.
func fetch[T any](ctx context.Context, c *Client, q call) (T, error) {
	var out T
	err := c.do(ctx, q, &out)
	return out, err
}

// send makes one attempt at one node. It returns a *Problem if the response has an error status.
func (c *Client) send(ctx context.Context, base string, q call, body []byte) ([]byte, error) {
	if q.sentAt {
		body = withSentAt(body)
	}
	req, err := http.NewRequestWithContext(ctx, q.method, base+q.path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "xpd-go") // Nodes recognize older releases by Go's default, and send them no JSON values.
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if q.lines != nil {
		req.Header.Set("Content-Type", "text/tab-separated-values")
	}
	if q.ifMatch != "" {
		req.Header.Set("If-Match", q.ifMatch)
	}
	if q.operator != "" {
		req.Header.Set("X-Xpd-Operator", q.operator)
	}
	if q.prefer != "" {
		req.Header.Set("Prefer", q.prefer)
	}
	if q.eventIDs != "" {
		req.Header.Set("X-Xpd-Event-Ids", q.eventIDs)
	}
	auth, sent := c.auth.Load(), time.Now()
	auth.authorize(req.Header)
	c.site.Stamp(req.Header)
	resp, err := auth.http.Do(req)
	if err != nil {
		return nil, wrapTLSError(base, err)
	}
	defer resp.Body.Close()
	c.site.Observe(resp.Header)
	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read response from %s: %w", base, err)
	}
	if requiresTLS(base, resp, respBody) {
		return nil, &BarredError{base, BarWantsTLS, errors.New("the node serves https, but the URL uses http")}
	}
	if resp.StatusCode/100 != 2 {
		return nil, newProblem(resp, respBody)
	}
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		c.clock.byDate.Store(showsSkew(date, time.Second, sent))
	}
	c.clock.attempted.Store(true)
	return respBody, nil
}
