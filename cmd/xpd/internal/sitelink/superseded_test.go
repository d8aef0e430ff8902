package sitelink

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/siteterm"
)

// A starting node accepts requests before it has replayed its Raft log, so its state can change while a request waits.
func TestRejectIfSuperseded_stateChangesDuringTheRequest(t *testing.T) {
	t.Parallel()
	inTerm := func(role failover.SiteRole, term uint64) *failover.State {
		return &failover.State{Site: &failover.Site{Role: role, Term: term, Peer: failover.PeerSite{Pairing: "1.1"}}}
	}
	serve := func(before, after *failover.State, term string, respond func(http.ResponseWriter)) *httptest.ResponseRecorder {
		state, w, r := before, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/events", nil)
		r.Header.Set(siteterm.Header, term)
		RejectIfSuperseded(func() *failover.State { return state }, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			state = after
			w.Header().Set("Content-Encoding", "identity")
			respond(w)
		})).ServeHTTP(w, r)
		return w
	}
	replaced, promoted := inTerm(failover.SiteActive, 2), inTerm(failover.SiteActive, 3)
	for name, respond := range map[string]func(http.ResponseWriter){
		"nothing": func(http.ResponseWriter) {},
		"status":  func(w http.ResponseWriter) { w.WriteHeader(http.StatusOK) },
		"body":    func(w http.ResponseWriter) { _, _ = io.WriteString(w, "stored") },
		"flush":   func(w http.ResponseWriter) { _ = http.NewResponseController(w).Flush() },
	} {
		term := serve(promoted, promoted, "", respond).Header().Get(siteterm.Header)
		for i, before := range []*failover.State{nil, {}, inTerm(failover.SiteStandby, 1)} {
			w := serve(before, replaced, term, respond)
			if w.Code != http.StatusServiceUnavailable || strings.Contains(w.Body.String(), "stored") || w.Header().Get("Content-Encoding") != "" {
				t.Errorf("%s, state %d: the replaced site responds with %d %s", name, i, w.Code, w.Body)
			}
			if w = serve(before, promoted, term, respond); w.Code != http.StatusOK || w.Header().Get(siteterm.Header) != term {
				t.Errorf("%s, state %d: the promoted site responds with %d %v", name, i, w.Code, w.Header())
			}
		}
	}
}
