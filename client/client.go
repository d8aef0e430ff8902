// Package client is the typed HTTP client of xpd. It knows several nodes and
// sends a request to the next one when a node cannot be reached, refuses it or
// takes long, until the caller's context ends. That is safe because every call may
// be repeated: the API answers a call that was already carried out as it did the
// first time.
//
// It does not choose nodes by their role: any node answers any call. Of what the service
// knows it remembers exposures, for as long as their run lasts, and treatments if it is told to.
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
)

// Client calls a group of xpd nodes. It is safe for concurrent use.
type Client struct {
	urls     []string
	http     *http.Client
	operator string

	authorize func(http.Header)

	nodes      nodes
	hedgeAfter time.Duration // below 0: no call is under way at two nodes
	hedges     places
	strict     bool
	giveUp     time.Duration
	keep       time.Duration // treatments
	treatments *recent[treatmentsKey, keptTreatments]
	exposures  *recent[exposureKey, knownExposure]

	dropped atomic.Int64 // when idle connections were last closed, in Unix nanoseconds

	calls   atomic.Uint64
	retries atomic.Uint64
	failed  atomic.Uint64
}

// New returns a client of the nodes with the given base URLs, such as
// http://127.0.0.1:8300. Without hc it uses a transport that keeps many
// connections open; a Timeout in hc bounds one attempt, not the call.
func New(urls []string, hc *http.Client) (*Client, error) {
	return NewWith(urls, Options{HTTP: hc})
}

// NewWith is New for nodes that ask who is there. It returns a *BarredError if the token
// could be read on its way to one.
func NewWith(urls []string, o Options) (*Client, error) {
	if len(urls) == 0 {
		return nil, errors.New("client: no URL given")
	}
	if o.HTTP != nil && o.TLS != nil {
		return nil, errors.New("client: TLS is given beside HTTP, whose transport does not know of it: see NewTransport")
	}
	c := &Client{
		http: o.HTTP, hedgeAfter: cmp.Or(o.HedgeAfter, hedgeAfter), hedges: make(places, maxHedges),
		nodes: nodes{left: make([]time.Time, len(urls))}, strict: o.Strict, giveUp: o.GiveUp,
		keep: o.KeepTreatments, treatments: newRecent[treatmentsKey, keptTreatments](keepUnits, max(o.KeepTreatments, keepAtWorst)),
		exposures: newRecent[exposureKey, knownExposure](cmp.Or(o.Exposures, rememberExposures), rememberFor),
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
	var err error
	if c.authorize, err = bearer(o.Token); err != nil {
		return nil, err
	}
	if o.Token != "" {
		c.http = withoutRedirects(c.http)
	}
	return c, nil
}

// Stats counts calls since the client was made.
type Stats struct {
	Calls   uint64
	Retries uint64 // attempts beyond the first of a call
	Failed  uint64 // calls that returned no answer: the context ended first
}

// Stats returns the counts so far.
func (c *Client) Stats() Stats {
	return Stats{Calls: c.calls.Load(), Retries: c.retries.Load(), Failed: c.failed.Load()}
}

// call is one request, whichever node it is sent to.
type call struct {
	method   string
	path     string // escaped, with the query
	ifMatch  string
	operator string
	in       any    // nil: no body
	lines    []byte // a body of tab-separated values instead

	races   bool // may be under way at two nodes, as whatever is only read
	patient bool // no page waits for it
	slow    bool // the service may take half a minute
}

// do carries out a call and decodes the answer into out, if out is not nil. It
// returns a *Problem if a node refused the call for good, a *BarredError if none talks
// to this client, and an error that wraps ctx.Err() if no node could carry it out before
// ctx ended.
func (c *Client) do(ctx context.Context, q call, out any) error {
	body := q.lines
	if q.in != nil {
		var err error
		if body, err = json.Marshal(q.in); err != nil {
			return fmt.Errorf("%s %s: encode request: %w", q.method, q.path, err)
		}
	}
	c.calls.Add(1)
	answer, err := c.tryBriefly(ctx, q, body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", q.method, q.path, err)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(answer, out); err != nil {
		return fmt.Errorf("%s %s: decode answer: %w", q.method, q.path, err)
	}
	return nil
}

// fetch carries out a call whose whole answer is a T.
func fetch[T any](ctx context.Context, c *Client, q call) (T, error) {
	var out T
	err := c.do(ctx, q, &out)
	return out, err
}

// send makes one attempt at one node. Its error is a *Problem if an answer came.
func (c *Client) send(ctx context.Context, base string, q call, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, q.method, base+q.path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("make request: %w", err)
	}
	req.Header.Set("Accept", "application/json")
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
	c.authorize(req.Header)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, barred(base, err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read answer of %s: %w", base, err)
	}
	if tlsOnly(base, resp, answer) {
		return nil, &BarredError{base, BarWantsTLS, errors.New("it does not speak http there, but https")}
	}
	if resp.StatusCode/100 != 2 {
		return nil, newProblem(resp, answer)
	}
	return answer, nil
}
