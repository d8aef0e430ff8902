package endpoints

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/connbudget"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// minRejection is how long a role counts as full. It limits the reloads for a role that stays close to its limit.
const minRejection = 2 * time.Second

// poolLimits holds the limits in PgBouncer's configuration.
type poolLimits struct {
	totalClients int
	largestPool  int
	roleServers  int    // the server connections of a role that users does not list, or 0 for no limit
	users        string // the content of the section [users]
}

// parseLimits sets the role's limits from its settings, and returns the settings that are invalid.
func (r *loginRole) parseLimits() (invalid []string) {
	for _, setting := range r.Limits {
		name, text, _ := strings.Cut(setting, "=")
		switch n, err := strconv.Atoi(text); {
		case err != nil || n < 1 || n > connbudget.MaxRoleLimit || name == "xpd.pool_size" && !isConfigurable(r.Name):
			invalid = append(invalid, fmt.Sprintf("%.60s of %s", setting, r.Name))
		case name == "xpd.pool_size":
			r.poolSize = n
		default:
			r.maxClients = n
		}
	}
	return invalid
}

// isConfigurable reports whether the section [users] can name the role. PgBouncer 1.18 has no quotes for these names.
func isConfigurable(role string) bool { return plainRoleName.MatchString(role) }

var plainRoleName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

func (c Config) clientLimit(role loginRole) int { return cmp.Or(role.maxClients, c.MaxClients) }

// computeLimits returns the limits of the port. However many clients one role has, MaxClients remain for the other roles.
//
// PgBouncer 1.18 has no pool size per role. All pools therefore get the largest size, and a limit on the role's server
// connections keeps the other pools smaller.
func (p *port) computeLimits(program Program, c *catalog) poolLimits {
	config, pooled := p.manager.options.Config, p.kind == pgcluster.EndpointPooled
	limits := poolLimits{totalClients: 2 * config.MaxClients, largestPool: config.PoolSize}
	for _, role := range c.roles {
		limits.totalClients = max(limits.totalClients, config.MaxClients+role.maxClients)
		limits.largestPool = max(limits.largestPool, role.poolSize)
	}
	if pooled && limits.largestPool > config.PoolSize {
		limits.roleServers = config.PoolSize
	}
	databasesInUse := map[string]int{}
	for _, pool := range p.pools {
		databasesInUse[pool.role] += min(pool.clients, 1)
	}
	var users strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.roles)) { // Every role is listed, because a reload keeps the values of omitted roles.
		if !isConfigurable(name) {
			continue
		}
		role, servers := c.roles[name], 0 // 0 means no limit.
		if pooled {
			servers = cmp.Or(role.poolSize, limits.roleServers*max(databasesInUse[name], 1))
		}
		fmt.Fprintf(&users, "%s = max_user_connections=%d", name, servers)
		if program.limitsClientsPerRole() {
			fmt.Fprintf(&users, " max_user_client_connections=%d", config.clientLimit(role))
		}
		users.WriteString("\n")
	}
	if limits.users = users.String(); !pooled {
		limits.largestPool = limits.totalClients
	}
	return limits
}

// updateFullRoles records the roles that have reached their client limit, and notes the limit for a finding.
func (p *port) updateFullRoles(c *catalog) {
	clients, total, now := map[string]int{}, 0, time.Now()
	for _, pool := range p.pools {
		clients[pool.role] += pool.clients
		total += pool.clients
	}
	roles := slices.SortedFunc(maps.Keys(clients), func(a, b string) int { return cmp.Or(clients[b]-clients[a], cmp.Compare(a, b)) })
	full := map[string]time.Time{}
	var reached []string
	for _, name := range roles {
		limit := p.manager.options.clientLimit(c.roles[name])
		since, wasFull := p.fullRoles[name]
		if !wasFull {
			since = now
		}
		if clients[name] >= limit {
			reached = append(reached, fmt.Sprintf("%s (%d of %d)", name, clients[name], limit))
		}
		if clients[name] >= limit || wasFull && now.Sub(since) < minRejection {
			full[name] = since
		}
	}
	p.fullRoles = full
	var crowding string
	switch {
	case total >= p.pgbouncer.loaded.limits.totalClients:
		crowding = fmt.Sprintf("is full and rejects all roles: the role %s has %d of its %d clients", roles[0], clients[roles[0]], total)
	case len(reached) > 0:
		crowding = "rejects new clients of roles that have reached their client limit: " + words.ShortList(reached)
	default:
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.crowding, p.status.crowdedAt = crowding, now
}

// rejectFullRoles returns the access rules that enforce the client limits if PgBouncer cannot. A role can exceed its limit
// by the clients that connect before the next step of the port.
func (p *port) rejectFullRoles(program Program) string {
	var rules strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.fullRoles)) {
		if isQuotable(name) && (!program.limitsClientsPerRole() || !isConfigurable(name)) {
			fmt.Fprintf(&rules, "host all %[1]s 0.0.0.0/0 reject\nhost all %[1]s ::/0 reject\n", quoteName(name))
		}
	}
	return rules.String()
}
