// Package clientflags defines the flags that tell a command-line tool where the nodes of a cluster are and how to
// authenticate. After a TLS or token error, the package suggests the flag that fixes the error.
//
// The package sends no requests. Package client does that.
package clientflags

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Flags are the connection flags. Embed them in a kong command line with an envprefix such as XPD_, and define the kong
// variable token_env with Vars.
type Flags struct {
	Server    []string `default:"127.0.0.1:8300" env:"SERVER" placeholder:"ADDRESS" help:"Address of an xpd node: HOST, HOST:PORT or a URL. Several comma-separated addresses are tried in order."`
	CA        string   `name:"ca" env:"CA" placeholder:"FILE" help:"CA certificate of the cluster (ca.crt). Enables TLS and verifies the nodes' certificates."`
	TokenFile string   `env:"TOKEN_FILE" placeholder:"FILE" help:"File with your API token (default: the token in ${token_env})."`
}

// Vars returns the kong variables that the help text of Flags needs. tokenEnv names the environment variable that holds
// the token. There is no flag for the token, because other users of the host can see a process's arguments.
func Vars(tokenEnv string) map[string]string {
	return map[string]string{"token_env": tokenEnv}
}

// Connection holds the addresses, TLS configuration and token that a tool uses to reach nodes.
type Connection struct {
	Servers []string // base URLs from --server

	https       bool   // default to HTTPS for addresses without a scheme
	ca          string // path of the CA certificate from --ca, or ""
	tlsConfig   *tls.Config
	token       string
	tokenSource string // file or environment variable that supplied the token
	tokenFile   string // the regular file that supplied the token, or ""
	tokenEnv    string // name of the environment variable that can hold the token
}

// Open reads the CA and token files that f names. It writes warnings, such as for loose file permissions, to w.
func (f Flags) Open(tokenEnv string, w io.Writer) (*Connection, error) {
	if f.CA != "" { // kong's type:"path" would expand an empty variable to the working directory.
		f.CA = kong.ExpandPath(f.CA)
	}
	if f.TokenFile != "" {
		f.TokenFile = kong.ExpandPath(f.TokenFile)
	}
	conn := &Connection{https: f.CA != "", ca: f.CA, tokenEnv: tokenEnv}
	if f.CA != "" {
		var err error
		if conn.tlsConfig, err = certs.LoadCA(f.CA); err != nil {
			return nil, fmt.Errorf("--ca: %w", err)
		}
	}
	if err := conn.loadToken(f.TokenFile, w); err != nil {
		return nil, err
	}
	for i, s := range f.Server {
		conn.Servers = append(conn.Servers, conn.URL(s))
		if i == 0 { // The first server sets the default scheme. Without --ca, https:// uses the system's CAs.
			conn.https = strings.HasPrefix(conn.Servers[0], "https:")
		}
	}
	return conn, nil
}

// URL converts a host, a host:port or a URL to a base URL, adding the default scheme and port where needed.
func (c *Connection) URL(addr string) string {
	if strings.Contains(addr, "://") {
		return addr
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		addr = net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(pgcluster.DefaultHTTPPort))
	}
	if c.https {
		return "https://" + addr
	}
	return "http://" + addr
}

// Transport returns a new transport that uses the connection's TLS configuration.
func (c *Connection) Transport() *http.Transport { return client.NewTransport(c.tlsConfig) }

// Client returns a client for the nodes at urls. The transport of hc must come from Transport. If hc is nil, the client
// creates its own transport.
func (c *Connection) Client(urls []string, hc *http.Client) (*client.Client, error) {
	return c.ClientWith(urls, client.Options{HTTP: hc})
}

// ClientWith is like Client with further options. It sets the options Token and TLS itself.
func (c *Connection) ClientWith(urls []string, o client.Options) (*client.Client, error) {
	if o.Token = c.token; o.HTTP == nil {
		o.TLS = c.tlsConfig
	}
	return client.NewWith(urls, o)
}

// HasToken reports whether the connection has a token.
func (c *Connection) HasToken() bool { return c.token != "" }

// ReadToken returns the token that the token file has now, for a process that outlives its token. If the token came from the
// environment or from a pipe, ReadToken returns that token.
func (c *Connection) ReadToken() (string, error) {
	if c.tokenFile == "" {
		return c.token, nil
	}
	var current Connection
	err := current.loadToken(c.tokenFile, io.Discard)
	return current.token, err
}

// maxTokenBytes limits the size of a token file. A larger file cannot be a token.
const maxTokenBytes = 4096

// loadToken reads the token from file or, if file is empty, from the environment.
func (c *Connection) loadToken(file string, warnings io.Writer) error {
	if file == "" {
		c.token, c.tokenSource = os.Getenv(c.tokenEnv), c.tokenEnv
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxTokenBytes+1))
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	if c.token, err = parseToken(string(text)); err != nil {
		return fmt.Errorf("--token-file %s: %w", file, err)
	}
	c.tokenSource = file
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	if info.Mode().IsRegular() {
		c.tokenFile = file
	}
	if others := info.Mode().Perm() & 0o077; info.Mode().IsRegular() && others != 0 {
		fmt.Fprintf(warnings, "warning: other users on this host can read the token in %[1]s: run chmod 600 %[1]s\n", file)
	}
	return nil
}

// parseToken returns the token in text, which must be a single word. Errors never quote text, because text may be a
// secret.
func parseToken(text string) (string, error) {
	words := strings.Fields(text)
	switch {
	case len(text) > maxTokenBytes:
		return "", errors.New("the file is too long: expected one token, as printed by xpd token create")
	case strings.Contains(text, "sha256:"):
		return "", errors.New("the file is the nodes' token file (--tokens), which holds only hashes: use the token that xpd token create printed")
	case len(words) != 1:
		return "", fmt.Errorf("the file has %d words: expected one token, as printed by xpd token create", len(words))
	}
	return words[0], nil
}
