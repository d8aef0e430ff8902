package lostwrites

import (
	"cmp"
	"context"
	_ "embed" // for the OpenAPI document
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

//go:embed openapi.gen.json
var openAPI []byte

const (
	requestTimeout = 25 * time.Second
	pageRows       = 1000
)

type server struct{ db pgtx.Reader }

// Table returns the routes that describe the recoveries.
func Table(db pgtx.Reader, guard *access.Guard, logger *slog.Logger) route.Table {
	s := server{db}
	return route.Table{
		OpenAPI: openAPI, Guard: guard, Logger: logger, Timeout: requestTimeout,
		Routes: []route.Route{{
			Pattern: "GET /v1/lost-writes", ID: "listRecoveries", Summary: "List the recoveries of lost writes, with their counts",
			Access: route.Roles(access.RoleDBA, access.RoleExperimenter), Handler: route.NoBody(s.listRecoveries),
		}, {
			Pattern: "GET /v1/lost-writes/{id}", ID: "listLostWrites", Summary: "List the rows that a recovery has left out",
			Access: route.Roles(access.RoleDBA), Handler: route.NoBody(s.listRows),
			Params: []route.Param{route.Path("id", "The ID of the recovery."), route.Query[int64]("from", "The field next of the previous page.")},
		}},
	}
}

func (s server) listRecoveries(r *route.Request) (wire.RecoveryList, error) {
	list, err := ListRecoveries(r.Context(), s.db)
	return wire.RecoveryList{Recoveries: list}, err
}

const listRecoveriesSQL = `
SELECT id, node, fork, saved_at, total, uploaded, processed, finished_at, coalesce((
	SELECT json_agg(c ORDER BY array_position('{change,merge,assignment,conflict,exposure,event}', kind), outcome <> 'recovered', outcome)
	FROM recovery_count c WHERE c.recovery = id), '[]')
FROM recovery ORDER BY saved_at, id`

// ListRecoveries returns all recoveries, the oldest first.
func ListRecoveries(ctx context.Context, db pgtx.Reader) (list []wire.Recovery, err error) {
	err = db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, _ := c.Query(ctx, listRecoveriesSQL) // CollectRows returns the error.
		list, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (r wire.Recovery, err error) {
			err = row.Scan(&r.ID, &r.Node, &r.Fork, &r.SavedAt, &r.Rows, &r.Uploaded, &r.Processed, (*zeronull.Timestamptz)(&r.FinishedAt), &r.Counts)
			r.SavedAt, r.FinishedAt = r.SavedAt.UTC(), r.FinishedAt.UTC()
			return r, err
		})
		return err
	})
	return list, err
}

const listRowsSQL = `
SELECT coalesce(json_agg(w ORDER BY no) FILTER (WHERE no IS NOT NULL), '[]'), CASE WHEN count(no) = $3 THEN max(no) + 1 ELSE 0 END
FROM recovery r
LEFT JOIN LATERAL (SELECT no, kind, outcome, data FROM lost_write WHERE recovery = r.id AND no >= $2 AND no < r.processed ORDER BY no LIMIT $3) w ON true
WHERE r.id = $1 GROUP BY r.id`

func (s server) listRows(r *route.Request) (page wire.LostWritePage, err error) {
	from, err := strconv.ParseInt(cmp.Or(r.URL.Query().Get("from"), "0"), 10, 64)
	if err != nil {
		return page, &problem.Problem{Kind: problem.Invalid(), Field: "from", Detail: "must be the field next of the previous page"}
	}
	err = s.db.Read(r.Context(), func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, listRowsSQL, r.Param("id"), from, pageRows).Scan(&page.Rows, &page.Next)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return page, &problem.Problem{Kind: problem.NotFound(), Detail: "no recovery has this ID: run pgctl lost-writes to list the recoveries"}
	}
	return page, err
}
