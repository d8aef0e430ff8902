package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// acceptingPeers are nodes that accept every setting.
type acceptingPeers struct{ httpapi.ConfigPeers }

func (acceptingPeers) CheckProposal(context.Context, pgcluster.NodeID, spec.Proposal) ([]spec.Problem, error) {
	return nil, nil
}

func withDefaultPeers(d httpapi.Declarative) httpapi.Declarative {
	if d.Peers == nil {
		d.Peers = acceptingPeers{}
	}
	return d
}

// failingPeers are nodes that cannot validate settings.
type failingPeers struct{ httpapi.ConfigPeers }

func (failingPeers) CheckProposal(context.Context, pgcluster.NodeID, spec.Proposal) ([]spec.Problem, error) {
	return nil, errors.New("no trial start is possible")
}

func TestSettingsSet_worksWithoutValidation(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.declarative.Peers = failingPeers{}
	got := pgctl(t.Context(), serveNode(t, n), nil, "settings", "set", "--no-wait", "work_mem=8MB")
	if got.code != exitcode.OK || !strings.Contains(got.out, "work_mem = 8MB") || !strings.Contains(got.err, "the settings were not validated") {
		t.Errorf("got %+v, want the change and a warning", got)
	}
}

// rejectingPeers are nodes of which only w1 rejects every setting.
type rejectingPeers struct{ httpapi.ConfigPeers }

func (rejectingPeers) CheckProposal(_ context.Context, id pgcluster.NodeID, _ spec.Proposal) ([]spec.Problem, error) {
	if id != "w1" {
		return nil, nil
	}
	return []spec.Problem{{Message: "the library is missing"}}, nil
}

func TestSettingsSet_validatesInStandbySite(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.declarative.Peers = rejectingPeers{}
	n.state.Site = &failover.Site{Name: "east", Role: failover.SiteActive, Term: 1, Peer: failover.PeerSite{Name: "west", Members: []pgcluster.Member{{ID: "w1"}}}}
	n.view.Site = failover.SiteView{At: now, Report: &failover.SiteReport{Nodes: []failover.SiteNode{{ID: "w1"}}}}
	got := pgctl(t.Context(), serveNode(t, n), nil, "settings", "set", "--no-wait", "shared_preload_libraries=pg_cron")
	if got.code != exitcode.Failed || !strings.Contains(got.err, "rejected on w1: the library is missing") {
		t.Errorf("got %+v, want a refusal", got)
	}
}

// An older xpd does not report the effective value of k. pgctl still asks for confirmation before it lowers k.
func TestSettingsSet_olderNode(t *testing.T) {
	t.Parallel()
	changed := false
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		changed = changed || r.Method != http.MethodGet
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"mode": "protect", "k": 2, "postgres": {}, "version": 1}`)
	}))
	got := pgctl(t.Context(), old.URL, strings.NewReader(""), "settings", "set", "--k", "1")
	old.Close() // Close waits for the handlers, so changed is safe to read.
	if got.code != exitcode.Failed || !strings.Contains(got.err, "Set k to 1?\nAn acknowledged write may then be on fewer nodes.") || changed {
		t.Errorf("exit code %d, changed %v: %s", got.code, changed, got.err)
	}
}
