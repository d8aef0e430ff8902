package httpapi

import (
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Texts that the OpenAPI descriptions of several routes share.
const (
	dryRunNote = "This dry run changes nothing. If the change would be refused, the response has status 200 and gives the reason."
	hasStarted = "The operation has started."
)

func (s *server) listCoreRoutes() []route.Route {
	return limitRoutes(slices.Concat(
		s.listHealthRoutes(), s.listStatusRoutes(), s.listOperationRoutes(), s.listSettingsRoutes(), s.listMemberRoutes(),
		registry{s}.listRoutes(), s.listNodeRoutes(), s.listReleaseRoutes(), s.listSiteRoutes(),
	))
}

func (s *server) listHealthRoutes() []route.Route {
	text := route.Content{"text/plain": ""}
	responses := map[int]route.Response{
		http.StatusOK:                 {Description: "The check passed.", Content: text},
		http.StatusServiceUnavailable: {Description: "The check failed. The body gives the reason.", Content: text},
	}
	return []route.Route{{
		Pattern: "GET /live", ID: "live", Summary: "Check that the process responds",
		Access: route.Public(), Handler: serveCheck(s.live), Responses: responses,
	}, {
		Pattern: "GET /ready", ID: "ready", Summary: "Check that this node's xpd is ready for requests",
		Access: route.Public(), Handler: serveCheck(s.ready), Responses: responses,
	}, {
		Pattern: "GET /primary", ID: "isPrimary", Summary: "Check that this node's PostgreSQL is the primary and accepts writes",
		Access: route.Public(), Handler: serveCheck(s.isPrimary), Responses: responses,
	}, {
		Pattern: "GET /replica", ID: "isReplica", Summary: "Check that this node's PostgreSQL streams from the primary",
		Access: route.Public(), Handler: serveCheck(s.isReplica), Responses: responses, Errors: describeErrors(),
		Params: []route.Param{route.Query[string]("lag", "The maximum lag, as a duration such as 10s or a size such as 16MB.")},
	}, {
		Pattern: "GET /sync", ID: "isSync", Summary: "Check that this node's PostgreSQL is a synchronous standby",
		Access: route.Public(), Handler: serveCheck(s.isSync), Responses: responses,
	}}
}

func (s *server) listStatusRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	limit := []route.Param{route.Query[int]("limit", "The number of latest entries to return.").Constrain("minimum=1,maximum=200,default=50")}
	return []route.Route{{
		Pattern: "GET /v1/cluster", ID: "getCluster", Summary: "Get the status of the cluster as this node sees it",
		Access: route.Roles(access.RoleDBA, access.RoleNode), Handler: serveRedacted(s.cluster),
	}, {
		Pattern: "GET /v1/cluster/plan", ID: "planClusterChange", Summary: "Preview a failover or a switchover", Description: dryRunNote,
		Access: dba, Handler: serveRedacted(s.plan),
		Params: []route.Param{
			route.Query[string]("kind", "The operation to preview.").Require().Constrain("enum=failover,enum=switchover"),
			route.Query[string]("to", "The node to promote."),
			forceParam(),
		},
	}, {
		Pattern: "GET /v1/cluster/switchover-impact", ID: "getSwitchoverImpact", Summary: "List the unlogged tables and long transactions that a switchover would lose",
		Description: "Only the primary's node accepts this request.", Access: dba, Handler: serveRedacted(s.switchoverImpact),
	}, {
		Pattern: "GET /v1/cluster/history", ID: "getClusterHistory", Summary: "List the events of the cluster, oldest first",
		Access: dba, Handler: serveRedacted(s.history), Params: limit,
	}, {
		Pattern: "GET /v1/cluster/audit", ID: "listClusterAudit", Summary: "List the audit log of the cluster, oldest first",
		Description: "The log has the committed changes, and the requests that the responding node has refused since it started.",
		Access:      dba, Handler: serveRedacted(s.audit), Params: limit,
	}, {
		Pattern: "GET /v1/node-view", ID: "getNodeView", Summary: "Get this node's findings and its connectivity to the other nodes",
		Access: dba, Handler: serveRedacted(s.nodeView),
	}}
}

