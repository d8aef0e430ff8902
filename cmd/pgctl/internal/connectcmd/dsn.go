package connectcmd

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/pgcluster"
)

// serviceRole is the PostgreSQL role whose password is derived from the cluster secret; see pgcluster/agent.
const serviceRole = "xpd"

// DSN is the command pgctl dsn, which prints a connection string.
type DSN struct {
	ReadOnly    bool   `help:"Prefer a standby, for reads that can be slightly stale."`
	User        string `default:"xpd" placeholder:"ROLE" help:"PostgreSQL role to connect as."`
	Database    string `default:"xpd" placeholder:"NAME" help:"Database to connect to."`
	Format      string `enum:"uri,jdbc,pgpass" default:"uri" placeholder:"FORMAT" help:"Output format: uri (libpq, psql and compatible drivers), jdbc (Java) or pgpass (lines for ~/.pgpass). Only pgpass includes the password."`
	SecretFile  string `type:"path" placeholder:"FILE" help:"File with the cluster secret, from which --format pgpass derives the password of the xpd role."`
	SSLRootCert string `name:"ssl-root-cert" type:"path" placeholder:"FILE" help:"CA certificate of the cluster (ca.crt). The connection string then verifies the server's certificate."`

	Endpoint pgcluster.EndpointKind `placeholder:"KIND" help:"Connect through an endpoint instead of directly: primary, standby or pooled. Requires --user."`
}

// Run prints a connection string that lists the nodes of both sites, except witnesses and delayed standbys. libpq and
// compatible drivers try the hosts in order and use the first host of the requested kind. The string has no password, because
// every user of a host can see command lines.
func (c *DSN) Run(ctx context.Context, env *command.Env) error {
	if c.Endpoint != "" {
		return c.printEndpointDSN(ctx, env)
	}
	password, err := c.password()
	if err != nil {
		return err
	}
	cluster, err := fetchBothSites(ctx, env)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	released := isReleased(ctx, env, cluster)
	if released && slices.Contains(ownRoles(), c.User) {
		return fmt.Errorf("%s was released to plain PostgreSQL, which removes xpd's roles: name your application's role and database with --user and --database", cluster.Primary)
	}
	var hosts []string
	for _, m := range cluster.Members {
		hasCurrentData := !m.Witness && m.Delay == 0
		stoppedByRelease := released && m.ID != cluster.Primary
		if hasCurrentData && !stoppedByRelease {
			hosts = append(hosts, m.Postgres)
		}
	}
	if len(hosts) == 0 {
		return fmt.Errorf("no node of the cluster runs PostgreSQL")
	}
	if c.Format == "pgpass" {
		lines, err := c.formatPgpass(hosts, password)
		if err != nil {
			return err
		}
		return env.Print(map[string]string{"pgpass": lines}, lines)
	}
	if cluster.PostgresTLS && c.User == serviceRole {
		var note strings.Builder
		instructions := "set PGSSLCERT and PGSSLKEY to node.crt and node.key"
		if c.Format == "jdbc" { // The JDBC driver ignores both variables, and most versions cannot read a PEM key.
			instructions = "add &sslcert=node.crt&sslkey=node.pk8, which is node.key in PKCS#8 DER (openssl pkcs8 -topk8 -nocrypt -outform DER)"
		}
		display.WriteWrapped(&note, "", "role xpd needs a node's client certificate in addition to its password: %s; other roles (--user) need no certificate", instructions)
		fmt.Fprint(env.Err, note.String())
	}
	dsn := c.formatLibpq(hosts) + c.tlsParams(cluster)
	if c.Format == "jdbc" {
		dsn = c.formatJDBC(hosts) + c.tlsParams(cluster)
	}
	return env.Print(map[string]string{"dsn": dsn}, dsn+"\n")
}

