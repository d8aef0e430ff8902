// Package pgexplain asks a PostgreSQL for its statements, indexes and plans, and package
// queries what they tell. It changes nothing, and runs nobody's statements: it only has them
// planned.
//
// Planning may already run functions that the statement calls. So each statement is planned in
// a session of the role that it came from, which can do no more than that role can.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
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

const (
	maxStatements = 300 // with the most time altogether
	maxSessions   = 40  // one for each role and database
)

// Connect opens a session that only reads, in a database as a role. The caller closes it.
type Connect func(ctx context.Context, database, role string) (*pgx.Conn, error)

// Reader looks at one PostgreSQL.
type Reader struct {
	Connect     Connect
	Admin       string // a superuser, which looks at catalogues only, and whose statements are left out
	AnyDatabase string // to connect to first
	Only        string // the database to look at; empty: all
}

// Read returns what would make statements faster. What it cannot look at is in the notes.
func (r Reader) Read(ctx context.Context) (queries.Report, error) {
	report := queries.Report{Findings: []queries.Finding{}, Notes: []string{}}
	databases, err := r.databases(ctx)
	if err != nil {
		return report, err
	}
	statements, err := r.statements(ctx, databases)
	if missing, ok := errors.AsType[*missingError](err); ok {
		report.Notes = append(report.Notes, missing.Error())
	} else if err != nil {
		return report, err
	}
	report.Statements = len(statements)
	for _, database := range databases {
		of := slices.DeleteFunc(slices.Clone(statements), func(s queries.Statement) bool { return s.Database != database })
		if err := r.readDatabase(ctx, database, of, &report); err != nil {
			if ctx.Err() != nil {
				report.Notes = append(report.Notes, "there was no time for all databases: ask again, with a longer --timeout")
				break
			}
			report.Notes = append(report.Notes, fmt.Sprintf("database %s was left out: %v", database, err))
		}
	}
	return report, nil
}

// within runs do in a session of its own.
func (r Reader) within(ctx context.Context, database, role string, do func(*pgx.Conn) error) error {
	conn, err := r.Connect(ctx, database, role)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(ctx) // the server drops it sooner or later
	}()
	return do(conn)
}

func (r Reader) databases(ctx context.Context) (all []string, err error) {
	err = r.within(ctx, r.AnyDatabase, r.Admin, func(c *pgx.Conn) error {
		rows, err := c.Query(ctx, "SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND $2::text IN ('', datname::text) ORDER BY datname <> $1::text, datname", r.AnyDatabase, r.Only)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the databases: %w", err)
	}
	return all, nil
}

// readDatabase plans the statements of one database.
func (r Reader) readDatabase(ctx context.Context, database string, statements []queries.Statement, report *queries.Report) error {
	var c queries.Catalog
	err := r.within(ctx, database, r.Admin, func(conn *pgx.Conn) (err error) {
		c, err = catalog(ctx, conn)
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
	for role, of := range byRole {
		unplanned := 0
		err := r.within(ctx, database, role, func(conn *pgx.Conn) error {
			for _, s := range of {
				found, err := look(ctx, conn, c, s)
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
			report.Notes = append(report.Notes, fmt.Sprintf("statements of %s in %s were left out: %v", role, database, err))
		}
		if unplanned > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("%d of %d statements of %s in %s cannot be planned without their constants", unplanned, len(of), role, database))
		}
	}
	return nil
}

// look finds what would make one statement faster, and proves it by a plan.
func look(ctx context.Context, conn *pgx.Conn, c queries.Catalog, s queries.Statement) ([]queries.Finding, error) {
	p, err := prepare(ctx, conn, s.Preparable(), nil)
	if err != nil {
		return nil, err
	}
	var best *queries.Finding
	for _, miss := range c.Misses(p.Plan) {
		for _, text := range miss.Rewrites(s.Text) {
			s := s
			rewritten := s
			rewritten.Text = text
			then, err := prepare(ctx, conn, rewritten.Preparable(), p.types)
			if _, refused := errors.AsType[*pgconn.PgError](err); refused {
				continue // these words meant something else
			}
			if err != nil {
				return nil, err
			}
			if !miss.Proven(then.Plan) || !then.Worthwhile(p.Plan) || !miss.Likely(s, then.Plan) {
				continue
			}
			if f := miss.Finding(s, text, p.Plan, then.Plan); best == nil || f.NewCost < best.NewCost {
				best = &f
			}
		}
	}
	if best == nil {
		return c.Missing(s, p.Plan), nil
	}
	return []queries.Finding{*best}, nil
}