func (s *server) listOperationRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return []route.Route{changeRoute(s, s.switchover, route.Route{
		Pattern: "POST /v1/cluster/switchover", ID: "switchOver", Summary: "Switch the primary role to a standby",
		Description: "The request is refused (409) unless the switchover can run immediately and without data loss. " +
			"After status 504, check the cluster's status before you retry.",
		Access: dba, OptionalBody: true, Status: http.StatusAccepted, Returns: hasStarted,
	}), changeRoute(s, s.failover, route.Route{
		Pattern: "POST /v1/cluster/failover", ID: "forceFailover", Summary: "Promote a node, even if acknowledged writes are lost",
		Description: "The request is refused (409) while a failover without data loss is possible. The history records the possible loss.",
		Access:      dba, Status: http.StatusAccepted, Returns: hasStarted,
	}), changeRoute(s, s.restart, route.Route{
		Pattern: "POST /v1/cluster/restart", ID: "restartCluster", Summary: "Restart PostgreSQL, one node at a time",
		Access: dba, OptionalBody: true, Status: http.StatusAccepted, Returns: hasStarted,
	}), changeRoute(s, s.pause, route.Route{
		Pattern: "POST /v1/cluster/pause", ID: "pauseCluster", Summary: "Pause automatic failover for a limited time",
		Access: dba,
	}), changeRoute(s, s.resume, route.Route{
		Pattern: "POST /v1/cluster/resume", ID: "resumeCluster", Summary: "Resume automatic failover",
		Access: dba, OptionalBody: true,
	})}
}

func (s *server) listSettingsRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return []route.Route{{
		Pattern: "GET /v1/node-settings", ID: "getNodeSettings", Summary: "Get the settings that this node's PostgreSQL runs with",
		Access: dba, Handler: serveRedacted(s.nodeSettings),
	}, {
		Pattern: "GET /v1/cluster/settings", ID: "getClusterSettings", Summary: "Get the cluster-wide settings",
		Access: dba, Handler: serveRedacted(s.settings),
	}, changeRoute(s, s.changeSettings, route.Route{
		Pattern: "PATCH /v1/cluster/settings", ID: "changeClusterSettings", Summary: "Change cluster-wide settings",
		Description: "Omitted settings keep their values. The response does not wait for the nodes. " +
			"The change is in effect when no reachable node has a lower version and k_in_force equals k_wanted.",
		Access: dba,
	}), {
		Pattern: "GET /v1/cluster/trial", ID: "getSettingsTrial", Summary: "Get the running trial of settings, and preview a new trial",
		Description: dryRunNote, Access: dba, Handler: serveRedacted(s.planTrial),
	}, changeRoute(s, s.startTrial, route.Route{
		Pattern: "POST /v1/cluster/trial", ID: "trySettings", Summary: "Start a trial of PostgreSQL settings",
		Description: "The settings apply to one standby first, and then to all nodes. " +
			"They are reverted automatically if they cause harm or are not confirmed in time.",
		Access: dba, Status: http.StatusAccepted,
	}), changeRoute(s, s.undoTrial, route.Route{
		Pattern: "DELETE /v1/cluster/trial", ID: "undoSettings", Summary: "Revert the running trial or the last confirmed trial",
		Access: dba, OptionalBody: true, Status: http.StatusAccepted,
	}), changeRoute(s, s.confirmTrial, route.Route{
		Pattern: "POST /v1/cluster/trial/confirm", ID: "confirmSettings", Summary: "Keep the settings of the running trial",
		Description: "The request is refused (409) until all nodes have the settings.",
		Access:      dba, OptionalBody: true,
	})}
}

