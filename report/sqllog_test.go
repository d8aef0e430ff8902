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

// sqlLog records the statements of one goroutine, each the first time that it is sent.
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

func (l *sqlLog) forget() { l.sent = nil }

var (
	salted      = regexp.MustCompile(`sha256\('\\x\w+'`)
	plainName   = regexp.MustCompile(`^[a-z_]+$`)
	quoted      = regexp.MustCompile(`'[^']*'`)
	keyword     = regexp.MustCompile(`\b(SELECT|FROM|WHERE|AND|JOIN|UPDATE|INSERT|AS)\b`)
	clause      = regexp.MustCompile(`^(\)|(SELECT|FROM|WHERE|GROUP|ORDER|WINDOW|UNION|WITH|INSERT|UPDATE|DELETE|RETURNING|ON|JOIN|LEFT|CROSS|SET|ANALYZE)\b)`)
	placeholder = regexp.MustCompile(`%(\[\d])?[a-z]|@`)
)

// golden compares what was sent since the last call with a file.
func (l *sqlLog) golden(t *testing.T, name string) {
	t.Helper()
	var statements []string
	for _, s := range l.sent {
		sql := salted.ReplaceAllLiteralString(s.SQL, `sha256('salt'`)
		if sql == strings.ToLower(sql) || slices.Contains(l.shown, oneLine(sql)) { // pgx writes begin and commit
			continue
		}
		l.shown = append(l.shown, oneLine(sql))
		statements = append(statements, namesAndSpans(s.Args)+indented(sql)+";\n")
	}
	if l.forget(); statements == nil {
		return
	}
	file, got := "testdata/sql/"+name+".sql", strings.Join(statements, "\n")
	l.files = append(l.files, file)
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
		t.Errorf("%s (-file +sent), %v; if that is meant, run go test ./report -run SQL -update:\n%s", file, err, diff)
	}
}

// namesAndSpans shows the arguments that help to read a statement, and are the same in every run.
func namesAndSpans(args []any) string {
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

// indented indents lines by the parentheses that are open.
func indented(sql string) string {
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

func oneLine(sql string) string { return strings.Join(strings.Fields(sql), " ") }

// testedElsewhere matches the files whose SQL is not part of a report on PostgreSQL: the SQL for ClickHouse and DuckDB, the upkeep of
// the columnar copy and of stored results, and the conversion of earlier formats.
var testedElsewhere = regexp.MustCompile(`^internal/(warehouse/|columnar/|results/|eventsql/(duckdb|decimal)\.go|frozen/(legacy|convert)\.go)`)

// checkComplete fails for SQL in the source that no file shows, and for files that are left over.
func (l *sqlLog) checkComplete(t *testing.T) {
	t.Helper()
	files, _ := filepath.Glob("testdata/sql/*") // only a malformed pattern fails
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
		for _, piece := range piecesOfSQL(t, file) {
			if !strings.Contains(shown, piece) {
				t.Errorf("%s has SQL that TestSQL never sends: %s", file, piece)
			}
		}
	}
}

func piecesOfSQL(t *testing.T, file string) (pieces []string) {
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
			pieces = append(pieces, placeholder.Split(oneLine(literal[1:len(literal)-1]), -1)...)
		}
	}
}
