package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// outlet is a share link or a sink. Both let data leave the cluster, so an operator must learn when a restore brings one back.
type outlet struct {
	IsSink   bool
	Name     string // the arguments of the command that deletes the outlet
	Identity string // differs for a sink that was created again with another definition
}

const outletsSQL = `
SELECT false, e.key || ' ' || k.id, k.id FROM public.result_link k JOIN public.experiment e ON e.id = k.experiment_id WHERE k.expires_at > now()
UNION ALL SELECT true, name, md5(definition::text) FROM public.sink ORDER BY 1, 2`

const (
	outletsTimeout     = 10 * time.Second
	maxNamedOutlets    = 100 // limits the size of the job's result, which Raft stores
	codeUndefinedTable = "42P01"
)

func listOutlets(ctx context.Context, conn *pgx.Conn) ([]outlet, error) {
	rows, _ := conn.Query(ctx, outletsSQL) // CollectRows returns the error.
	outlets, err := pgx.CollectRows(rows, pgx.RowToStructByPos[outlet])
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == codeUndefinedTable { // The schema is older than these features.
		return nil, nil
	}
	return outlets, err
}

// revivedOutletsWarning names the share links and sinks that the restored copy has and the primary lacks, or returns "".
func (r *Runner) revivedOutletsWarning(ctx context.Context, restored server, primary pgcluster.NodeID) string {
	ctx, cancel := context.WithTimeout(ctx, outletsTimeout)
	defer cancel()
	var then, now []outlet
	conn, err := restored.connect(ctx, pgconf.Database)
	if err == nil {
		defer conn.Close(ctx)
		then, err = listOutlets(ctx, conn)
	}
	if err == nil && len(then) > 0 {
		err = r.withNode(ctx, primary, func(conn *pgx.Conn) (err error) {
			now, err = listOutlets(ctx, conn)
			return err
		})
	}
	if err != nil {
		return "the restore may have brought back revoked share links and deleted sinks, so check xpd link list and xpd sink list: " + errorText(err)
	}
	var links, sinks []string
	for _, o := range then {
		switch {
		case slices.Contains(now, o):
		case o.IsSink:
			sinks = append(sinks, o.Name)
		default:
			links = append(links, o.Name)
		}
	}
	return joinWarnings(
		nameOutlets("these revoked share links work again, until you repeat xpd link delete", links),
		nameOutlets("these deleted sinks export again, until you repeat xpd sink delete", sinks))
}

func nameOutlets(problem string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	if more := len(names) - maxNamedOutlets; more > 0 {
		names = append(names[:maxNamedOutlets], fmt.Sprintf("and %d more", more))
	}
	return problem + ": " + strings.Join(names, ", ")
}

// joinWarnings returns the warnings that are not empty as one string.
func joinWarnings(warnings ...string) string {
	return strings.Join(slices.DeleteFunc(warnings, func(text string) bool { return text == "" }), "; ")
}
