package failover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxHBABytes limits the total size of the managed rules, which are also stored with every backup.
const maxHBABytes = 24 << 10

// SetHBA replaces the managed pg_hba.conf rules. The argument revision identifies the rules that the operator has
// edited, and is 0 if the cluster had no managed rules.
//
// An older xpd would ignore the rules and keep admitting clients, so the first change requires every member to have
// reported its support.
func SetHBA(s State, v View, rules []string, revision uint64) (State, error) {
	var current pgcluster.HBA
	if s.HBA != nil {
		if current = *s.HBA; slices.Equal(current.Rules, rules) {
			return s, nil
		}
	}
	switch size := len(strings.Join(rules, "\n")); {
	case revision != current.Revision:
		return s, &RefusedError{"another user has changed the pg_hba.conf rules in the meantime: run the command again"}
	case size > maxHBABytes:
		return s, &RefusedError{fmt.Sprintf("the pg_hba.conf rules have %d bytes, and the maximum is %d: combine rules with lists or +GROUP", size, maxHBABytes)}
	case s.Op != nil:
		return s, &RefusedError{s.Op.busyReason()}
	}
	for _, m := range s.Members {
		switch o, reported := v.Reports[m.ID]; {
		case reported && !o.Report.ManagesHBA:
			return s, &RefusedError{fmt.Sprintf("xpd on %s is too old for managed pg_hba.conf rules: upgrade all nodes first", m.ID)}
		case !reported && s.HBA == nil:
			return s, &RefusedError{fmt.Sprintf("xpd on %s has not reported whether it supports managed pg_hba.conf rules: start or remove the node", m.ID)}
		}
	}
	d := newDraft(s.clone(), v)
	d.s.HBA = &pgcluster.HBA{Revision: revision + 1, Rules: append([]string{}, rules...)}
	d.s.Settings.Version = d.highestConfigVersion() + 1
	d.record(Event{At: v.Wall, Epoch: s.Primary.Epoch, Kind: "settings", Reason: fmt.Sprintf("pg_hba.conf rules, revision %d", revision+1)})
	return d.s, nil
}
