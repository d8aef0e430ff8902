package simulation

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// baselineDuration is how long latency is measured under the background load alone, for comparison with the import.
const baselineDuration = 10 * time.Second

// ImportOptions configures BenchImport.
type ImportOptions struct {
	Options

	Lines int // lines in the imported file, each with one assignment and one purchase
}

// ImportSpeed compares xpd import with a plain COPY of the same number of rows into the same tables. Each line of the
// file counts as two rows.
type ImportSpeed struct {
	Rows  int          `json:"rows"`
	Steps []ImportStep `json:"steps"`
}

// ImportStep is the duration of one benchmark step, and the latency of new assignments during that step.
type ImportStep struct {
	Name     string  `json:"name"`
	Took     Millis  `json:"took_ms"`
	NewUnits Latency `json:"new_units"`
	Floor    Latency `json:"floor"` // empty requests, which measure the machine's noise

	window window // when the step ran
}

// BenchImport measures how fast a ready cluster imports a file.
func BenchImport(ctx context.Context, c *localcluster.Cluster, o ImportOptions) (speed *ImportSpeed, err error) {
	dir, err := os.MkdirTemp("", "xpd-import-")
	if err != nil {
		return speed, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	speed = &ImportSpeed{Rows: 2 * o.Lines}
	var latency, floor *recorder
	report, err := Drive(ctx, c, o.Options, func(ctx context.Context, s *Session) error {
		latency, floor = &s.load.latency, &s.floor.latency
		if err := errors.Join(Install(ctx, s.Client, []client.Definition{importedExperiment()}), writeCopies(dir, o.Lines), writeImport(dir, o.Lines)); err != nil {
			return err
		}
		syscall.Sync() // The kernel would otherwise write the input files and the new cluster during the baseline.
		if err := s.Hold(ctx, warmUp); err != nil {
			return err
		}
		for _, step := range []struct {
			name string
			do   func() error
		}{
			{"no import", func() error { return s.Hold(ctx, baselineDuration) }},
			{"plain COPY", func() error { return s.copyAll(ctx, dir) }},
			{"xpd import", func() error { return s.importAll(ctx, dir) }},
		} {
			from := time.Now()
			if err := step.do(); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
			to := time.Now()
			s.Say("%s took %.1f s", step.name, to.Sub(from).Seconds())
			speed.Steps = append(speed.Steps, ImportStep{Name: step.name, Took: Millis(to.Sub(from)), window: window{from, to}})
		}
		return nil
	})
	if err != nil {
		return speed, err
	}
	for i := range speed.Steps {
		step := &speed.Steps[i]
		_, step.NewUnits = latency.split(step.window.to, []window{step.window}, kindNew)
		_, step.Floor = floor.split(step.window.to, []window{step.window}, kindPing)
	}
	return speed, report.Err()
}

// importedExperiment returns the experiment that receives the imported assignments. The background load does not use
// it.
func importedExperiment() client.Definition {
	return client.Definition{
		Key: "imported", Layer: "imports", Metrics: shopMetrics(),
		Treatments: []client.Arm{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
	}
}

// writeImport writes the CSV file that the benchmark imports.
func writeImport(dir string, lines int) error {
	yesterday := time.Now().UTC().AddDate(0, 0, -1)
	return writeLines(dir, "import.csv", "customer,variant,at,amount", lines, func(w io.Writer, i int) {
		at := yesterday.Add(time.Duration(i%80_000) * time.Second).Format(time.RFC3339)
		fmt.Fprintf(w, "imported-%d,%c,%s,%d.%02d\n", i, "ab"[i%2], at, i%1000, i%100)
	})
}

// copyTables lists the tables that an import fills, with their columns.
var copyTables = []struct{ table, columns string }{ //nolint:gochecknoglobals // constant
	{"unit", "key, type, id"},
	{"assignment", "unit_key, run_id, treatment, version, assigned_at"},
	{"exposure", "unit_key, run_id, exposed_at"},
	{"event", "id, unit_key, type, occurred_at, received_at, items_total, currency"},
}

// writeCopies writes COPY input with the rows that an import would create. The rows are sorted by key, which is the
// fastest order for PostgreSQL.
func writeCopies(dir string, lines int) error {
	keys := make([]string, lines)
	for i := range keys {
		key := experiment.Unit{Type: unitType, ID: fmt.Sprint("copied-", i)}.Key()
		keys[i] = hex.EncodeToString(key[:])
	}
	slices.Sort(keys)
	at := time.Now().UTC().Format(time.RFC3339)
	for _, t := range copyTables {
		err := writeLines(dir, t.table, "", lines, func(w io.Writer, i int) {
			switch t.table {
			case "unit":
				fmt.Fprintf(w, "%s\t%s\tcopied-%d\n", keys[i], unitType, i)
			case "assignment":
				fmt.Fprintf(w, "%s\t0\t1\t1\t%s\n", keys[i], at)
			case "exposure":
				fmt.Fprintf(w, "%s\t0\t%s\n", keys[i], at)
			case "event":
				fmt.Fprintf(w, "%s\t%s\tpurchase\t%s\t%s\t%d\tEUR\n", keys[i], keys[(i*7919)%lines], at, at, i) // the prime scatters the unit keys
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeLines creates the file name in dir. It writes header unless that is empty, and then calls line for each i from 0 to lines-1.
func writeLines(dir, name, header string, lines int, line func(w io.Writer, i int)) error {
	var text bytes.Buffer
	f, err := os.Create(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	if header != "" {
		fmt.Fprintln(w, header)
	}
	for i := range lines {
		text.Reset()
		line(&text, i)
		_, _ = w.Write(text.Bytes()) // Flush returns the error
	}
	return errors.Join(w.Flush(), f.Close())
}

// copyAll copies the units, assignments and exposures in one transaction, and the purchases in a second transaction. An
// import uses many transactions for the same work.
func (s *Session) copyAll(ctx context.Context, dir string) error {
	primary, err := s.Cluster.Primary(ctx)
	if err != nil {
		return err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "BEGIN"); err != nil {
		return err
	}
	for _, t := range copyTables {
		if t.table == "event" {
			if _, err := conn.Exec(ctx, "COMMIT; BEGIN"); err != nil {
				return err
			}
		}
		f, err := os.Open(filepath.Join(dir, t.table))
		if err != nil {
			return err
		}
		_, err = conn.PgConn().CopyFrom(ctx, f, "COPY "+t.table+" ("+t.columns+") FROM STDIN")
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	_, err = conn.Exec(ctx, "COMMIT")
	return err
}

// importAll runs the current executable as xpd import, first for the assignments and then for the purchases.
func (s *Session) importAll(ctx context.Context, dir string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the xpd binary: %w", err)
	}
	file := filepath.Join(dir, "import.csv")
	for _, args := range [][]string{
		{"assignments", file, "--unit-column=customer", "--experiment=imported", "--treatment-column=variant", "--assigned-at-column=at"},
		{"events", file, "--unit-column=customer", "--items-total-column=amount", "--currency=EUR", "--occurred-at-column=at"},
	} {
		cmd := exec.CommandContext(ctx, self, append([]string{"import"}, args...)...)
		cmd.Env = append(os.Environ(), s.Cluster.Env()...)
		cmd.Env = append(cmd.Env, "XPD_SERVER="+strings.Join(s.Cluster.URLs(), ","), "XPD_CA="+s.Cluster.CAFile(),
			"XPD_TOKEN_FILE="+s.Cluster.TokenFile(access.RoleAssign, access.RoleIngest))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
		}
	}
	return nil
}

// WriteImport writes the import benchmark's results as a text table.
func (r Report) WriteImport(w io.Writer) error {
	if r.Import == nil {
		return nil
	}
	rows := []string{"\ttime\trows/s\tnew units: p50\tp99\tempty requests: p99"}
	for i, s := range r.Import.Steps {
		speed := "-"
		if i > 0 {
			speed = fmt.Sprintf("%.0f", float64(r.Import.Rows)/time.Duration(s.Took).Seconds())
		}
		rows = append(rows, fmt.Sprintf("%s\t%.1f s\t%s\t%s ms\t%s ms\t%s ms",
			s.Name, time.Duration(s.Took).Seconds(), speed, s.NewUnits.P50, s.NewUnits.P99, s.Floor.P99))
	}
	var b strings.Builder
	writeTable(&b, fmt.Sprintf("Import of %d assignments and purchases", r.Import.Rows), rows...)
	_, err := io.WriteString(w, b.String())
	return err
}
