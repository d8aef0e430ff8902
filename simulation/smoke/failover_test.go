package smoke_test

import (
	"context"
	"debug/buildinfo"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A three-node cluster under load loses its primary's xpd and PostgreSQL to kill -9. faulttest.Run
// then checks that no request failed and that no acknowledged write was lost or changed.
func TestFailover_losesNoAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, localcluster.Options{}, "")
	var rules faulttest.Rules
	if clustertest.RaceEnabled() {
		requireRaceDetector(t, clustertest.Program(t, "xpd"))
		defer expectNoDataRace(t, c)
		rules.Rate = 20 // an instrumented daemon is several times slower
	}
	report := faulttest.Run(t, c, rules, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "primary killed", func(ctx context.Context) error {
			primary, err := c.Primary(ctx)
			if err != nil {
				return err
			}
			if err := s.Failover(ctx, func() error { return c.KillNode(ctx, primary) }); err != nil {
				return err
			}
			s.Repaired()
			return c.StartNode(primary)
		})
	})
	faulttest.ExpectMove(t, report, true)
}

func requireRaceDetector(t *testing.T, program string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Fatalf("%s was built without the race detector", program)
	}
}

// expectNoDataRace reads the nodes' logs, because the exit code of a killed daemon reports no race.
func expectNoDataRace(t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	for _, m := range c.Members() {
		log, err := os.ReadFile(filepath.Join(c.Dir(), string(m.ID), "xpd.log"))
		if err != nil {
			t.Error(err)
		}
		for _, race := range strings.Split(string(log), "WARNING: DATA RACE")[1:] {
			stacks, _, _ := strings.Cut(race, "==================")
			t.Errorf("data race in the xpd of %s:%s", m.ID, stacks)
		}
	}
}
