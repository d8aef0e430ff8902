package httpapi

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// LocalPostgres is the part of the agent that declarative configuration uses.
type LocalPostgres interface {
	SocketDir() string
	ApplicationRules() []string
	CheckProposal(ctx context.Context, p spec.Proposal) ([]spec.Problem, error)
	ReconcileObjects(ctx context.Context, run spec.Run) spec.Plan
	ExportObjects(ctx context.Context) (spec.Objects, error)
}

// ConfigPeers sends the requests of declarative configuration to a member, which can be this node.
type ConfigPeers interface {
	CheckProposal(ctx context.Context, id pgcluster.NodeID, p spec.Proposal) ([]spec.Problem, error)
	RecordAudit(ctx context.Context, leader pgcluster.NodeID, e failover.AuditEntry) error
}

// Declarative holds the dependencies of the routes for pgctl apply, export, hba and psql.
type Declarative struct {
	Postgres        LocalPostgres // Nil on a witness.
	Peers           ConfigPeers
	CredentialsFile string
}

const (
	maxObjectsBody = 4 << 20
	checkTimeout   = 20 * time.Second // for one node to validate settings and rules
	applyTimeout   = 80 * time.Second // shorter than the HTTP server's write timeout
)

// declarative serves the routes of declarative configuration.
type declarative struct {
	Declarative

	s       *server
	running chan struct{} // Holds a value while roles and databases are reconciled.
}

func (s *server) listDeclarativeRoutes() []route.Route {
	d, dba := &declarative{s.Declarative, s, make(chan struct{}, 1)}, route.Roles(access.RoleDBA)
	limit, timeout := []route.Middleware{problem.Limit(maxBody)}, []route.Middleware{withTimeout}
	const onPrimary = "Only the primary's node accepts this request."
	return []route.Route{{
		Pattern: "GET /v1/cluster/hba", ID: "getClusterHBA", Summary: "List the pg_hba.conf rules for applications",
		Access: dba, Before: limit, Handler: route.NoBody(d.listRules),
	}, changeRoute(s, d.changeConfig, route.Route{
		Pattern: "POST /v1/cluster/config", ID: "changeClusterConfig", Summary: "Validate settings and pg_hba.conf rules on every node, and change them",
		Description: "Invalid values appear as errors of the plan, with status 200.", Access: dba, Before: limit,
	}), {
		Pattern: "GET /v1/cluster/objects", ID: "exportClusterObjects", Summary: "Export the roles, databases, extensions and privileges",
		Description: onPrimary, Access: dba, Before: limit, Handler: route.NoBody(d.exportObjects),
	}, {
		Pattern: "POST /v1/cluster/objects", ID: "applyClusterObjects", Summary: "Change roles, databases, extensions and privileges",
		Description: onPrimary + " Invalid values and failed statements appear as errors of the plan, with status 200.",
		Access:      dba, Before: []route.Middleware{problem.Limit(maxObjectsBody)},
		Handler: route.Raw[wire.ObjectsRequest, wire.ObjectsResult](d.serveObjects),
		Params:  []route.Param{route.Header[string](operatorHeader, "The operator's name, for the audit log.").Constrain("maxLength=64")},
	}, {
		Pattern: "GET /v1/cluster/socket", ID: "getNodeSocket", Summary: "Get the directory of the Unix socket of this node's PostgreSQL",
		Access: dba, Before: limit, Handler: route.NoBody(d.locateSocket),
	}, {
		Pattern: "POST /v1/node/config-check", ID: "checkNodeConfig", Summary: "Validate settings and pg_hba.conf rules on this node (between nodes)",
		Access: route.Nodes(), Before: limit, Handler: route.JSON(d.checkLocally),
	}, {
		Pattern: "POST /v1/node/audit", ID: "recordAuditEntry", Summary: "Record the primary's change in the leader's audit log (between nodes)",
		Access: route.Nodes(), Before: limit, After: timeout, Handler: route.JSON(d.recordAudit),
	}}
}

func (d *declarative) refuseAsWitness() error {
	return &failover.RefusedError{Reason: string(d.s.Self) + " is a witness and has no PostgreSQL: send the request to the primary's node"}
}

func (d *declarative) listRules(*route.Request) (wire.ClusterHBA, error) {
	if st, _ := d.s.State(); st.HBA != nil {
		return wire.ClusterHBA(*st.HBA), nil
	}
	if d.Postgres == nil {
		return wire.ClusterHBA{}, d.refuseAsWitness()
	}
	return wire.ClusterHBA{Rules: d.Postgres.ApplicationRules()}, nil
}

func (d *declarative) locateSocket(*route.Request) (wire.NodeSocket, error) {
	if d.Postgres == nil {
		return wire.NodeSocket{}, d.refuseAsWitness()
	}
	return wire.NodeSocket{Node: d.s.Self, Directory: d.Postgres.SocketDir()}, nil
}

// CodeIgnoredHBA means that a node's xpd was downgraded and ignores the managed pg_hba.conf rules.
const CodeIgnoredHBA finding.Code = "XPD-D060"

// WarnAboutIgnoredHBA returns a finding if a member ignores the managed pg_hba.conf rules.
func WarnAboutIgnoredHBA(st failover.State, v failover.View) []failover.Finding {
	var old []string
	for _, m := range st.Members {
		if o, reported := v.Reports[m.ID]; st.HBA != nil && reported && !o.Report.ManagesHBA {
			old = append(old, string(m.ID))
		}
	}
	return finding.WarnAbout(old, CodeIgnoredHBA, "these nodes run an older xpd that ignores the rules of pgctl hba, and may admit more clients",
		"upgrade xpd on these nodes")
}
