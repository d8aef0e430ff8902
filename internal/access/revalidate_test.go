package access_test

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// revocable is a guard whose clock and roster a test changes. Each token is its own name, and expires after two hours.
type revocable struct {
	*access.Guard

	now    time.Time
	roster *pgcluster.Roster
}

func hashOfName(name string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(name))) }

func newRevocable(t *testing.T, proxy *access.Proxy) *revocable {
	t.Helper()
	g := &revocable{now: time.Now(), roster: &pgcluster.Roster{}}
	var lines string
	for name, roles := range map[string]string{"server": "assign,ingest", "public": "page", "ann": "experimenter", "olga": "owner:search"} {
		lines += fmt.Sprintf("%s %s %s expires=%s\n", name, roles, hashOfName(name), g.now.Add(2*time.Hour).Format(time.RFC3339))
	}
	file, logger := filepath.Join(t.TempDir(), "tokens"), slog.New(slog.DiscardHandler)
	if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := access.Open(file, logger)
	if err != nil {
		t.Fatal(err)
	}
	tokens.UseRegistry(func() *pgcluster.Roster { return g.roster })
	g.Guard = access.New(access.Options{
		Tokens: tokens, SignIn: proxy, SigningSecret: pgcluster.Secret(strings.Repeat("s", 32)), Now: func() time.Time { return g.now },
		Logger: logger, Registry: prometheus.NewRegistry(),
	})
	return g
}

func TestRevalidator(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		token, revoked string
		later          time.Duration
		want           bool
	}{
		{"server", "public", time.Hour, true},
		{"server", "server", 0, false},
		{"server", "", 2 * time.Hour, false},
		{"public", "public", 0, false},
		{"signed", "public", time.Minute, true},
		{"signed", "server", 0, false},
		{"signed", "", time.Hour, false},
	} {
		g, token := newRevocable(t, nil), c.token
		if token == "signed" {
			key, err := access.SigningKey(g.SigningSecret, access.Entry{Name: "server", Roles: []access.Role{access.RoleAssign, access.RoleIngest}, Hash: hashOfName("server")})
			if err != nil {
				t.Fatal(err)
			}
			if token, err = client.SignUnit(key, g.now.Add(time.Hour), client.Unit{Type: "user", ID: "ann"}); err != nil {
				t.Fatal(err)
			}
		}
		var valid func() bool
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		g.Require(access.RoleAssign, access.RolePage)(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			valid = g.Revalidator(r, access.RoleAssign, access.RolePage)
		})).ServeHTTP(w, r)
		if valid == nil {
			t.Fatalf("%s is refused: %s", c.token, w.Body)
		}
		g.now, g.roster = g.now.Add(c.later), &pgcluster.Roster{Revoked: []pgcluster.Admission{{Hash: hashOfName(c.revoked)}}}
		if got := valid(); got != c.want {
			t.Errorf("%+v: valid = %t", c, got)
		}
	}
}

func TestMayChange(t *testing.T) {
	t.Parallel()
	proxy, err := access.ParseProxy([]string{"127.0.0.1"}, "X-User", []string{"viewer", "eva=experimenter"})
	if err != nil {
		t.Fatal(err)
	}
	g := newRevocable(t, proxy)
	g.roster = &pgcluster.Roster{Tokens: []pgcluster.Admission{
		{Holder: pgcluster.Holder{Name: "laptop", Person: "Bob", Roles: []string{"experimenter"}}, Hash: hashOfName("laptop")},
	}}
	for person, want := range map[string]bool{"ann": true, "olga": true, "bob": true, "eva": true, "server": false, "stranger": false} {
		if got := g.MayChange(person, "Search"); got != want {
			t.Errorf("MayChange(%s) = %t", person, got)
		}
	}
	if g.MayChange("olga", "Checkout") {
		t.Error("an owner may change the experiments of another owner")
	}
	if g.now = g.now.Add(2 * time.Hour); g.MayChange("ann", "Search") {
		t.Error("an expired token still counts")
	}
}
