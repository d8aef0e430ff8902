package csvimport_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
)

// memoryService is an in-memory fake of the import API. Starting with call number failAt, it stores each batch but
// returns errLost, as if the response was lost.
type memoryService struct {
	treatments map[string]string
	events     map[string]client.ImportedEvent
	failAt     int
	calls      int
	largest    int // The number of rows in the largest batch.
}

var errLost = errors.New("connection reset")

func newMemoryService() *memoryService {
	return &memoryService{treatments: map[string]string{}, events: map[string]client.ImportedEvent{}}
}

func (m *memoryService) recordCall(rows int) error {
	m.calls++
	m.largest = max(m.largest, rows)
	if m.failAt > 0 && m.calls >= m.failAt {
		return errLost
	}
	return nil
}

func (m *memoryService) ImportAssignments(_ context.Context, batch client.AssignmentImport) (r client.ImportResult, _ error) {
	for i, row := range batch.Rows {
		switch has := m.treatments[row.Unit]; {
		case row.Treatment == "unheard":
			r.Rejected = append(r.Rejected, client.RejectedImport{Row: i, Reason: "unknown treatment unheard"})
		case has == "":
			m.treatments[row.Unit] = row.Treatment
			r.Inserted++
		case has == row.Treatment:
			r.Present++
		default:
			r.Rejected = append(r.Rejected, client.RejectedImport{Row: i, Reason: "conflict: the unit already has the treatment " + has})
		}
	}
	return r, m.recordCall(len(batch.Rows))
}

func (m *memoryService) ImportEvents(_ context.Context, batch client.EventImport) (r client.ImportResult, _ error) {
	for _, row := range batch.Rows {
		if _, ok := m.events[row.ID]; ok {
			r.Present++
			continue
		}
		m.events[row.ID] = row
		r.Inserted++
	}
	return r, m.recordCall(len(batch.Rows))
}

// writeInput writes text to a file in a new temporary directory, and returns the options to import the file.
func writeInput(t *testing.T, text string) csvimport.Options {
	t.Helper()
	path := filepath.Join(t.TempDir(), "in.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return csvimport.Options{File: path, Rejects: path + csvimport.RejectsSuffix}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func gateAssignments() csvimport.Assignments {
	return csvimport.Assignments{Experiment: "gate", UnitType: "user", UnitColumn: "userid", TreatmentColumn: "version"}
}

func wantResult(t *testing.T, got csvimport.Result, err error, want csvimport.Result) {
	t.Helper()
	if err != nil {
		t.Fatalf("import: %v", err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestImportAssignments_rejects(t *testing.T) {
	t.Parallel()
	lines := []string{
		"\ufeffuserid,version,extra",
		"1,gate_30,x",
		"2,gate_40",   // too few fields
		",gate_40,x",  // no unit
		"3,,x",        // no treatment
		"4,unheard,x", // rejected by the service
		strings.Repeat("5", 257) + ",gate_40,x",
		"6,\"gate_40,x", // open quote
		"1,gate_40,x",   // contradicts line 2
		"\xff7,gate_40,x",
		"",
		"8,gate_40,\"x\ny\"",
		"9,gate_40,x,y",
		"1,gate_30,again",
	}
	o := writeInput(t, strings.Join(lines, "\r\n"))
	o.BatchRows = 3
	m := newMemoryService()
	got, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments())
	wantResult(t, got, err, csvimport.Result{Lines: 12, Rejected: 9, Inserted: 2, Present: 1})
	if diff := cmp.Diff(map[string]string{"1": "gate_30", "8": "gate_40"}, m.treatments); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
	long := strings.Repeat("5", 257) + ",gate_40,x"
	want := strings.Join([]string{
		"line,reason,raw,userid,version,extra",
		`3,"the line has 2 fields, but the header has 3","2,gate_40",,,`,
		`4,unit.id must not be empty,",gate_40,x",,gate_40,x`,
		`5,the treatment is empty,"3,,x",3,,x`,
		`6,unknown treatment unheard,"4,unheard,x",4,unheard,x`,
		`7,unit.id must be at most 256 bytes long,"` + long + `",` + long,
		`8,has an unclosed or misplaced quote,"6,""gate_40,x",,,`,
		`9,conflict: the unit already has the treatment gate_30,"1,gate_40,x",1,gate_40,x`,
		"10,unit.id must be valid UTF-8,\"\xff7,gate_40,x\",\xff7,gate_40,x",
		`14,"the line has 4 fields, but the header has 3","9,gate_40,x,y",,,`,
		"",
	}, "\n")
	if diff := cmp.Diff(want, readFile(t, o.Rejects)); diff != "" {
		t.Errorf("rejects (-want +got):\n%s", diff)
	}
	if readFile(t, o.File+".xpd-import") != "" {
		t.Error("the checkpoint file of a completed import still exists")
	}
}

func TestImport_wrongColumns(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, text, want string }{
		{"a missing column", "user,version\n1,a\n", `the column "userid" does not exist; the columns are: user, version`},
		{"a duplicate column", "userid,version,userid\n", `the column "userid" occurs twice`},
		{"an empty file", "", "its first line must name the columns"},
		{"a broken header", "userid,\"version\n", "the header has an unclosed or misplaced quote"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			m := newMemoryService()
			_, err := csvimport.ImportAssignments(t.Context(), m, writeInput(t, tt.text), gateAssignments())
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("import = %v, want …%s…", err, tt.want)
			}
			if m.calls > 0 {
				t.Error("the import sent rows to the service")
			}
		})
	}
}

