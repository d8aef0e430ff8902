package tuningbench

import (
	"testing"
	"time"
)

func TestPhases_areBalanced(t *testing.T) {
	t.Parallel()
	const rounds = 3
	all := phases(rounds)
	var order string
	var places [sides]int
	requests := map[[2]int][sides]int{}
	for i, p := range all {
		order += string("-AB"[p.side])
		places[p.side] += i
		same := requests[[2]int{p.round, p.half}]
		same[p.side]++
		requests[[2]int{p.round, p.half}] = same
		if p.round != i/5 {
			t.Errorf("phase %d is of round %d", i, p.round)
		}
	}
	if order != "-ABBA-ABBA-ABBA" {
		t.Errorf("order %s", order)
	}
	if places[sideA] != places[sideB] {
		t.Error("one side runs later on average, so drift would bias the result")
	}
	for half, of := range requests {
		if of[sideA] != 1 || of[sideB] != 1 {
			t.Errorf("half %v has A %d and B %d times", half, of[sideA], of[sideB])
		}
	}
	if got := phaseLength(17*time.Second, rounds); got != time.Second {
		t.Errorf("a phase lasts %s", got)
	}
}

func TestArrivals(t *testing.T) {
	t.Parallel()
	a := arrivals{rate: 40, duration: 2 * time.Second}
	if a.count() != 80 || a.due(0) != 0 || a.due(40) != time.Second {
		t.Errorf("%d requests, number 0 after %s, number 40 after %s", a.count(), a.due(0), a.due(40))
	}
	if n := (arrivals{rate: 1, duration: time.Millisecond}).count(); n != 1 {
		t.Errorf("%d requests in a short phase, want at least one", n)
	}
}
