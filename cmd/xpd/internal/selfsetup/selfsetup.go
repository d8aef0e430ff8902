// Package selfsetup creates the credentials of a single node inside the node's directory: the cluster secret, a CA with
// the node's certificate, and the first token. The files have the same formats as those that an operator creates for a
// cluster. Every step keeps existing files, so an interrupted first start can be repeated.
package selfsetup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	day            = 24 * time.Hour
	adminTokenFile = "admin.token"
)

// Setup describes the node whose credentials are created.
type Setup struct {
	NodeDir string
	Self    pgcluster.Member
	Hosts   []string // the names and addresses for the certificate, in addition to Self.Host
	Logger  *slog.Logger
}

func (s Setup) path(name string) string { return filepath.Join(s.NodeDir, "credentials", name) }

func (s Setup) makeDir() error {
	if err := os.MkdirAll(s.NodeDir, 0o755); err != nil { //nolint:gosec // PostgreSQL's OS user must be able to traverse the directory
		return fmt.Errorf("--dir: %w", err)
	}
	return os.MkdirAll(s.path(""), 0o700)
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// EnsureSecret returns the path of the cluster secret. It creates a secret only for a node that has never run, because
// passwords and signatures are derived from the secret.
func (s Setup) EnsureSecret() (string, error) {
	path := s.path("secret")
	if !isMissing(path) {
		return path, nil
	}
	if !isMissing(filepath.Join(s.NodeDir, "raft")) {
		return "", fmt.Errorf("the node in %s has run before, but %s is missing: restore that file, or specify --secret-file", s.NodeDir, path)
	}
	if err := s.makeDir(); err != nil {
		return "", err
	}
	return path, atomicfile.Replace(path, []byte(rand.Text()+rand.Text()+"\n"), 0o600)
}

// EnsureCertificate returns the node's TLS directory. It issues a certificate if the current one is missing, expires soon
// or lacks a host. A failed renewal is only logged, because the current certificate may still work.
func (s Setup) EnsureCertificate(ctx context.Context) (string, error) {
	if err := s.makeDir(); err != nil {
		return "", err
	}
	dir := filepath.Join(s.path("certs"), string(s.Self.ID))
	_, err := certs.Make(certs.Spec{
		Dir: s.path("certs"), Cluster: "xpd", CALife: 3650 * day, NodeLife: 365 * day,
		Nodes: []certs.Request{{Node: s.Self.ID, Hosts: append([]string{s.Self.Host}, s.Hosts...)}},
	})
	switch {
	case err == nil:
	case isMissing(filepath.Join(dir, certs.CertFile)):
		return "", fmt.Errorf("create the node's certificate: %w", err)
	default:
		s.Logger.WarnContext(ctx, "could not renew the node's certificate; the current certificate stays in use", "error", err)
	}
	return dir, nil
}

// RenewCertificate calls EnsureCertificate daily until ctx ends. The daemon reloads the changed files.
func (s Setup) RenewCertificate(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(day):
		}
		if _, err := s.EnsureCertificate(ctx); err != nil {
			s.Logger.WarnContext(ctx, "could not renew the node's certificate, will retry", "error", err)
		}
	}
}

// EnsureTokens returns the path of the token file. Only a new file gets an admin token, so a revoked token stays revoked.
func (s Setup) EnsureTokens(ctx context.Context) (string, error) {
	path := s.path("tokens")
	if !isMissing(path) {
		return path, nil
	}
	token, hash, err := access.NewToken()
	if err := errors.Join(err, s.makeDir()); err != nil {
		return "", err
	}
	if err := atomicfile.Replace(s.path(adminTokenFile), []byte(token+"\n"), 0o600); err != nil {
		return "", err
	}
	roles := slices.DeleteFunc(access.TokenRoles(), func(r access.Role) bool { return r == access.RolePage }) // A page token is public.
	return path, access.Add(ctx, path, access.Entry{Name: "admin", Roles: roles, Hash: hash})
}

// WriteSignIn writes a shell file that configures xpd and pgctl, and prints how to sign in. It never prints the token,
// because a service's output usually ends up in a log.
func (s Setup) WriteSignIn(w io.Writer, secretFile, tlsDir string) error {
	url, ca := "https://"+s.Self.HTTPAddr(), filepath.Join(tlsDir, certs.CAFile)
	lines := []string{formatExport("XPD_SECRET_FILE", secretFile)}
	for _, prefix := range []string{"XPD_", "PGCTL_"} {
		lines = append(lines, formatExport(prefix+"SERVER", url), formatExport(prefix+"CA", ca), formatExport(prefix+"TOKEN_FILE", s.path(adminTokenFile)))
	}
	env := strings.Join(lines, "")
	// An unchanged file is not written again, so that the node can start on a full disk.
	if old, _ := os.ReadFile(s.path("env")); string(old) != env {
		if err := atomicfile.Replace(s.path("env"), []byte(env), 0o600); err != nil {
			return err
		}
	}
	fmt.Fprintf(w, "Console and API:  %s\nCA certificate:   %s\nSign-in token:    %s\nCommand line:     . %s && pgctl status\n",
		url, ca, s.path(adminTokenFile), s.path("env"))
	return nil
}

func formatExport(name, value string) string {
	return "export " + name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "'\n"
}
