package session

import (
	"bytes"
	"context"
	_ "embed" // for the OpenAPI fragment
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Path is where a node serves its Store, to other nodes only.
const Path = "/v1/node/sign-outs"

const (
	exchangeEvery   = 2 * time.Second
	exchangeTimeout = time.Second
	maxRecord       = access.MaxTokens * maxPerToken * 24 // bytes
)

//go:embed openapi.json
var openAPI []byte

// OpenAPI describes the route at Path.
func OpenAPI() json.RawMessage { return openAPI }

// Run keeps this node and its peers up to date with each other until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	s.exchange(ctx)
	close(s.caughtUp)
	tick := time.NewTicker(exchangeEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.exchange(ctx)
		}
	}
}

func (s *Store) exchange(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	own := s.current().encode()
	var wg sync.WaitGroup
	for _, peer := range s.o.Peers() {
		wg.Go(func() {
			theirs, err := s.o.Exchange(ctx, peer, own)
			if err == nil {
				err = s.addEncoded(theirs)
			}
			if err != nil { // it is down, which others report, or of a version without sessions
				s.o.Logger.DebugContext(ctx, "sign-outs not exchanged, will retry", "peer", peer.ID, "error", err)
			}
		})
	}
	wg.Wait()
	s.save(ctx)
}

// ServeHTTP takes a peer's sign-outs and answers with this node's.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRecord))
	if err == nil {
		err = s.addEncoded(text)
	}
	if err != nil {
		kind := problem.Kind{Slug: "bad-json", Title: "The body is no list of sign-outs", Status: http.StatusBadRequest}
		p := problem.Problem{Kind: kind, Detail: err.Error()}
		_ = p.Write(w) // the peer tries again
		return
	}
	s.save(r.Context())
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(s.current().encode()) // likewise
}

// Client reaches peers over HTTP.
type Client struct {
	Transport http.RoundTripper
	Secure    bool // peers speak TLS
	NodeToken string
}

// Exchange is for Options.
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
	req.Header["Idempotency-Key"] = nil // not sent: lets net/http repeat it if an idle connection was closed
	resp, err := c.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxRecord))
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it answers %s", resp.Status)
	}
	return answer, err
}
