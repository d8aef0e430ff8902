package connectcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// Psql is the command pgctl psql, which opens psql on the primary.
type Psql struct {
	User     string   `short:"U" placeholder:"ROLE" help:"Connect over TCP as this role. The password comes from ~/.pgpass, PGPASSWORD or a prompt."`
	Database string   `short:"d" env:"PGDATABASE" placeholder:"NAME" help:"Database to connect to (default: the name of --user, or xpd)."`
	Args     []string `arg:"" optional:"" sep:"none" help:"Options for psql, after --."`
}

// Run replaces pgctl with psql, so that psql gets the terminal and the signals, and determines the exit code.
func (c *Psql) Run(ctx context.Context, env *command.Env) error {
	program, err := exec.LookPath("psql")
	if err != nil {
		return fmt.Errorf("cannot find psql: install the package postgresql-client (%w)", err)
	}
	params, err := c.buildParams(ctx, env)
	if err != nil {
		return err
	}
	// The parameters are in the environment, because psql would drop a whole connection string in favor of a later -d.
	// PGHOSTADDR and PGSERVICE would take precedence over the parameters.
	environ := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return params[name] != "" || slices.Contains([]string{command.TokenEnv, "PGHOSTADDR", "PGSERVICE"}, name)
	})
	for name, value := range spec.Sorted(params) {
		environ = append(environ, name+"="+value)
	}
	err = syscall.Exec(program, append([]string{program}, c.Args...), environ)
	return fmt.Errorf("cannot start %s: %w", program, err)
}

// buildParams returns libpq's environment variables for a connection to the primary.
func (c *Psql) buildParams(ctx context.Context, env *command.Env) (map[string]string, error) {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return nil, err
	}
	primary, found := command.FindMember(cluster, cluster.Primary)
	if !found {
		return nil, command.ExplainNoPrimary(cluster)
	}
	host, port, err := net.SplitHostPort(primary.Postgres)
	if err != nil {
		return nil, fmt.Errorf("invalid PostgreSQL address: %w", err)
	}
	params := map[string]string{
		"PGHOST": host, "PGPORT": port, "PGUSER": cmp.Or(c.User, "xpd_admin"), "PGDATABASE": cmp.Or(c.Database, c.User, "xpd"),
		"PGTARGETSESSIONATTRS": "primary", // After a failover, psql must not reconnect to what is now a standby.
	}
	switch {
	case c.User == "":
		params["PGHOST"], err = findSocketDir(ctx, env, primary, host, port)
	case !cluster.PostgresTLS || os.Getenv("PGSSLMODE") != "":
	case env.CAFile != "":
		params["PGSSLMODE"], params["PGSSLROOTCERT"] = "verify-full", env.CAFile
	default:
		params["PGSSLMODE"] = "require"
	}
	return params, err
}

// findSocketDir returns the directory of the primary's socket, if this user can reach the socket. The path alone proves
// nothing, because the hosts of every cluster use the same path.
func findSocketDir(ctx context.Context, env *command.Env, primary client.ClusterMember, host, port string) (string, error) {
	if release, err := env.Reader.ReleaseStatus(ctx, primary.ID); err == nil && release.Started { // Older nodes lack the route.
		return "", fmt.Errorf("%s was released to plain PostgreSQL, so xpd's socket is gone: as PostgreSQL's operating system user on that host, "+
			"run psql -p %s -U %s postgres, or choose a role with --user", primary.ID, port, cmp.Or(release.Progress.Superuser, "xpd_admin"))
	}
	if !IsLocalHost(ctx, host) {
		return "", fmt.Errorf("the administrator can connect only on the primary's host: run pgctl psql on %s (%s), or choose a role with --user", primary.ID, host)
	}
	node, err := env.NodeClient(primary, env.Direct)
	if err != nil {
		return "", err
	}
	socket, err := node.NodeSocket(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot locate the socket of %s: %w", primary.ID, command.ExplainOldNode(err))
	}
	if _, err := os.Stat(filepath.Join(socket.Directory, ".s.PGSQL."+port)); errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("cannot reach the primary's socket: %w\nRun sudo pgctl psql, or choose a role with --user", err)
	} else if err != nil {
		return "", fmt.Errorf("cannot reach the primary's socket: %w\nRun pgctl status to check that PostgreSQL is running on %s", err, primary.ID)
	}
	return socket.Directory, nil
}

// IsLocalHost reports whether host is a name or an address of this machine.
func IsLocalHost(ctx context.Context, host string) bool {
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // An unknown host is not local.
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	})
}