func (s *server) listMemberRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return []route.Route{changeRoute(s, s.addMember, route.Route{
		Pattern: "POST /v1/cluster/members", ID: "addMember", Summary: "Add a node to the cluster",
		Description: "The node must already be running (xpd run --join) and must not belong to a cluster. " +
			"A node with the data of another PostgreSQL system is refused (409). The node becomes a standby, and votes in Raft once it is stable.",
		Access: dba, Status: http.StatusAccepted, Returns: "The node is a member. The remaining steps run automatically.",
	}), changeRoute(s, s.changeMember, route.Route{
		Pattern: "PATCH /v1/cluster/members/{id}", ID: "changeMember", Summary: "Change the tags of a node",
		Access: dba,
	}), changeRoute(s, s.removeMember, route.Route{
		Pattern: "DELETE /v1/cluster/members/{id}", ID: "removeMember", Summary: "Remove a node from the cluster",
		Description: "The request is refused (409) for the primary, or if too few nodes would remain. Repeating the request has no effect.",
		Access:      dba, OptionalBody: true, Status: http.StatusAccepted,
		Returns: "The removal has started. It is complete when the status no longer lists the node.",
	}), changeRoute(s, s.beginMaintenance, route.Route{
		Pattern: "POST /v1/cluster/members/{id}/maintenance", ID: "beginMaintenance", Summary: "Put a node into maintenance",
		Description: "A repeated request sets a new end time. The request is refused (409) for the primary, or if too few other nodes are available. " +
			"Wait until the status shows the node as released.",
		Access: dba,
	}), changeRoute(s, s.endMaintenance, route.Route{
		Pattern: "DELETE /v1/cluster/members/{id}/maintenance", ID: "endMaintenance", Summary: "End the maintenance of a node",
		Access: dba, OptionalBody: true,
	}), changeRoute(s, s.fence, route.Route{
		Pattern: "POST /v1/cluster/members/{id}/fence", ID: "fenceNode", Summary: "Stop PostgreSQL on a node and keep it stopped",
		Description: "Fencing the primary stops all writes and does not trigger a failover.",
		Access:      dba, OptionalBody: true,
	}), changeRoute(s, s.unfence, route.Route{
		Pattern: "DELETE /v1/cluster/members/{id}/fence", ID: "unfenceNode", Summary: "Return a fenced node to service",
		Access: dba, OptionalBody: true,
	}), {
		Pattern: "GET /v1/cluster/members/{id}/reclone", ID: "planReclone", Summary: "Preview a reclone", Description: dryRunNote,
		Access: dba, Handler: serveRedacted(s.planReclone),
		Params: []route.Param{route.Query[bool]("discard", "If true, the old data would be deleted before the copy is made.")},
	}, changeRoute(s, s.reclone, route.Route{
		Pattern: "POST /v1/cluster/members/{id}/reclone", ID: "recloneNode", Summary: "Replace a standby's data with a copy of the primary's data",
		Description: "The request is refused (409) for the primary, if too few other nodes are streaming, or if the copy does not fit on the disk.",
		Access:      dba, OptionalBody: true,
	}), changeRoute(s, s.cancelReclone, route.Route{
		Pattern: "DELETE /v1/cluster/members/{id}/reclone", ID: "cancelReclone", Summary: "Cancel a reclone and keep the standby's data, if it still exists",
		Access: dba, OptionalBody: true,
	})}
}

func (x registry) listRoutes() []route.Route {
	admin, applied := route.Roles(access.RoleAdmin), []route.Middleware{x.awaitApplied}
	return []route.Route{{
		Pattern: "GET /v1/access", ID: "listHolders", Summary: "List the tokens and console users, without token hashes",
		Access: admin, Handler: route.NoBody(x.list),
	}, changeRoute(x.s, x.addToken, route.Route{
		Pattern: "POST /v1/access/tokens", ID: "addToken", Summary: "Create a token with some or all of the caller's roles",
		Description: "Only this response contains the token. The request works while PostgreSQL is down.",
		Access:      admin, After: applied, Status: http.StatusCreated,
	}), changeRoute(x.s, x.revokeToken, route.Route{
		Pattern: "DELETE /v1/access/tokens/{id}", ID: "revokeToken", Summary: "Revoke a token, including a token from the token file",
		Description: "The request is refused for the last token with the role admin or dba.",
		Access:      admin, After: applied, OptionalBody: true, Params: []route.Param{route.Path("id", "The name of the token.")},
	}), changeRoute(x.s, x.setUserRoles, route.Route{
		Pattern: "PUT /v1/access/people/{id}", ID: "setPerson", Summary: "Set the roles of a console user who uses single sign-on",
		Access: admin, After: applied, Params: []route.Param{route.Path("id", "The name of the user.")},
	}), changeRoute(x.s, x.resetUserRoles, route.Route{
		Pattern: "DELETE /v1/access/people/{id}", ID: "removePerson", Summary: "Reset a user to the default roles",
		Access: admin, After: applied, OptionalBody: true, Params: []route.Param{route.Path("id", "The name of the user.")},
	})}
}