// numberedCSV returns a header and n rows. Every tenth row has too many fields.
func numberedCSV(n int) string {
	var b strings.Builder
	b.WriteString("userid,version\n")
	for i := range n {
		fmt.Fprintf(&b, "%d,%s", i, []string{"gate_30", "gate_40"}[i%2])
		if i%10 == 9 {
			b.WriteString(",")
		}
		b.WriteString("\n")
	}
	return b.String()
}

func TestImport_continuesWithoutCheckpoints(t *testing.T) {
	t.Parallel()
	o := writeInput(t, numberedCSV(100))
	var remarks string
	o.BatchRows, o.Remark = 7, func(text string) { remarks += text }
	// Unlike a read-only directory, a directory in the place of the temporary file also blocks root.
	blocker := filepath.Join(filepath.Dir(o.File), "."+filepath.Base(o.File)+".xpd-import.new", "file")
	if err := os.MkdirAll(blocker, 0o700); err != nil {
		t.Fatal(err)
	}
	got, err := csvimport.ImportAssignments(t.Context(), newMemoryService(), o, gateAssignments())
	wantResult(t, got, err, csvimport.Result{Lines: 100, Rejected: 10, Inserted: 90})
	if strings.Count(remarks, "without checkpoints") != 1 {
		t.Errorf("the remarks are %q, want one about checkpoints", remarks)
	}
}

// TestImport_resumes interrupts an import at each of its batches.
func TestImport_resumes(t *testing.T) {
	t.Parallel()
	text := numberedCSV(100)
	whole := writeInput(t, text)
	whole.BatchRows = 7
	all := newMemoryService()
	want, err := csvimport.ImportAssignments(t.Context(), all, whole, gateAssignments())
	wantResult(t, want, err, csvimport.Result{Lines: 100, Rejected: 10, Inserted: 90})

	for failAt := 1; failAt <= all.calls; failAt++ {
		o := writeInput(t, text)
		o.BatchRows = 7
		m := newMemoryService()
		m.failAt = failAt
		if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); !errors.Is(err, errLost) {
			t.Fatalf("failing at %d: import = %v, want the error of the service", failAt, err)
		}
		m.failAt, m.calls = 0, 0
		got, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments())
		// The rows of the batch whose response was lost now count as Present instead of Inserted.
		if got.Inserted+got.Present != want.Inserted || got.Lines != want.Lines || got.Rejected != want.Rejected || err != nil {
			t.Errorf("failing at %d: resumed to %+v, %v, want %+v", failAt, got, err, want)
		}
		if m.calls != all.calls-failAt+1 {
			t.Errorf("failing at %d: %d batches were sent again, want %d", failAt, m.calls, all.calls-failAt+1)
		}
		if diff := cmp.Diff(all.treatments, m.treatments); diff != "" {
			t.Errorf("failing at %d: stored (-whole +resumed):\n%s", failAt, diff)
		}
		if diff := cmp.Diff(readFile(t, whole.Rejects), readFile(t, o.Rejects)); diff != "" {
			t.Errorf("failing at %d: rejects (-whole +resumed):\n%s", failAt, diff)
		}
	}
}

func TestImport_startsOverForAnotherDestination(t *testing.T) {
	t.Parallel()
	o := writeInput(t, numberedCSV(100))
	o.BatchRows, o.Destination = 7, "staging"
	staging, production := newMemoryService(), newMemoryService()
	staging.failAt = 5
	if _, err := csvimport.ImportAssignments(t.Context(), staging, o, gateAssignments()); !errors.Is(err, errLost) {
		t.Fatal(err)
	}
	o.Destination = "production"
	got, err := csvimport.ImportAssignments(t.Context(), production, o, gateAssignments())
	wantResult(t, got, err, csvimport.Result{Lines: 100, Rejected: 10, Inserted: 90})
	if len(production.treatments) != 90 {
		t.Errorf("the second destination has %d assignments, want 90", len(production.treatments))
	}
}

