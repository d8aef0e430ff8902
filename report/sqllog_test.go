package report_test

import (
	"context"
	"flag"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

var update = flag.Bool("update", false, "write the statements that are sent into testdata/sql")

// sqlLog records the statements that one goroutine sends. Each distinct statement appears in only one golden file.
type sqlLog struct {
	sent  []pgx.TraceQueryStartData
	shown []string
	files []string
}

func newSQLLog(t *testing.T, of *pgxpool.Pool) (*sqlLog, pgtest.DB) {
	t.Helper()
	l, config := &sqlLog{}, of.Config()
	config.ConnConfig.Tracer = l
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return l, pgtest.DB{Pool: pool}
}

func (l *sqlLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	l.sent = append(l.sent, data)
	return ctx
}

func (*sqlLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (*sqlLog) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (l *sqlLog) TraceBatchQuery(_ context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	l.sent = append(l.sent, pgx.TraceQueryStartData{SQL: data.SQL, Args: data.Args})
}

func (*sqlLog) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

func (l *sqlLog) clearSent() { l.sent = nil }

var (
	salted      = regexp.MustCompile(`sha256\('\\x\w+'`)
	plainName   = regexp.MustCompile(`^[a-z_]+$`)
	quoted      = regexp.MustCompile(`'[^']*'`)
	keyword     = regexp.MustCompile(`\b(SELECT|FROM|WHERE|AND|JOIN|UPDATE|INSERT|AS)\b`)
	clause      = regexp.MustCompile(`^(\)|(SELECT|FROM|WHERE|GROUP|ORDER|WINDOW|UNION|WITH|INSERT|UPDATE|DELETE|RETURNING|ON|JOIN|LEFT|CROSS|SET|ANALYZE)\b)`)
	placeholder = regexp.MustCompile(`%(\[\d])?[a-z]|@`)
)

// checkGolden compares the statements that were sent since the last call with a golden file.
func (l *sqlLog) checkGolden(t *testing.T, name string) {
	t.Helper()
	var statements []string
	for _, s := range l.sent {
		sql := salted.ReplaceAllLiteralString(s.SQL, `sha256('salt'`)
		if sql == strings.ToLower(sql) || slices.Contains(l.shown, collapseWhitespace(sql)) { // Only the statements of pgx itself, such as begin and commit, are in lower case.
			continue
		}
		l.shown = append(l.shown, collapseWhitespace(sql))
		statements = append(statements, formatStableArgs(s.Args)+indentSQL(sql)+";\n")
	}
	if l.clearSent(); statements == nil {
		return
	}
	file, got := "testdata/sql/"+name+".sql", strings.Join(statements, "\n")
	l.files = append(l.files, file)
	for days := -1; days <= 1; days++ {
		if date := time.Now().UTC().AddDate(0, 0, days).Format(time.DateOnly); strings.Contains(got, date) {
			t.Errorf("%s would differ on another day, because a statement has the date %s; give the request a fixed range", file, date)
		}
	}
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
		t.Errorf("%s (-file +sent), %v; if the change is intended, run go test ./report -run SQL -update:\n%s", file, err, diff)
	}
}

// formatStableArgs formats the names and durations among a statement's arguments. These arguments help to read the statement and are the
// same in every test run.
func formatStableArgs(args []any) string {
	var shown []string
	for i, arg := range args {
		text, _ := arg.(string)
		if _, span := arg.(time.Duration); span || plainName.MatchString(text) {
			shown = append(shown, fmt.Sprintf("$%d = %v", i+1, arg))
		}
	}
	if shown == nil {
		return ""
	}
	return "-- " + strings.Join(shown, ", ") + "\n"
}

// indentSQL indents each line by the number of open parentheses.
func indentSQL(sql string) string {
	var lines []string
	depth := 0
	for line := range strings.Lines(strings.TrimSpace(sql)) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		in := depth
		if strings.HasPrefix(line, ")") {
			in--
		} else if !clause.MatchString(line) {
			in++
		}
		lines = append(lines, strings.Repeat("  ", in)+line)
		bare := quoted.ReplaceAllString(line, "")
		depth += strings.Count(bare, "(") - strings.Count(bare, ")")
	}
	return strings.Join(lines, "\n")
}

func collapseWhitespace(sql string) string { return strings.Join(strings.Fields(sql), " ") }

// testedElsewhere matches the files whose SQL is not part of a report on PostgreSQL: the SQL for ClickHouse and DuckDB, the maintenance
// of the columnar copy and of stored results, and the conversion of earlier formats.
var testedElsewhere = regexp.MustCompile(`^internal/(warehouse/|columnar/|results/|eventsql/(duckdb|decimal)\.go|frozen/(legacy|convert)\.go)`)

// checkComplete fails if the source code has SQL that no golden file contains, or if a golden file is obsolete.
func (l *sqlLog) checkComplete(t *testing.T) {
	t.Helper()
	files, _ := filepath.Glob("testdata/sql/*") // Glob fails only for a malformed pattern.
	if diff := cmp.Diff(slices.Sorted(slices.Values(l.files)), files); diff != "" {
		t.Errorf("files of statements (-want +got):\n%s", diff)
	}
	here, _ := filepath.Glob("*.go")
	below, _ := filepath.Glob("internal/*/*.go")
	shown := strings.Join(l.shown, "\n")
	for _, file := range slices.Concat(here, below) {
		if strings.HasSuffix(file, "_test.go") || testedElsewhere.MatchString(file) {
			continue
		}
		for _, piece := range extractSQLFragments(t, file) {
			if !strings.Contains(shown, piece) {
				t.Errorf("%s has SQL that TestSQL never sends: %s", file, piece)
			}
		}
	}
}

func extractSQLFragments(t *testing.T, file string) (pieces []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(file, -1, len(text)), text, nil, 0)
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return pieces
		}
		if kind == token.STRING && keyword.MatchString(literal) {
			pieces = append(pieces, placeholder.Split(collapseWhitespace(literal[1:len(literal)-1]), -1)...)
		}
	}
}
