package hosts_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"
)

// journey runs steps in order. For each step, it prints the result, the duration, the number of failed requests and the
// number of lost acknowledged writes.
type journey struct {
	t        *testing.T
	shoppers *shoppers // nil until the cluster serves
}

func (j *journey) step(name string, do func(ctx context.Context) error) {
	j.t.Helper()
	begun := time.Now()
	err := do(j.t.Context())
	line := fmt.Sprintf("%-44s", name)
	var failed []error
	lost := 0
	if j.shoppers != nil && err == nil {
		failed = j.shoppers.takeFailures()
		lost, err = j.shoppers.countLost(j.t.Context(), false)
	}
	result := "ok"
	if err != nil || len(failed) > 0 || lost > 0 {
		result = "FAILED"
	}
	line += fmt.Sprintf(" %-6s %5.0f s", result, time.Since(begun).Seconds())
	if j.shoppers != nil {
		line += fmt.Sprintf("  failed %d  lost %d", len(failed), lost)
	}
	fmt.Fprintln(os.Stdout, line) // Print immediately, so that the long test shows its progress.
	if err != nil {
		j.t.Fatalf("%s: %v", name, err)
	}
	if len(failed) > 0 {
		j.t.Errorf("%s: %d requests failed, the first: %v", name, len(failed), failed[0])
	}
	if lost > 0 {
		j.t.Errorf("%s: %d acknowledged writes are lost or different", name, lost)
	}
}