func TestImport_mismatchedCheckpoint(t *testing.T) {
	t.Parallel()
	o := writeInput(t, numberedCSV(20))
	o.BatchRows = 5
	m := newMemoryService()
	m.failAt = 2
	if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); !errors.Is(err, errLost) {
		t.Fatal(err)
	}
	m.failAt = 0
	other := gateAssignments()
	other.Experiment = "other"
	if _, err := csvimport.ImportAssignments(t.Context(), m, o, other); err == nil || !strings.Contains(err.Error(), "--restart") {
		t.Errorf("import into another experiment with this checkpoint = %v, want an error that names --restart", err)
	}
	if err := os.WriteFile(o.File, []byte(numberedCSV(30)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); err == nil || !strings.Contains(err.Error(), "--restart") {
		t.Errorf("import of a changed file with this checkpoint = %v, want an error that names --restart", err)
	}
	o.Restart = true
	got, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments())
	if err != nil || got.Lines != 30 {
		t.Errorf("restarted import = %+v, %v, want all 30 lines", got, err)
	}
}

func TestImport_stdinGzip(t *testing.T) {
	t.Parallel()
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	if _, err := w.Write([]byte(numberedCSV(50))); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	m := newMemoryService()
	o := csvimport.Options{File: "-", Stdin: bytes.NewReader(zipped.Bytes()), Rejects: filepath.Join(dir, "rejects.csv")}
	got, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments())
	wantResult(t, got, err, csvimport.Result{Lines: 50, Rejected: 5, Inserted: 45})

	o.Stdin = bytes.NewReader(zipped.Bytes()[:zipped.Len()/2])
	if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); err == nil {
		t.Error("half of a gzip file was imported without an error")
	}
}

// A rejects path that points to the input file, directly or through a symlink, must not overwrite the input.
func TestImport_rejectsOverInput(t *testing.T) {
	t.Parallel()
	const text = "userid,version\n1,gate_30\n2\n"
	o := writeInput(t, text)
	link := filepath.Join(t.TempDir(), "link.csv")
	if err := os.Symlink(o.File, link); err != nil {
		t.Fatal(err)
	}
	for _, o.Rejects = range []string{o.File, link} {
		m := newMemoryService()
		if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); err == nil || m.calls > 0 {
			t.Errorf("import with rejects in %s = %v after %d calls, want an error", o.Rejects, err, m.calls)
		}
		if got := readFile(t, o.File); got != text {
			t.Fatalf("the import overwrote its input with %q", got)
		}
	}
}

// Spreadsheets begin a file with a byte order mark, and may quote its header.
func TestImport_byteOrderMark(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"\ufeffuserid,version\n1,gate_30\n", "\ufeff\"userid\",\"version\"\r\n\"1\",\"gate_30\"\r\n"} {
		m := newMemoryService()
		got, err := csvimport.ImportAssignments(t.Context(), m, writeInput(t, text), gateAssignments())
		wantResult(t, got, err, csvimport.Result{Lines: 1, Inserted: 1})
	}
}

func TestImport_batches(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("u", 250)
	var b strings.Builder
	b.WriteString("userid,version\n")
	for i := range 12_000 {
		fmt.Fprintf(&b, "%s%d,gate_30\n", long, i)
	}
	o := writeInput(t, b.String())
	o.BatchRows = client.MaxImportRows
	m := newMemoryService()
	got, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments())
	wantResult(t, got, err, csvimport.Result{Lines: 12_000, Inserted: 12_000})
	if m.largest*len(long) > client.MaxImportBytes {
		t.Errorf("a batch of %d rows exceeds the size limit of a request", m.largest)
	}
	o.BatchRows = client.MaxImportRows + 1
	if _, err := csvimport.ImportAssignments(t.Context(), m, o, gateAssignments()); err == nil {
		t.Error("the import accepts a batch size above the service's limit")
	}
}

