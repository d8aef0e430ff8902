package connectcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// endpointsTimeout limits the wait for endpoints to reopen. A node can be down, which must not fail the command.
const endpointsTimeout = 15 * time.Second

// mayHaveClosedEndpoint reports whether n has sent no report yet, or has a primary or pooled endpoint that is not open.
func mayHaveClosedEndpoint(n failover.NodeStatus) bool {
	if n.Age < 0 {
		return true
	}
	isClosed := func(port pgcluster.Endpoint) bool {
		return port.Kind != pgcluster.EndpointStandby && port.State != pgcluster.EndpointOpen
	}
	return n.Endpoints != nil && slices.ContainsFunc(n.Endpoints.Ports, isClosed)
}

// AwaitEndpoints waits until the primary and pooled endpoints are open. They close during a restore, which restarts xpd.
func AwaitEndpoints(ctx context.Context, e *command.Env) {
	ctx, cancel := context.WithTimeout(ctx, endpointsTimeout)
	defer cancel()
	_, err := e.PollCluster(ctx, "the endpoints opened", func(c client.Cluster) (bool, string) {
		i := slices.IndexFunc(c.Nodes, mayHaveClosedEndpoint)
		if i < 0 || requireEndpoints(c) != "" {
			return true, ""
		}
		return false, "waiting for the endpoints of " + string(c.Nodes[i].ID)
	})
	if err != nil {
		fmt.Fprintln(e.Err, "Warning: some endpoints are still closed. Run pgctl doctor to see why.")
	}
}

func (c *DSN) checkEndpointFlags() error {
	switch {
	case !slices.Contains(pgcluster.EndpointKinds(), c.Endpoint):
		return fmt.Errorf("--endpoint must be primary, standby or pooled, got %q", c.Endpoint)
	case c.ReadOnly && c.Endpoint != pgcluster.EndpointStandby:
		return fmt.Errorf("--read-only does not apply to the %s endpoint: use --endpoint standby", c.Endpoint)
	case slices.Contains(ownRoles(), c.User) || c.Format == "pgpass" || c.SecretFile != "":
		return errors.New("the endpoints do not admit xpd's own roles: name your application's role and database with --user and --database, " +
			"and use --format uri or jdbc")
	}
	return nil
}

// printEndpointDSN prints a connection string that lists one endpoint of every node. The driver needs no role check,
// because any endpoint that accepts the connection leads to the right server.
func (c *DSN) printEndpointDSN(ctx context.Context, env *command.Env) error {
	if err := c.checkEndpointFlags(); err != nil {
		return err
	}
	cluster, err := fetchBothSites(ctx, env)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	if isReleased(ctx, env, cluster) {
		return fmt.Errorf("%s was released to plain PostgreSQL, so the endpoints are closed: omit --endpoint", cluster.Primary)
	}
	var hosts []string
	var notes strings.Builder
	canPrepare := true
	for _, n := range cluster.Nodes {
		if endpoint, ok := n.Endpoints.Port(c.Endpoint); ok {
			hosts = append(hosts, endpoint.Address)
			canPrepare = canPrepare && (c.Endpoint != pgcluster.EndpointPooled || n.Endpoints.PreparedStatements)
		} else {
			display.WriteWrapped(&notes, "", "%s is not listed, because that node has not reported any endpoints", n.ID)
		}
	}
	if len(hosts) == 0 {
		return errors.New("no node serves endpoints: set endpoints and endpoint-allow in each node's xpd.yaml, and restart xpd")
	}
	location := strings.Join(hosts, ",") + "/" + url.PathEscape(c.Database)
	dsn := fmt.Sprintf("postgresql://%s@%s?connect_timeout=3", url.User(c.User), location)
	if c.Format == "jdbc" {
		dsn = fmt.Sprintf("jdbc:postgresql://%s?user=%s&connectTimeout=3", location, url.QueryEscape(c.User))
		if !canPrepare {
			dsn += "&prepareThreshold=0"
		}
	} else if !canPrepare {
		display.WriteWrapped(&notes, "", "the pooled endpoint needs PgBouncer 1.21 for named prepared statements: "+
			"for pgx, add &default_query_exec_mode=exec; for psycopg, pass prepare_threshold=None")
	}
	dsn += c.tlsParams(cluster)
	fmt.Fprint(env.Err, notes.String())
	return env.Print(map[string]string{"dsn": dsn}, dsn+"\n")
}
