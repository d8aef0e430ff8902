// Package pgexplain reads statements, indexes and query plans from PostgreSQL, and evaluates them with package queries.
// It changes nothing, and only plans statements without executing them.
//
// Planning can call functions that a statement uses. Each statement is therefore planned in a session of the role that
// ran it, and so with that role's privileges.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package pgexplain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/tuning/queries"
)

// maxStatements is the number of statements to examine, by total time.
const maxStatements = 300

// Connect opens a read-only session in a database as a role. The caller closes the session.
type Connect func(ctx context.Context, database, role string) (*pgx.Conn, error)

// Reader examines the statements of one PostgreSQL server.
type Reader struct {
	Connect     Connect
	Admin       string // the superuser that reads the catalogs; its statements are excluded
	AnyDatabase string // the database to connect to first
	Only        string // the only database to examine; empty for all
}

// Read returns suggestions that would make statements faster. The report's notes list what could not be examined.
func (r Reader) Read(ctx context.Context) (queries.Report, error) {
	report := queries.Report{Findings: []queries.Finding{}, Notes: []string{}}
	databases, err := r.listDatabases(ctx)
	if err != nil {
		return report, err
	}
	statements, err := r.readTopStatements(ctx, databases)
	if missing, ok := errors.AsType[*statsUnavailableError](err); ok {
		report.Notes = append(report.Notes, missing.Error())
	} else if err != nil {
		return report, err
	}
	report.Statements = len(statements)
	for _, database := range databases {
		inDatabase := slices.DeleteFunc(slices.Clone(statements), func(s queries.Statement) bool { return s.Database != database })
		if err := r.readDatabase(ctx, database, inDatabase, &report); err != nil {
			if ctx.Err() != nil {
				report.Notes = append(report.Notes, "the request timed out before all databases were examined: try again with a longer --timeout")
				break
			}
			report.Notes = append(report.Notes, fmt.Sprintf("database %s was skipped: %v", database, err))
		}
	}
	return report, nil
}

// withConn runs do in a new session.
func (r Reader) withConn(ctx context.Context, database, role string, do func(*pgx.Conn) error) error {
	conn, err := r.Connect(ctx, database, role)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(ctx) // If Close fails, the server ends the session eventually.
	}()
	return do(conn)
}

func (r Reader) listDatabases(ctx context.Context) (names []string, err error) {
	err = r.withConn(ctx, r.AnyDatabase, r.Admin, func(c *pgx.Conn) error {
		rows, err := c.Query(ctx, "SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND $2::text IN ('', datname::text) ORDER BY datname <> $1::text, datname", r.AnyDatabase, r.Only)
		if err != nil {
			return err
		}
		names, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the databases: %w", err)
	}
	return names, nil
}

// readDatabase adds to report the redundant indexes of one database, the findings from planning its statements, and notes on
// the statements that could not be planned.
func (r Reader) readDatabase(ctx context.Context, database string, statements []queries.Statement, report *queries.Report) error {
	var c queries.Catalog
	err := r.withConn(ctx, database, r.Admin, func(conn *pgx.Conn) (err error) {
		c, err = readCatalog(ctx, conn)
		return err
	})
	if err != nil {
		return err
	}
	report.Findings = append(report.Findings, c.Redundant(database)...)
	byRole := map[string][]queries.Statement{}
	for _, s := range statements {
		byRole[s.Role] = append(byRole[s.Role], s)
	}
	for role, roleStatements := range byRole {
		unplanned := 0
		err := r.withConn(ctx, database, role, func(conn *pgx.Conn) error {
			for _, s := range roleStatements {
				found, err := analyzeStatement(ctx, conn, c, s)
				if _, refused := errors.AsType[*pgconn.PgError](err); refused {
					unplanned++
				} else if err != nil {
					return err
				}
				report.Findings = append(report.Findings, found...)
			}
			return nil
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			report.Notes = append(report.Notes, fmt.Sprintf("the statements of role %s in database %s were skipped: %v", role, database, err))
		}
		if unplanned > 0 {
			report.Notes = append(report.Notes,
				fmt.Sprintf("%d of %d statements of role %s in database %s cannot be planned without their constants", unplanned, len(roleStatements), role, database))
		}
	}
	return nil
}

// analyzeStatement finds suggestions for one statement. It verifies each rewrite by planning the rewritten statement.
func analyzeStatement(ctx context.Context, conn *pgx.Conn, c queries.Catalog, s queries.Statement) ([]queries.Finding, error) {
	p, err := explainGeneric(ctx, conn, s.Preparable(), nil)
	if err != nil {
		return nil, err
	}
	var best *queries.Finding
	for _, miss := range c.Misses(p.Plan) {
		for _, text := range miss.Rewrites(s.Text) {
			s := s
			rewritten := s
			rewritten.Text = text
			newPlan, err := explainGeneric(ctx, conn, rewritten.Preparable(), p.types)
			if _, refused := errors.AsType[*pgconn.PgError](err); refused {
				continue // The rewrite replaced the wrong part of the statement.
			}
			if err != nil {
				return nil, err
			}
			if !miss.Proven(newPlan.Plan) || !newPlan.Worthwhile(p.Plan) || !miss.Likely(s, newPlan.Plan) {
				continue
			}
			if f := miss.Finding(s, text, p.Plan, newPlan.Plan); best == nil || f.NewCost < best.NewCost {
				best = &f
			}
		}
	}
	if best == nil {
		return c.Missing(s, p.Plan), nil
	}
	return []queries.Finding{*best}, nil
}