func TestImportEvents(t *testing.T) {
	t.Parallel()
	text := strings.Join([]string{
		"userid,retention,rounds,flag,total,off,cur",
		"1,TRUE,3,1,1999,99,EUR",
		"2,false,0,0,,,",
		"3,,2.5,,500,,USD",
		"4,maybe,1,0,,,", // not a number
		"5,TRUE,NaN,0,,,",
		"6,FALSE,1e3,2,,,", // not a flag
		"7,FALSE,,,19:99,,EUR",
		"",
	}, "\n")
	e := csvimport.Events{
		UnitType: "user", UnitColumn: "userid", OccurredAt: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC),
		Columns: []csvimport.EventColumn{
			{Type: "retention", Column: "retention"}, {Type: "rounds", Column: "rounds"}, {Type: "flag", Column: "flag", Bool: true},
		},
		ItemsTotalColumn: "total", DiscountsColumn: "off", CurrencyColumn: "cur",
	}
	o := writeInput(t, text)
	m := newMemoryService()
	got, err := csvimport.ImportEvents(t.Context(), m, o, e)
	wantResult(t, got, err, csvimport.Result{Lines: 7, Rejected: 4, Inserted: 7})
	var stored []string
	for _, e := range m.events {
		s := e.Unit + " " + e.Type
		if e.Value != nil {
			s += fmt.Sprintf(" %g", *e.Value)
		}
		if e.ItemsTotal != nil {
			s += fmt.Sprintf(" %d %s", *e.ItemsTotal, e.Currency)
		}
		if e.Discounts != nil {
			s += fmt.Sprintf(" -%d", *e.Discounts)
		}
		stored = append(stored, s)
	}
	slices.Sort(stored)
	want := []string{
		"1 flag", "1 purchase 1999 EUR -99", "1 retention", "1 rounds 3", "2 rounds 0", "3 purchase 500 USD", "3 rounds 2.5",
	}
	if diff := cmp.Diff(want, stored); diff != "" {
		t.Errorf("stored (-want +got):\n%s", diff)
	}
	for _, want := range []string{"5,retention must be a number, TRUE or FALSE", "6,rounds must be", "7,flag must be TRUE or FALSE, 1 or 0", "8,total must be an integer"} {
		if got := readFile(t, o.Rejects); !strings.Contains(strings.ReplaceAll(got, `"`, ""), want) {
			t.Errorf("rejects lack %q:\n%s", want, got)
		}
	}
}

// Event IDs are derived deterministically from the rows, which makes an import idempotent.
func TestImportEvents_ids(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	base := csvimport.Events{
		UnitType: "user", UnitColumn: "u", OccurredAt: at, Columns: []csvimport.EventColumn{{Type: "rounds", Column: "n"}},
	}
	ids := func(text string, change func(*csvimport.Events)) []string {
		e := base
		if change != nil {
			change(&e)
		}
		m := newMemoryService()
		if _, err := csvimport.ImportEvents(t.Context(), m, writeInput(t, text), e); err != nil {
			t.Fatal(err)
		}
		return slices.Sorted(maps.Keys(m.events))
	}
	first := ids("u,n\n1,5\n2,5\n", nil)
	// These IDs were computed independently and must never change. With different IDs, a repeated import would store
	// duplicates.
	frozen := []string{"0328ad0e-ff0b-5b3c-bcae-ba275a2964df", "8b3f4e8b-210c-547e-88f0-3076b4c258e2"}
	if diff := cmp.Diff(frozen, first); diff != "" {
		t.Errorf("ids (-frozen +got):\n%s", diff)
	}
	if diff := cmp.Diff(first, ids("x,n,u\n,5,2\n,5,1\n,5,1\n", nil)); diff != "" {
		t.Errorf("another order, other columns and a repeated line (-first +got):\n%s", diff)
	}
	same := "u,n,id\n1,5,e1\n"
	withID := func(e *csvimport.Events) { e.IDColumn = "id" }
	if diff := cmp.Diff(ids(same, withID), ids("u,n,id\n1,6,e1\n", withID)); diff != "" {
		t.Errorf("a corrected value under the source's id (-before +after):\n%s", diff)
	}
	for name, other := range map[string][]string{
		"another value":     ids("u,n\n1,6\n", nil),
		"another unit":      ids("u,n\n15,5\n", nil),
		"another time":      ids("u,n\n1,5\n", func(e *csvimport.Events) { e.OccurredAt = at.Add(1) }),
		"another unit type": ids("u,n\n1,5\n", func(e *csvimport.Events) { e.UnitType = "device" }),
		"another event":     ids("u,n\n1,5\n", func(e *csvimport.Events) { e.Columns = []csvimport.EventColumn{{Type: "r", Column: "n"}} }),
		"an id":             ids(same, withID),
	} {
		if slices.Contains(first, other[0]) {
			t.Errorf("%s has the id of another event", name)
		}
	}
	const id = "0195a0f4-6c3e-7b1a-9f55-0123456789ab"
	if got := ids("u,n,id\n1,5,"+id+"\n", withID); got[0] != id {
		t.Errorf("the source's UUID was changed to %s", got[0])
	}
}
