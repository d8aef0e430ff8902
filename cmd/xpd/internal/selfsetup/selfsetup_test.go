package selfsetup_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/selfsetup"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestSetup_laterStarts(t *testing.T) {
	t.Parallel()
	s := selfsetup.Setup{NodeDir: t.TempDir(), Self: pgcluster.Member{ID: "n1", Host: "127.0.0.1"}, Logger: slog.New(slog.DiscardHandler)}
	must := func(path string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	read := func(path string) string {
		text, err := os.ReadFile(path)
		return must(string(text), err)
	}
	secret, ca := read(must(s.EnsureSecret())), read(filepath.Join(must(s.EnsureCertificate(t.Context())), certs.CAFile))
	if _, err := access.Revoke(t.Context(), must(s.EnsureTokens(t.Context())), "admin"); err != nil {
		t.Fatal(err)
	}

	s.Self.Host = "127.0.0.2"
	tlsDir := must(s.EnsureCertificate(t.Context()))
	if store, err := certs.Open(tlsDir, s.Logger); err != nil || !store.IsValidFor(s.Self.Host) {
		t.Errorf("the certificate does not cover the new address (%v)", err)
	}
	if read(must(s.EnsureSecret())) != secret || read(filepath.Join(tlsDir, certs.CAFile)) != ca {
		t.Error("the secret or the CA was replaced")
	}
	if strings.Contains(read(must(s.EnsureTokens(t.Context()))), "admin ") {
		t.Error("the revoked token is back")
	}

	must("", errors.Join(os.Remove(must(s.EnsureSecret())), os.Mkdir(filepath.Join(s.NodeDir, "raft"), 0o700)))
	if _, err := s.EnsureSecret(); err == nil {
		t.Error("a node that has run before got a new secret")
	}
}
