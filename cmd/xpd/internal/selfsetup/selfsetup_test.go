package selfsetup_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

func TestSetup_nodesShareOneDirectory(t *testing.T) {
	t.Parallel()
	dir, nodes := t.TempDir(), []pgcluster.NodeID{"n1", "n2", "n3", "n4", "n5"}
	logger := slog.New(slog.DiscardHandler)
	if _, err := (selfsetup.Setup{NodeDir: dir, Joins: true}).EnsureSecret(); err == nil {
		t.Fatal("a joining node got a secret of its own")
	}
	seen := make([]string, len(nodes))
	var starts sync.WaitGroup
	for i, id := range nodes {
		starts.Go(func() {
			s := selfsetup.Setup{NodeDir: dir, Self: pgcluster.Member{ID: id, Host: string(id)}, Logger: logger}
			secret, secretErr := s.EnsureSecret()
			secretText, _ := os.ReadFile(secret)
			tlsDir, certErr := s.EnsureCertificate(t.Context())
			caText, _ := os.ReadFile(filepath.Join(tlsDir, certs.CAFile))
			tokens, tokenErr := s.EnsureTokens(t.Context())
			tokenText, _ := os.ReadFile(tokens)
			_, openErr := certs.Open(tlsDir, logger)
			if err := errors.Join(secretErr, certErr, tokenErr, openErr); err != nil {
				t.Error(err)
			}
			seen[i] = string(secretText) + string(caText) + string(tokenText)
		})
	}
	starts.Wait()
	if len(slices.Compact(seen)) != 1 {
		t.Error("the nodes started with different secrets, CAs or tokens")
	}
}
