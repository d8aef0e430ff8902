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
	Identity string // differs for a sink that has got another definition, or was paused or resumed
}

const outletsSQL = `
SELECT false, e.key || ' ' || k.id, k.id FROM public.result_link k JOIN public.experiment e ON e.id = k.experiment_id WHERE k.expires_at > now()
UNION ALL SELECT true, name, md5(concat(definition, state -> 'paused')) FROM public.sink ORDER BY 1, 2`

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

// revivedOutletsWarning names the share links and sinks in which the restored copy differs from the primary, or returns "".
func (r *Runner) revivedOutletsWarning(ctx context.Context, restored server, primary pgcluster.NodeID) string {
	ctx, cancel := context.WithTimeout(ctx, outletsTimeout)
	defer cancel()
	var then, now []outlet
	conn, err := restored.connect(ctx, pgconf.Database)
	if err == nil {
		defer conn.Close(ctx)
		then, err = listOutlets(ctx, conn)
	}
	if err == nil {
		err = r.withNode(ctx, primary, func(conn *pgx.Conn) (err error) {
			now, err = listOutlets(ctx, conn)
			return err
		})
	}
	if err != nil {
		return "the restore may have brought back revoked share links and deleted sinks, so check xpd link list and xpd sink list: " + errorText(err)
	}
	return describeOutletChanges(now, then)
}

// describeOutletChanges returns the warning for a restore that replaces the outlets now with the outlets then.
func describeOutletChanges(now, then []outlet) string {
	var links, revived, reverted, lost []string
	hasSink := func(outlets []outlet, name string) bool {
		return slices.ContainsFunc(outlets, func(o outlet) bool { return o.IsSink && o.Name == name })
	}
	for _, o := range then {
		switch {
		case slices.Contains(now, o):
		case !o.IsSink:
			links = append(links, o.Name)
		case hasSink(now, o.Name):
			reverted = append(reverted, o.Name)
		default:
			revived = append(revived, o.Name)
		}
	}
	for _, o := range now {
		if o.IsSink && !hasSink(then, o.Name) {
			lost = append(lost, o.Name)
		}
	}
	return joinWarnings(
		nameOutlets("these revoked share links work again, until you repeat xpd link delete", links),
		nameOutlets("these deleted sinks export again, until you repeat xpd sink delete", revived),
		nameOutlets("these sinks have their earlier definition or pause again, so check xpd sink list", reverted),
		nameOutlets("these sinks are gone, until you repeat xpd sink create", lost))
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
