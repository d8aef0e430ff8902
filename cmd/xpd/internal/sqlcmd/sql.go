// Package sqlcmd implements xpd sql, which prints the objects of SQL tracking for databases outside a cluster.
package sqlcmd

import (
	"io"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/tracking"
)

// SQL is the command xpd sql.
type SQL struct{}

// Run prints the statement.
func (*SQL) Run(s command.Streams) error {
	_, err := io.WriteString(s.Out, tracking.StandaloneSQL())
	return err
}
