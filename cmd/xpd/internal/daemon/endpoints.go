package daemon

import (
	"context"
	"maps"
	"path/filepath"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/endpoints"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// initEndpoints creates the manager of the stable ports for PostgreSQL clients, if they are enabled.
func (d *daemon) initEndpoints() error {
	if !d.Endpoints.Enabled {
		return nil
	}
	user, err := osuser.Credential(d.PGUser)
	if err != nil {
		return err
	}
	d.endpoints, err = endpoints.New(endpoints.Options{
		// Socket paths have a length limit, so the directory's name is no longer than PostgreSQL's pg/run.
		Config: d.Endpoints, Self: d.self, ListenAll: d.ListenAll, Dir: filepath.Join(d.Dir, "pooler"), User: user, Certs: d.certs,
		Observe: d.observeCluster, Connect: d.connectForEndpoints, ConnectDatabase: d.connectToDatabase,
		Logger: d.Logger, Registry: d.Registry,
	})
	return err
}

func (d *daemon) endpointStages() []stage {
	if d.endpoints == nil {
		return nil
	}
	return []stage{{"endpoints", d.endpoints.Run}}
}

func (d *daemon) observeCluster() (endpoints.Observation, <-chan struct{}) {
	state, index := d.raft.State()
	return endpoints.Observation{
		State: state, View: d.controller.View(), LeaseLeft: d.lease.Left(), HasLeader: d.raft.Leader() != "", Removed: d.membership.removed.Load(),
	}, d.raft.Changed(index)
}

// poolOptions returns the dependencies of the routes for pgctl pools.
func (d *daemon) poolOptions() clusterapi.Pools {
	if d.endpoints == nil {
		return clusterapi.Pools{Peers: d.nodes}
	}
	return clusterapi.Pools{Local: d.endpoints, Peers: d.nodes}
}

// connectForEndpoints opens the superuser session in which the endpoints read a member's access rules.
func (d *daemon) connectForEndpoints(ctx context.Context, m pgcluster.Member) (*pgx.Conn, error) {
	return d.connectAsAdmin(ctx, m, agent.Database, nil)
}

// connectToDatabase opens a superuser session in an application's database. The settings of the major version keep login
// triggers from running.
func (d *daemon) connectToDatabase(ctx context.Context, m pgcluster.Member, database string, major int) (*pgx.Conn, error) {
	version, err := pgcluster.ParseVersion(strconv.Itoa(major))
	if err != nil {
		return nil, err
	}
	return d.connectAsAdmin(ctx, m, database, version.SessionSettings(true))
}

func (d *daemon) connectAsAdmin(ctx context.Context, m pgcluster.Member, database string, settings map[string]string) (*pgx.Conn, error) {
	conf, err := d.database.memberConfig(m)
	if err != nil {
		return nil, err
	}
	conf.Database, conf.User, conf.Password = database, agent.AdminRole, d.Secret.Password(pgcluster.PasswordAdmin)
	conf.RuntimeParams = pgcluster.AdminSessionSettings("xpd-endpoints")
	conf.RuntimeParams["pg_stat_statements.track"] = "none"
	maps.Copy(conf.RuntimeParams, settings)
	return pgx.ConnectConfig(ctx, conf)
}

// awaitReport waits for the agent's next report. It returns early when the pooled endpoint has drained, because clients
// wait until the Raft leader learns that.
func (d *daemon) awaitReport(ctx context.Context, a nodeAgent, after uint64) pgcluster.Report {
	if d.endpoints == nil {
		return a.Changed(ctx, after)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	drained := d.endpoints.NextDrain()
	go func() {
		select {
		case <-ctx.Done():
		case <-drained:
			cancel()
		}
	}()
	return a.Changed(ctx, after)
}
