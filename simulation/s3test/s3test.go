// Package s3test runs an S3-compatible server (versitygw) for tests, with TLS and request signing.
package s3test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

// The credentials of the server's only account, and its bucket.
const (
	ID     = "shop"
	Secret = "a/secret+with#signs=in%it"
	Bucket = "backups"
)

// Server is an S3 server that is stopped when its test ends.
type Server struct {
	Endpoint string // HOST:PORT
	CA       string // path of the server's self-signed certificate
	Files    string // the directory that backs the bucket

	t   *testing.T
	dir string
	cmd *exec.Cmd

	versions string // the directory for earlier versions of objects; empty: no versioning
}

// Start starts a server on a local IP address. It skips the test if versitygw is not installed.
func Start(t *testing.T, address string) *Server {
	t.Helper()
	return startServer(t, address, "")
}

// StartVersioned is Start for a server on which a client can enable the bucket's versioning.
func StartVersioned(t *testing.T, address string) *Server {
	t.Helper()
	return startServer(t, address, t.TempDir())
}

func startServer(t *testing.T, address, versions string) *Server {
	t.Helper()
	if _, err := exec.LookPath("versitygw"); err != nil {
		t.Skip("the S3 server versitygw is not installed: make test-servers builds it")
	}
	free, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(address, "0"))
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{t: t, dir: t.TempDir(), Endpoint: free.Addr().String(), versions: versions}
	s.CA, s.Files = filepath.Join(s.dir, "crt"), filepath.Join(s.dir, "files", Bucket)
	if err := errors.Join(free.Close(), os.MkdirAll(s.Files, 0o700), s.writeCertificate(address)); err != nil {
		t.Fatal(err)
	}
	s.Resume()
	t.Cleanup(s.Stop)
	return s
}

func (s *Server) writeCertificate(address string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: address}, IPAddresses: []net.IP{net.ParseIP(address)}, IsCA: true, BasicConstraintsValid: true,
		DNSNames:  []string{address}, // older pgBackRest versions ignore IP addresses in certificates
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return errors.Join(err, os.WriteFile(s.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(filepath.Join(s.dir, "key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// URL returns the s3:// URL of a prefix in the bucket.
func (s *Server) URL(prefix string) string {
	return "s3://" + Bucket + "/" + prefix + "?endpoint=" + s.Endpoint
}

// Resume restarts a stopped server with its existing data.
func (s *Server) Resume() {
	s.t.Helper()
	s.cmd = exec.CommandContext(s.t.Context(), "versitygw", "--quiet", "--access", ID, "--secret", Secret, "--port", s.Endpoint,
		"--cert", s.CA, "--key", filepath.Join(s.dir, "key"), "posix")
	if s.versions != "" {
		s.cmd.Args = append(s.cmd.Args, "--versioning-dir", s.versions)
	}
	s.cmd.Args = append(s.cmd.Args, filepath.Dir(s.Files))
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	err := poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.Endpoint)
		return err == nil && conn.Close() == nil, nil
	})
	if err != nil {
		s.t.Fatalf("the S3 server does not respond: %v", err)
	}
}

// Stop kills the server.
func (s *Server) Stop() {
	if s.cmd != nil {
		_, _ = s.cmd.Process.Kill(), s.cmd.Wait() // the errors only say that the process is dead
		s.cmd = nil
	}
}
