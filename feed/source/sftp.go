package source

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/xpd-platform/xpd/internal/remote"
)

// sftpFS is the fileSystem of an SFTP server.
type sftpFS struct {
	o          Options
	user, host string

	conn   net.Conn
	client *sftp.Client
}

func newSFTP(o Options) (*tree, error) {
	authority, dir, _ := strings.Cut(strings.TrimPrefix(o.Feed.From.Address, "sftp://"), "/")
	at := strings.LastIndex(authority, "@")
	u, err := url.Parse("sftp://" + authority[at+1:])
	if err != nil || at <= 0 || u.Hostname() == "" {
		return nil, errors.New("from.address must have the form sftp://USER@HOST:PORT/DIRECTORY, where /~/DIRECTORY is relative to the user's home directory")
	}
	s := &sftpFS{o: o, user: authority[:at], host: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22"))}
	if plain, err := url.PathUnescape(s.user); err == nil {
		s.user = plain
	}
	if below, home := strings.CutPrefix(dir, "~"); home || dir == "" {
		return newTree(s, "."+below, o.Feed.From.Marker), nil
	}
	return newTree(s, "/"+dir, o.Feed.From.Marker), nil
}

// do runs work on an open connection. It reconnects if necessary, because many servers close the connection while a file
// is being loaded.
func (s *sftpFS) do(ctx context.Context, work func() error) error {
	if s.client != nil && s.runCancelable(ctx, func() error { _, err := s.client.Getwd(); return err }) != nil {
		s.close()
	}
	if s.client == nil {
		if err := s.connect(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.host, err)
		}
	}
	return s.runCancelable(ctx, work)
}

func (s *sftpFS) runCancelable(ctx context.Context, work func() error) error {
	conn := s.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // Closing the connection interrupts work.
	return work()
}

// connect opens the SFTP session and verifies the server's host key against from.host_key. It tries each type of host key in
// turn, because a configured fingerprint does not reveal the key's type.
func (s *sftpFS) connect(ctx context.Context) error {
	auth, err := s.authMethods()
	if err != nil {
		return err
	}
	var fingerprint string
	for _, kinds := range [][]string{
		{ssh.KeyAlgoED25519}, {ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521}, {ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256, ssh.KeyAlgoRSA},
	} {
		if s.conn, err = new(net.Dialer).DialContext(ctx, "tcp", s.host); err != nil {
			return remote.Advise(err)
		}
		known := false
		err = s.runCancelable(ctx, func() error {
			return s.handshake(&ssh.ClientConfig{User: s.user, Auth: auth, HostKeyAlgorithms: kinds, HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
				if fingerprint, known = cmp.Or(fingerprint, ssh.FingerprintSHA256(key)), s.isKnownHostKey(key); !known {
					return errors.New("unknown host key")
				}
				return nil
			}})
		})
		if err == nil {
			return nil
		}
		s.close()
		if known && strings.Contains(err.Error(), "unable to authenticate") { // The library has no error type for this.
			return fmt.Errorf("authentication failed for the user %s: check the credential %s or %s", s.user, s.o.Feed.KeyName("password"), s.o.Feed.KeyName("ssh_key"))
		} else if known {
			return err
		}
		if fingerprint != "" && s.o.Feed.From.HostKey == "" {
			break
		}
	}
	if fingerprint == "" {
		return err
	}
	if s.o.Feed.From.HostKey == "" {
		return fmt.Errorf("from.host_key is missing; verify the fingerprint with the server's owner, then set host_key: %s", fingerprint)
	}
	return fmt.Errorf("the server's host key does not match from.host_key; verify the fingerprint with the server's owner, then set host_key: %s", fingerprint)
}

// isKnownHostKey reports whether from.host_key lists key, as a fingerprint or as a line from known_hosts or
// ssh-keyscan.
func (s *sftpFS) isKnownHostKey(key ssh.PublicKey) bool {
	named := strings.Fields(s.o.Feed.From.HostKey)
	return slices.Contains(named, ssh.FingerprintSHA256(key)) || slices.Contains(named, base64.StdEncoding.EncodeToString(key.Marshal()))
}

// handshake starts SSH and SFTP on s.conn, and sets s.client.
func (s *sftpFS) handshake(config *ssh.ClientConfig) error {
	conn, channels, requests, err := ssh.NewClientConn(s.conn, s.host, config)
	if err != nil {
		return err
	}
	s.client, err = sftp.NewClient(ssh.NewClient(conn, channels, requests))
	return err
}

func (s *sftpFS) authMethods() ([]ssh.AuthMethod, error) {
	var methods []ssh.AuthMethod
	name := s.o.Feed.KeyName
	if file := s.o.Keys("ssh_key"); file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("%s must be the path of a private key that xpd can read: %w", name("ssh_key"), explainFileError(err))
		}
		signer, err := ssh.ParsePrivateKey(text)
		if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
			signer, err = ssh.ParsePrivateKeyWithPassphrase(text, []byte(s.o.Keys("passphrase")))
		}
		if err != nil {
			return nil, fmt.Errorf("%s is not an OpenSSH private key, or %s does not decrypt the key: %w", name("ssh_key"), name("passphrase"), err)
		}
		methods = append(methods, ssh.PublicKeys(signer))
	}
	if password := s.o.Keys("password"); password != "" {
		methods = append(methods, ssh.Password(password), ssh.KeyboardInteractive(func(_, _ string, questions []string, _ []bool) ([]string, error) {
			return slices.Repeat([]string{password}, len(questions)), nil
		}))
	}
	if len(methods) == 0 {
		return nil, fmt.Errorf("the SFTP credentials are missing: add %s = … or %s = /PATH/OF/A/PRIVATE/KEY to each host's credentials file",
			name("password"), name("ssh_key"))
	}
	return methods, nil
}

func (s *sftpFS) readDir(name string) ([]fs.FileInfo, error) { return s.client.ReadDir(name) }
func (s *sftpFS) stat(name string) (fs.FileInfo, error)      { return s.client.Stat(name) }
func (s *sftpFS) open(name string) (io.ReadCloser, error)    { return s.client.Open(name) }

func (s *sftpFS) close() {
	if s.conn != nil {
		_ = s.conn.Close() // The connection was only read from.
	}
	if s.client != nil {
		_ = s.client.Close() // Close waits for the client's goroutine.
	}
	s.conn, s.client = nil, nil
}
