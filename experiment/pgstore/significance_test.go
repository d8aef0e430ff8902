package pgstore_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func TestSignificanceLevel_survivesOlderNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	d := storetest.EvenSplit("button", "page", 0, 5000)
	d.SignificanceLevel = 0.1
	storetest.MustRun(t, s, d)

	older, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Close(t.Context()) })
	for _, sql := range []string{
		`UPDATE experiment_version SET definition = definition - 'significance_level' || '{"form": 10}' WHERE state = 'running'`,
		`LISTEN xpd_definitions /* form 9, leases, audiences */`,
	} {
		if _, err := older.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	if e, err := s.StepExperiment(t.Context(), "button", experiment.Step{SwitchOff: true}, 0); err != nil || e.Alpha() != 0.1 {
		t.Errorf("the kill switch after an older node's change: level %g, %v, want 0.1", e.Alpha(), err)
	}
	if _, err := s.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0); invalidField(err) != "significance_level" {
		t.Errorf("a new run while an older node runs: %v, want a refusal", err)
	}
	d.Key, d.Slots = "banner", nil
	if _, err := s.CreateExperiment(t.Context(), d); invalidField(err) != "significance_level" {
		t.Errorf("a new experiment while an older node runs: %v, want a refusal", err)
	}
}
