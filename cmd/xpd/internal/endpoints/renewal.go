package endpoints

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// A pool remembers more than a direct connection does. PgBouncer stores the parameters of a pool's first login, such as
// the time zone, and imposes them on all later clients, whom it admits without contacting PostgreSQL. Pooled server
// sessions also keep their settings, their CONNECT privilege and their prepared statements. This file decides when a pool
// must reconnect in order to forget all that.

// sessionVersions holds everything whose change makes a pool outdated. Its parts are immutable.
type sessionVersions struct {
	catalog    *catalog
	schemas    map[string]string
	reconnects map[string]int
}

// sessionVersion is the part of sessionVersions that concerns one pool.
type sessionVersion struct {
	defaults, database, role, schema string
	canConnect                       bool
	reconnects                       int
}

func (v sessionVersions) selectPool(p pool) sessionVersion {
	role := v.catalog.roles[p.role]
	return sessionVersion{
		defaults: v.catalog.defaults, database: v.catalog.databases[p.database], role: role.Version, schema: v.schemas[p.database],
		canConnect: slices.Contains(role.Databases, p.database), reconnects: v.reconnects[p.database] + v.reconnects[allDatabases],
	}
}

func (p *port) readVersions() sessionVersions {
	v := sessionVersions{reconnects: p.manager.readOrders().reconnects}
	v.catalog, _ = p.catalog.current() // Manager.Findings reports the error.
	if p.kind == pgcluster.EndpointPooled {
		v.schemas = p.manager.schemas.currentVersions()
	}
	return v
}

// listOutdated returns the databases that must reconnect, because their versions differ from next, or because PostgreSQL
// refuses or is about to refuse their logins. After a reconnect, a new client gets PostgreSQL's own error.
func (p *port) listOutdated(next sessionVersions, refused []pool) (databases []string) {
	wasSaturated := p.saturated
	p.saturated = p.findSaturatedRoles(next.catalog)
	for _, pool := range p.pools {
		before, after := p.versions.selectPool(pool), next.selectPool(pool)
		if _, canLogIn := next.catalog.roles[pool.role]; !canLogIn {
			// The access rules reject new clients. The connected clients could not get new server connections.
			before.role, before.canConnect = after.role, after.canConnect
		}
		if before != after || slices.Contains(refused, pool) || p.saturated[pool.role] && !wasSaturated[pool.role] {
			databases = append(databases, pool.database)
		}
	}
	slices.Sort(databases)
	return slices.Compact(databases)
}

// findSaturatedRoles returns the roles whose sessions on this port alone reach the role's connection limit.
func (p *port) findSaturatedRoles(c *catalog) map[string]bool {
	if p.kind == pgcluster.EndpointPooled { // Waiting for a server connection is the purpose of that port.
		return nil
	}
	sessions, saturated := map[string]int{}, map[string]bool{}
	for _, pool := range p.pools {
		sessions[pool.role] += pool.active
		limit := c.roles[pool.role].ConnectionLimit
		saturated[pool.role] = limit > 0 && sessions[pool.role] >= limit
	}
	return saturated
}

// listRefusedPools returns the pools of a session port whose clients wait because PostgreSQL refuses their logins.
// These pools have no size limit, so a client waits without a login in progress only between two attempts.
func (p *port) listRefusedPools() []pool {
	if p.kind == pgcluster.EndpointPooled || p.pgbouncer.paused || time.Since(p.readStatus().loginFailedAt) > time.Second {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.pools), func(pool pool) bool { return pool.waiting == 0 || pool.loggingIn > 0 })
}
