package wal

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestChooseRejoinMethod(t *testing.T) {
	t.Parallel()
	one := pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}
	two := pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}, {Parent: 2, At: 200, Child: 3}}
	skipping := pgcluster.Lineage{{Parent: 1, At: 100, Child: 3}}
	at := func(t pgcluster.Timeline, l pgcluster.LSN) pgcluster.Position {
		return pgcluster.Position{Timeline: t, LSN: l}
	}
	tests := []struct {
		name            string
		upstream, local pgcluster.Lineage
		end             pgcluster.Position
		want            RejoinMethod
	}{
		{"first timeline, no switch", nil, nil, at(1, 500), Follow},
		{"behind the switch", one, nil, at(1, 99), Follow},
		{"exactly at the switch", one, nil, at(1, 100), Follow},
		{"one byte past the switch", one, nil, at(1, 101), Rewind},
		{"on the new timeline already", one, one, at(2, 300), Follow},
		{"two switches behind", two, nil, at(1, 100), Follow},
		{"past the second switch", two, one, at(2, 201), Rewind},
		{"on a timeline that the upstream skipped", skipping, one, at(2, 150), Rewind},
		{"timeline 2 left elsewhere", two, pgcluster.Lineage{{Parent: 1, At: 90, Child: 2}}, at(2, 150), Clone},
		{"timeline 2 left elsewhere, and past the switch", two, pgcluster.Lineage{{Parent: 1, At: 90, Child: 2}}, at(2, 250), Clone},
		{"history not there yet", one, nil, at(2, 150), Follow},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if got := ChooseRejoinMethod(tt.upstream, tt.local, tt.end); got != tt.want {
				t.Errorf("ChooseRejoinMethod() = %d, want %d", got, tt.want)
			}
		})
	}
}

func TestFindDivergence(t *testing.T) {
	t.Parallel()
	base := pgcluster.Lineage{{Parent: 1, At: 100, Child: 2}}
	tests := []struct {
		name            string
		upstream, local pgcluster.Lineage
		want            pgcluster.Position
		diverged        bool
	}{
		{"the upstream left our timeline", base, nil, pgcluster.Position{Timeline: 1, LSN: 100}, true},
		{"we left the upstream's", nil, base, pgcluster.Position{Timeline: 1, LSN: 100}, true},
		{"both left, we first", pgcluster.Lineage{{Parent: 1, At: 100, Child: 3}}, pgcluster.Lineage{{Parent: 1, At: 90, Child: 2}}, pgcluster.Position{Timeline: 1, LSN: 90}, true},
		{"equal", base, base, pgcluster.Position{Timeline: 2}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, diverged := findDivergence(tt.upstream, tt.local)
			if got != tt.want || diverged != tt.diverged {
				t.Errorf("findDivergence() = %v, %v, want %v, %v", got, diverged, tt.want, tt.diverged)
			}
		})
	}
}

func TestParseHistory(t *testing.T) {
	t.Parallel()
	got, err := parseHistory(5, "1\t0/3000060\tno recovery target specified\n\n2\t16/B374D848\tno recovery target specified\n")
	if err != nil {
		t.Fatal(err)
	}
	want := pgcluster.Lineage{{Parent: 1, At: 0x3000060, Child: 2}, {Parent: 2, At: 0x16_b374_d848, Child: 5}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("parseHistory() (-want +got):\n%s", diff)
	}
	for _, bad := range []string{"1", "x\t0/1", "1\tx"} {
		if _, err := parseHistory(2, bad); err == nil {
			t.Errorf("parseHistory(%q) accepts it", bad)
		}
	}
}