// listNodeRoutes returns the routes that only the other nodes call.
func (s *server) listNodeRoutes() []route.Route {
	return []route.Route{{
		Pattern: "GET /v1/node/identity", ID: "getNodeIdentity", Summary: "Get this node's identity (between nodes)",
		Access: route.NodeIdentity(), Handler: route.NoBody(s.identity),
	}, {
		Pattern: "GET /v1/node/report", ID: "getNodeReport", Summary: "Get this node's report (between nodes)",
		Access: route.Nodes(), Handler: route.NoBody(s.report),
		Params: []route.Param{
			route.Query[uint64]("after", "Wait for a report whose seq is above this value.").Constrain("minimum=0"),
			route.Query[int]("wait_ms", "The maximum time to wait, in milliseconds.").Constrain("minimum=0,maximum=1000"),
		},
	}, {
		Pattern: "POST /v1/node/orders", ID: "orderNode", Summary: "Send the Raft leader's command to this node (between nodes)",
		Access: route.Nodes(), Handler: route.JSON(s.submitOrder), Returns: "The node has accepted the command and stored it durably.",
	}, {
		Pattern: "POST /v1/node/lease", ID: "askForLease", Summary: "Request a node lease (between nodes)",
		Access: route.Nodes(), Handler: route.JSON(s.grantLease),
	}, {
		Pattern: "POST /v1/node/confirm", ID: "confirmEpoch", Summary: "Confirm that this node has not accepted a later epoch (between nodes)",
		Access: route.Nodes(), Handler: route.JSON(s.confirmEpoch), Returns: "The node has not accepted a later epoch.",
	}, {
		Pattern: "POST /v1/node/address", ID: "tellAddresses", Summary: "Report the caller's new addresses to the leader (between nodes)",
		Access: route.Nodes(), Handler: route.JSON(s.updateAddresses), Returns: "The addresses are committed.",
	}}
}

func (s *server) listBackupRoutes() []route.Route {
	b, dba := backups{s}, route.Roles(access.RoleDBA)
	limit, timeout := []route.Middleware{problem.Limit(maxBody)}, []route.Middleware{withTimeout}
	return []route.Route{{
		Pattern: "GET /v1/cluster/backups", ID: "getBackups", Summary: "Get the backup plan, the running job and earlier jobs",
		Access: dba, Before: limit, After: timeout, Handler: serveRedacted(b.status),
	}, changeRoute(s, b.proposePlan, route.Route{
		Pattern: "PUT /v1/cluster/backups", ID: "proposeBackups", Summary: "Propose a backup plan, which takes effect after the nodes have tested it",
		Access: dba, Before: limit, After: timeout,
	}), changeRoute(s, b.disable, route.Route{
		Pattern: "DELETE /v1/cluster/backups", ID: "endBackups", Summary: "Disable backups",
		Access: dba, Before: limit, After: timeout, OptionalBody: true,
	}), changeRoute(s, b.startJob, route.Route{
		Pattern: "POST /v1/cluster/backups/job", ID: "beginBackupJob", Summary: "Start a backup, a restore test, or a restore that replaces the cluster's data",
		Access: dba, Before: limit, After: timeout,
	}), changeRoute(s, b.cancelJob, route.Route{
		Pattern: "DELETE /v1/cluster/backups/job", ID: "cancelBackupJob", Summary: "Cancel the running backup job",
		Access: dba, Before: limit, After: timeout, OptionalBody: true,
	}), changeRoute(s, b.recordBundleExport, route.Route{
		Pattern: "POST /v1/cluster/backups/kit", ID: "noteBackupKit", Summary: "Record that a recovery bundle was exported",
		Access: dba, Before: limit, After: timeout,
	}), {
		Pattern: "GET /v1/cluster/backups/list", ID: "listBackups", Summary: "List the backups and restorable periods of each repository",
		Access: dba, Before: limit, Handler: route.NoBody(b.list),
	}, {
		Pattern: "POST /v1/cluster/backups/preview", ID: "previewRestore", Summary: "Preview which backup a restore would use and which data it would discard",
		Access: dba, Before: limit, Handler: route.JSON(b.preview),
	}, streamRoute(b.servePeer, route.Route{
		Pattern: "POST /v1/node/backup", ID: "answerBackup", Summary: "Connect a standby's pgBackRest to pgBackRest on the primary (between nodes)",
		Access: route.Nodes(), Params: []route.Param{
			route.Query[string]("process", "The number of the calling pgBackRest process.").Require(),
			route.Query[string]("run", "The ID of the pgBackRest run.").Require(),
		},
	})}
}

