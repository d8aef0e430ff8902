// Package connbudget divides PostgreSQL's max_connections among superusers, xpd and applications. Adoption, pgctl apply,
// pgctl settings and pgctl doctor all check this budget.
package connbudget

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// perNode is the number of connections that one xpd needs on the primary: 16 for its pool, and 8 for listeners and
// background tasks.
const perNode = 24

// MaxRoleLimit bounds the role settings xpd.pool_size and xpd.max_clients. Only superusers can change these settings, because
// PostgreSQL does not know them.
const MaxRoleLimit = 20000

// The settings that determine the budget. Reserved exists since PostgreSQL 16.
const (
	Max               = "max_connections"
	SuperuserReserved = "superuser_reserved_connections"
	Reserved          = "reserved_connections"
)

// SelectSettings returns those of the settings that determine the budget.
func SelectSettings[V any](settings map[string]V) map[string]V {
	selected := map[string]V{}
	for _, name := range []string{Max, SuperuserReserved, Reserved} {
		if value, found := settings[name]; found {
			selected[name] = value
		}
	}
	return selected
}

// Budget describes the connections of one server.
type Budget struct {
	Max      int // max_connections
	Reserved int // the connections that PostgreSQL keeps for privileged roles
	Nodes    int // the number of xpd processes that connect
}

// Overhead returns the number of connections that applications must leave free.
func (b Budget) Overhead() int { return b.Reserved + perNode*b.Nodes }

// ForApplications returns the number of connections that applications can use without blocking xpd.
func (b Budget) ForApplications() int { return max(0, b.Max-b.Overhead()) }

// String explains the budget.
func (b Budget) String() string {
	return fmt.Sprintf("max_connections = %d leaves %s for applications, because %d are reserved and xpd needs %d for %s",
		b.Max, words.CountNoun(b.ForApplications(), "connection"), b.Reserved, perNode*b.Nodes, words.CountNoun(b.Nodes, "node"))
}
