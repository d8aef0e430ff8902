// Package selfsetup creates a node's credentials inside the node's directory: the cluster secret, a CA with the node's
// certificate, and the first token. The files have the same formats as those that an operator creates for a cluster.
// Every step keeps existing files and holds a lock. An interrupted first start can therefore be repeated, and the nodes
// of one host can share the credentials.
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
	"syscall"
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
	Members []pgcluster.Member // the nodes that the command-line tools should try
	Joins   bool               // the node joins an existing cluster, whose secret it needs
	Hosts   []string           // the names and addresses for the certificate, in addition to Self.Host
	Logger  *slog.Logger

	Container string // the name of the node's container, or "" outside a container
}

func (s Setup) path(name string) string { return filepath.Join(s.NodeDir, "credentials", name) }

// lock creates the directory of the credentials, and waits until no other node changes them. Closing the result
// releases the lock.
func (s Setup) lock() (io.Closer, error) {
	err := os.MkdirAll(s.NodeDir, 0o755) //nolint:gosec // PostgreSQL's OS user must be able to traverse the directory
	if err == nil {
		err = os.MkdirAll(s.path(""), 0o700)
	}
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	file, err := os.OpenFile(s.path("lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("--dir: %w", err)
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", file.Name(), err), file.Close())
	}
	return file, nil
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// EnsureSecret returns the path of the cluster secret. It creates a secret only for a node that has never run, because
// passwords and signatures are derived from the secret.
func (s Setup) EnsureSecret() (string, error) {
	lock, err := s.lock()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	path := s.path("secret")
	if !isMissing(path) {
		return path, nil
	}
	if !isMissing(filepath.Join(s.NodeDir, "raft")) {
		return "", fmt.Errorf("the node in %s has run before, but %s is missing: restore that file, or specify --secret-file", s.NodeDir, path)
	}
	if s.Joins {
		return "", fmt.Errorf("a joining node needs its cluster's secret, but %s is missing: share the cluster's credentials directory, or specify --secret-file", path)
	}
	return path, atomicfile.Replace(path, []byte(rand.Text()+rand.Text()+"\n"), 0o600)
}

// EnsureCertificate returns the node's TLS directory. It issues a certificate if the current one is missing, expires soon
// or lacks a host. A failed renewal is only logged, because the current certificate may still work.
func (s Setup) EnsureCertificate(ctx context.Context) (string, error) {
	lock, err := s.lock()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	dir := filepath.Join(s.path("certs"), string(s.Self.ID))
	_, err = certs.Make(certs.Spec{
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
	lock, err := s.lock()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	path := s.path("tokens")
	if !isMissing(path) {
		return path, nil
	}
	token, hash, err := access.NewToken()
	if err != nil {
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
	var urls []string
	for _, m := range s.Members {
		urls = append(urls, "https://"+m.HTTPAddr())
	}
	servers, ca := strings.Join(urls, ","), filepath.Join(s.path("certs"), certs.CAFile)
	if filepath.Dir(tlsDir) != s.path("certs") { // The operator supplies the certificate.
		ca = filepath.Join(tlsDir, certs.CAFile)
	}
	lines := []string{formatExport("XPD_SECRET_FILE", secretFile)}
	for _, prefix := range []string{"XPD_", "PGCTL_"} {
		lines = append(lines, formatExport(prefix+"SERVER", servers), formatExport(prefix+"CA", ca), formatExport(prefix+"TOKEN_FILE", s.path(adminTokenFile)))
	}
	env := strings.Join(lines, "")
	// An unchanged file is not written again, so that the node can start on a full disk.
	if old, _ := os.ReadFile(s.path("env")); string(old) != env && !s.Joins {
		if err := atomicfile.Replace(s.path("env"), []byte(env), 0o600); err != nil {
			return err
		}
	}
	url, token, status := "https://"+s.Self.HTTPAddr(), s.path(adminTokenFile), ". "+s.path("env")+" && pgctl status"
	if s.Container != "" {
		exec := "docker exec " + s.Container
		url = fmt.Sprintf("https://localhost:%d, or the port that you published instead", s.Self.HTTPPort)
		ca, token, status = exec+" cat "+ca, exec+" cat "+token, exec+" pgctl status"
	}
	fmt.Fprintf(w, "Console and API:  %s\nCA certificate:   %s\nSign-in token:    %s\nCommand line:     %s\n", url, ca, token, status)
	fmt.Fprintf(w, "For browsers, import %s instead of %s. The manual is at /docs/.\n", certs.BrowserCAFile, certs.CAFile)
	return nil
}

func formatExport(name, value string) string {
	return "export " + name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "'\n"
}
