package main

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

// The commands report the expected figures for small cases that were calculated independently of xpd.
func TestReport_workedCases(t *testing.T) {
	t.Parallel()
	const dir = "testdata/results/"
	s := newRealShop(t, apitest.WithEngine(t))
	s.xpd("apply --yes -f " + dir + "experiments.yaml")
	for _, name := range []string{"mobile", "young"} {
		s.xpd("import assignments " + dir + name + "-people.csv --experiment case_" + name + " --unit-column user --treatment-column variant --assigned-at-column seen_at")
		s.xpd("import events " + dir + name + "-events.csv --unit-column user --type-column type --occurred-at-column at --items-total-column total " +
			"--currency-column currency --order-column order --property device")
		s.xpd("report --json case_"+name, `"engine": "duckdb"`)
	}
	if got := s.xpd("report case_mobile", "sales: needs more data: new -30.00 EUR"); strings.Count(got, "old 2 30.00") != 2 {
		t.Errorf("want 30.00 by both metrics: %s", got)
	}
	if got := s.xpd("report case_young", "too few"); strings.Contains(got, "[") {
		t.Errorf("there is an interval: %s", got)
	}
	for commandLine, want := range map[string]string{
		"apply --dry-run --server " + s.URL + " -f " + dir + "layer-missing.yaml": "layer not_there does not exist",
		"validate " + dir + "misspelt-in-line-7.yaml":                             "misspelt-in-line-7.yaml:7:",
	} {
		var out strings.Builder
		if err := run(t.Context(), strings.Fields(commandLine), command.Streams{In: strings.NewReader(""), Out: &out, Err: &out}); err == nil || !strings.Contains(out.String()+err.Error(), want) {
			t.Errorf("xpd %s: %s%v, want %q", commandLine, &out, err, want)
		}
	}
}

// TestSpeed_reportAfterAnImport measures five million events beside five small experiments:
// the import, a bare COPY of its rows, and the wait for the first report.
func TestSpeed_reportAfterAnImport(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_BENCH") != "import" {
		t.Skip("make bench-import runs this test")
	}
	const units, events = 500_000, 5_000_000
	s, random, at := newRealShop(t, apitest.WithEngine(t)), rand.New(rand.NewPCG(1, 1)), time.Now().Add(-48*time.Hour).UTC()
	start := func(key string, units int) {
		s.send("POST /v1/layers", `{"key": "`+key+`", "unit_type": "user"}`, http.StatusCreated)
		s.send("POST /v1/experiments", strings.Replace(twoTreatments(key, ""), "page", key, 1), http.StatusCreated)
		s.xpd("experiment start " + key)
		s.xpd("import assignments --unit-column id --treatment-column arm --assigned-at-column at --experiment " + key + " " + fileOf(t, "id,arm,at", units, func(i int) string {
			return fmt.Sprintf("u%d,%s,%s", i, []string{"blue", "green"}[random.IntN(2)], at.Format(time.RFC3339))
		}))
	}
	for i := range 5 {
		start(fmt.Sprint("small", i), 2000)
	}
	start("large", units)
	file := fileOf(t, "id,at,total,order", events, func(i int) string {
		return fmt.Sprintf("u%d,%s,%d.50,o%d", random.IntN(units), at.Add(time.Duration(i)*time.Millisecond).Format(time.RFC3339Nano), random.IntN(90), i)
	})
	timed := func(what string, do func()) {
		began := time.Now()
		do()
		t.Logf("%-30s %5.0f s", what, time.Since(began).Seconds())
	}
	timed("the import", func() {
		s.xpd("import events --type purchase --unit-column id --occurred-at-column at --items-total-column total --currency EUR --order-column order " + file)
	})
	timed("wait for the first report", func() { s.xpd("report large --json", `"engine": "duckdb"`) })
	s.sql(`CREATE TABLE bare (LIKE event INCLUDING ALL);
DO $$ BEGIN EXECUTE format('COPY event TO %L', current_setting('data_directory') || '/events.copy'); END $$`)
	timed("a plain COPY of the same rows", func() { s.sql(`COPY bare FROM 'events.copy'`) })
}

func fileOf(t *testing.T, head string, lines int, line func(int) string) string {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "rows.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := bufio.NewWriter(f)
	fmt.Fprintln(w, head)
	for i := range lines {
		fmt.Fprintln(w, line(i))
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}
