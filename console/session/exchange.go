package session

import (
	"bytes"
	"context"
	_ "embed" // for the OpenAPI fragment
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Path is the route on which nodes exchange sign-outs. Only other nodes may call it.
const Path = "/v1/node/sign-outs"

const (
	exchangeEvery   = 2 * time.Second
	exchangeWorker  = "the exchange of console sign-outs"
	exchangeTimeout = time.Second
	maxRecord       = access.MaxTokens * maxPerToken * 24 // the size limit of a request or response; a sign-out takes under 24 bytes of JSON
)

//go:embed openapi.gen.json
var openAPI []byte

// Table returns the route on which other nodes exchange sign-outs with s.
func Table(s *Store, guard *access.Guard) route.Table {
	return route.Table{
		OpenAPI: openAPI, Guard: guard, Errors: &route.Response{Component: "ClusterRefusal"},
		Routes: []route.Route{{
			Pattern: "POST " + Path, ID: "exchangeSignOuts", Summary: "Exchange console sign-outs and sign-ins with another node",
			Access: route.Nodes(), Handler: route.HTTP[record, record](s),
		}},
	}
}

// Run exchanges sign-outs with the peers periodically until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	exchange := func() { panics.Contain(ctx, exchangeWorker, func() { s.exchange(ctx) }) }
	exchange()
	close(s.caughtUp)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(exchangeEvery):
			exchange()
		}
	}
}

// exchange sends this node's sign-outs and newSignIns to all peers, merges their responses and saves the result.
func (s *Store) exchange(ctx context.Context, newSignIns ...access.SignIn) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	own := record{Ended: s.current(), SignIns: newSignIns, SignInsHash: s.currentSignIns().hash}.encode()
	var wg sync.WaitGroup
	for _, peer := range s.o.Peers() {
		wg.Go(func() {
			theirs, err := s.o.Exchange(ctx, peer, own)
			if err == nil {
				err = panics.Catch(ctx, exchangeWorker, func() (err error) {
					_, err = s.addEncoded(theirs)
					return err
				})
			}
			if err != nil { // the peer is down, which is reported elsewhere, or too old for sessions
				s.o.Logger.DebugContext(ctx, "failed to exchange console sign-outs with a peer, will retry", "peer", peer.ID, "error", err)
			}
		})
	}
	wg.Wait()
	s.save(ctx)
}

// ServeHTTP merges a peer's record, and responds with this node's sign-outs and the sign-ins that the peer may lack.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var theirs record
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRecord))
	if err == nil {
		theirs, err = s.addEncoded(text)
	}
	if err != nil {
		kind := problem.Kind{Slug: "bad-json", Title: "The request body is not a list of sign-outs", Status: http.StatusBadRequest}
		p := problem.Problem{Kind: kind, Detail: err.Error()}
		_ = p.Write(w) // the peer retries
		return
	}
	s.save(r.Context())
	own := record{Ended: s.current()}
	if signIns := s.currentSignIns(); signIns.hash != theirs.SignInsHash {
		own.SignIns = signIns.list()
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(own.encode()) // the peer retries
}

// Client reaches peers over HTTP.
type Client struct {
	Transport http.RoundTripper
	Secure    bool // use TLS
	NodeToken string
}

// Exchange implements Options.Exchange.
func (c Client) Exchange(ctx context.Context, peer pgcluster.Member, body []byte) ([]byte, error) {
	scheme := "http://"
	if c.Secure {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(certs.Expect(ctx, peer.ID), http.MethodPost, scheme+peer.HTTPAddr()+Path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.NodeToken)
	req.Header.Set("Content-Type", "application/json")
	req.Header["Idempotency-Key"] = nil // not sent; lets net/http retry if an idle connection was closed
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(io.LimitReader(resp.Body, maxRecord))
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the peer responded with status %s", resp.Status)
	}
	return response, err
}
