package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/remote"
)

// Address is a parsed connection URL. It can name only TCP hosts, and no file.
type Address struct {
	user, database string
	hosts          []pgconn.FallbackConfig
	sslMode        string
	sessionAttrs   string // the value of target_session_attrs
	connectSeconds uint64
}

var (
	addressForm = regexp.MustCompile(`^postgres(?:ql)?://([^:/?@]+)@([^/?@]+)/([^/?@]+)(?:\?(.*))?$`)
	hostForm    = regexp.MustCompile(`^(?:([A-Za-z0-9_][A-Za-z0-9_.-]*)|\[([0-9A-Fa-f:.]+)\])(?::(\d+))?$`)
	errAddress  = errors.New("must have the form postgresql://USER@HOST:PORT/DATABASE, where HOST is a host name or an IP address and not a Unix socket")
)

// ParseAddress parses a URL such as postgresql://USER@HOST1:PORT,HOST2:PORT/DATABASE?sslmode=require. Errors do not quote the URL.
func ParseAddress(text string) (a Address, err error) {
	m := addressForm.FindStringSubmatch(text)
	if m == nil {
		return a, errAddress
	}
	var errUser, errDatabase error
	a.user, errUser = url.PathUnescape(m[1])
	a.database, errDatabase = url.PathUnescape(m[3])
	if errUser != nil || errDatabase != nil || strings.ContainsRune(a.user+a.database, 0) { // A NUL would add startup parameters.
		return a, errAddress
	}
	for host := range strings.SplitSeq(m[2], ",") {
		parts := hostForm.FindStringSubmatch(host)
		if parts == nil {
			return a, errAddress
		}
		port, err := strconv.ParseUint(cmp.Or(parts[3], "5432"), 10, 16)
		if err != nil || port == 0 {
			return a, errAddress
		}
		a.hosts = append(a.hosts, pgconn.FallbackConfig{Host: parts[1] + parts[2], Port: uint16(port)})
	}
	return a.withOptions(m[4])
}

// withOptions returns the address with the options of the URL's query.
func (a Address) withOptions(query string) (Address, error) {
	options, err := remote.Options(query, "sslmode", "target_session_attrs", "connect_timeout")
	if err != nil {
		return a, err
	}
	a.sslMode, a.sessionAttrs = cmp.Or(options.Get("sslmode"), "verify-full"), cmp.Or(options.Get("target_session_attrs"), "any")
	a.connectSeconds, err = strconv.ParseUint(cmp.Or(options.Get("connect_timeout"), "10"), 10, 8)
	switch {
	case !slices.Contains([]string{"verify-full", "require", "disable"}, a.sslMode):
		return a, errors.New("sslmode must be verify-full, require or disable")
	case !slices.Contains([]string{"any", "read-write", "read-only", "primary", "standby", "prefer-standby"}, a.sessionAttrs):
		return a, errors.New("target_session_attrs must be any, read-write, read-only, primary, standby or prefer-standby")
	case err != nil || a.connectSeconds == 0 || a.connectSeconds > 120:
		return a, errors.New("connect_timeout must be from 1 to 120 seconds")
	}
	return a, nil
}

// VerifiesServer reports whether a connection checks the server's certificate.
func (a Address) VerifiesServer() bool { return a.sslMode == "verify-full" }

// neutralSettings overrides the settings that pgconn would take from the process's PG* variables and home directory.
//
// require_auth refuses servers that admit the node without a password. With trust or ident authentication, or behind an
// authenticating proxy, the author of a feed could otherwise log in as any role that the node's host may use.
const neutralSettings = `host=localhost port=5432 user=none password=none sslmode=disable sslrootcert='' sslcertmode=disable
	sslnegotiation=postgres channel_binding=prefer min_protocol_version=3.0 max_protocol_version=3.0 require_auth=scram-sha-256,md5,password`

// Connect opens a session with a password. ca holds the trusted certificates in PEM format, or is empty for the system's CAs.
func (a Address) Connect(ctx context.Context, password, ca string) (*pgconn.PgConn, error) {
	config, err := pgconn.ParseConfig(fmt.Sprintf("%s target_session_attrs=%s connect_timeout=%d", neutralSettings, a.sessionAttrs, a.connectSeconds))
	if err != nil {
		return nil, err
	}
	config.User, config.Password, config.Database, config.Fallbacks = a.user, password, a.database, nil
	config.RuntimeParams = map[string]string{"application_name": "xpd-feed", "client_encoding": "UTF8"} // PgBouncer refuses most other parameters.
	config.MaxProtocolMessageBodyLen = 8 * maxRowBytes
	for _, host := range a.hosts {
		if a.sslMode != "disable" {
			if host.TLSConfig, err = remote.TLS(ca); err != nil {
				return nil, err
			}
			host.TLSConfig.ServerName, host.TLSConfig.InsecureSkipVerify = host.Host, !a.VerifiesServer()
		}
		config.Fallbacks = append(config.Fallbacks, &host)
	}
	first := config.Fallbacks[0]
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = first.Host, first.Port, first.TLSConfig, config.Fallbacks[1:]
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, explainConnectError(err, net.JoinHostPort(first.Host, strconv.Itoa(int(first.Port))))
	}
	return conn, nil
}

// explainConnectError adds advice to a failure to connect. pgconn has no error types for the cases that are matched by text.
func explainConnectError(err error, host string) error {
	switch text := err.Error(); {
	case strings.Contains(text, "authentication method requirement"):
		return fmt.Errorf("%s does not ask for the password, and a feed never logs in with the identity of the node's host: "+
			"give the role a pg_hba.conf rule with scram-sha-256", host)
	case strings.Contains(text, "server refused TLS connection"):
		return fmt.Errorf("%w: enable TLS on the server, or add ?sslmode=disable to from.address", err)
	}
	return remote.Advise(err)
}