// fetchBothSites returns the status of the --server nodes' site, with the other site's members and nodes appended. Drivers
// therefore try the nearer site first.
func fetchBothSites(ctx context.Context, env *command.Env) (client.Cluster, error) {
	sites, err := env.FetchSites(ctx)
	if len(sites) == 0 {
		return client.Cluster{}, err
	}
	all := sites[0].Status
	if len(sites) > 1 {
		all.Members, all.Nodes = append(all.Members, sites[1].Status.Members...), append(all.Nodes, sites[1].Status.Nodes...)
	} else if command.HasPeerSite(all.Site) {
		fmt.Fprint(env.Err, display.FormatWarnings([]string{
			"this connection string lacks the nodes of site " + all.Site.Peer + ": run pgctl dsn again when that site responds",
		}))
	}
	return all, nil
}

func ownRoles() []string { return []string{serviceRole, "xpd_admin", "xpd_replication"} }

// isReleased reports whether pgctl release has ended the cluster. Older nodes lack the route, and cannot release.
func isReleased(ctx context.Context, env *command.Env, cluster client.Cluster) bool {
	if cluster.Primary == "" {
		return false
	}
	release, err := env.Reader.ReleaseStatus(ctx, cluster.Primary)
	return err == nil && release.Started
}

// formatLibpq builds a libpq URI by hand, because net/url does not support a list of hosts.
func (c *DSN) formatLibpq(hosts []string) string {
	attrs := "read-write"
	if c.ReadOnly {
		attrs = "prefer-standby"
	}
	return fmt.Sprintf("postgresql://%s@%s/%s?target_session_attrs=%s&connect_timeout=3",
		url.User(c.User), strings.Join(hosts, ","), url.PathEscape(c.Database), attrs)
}

// formatJDBC builds the equivalent URL for PostgreSQL's JDBC driver.
func (c *DSN) formatJDBC(hosts []string) string {
	target := "primary"
	if c.ReadOnly {
		target = "preferSecondary"
	}
	return fmt.Sprintf("jdbc:postgresql://%s/%s?user=%s&targetServerType=%s&connectTimeout=3",
		strings.Join(hosts, ","), url.PathEscape(c.Database), url.QueryEscape(c.User), target)
}

// tlsParams returns the sslmode parameters that the servers need. Without an explicit sslmode, some drivers connect in
// plain text and others try both.
func (c *DSN) tlsParams(cluster client.Cluster) string {
	switch {
	case c.SSLRootCert != "":
		return "&sslmode=verify-full&sslrootcert=" + url.PathEscape(c.SSLRootCert)
	case cluster.PostgresTLS:
		return "&sslmode=require"
	default:
		return ""
	}
}

// formatPgpass returns one ~/.pgpass line per host, for libpq and compatible drivers.
func (c *DSN) formatPgpass(hosts []string, password string) (string, error) {
	escape := strings.NewReplacer(`\`, `\\`, ":", `\:`)
	var b strings.Builder
	for _, addr := range hosts {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return "", fmt.Errorf("invalid PostgreSQL address: %w", err)
		}
		fmt.Fprintf(&b, "%s:%s:%s:%s:%s\n", escape.Replace(host), port, escape.Replace(c.Database), serviceRole, password)
	}
	return b.String(), nil
}

// password returns the password of role xpd for --format pgpass, and "" for other formats.
func (c *DSN) password() (string, error) {
	switch {
	case c.Format != "pgpass" && c.SecretFile == "":
		return "", nil
	case c.Format != "pgpass":
		return "", fmt.Errorf("--secret-file requires --format pgpass, because ps would show a password in the connection string to every user of the host\n"+
			"To store the password, run: pgctl dsn --format pgpass --secret-file %s >> ~/.pgpass; chmod 600 ~/.pgpass", c.SecretFile)
	case c.SecretFile == "":
		return "", fmt.Errorf("--format pgpass requires --secret-file, the file with the cluster secret")
	case c.User != serviceRole:
		return "", fmt.Errorf("--secret-file provides only the password of role %s: add the password of role %s to ~/.pgpass yourself", serviceRole, c.User)
	}
	text, err := os.ReadFile(c.SecretFile)
	if err != nil {
		return "", fmt.Errorf("--secret-file: %w", err)
	}
	secret, err := pgcluster.ParseSecret(text)
	if err != nil {
		return "", fmt.Errorf("--secret-file %s: %w", c.SecretFile, err)
	}
	return secret.Password(pgcluster.PasswordService), nil
}
