package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// realShop is the real service with one layer. Tests use it through HTTP, xpd commands and SQL.
type realShop struct {
	apitest.Server

	t    *testing.T
	pool *pgxpool.Pool
}

func newRealShop(t *testing.T, configure ...func(*api.Options)) realShop {
	t.Helper()
	pool := apitest.NewDB(t)
	s := realShop{apitest.Serve(t, pool, configure...), t, pool}
	s.send("POST /v1/layers", `{"key": "page", "unit_type": "user"}`, http.StatusCreated)
	return s
}

// twoTreatments returns the JSON of an experiment with two treatments. more holds additional fields, each followed by a
// comma.
func twoTreatments(key, more string) string {
	return `{"key": "` + key + `", "layer": "page", ` + more + `
		"treatments": [{"key": "blue", "control": true, "weight": 1}, {"key": "green", "weight": 1}]}`
}

func (s realShop) send(route, body string, status int, want ...string) {
	s.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.URL+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Close = true
	resp, err := (&http.Client{Transport: &http.Transport{}}).Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		s.t.Errorf("%s = %d %.300s, %v, want %d", route, resp.StatusCode, got, err, status)
	}
	s.wantContains(route, string(got), want)
}

// xpd runs a command that must succeed and print the strings in want. It returns the output as one line.
func (s realShop) xpd(commandLine string, want ...string) string {
	s.t.Helper()
	var out strings.Builder
	if err := run(s.t.Context(), append(strings.Fields(commandLine), "--server", s.URL), command.Streams{In: strings.NewReader(""), Out: &out, Err: &out}); err != nil {
		s.t.Errorf("xpd %s: %v", commandLine, err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	s.wantContains("xpd "+commandLine, got, want)
	return got
}

func (s realShop) wantContains(who, got string, want []string) {
	s.t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			s.t.Errorf("%s lacks %q: %.1500s", who, text, got)
		}
	}
}

func (s realShop) sql(sql string) {
	s.t.Helper()
	if _, err := s.pool.Exec(s.t.Context(), sql); err != nil {
		s.t.Fatal(err)
	}
}