func (s *server) listPreflightRoutes() []route.Route {
	checks := &preflights{s: s}
	return []route.Route{{
		Pattern: "POST /v1/node-survey", ID: "surveyNode", Summary: "Run the preflight check for a major upgrade on this node",
		Description: "Repeat the request until the response contains the result in the field survey.",
		Access:      route.Roles(access.RoleDBA), Before: []route.Middleware{problem.Limit(maxBody)},
		Handler: route.Raw[pgcluster.SurveyRequest, pgcluster.SurveyAnswer](checks.serve),
	}}
}

func (s *server) listUpgradeRoutes() []route.Route {
	u, dba := upgrades{s}, route.Roles(access.RoleDBA)
	limit, timeout := []route.Middleware{problem.Limit(maxBody)}, []route.Middleware{withTimeout}
	return []route.Route{{
		Pattern: "GET /v1/cluster/upgrade", ID: "getUpgrade", Summary: "Get the status of the latest major upgrade of PostgreSQL",
		Access: dba, Before: limit, After: timeout, Handler: serveRedacted(u.status),
	}, changeRoute(s, u.begin, route.Route{
		Pattern: "POST /v1/cluster/upgrade", ID: "beginUpgrade", Summary: "Start an upgrade to a newer major version of PostgreSQL",
		Access: dba, Before: limit, After: timeout, Status: http.StatusAccepted,
	}), changeRoute(s, u.cancel, route.Route{
		Pattern: "DELETE /v1/cluster/upgrade", ID: "cancelUpgrade", Summary: "Cancel the running upgrade or rollback",
		Access: dba, Before: limit, After: timeout, Status: http.StatusAccepted, OptionalBody: true,
	}), changeRoute(s, u.finish, route.Route{
		Pattern: "POST /v1/cluster/upgrade/finish", ID: "finishUpgrade", Summary: "Finish the upgrade by deleting the old version's data",
		Access: dba, Before: limit, After: timeout, Status: http.StatusAccepted, OptionalBody: true,
	}), changeRoute(s, u.undo, route.Route{
		Pattern: "POST /v1/cluster/upgrade/undo", ID: "undoUpgrade", Summary: "Roll back to the old version, keeping all writes since the upgrade",
		Access: dba, Before: limit, After: timeout, Status: http.StatusAccepted, OptionalBody: true,
	}), streamRoute(u.servePeer, route.Route{
		Pattern: "POST /v1/node/upgrade", ID: "answerUpgrade", Summary: "Stream the new catalogs, or connect to the old version (between nodes)",
		Access: route.Nodes(), Params: []route.Param{
			route.Query[string]("what", "The ID of the upgrade whose catalogs to stream, or way-back for a connection to the old version.").Require(),
		},
	})}
}

// streamRoute completes row, an entry of the route table, as a route that streams bytes in both directions, without a timeout or a size limit.
func streamRoute(serve handler, row route.Route) route.Route {
	binary := route.Content{"application/octet-stream": route.Binary("")}
	row.Handler = route.Raw[route.Binary, route.Binary](serve)
	row.Body = &route.Body{Content: binary, Optional: true}
	row.Responses = map[int]route.Response{http.StatusOK: {Content: binary}}
	return row
}
