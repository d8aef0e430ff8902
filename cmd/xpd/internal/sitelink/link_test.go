package sitelink

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// fixedLog is a cluster state that never changes.
type fixedLog struct{ state failover.State }

func (l fixedLog) State() (failover.State, uint64) { return l.state, 1 }
func (fixedLog) Changed(uint64) <-chan struct{}    { return nil }

// newStandbyLink returns the link of a standby site whose primary is the first of the given nodes.
func newStandbyLink(remote ...pgcluster.Member) *Link {
	site := &failover.Site{Role: failover.SiteStandby, Term: 1, Peer: failover.PeerSite{Members: remote}, Source: failover.Source{Node: remote[0].ID, Open: true}}
	return New(Options{Log: fixedLog{failover.State{SystemID: "1", Site: site}}, OnReport: func(context.Context) {}, Logger: slog.New(slog.DiscardHandler)})
}

func TestLink_keepsTheNewestStateThroughAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		l := newStandbyLink(pgcluster.Member{ID: "current"}, pgcluster.Member{ID: "outdated"})
		l.Poll = func(_ context.Context, m pgcluster.Member, in wire.SitePoll) (failover.SiteReport, error) {
			if <-time.After(time.Duration(in.WaitMS) * time.Millisecond); down.Load() {
				return failover.SiteReport{}, errors.New("no route")
			}
			r := failover.SiteReport{SystemID: "1", Role: failover.SiteActive, Term: 1, Index: 5}
			if m.ID == "current" {
				r.Term, r.Index, r.LossBefore = 3, 9, 102
			}
			if in.After != r.Index {
				r.Shared = &failover.SharedConfig{}
			}
			return r, nil
		}
		if !l.View(time.Now()).Unchecked {
			t.Error("the other site counts as checked before the first poll")
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		time.AfterFunc(10*time.Second, func() { down.Store(l.IsConnected()) })
		if err := l.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if v := l.View(time.Now()); v.Unchecked || v.Report.Index != 9 || v.Report.Shared == nil || v.Error != "no route" || l.Term() != 3 || l.IsConnected() {
			t.Errorf("view %+v with report %+v and term %d", v, v.Report, l.Term())
		}
		var site pgcluster.NodeSite
		if l.Describe(&site); site.Term != 3 || site.LossBefore != 102 {
			t.Errorf("Describe() = %+v, want term 3 with timeline 102", site)
		}
	})
}

func TestForwarder(t *testing.T) {
	t.Parallel()
	echo := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if r.URL.Path == "/v1/crash" {
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, name+" "+string(body)+" "+r.Header.Get("Authorization")+r.Header.Get("X-Xpd-Forwarded-As")+".")
		}
	}
	active := httptest.NewServer(echo("active"))
	l := newStandbyLink(pgcluster.Member{ID: "a1", Host: "127.0.0.1", HTTPPort: active.Listener.Addr().(*net.TCPAddr).Port})
	l.reports["a1"] = observation{at: time.Now().Add(time.Hour)}
	guard := access.New(access.Options{NodeToken: "node", Logger: l.Logger, Registry: prometheus.NewRegistry()})
	f := Forwarder{Link: l, Local: echo("local"), Guard: guard, Transport: &http.Transport{DisableKeepAlives: true}}
	expect := func(method, path, want string) {
		t.Helper()
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader("body")), httptest.NewRecorder()
		r.Header.Set("Authorization", "token")
		r.Header.Set("X-Xpd-Forwarded-As", "!") // A client's claim of an identity must not travel with the node token.
		if f.ServeHTTP(w, r); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s %s: got %q, want %q", method, path, w.Body, want)
		}
	}
	expect("PUT", "/v1/flags/a", "active body token.")
	expect("DELETE", "/v1/events/1", "active body")
	expect("GET", "/v1/flags/a", "local")
	expect("POST", "/v1/treatments", "local")
	expect("POST", "/v1/cluster/site/promote", "local")
	expect("POST", "/v1/crash", "may or may not have taken effect")
	active.Close()
	expect("PUT", "/v1/flags/a", "local body")
	state, _ := l.State()
	state.Site.Removed = true
	expect("POST", "/ofrep/v1/evaluate/flags", "The site was removed")
	expect("GET", "/v1/cluster", "local")
}
