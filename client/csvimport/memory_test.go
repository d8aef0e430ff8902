package csvimport_test

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client/csvimport"
)

// maxHeap is the memory limit of an import, for the service and the client combined.
const maxHeap = 256 << 20

// writePlayers writes n rows of synthetic players, with columns like those of the Cookie Cats data set.
func writePlayers(tb testing.TB, path string, n int) {
	tb.Helper()
	f, err := os.Create(path)
	if err != nil {
		tb.Fatal(err)
	}
	w := bufio.NewWriter(f)
	fmt.Fprintln(w, "userid,version,sum_gamerounds,retention_1")
	for i := range n {
		fmt.Fprintf(w, "player-%08d,%s,%d,%s\n", i, []string{"gate_30", "gate_40"}[i%2], i%50, []string{"TRUE", "FALSE"}[i%3%2])
	}
	if err := w.Flush(); err != nil {
		tb.Fatal(err)
	}
	if err := f.Close(); err != nil {
		tb.Fatal(err)
	}
}

// watchHeap samples the memory use of the process until stop is called. The function stop returns the peak heap size
// and the peak memory obtained from the OS.
func watchHeap() (stop func() (heap, sys uint64)) {
	done, stopped := make(chan struct{}), make(chan struct{})
	var heap, sys uint64
	go func() {
		defer close(stopped)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for {
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			heap, sys = max(heap, m.HeapInuse), max(sys, m.Sys)
			select {
			case <-done:
				return
			case <-tick.C:
			}
		}
	}()
	return func() (uint64, uint64) {
		close(done)
		<-stopped
		return heap, sys
	}
}

// importGenerated imports n lines as assignments and again as events, and returns the peak memory use.
func importGenerated(tb testing.TB, n int) (heap, sys uint64) {
	tb.Helper()
	s := serve(tb)
	s.startExperiment(tb, "gate", nil, "gate_30", "gate_40")
	dir := tb.TempDir()
	o := csvimport.Options{File: filepath.Join(dir, "big.csv"), Rejects: filepath.Join(dir, "rejects.csv")}
	writePlayers(tb, o.File, n)
	stop := watchHeap()
	got, err := csvimport.ImportAssignments(tb.Context(), s, o, gateAssignments())
	if err != nil || got.Inserted != int64(n) {
		tb.Fatalf("import = %+v, %v, want %d rows", got, err, n)
	}
	got, err = csvimport.ImportEvents(tb.Context(), s, o, csvimport.Events{
		UnitType: "user", UnitColumn: "userid",
		Columns: []csvimport.EventColumn{{Type: "retention_1", Column: "retention_1"}, {Type: "rounds", Column: "sum_gamerounds"}},
	})
	if err != nil || got.Lines != int64(n) || got.Rejected != 0 {
		tb.Fatalf("import = %+v, %v, want %d lines", got, err, n)
	}
	return stop()
}

// BenchmarkImport_millionRows measures the throughput of a large import, and the peak memory use of the service and the
// client combined.
func BenchmarkImport_millionRows(b *testing.B) {
	const rows = 1_000_000
	var heap, sys uint64
	for b.Loop() {
		heap, sys = importGenerated(b, rows)
	}
	b.ReportMetric(float64(heap)/(1<<20), "MiB-heap")
	b.ReportMetric(float64(sys)/(1<<20), "MiB-sys")
	b.ReportMetric(float64(b.N)*rows/b.Elapsed().Seconds(), "lines/s")
	if sys > maxHeap {
		b.Errorf("the import held %d MiB, want at most %d", sys>>20, maxHeap>>20)
	}
}

// TestImport_constantMemory is a small version of BenchmarkImport_millionRows. An import keeps only a few batches in
// memory, regardless of the file size.
func TestImport_constantMemory(t *testing.T) { //nolint:paralleltest // the memory of parallel tests would be counted
	if testing.Short() {
		t.Skip("imports many lines")
	}
	// With frequent collections, the peak is close to the live heap, whatever value GOGC has.
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	runtime.GC()
	heap, sys := importGenerated(t, 30_000)
	t.Logf("heap %d MiB, from the system %d MiB", heap>>20, sys>>20)
	if heap > maxHeap/2 {
		t.Errorf("30,000 lines took %d MiB", heap>>20)
	}
}
