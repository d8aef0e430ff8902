package wal

import (
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// A standby's WAL can end at the end of any record or page. Each of these positions is compared with the known record ends.
func TestDir_FindPartialRecord(t *testing.T) {
	t.Parallel()
	w, rng := newWALBuilder(), rand.New(rand.NewPCG(1, 2))
	complete := map[uint64]bool{w.at: true}
	first := w.at
	for w.at < 3*smallSegment-16*walPage {
		remainder := int(walPage - w.at%walPage)
		switch rng.IntN(8) {
		case 0:
			w.appendRecord(rng.IntN(5*walPage), 0)
		case 1: // The record ends at the end of the page, or the next record's header is split.
			w.appendRecord(max(0, remainder-recordHeader-8*rng.IntN(3)), 0)
		case 2: // A crash abandons a long record, and the WAL continues on a later page.
			start := w.at
			w.appendRecord(10*walPage, 0)
			w.at = (start/walPage + 2) * walPage
			clear(w.wal[w.at-smallSegment:])
			w.appendRecord(16, 0)
		default:
			w.appendRecord(rng.IntN(2000), 0)
		}
		complete[w.at] = true
	}
	dir := w.writeSegments(t)
	var lastComplete uint64
	for at := first; at <= w.at; at += 8 {
		end := pgcluster.Position{Timeline: 1, LSN: pgcluster.LSN(at)}
		var want pgcluster.PartialRecord
		switch {
		case complete[at]:
			lastComplete = at
		case at%walPage == 0:
			want = pgcluster.PartialRecord{Start: pgcluster.LSN(lastComplete), Received: end}
		default:
			continue
		}
		if got := dir.FindPartialRecord(end); got != want {
			t.Fatalf("FindPartialRecord(%v) = %+v, want %+v", end, got, want)
		}
	}
}

func TestDir_FindPartialRecord_needsProof(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*walBuilder) uint64{
		"a WAL switch": func(w *walBuilder) uint64 {
			w.appendRecord(0, walSwitch)
			return 2 * smallSegment
		},
		"a WAL switch on the last page": func(w *walBuilder) uint64 {
			w.appendRecord(0, walSwitch)
			return smallSegment + walPage
		},
		"a missing page": func(w *walBuilder) uint64 {
			w.appendRecord(5*walPage, 0)
			clear(w.wal[walPage : 2*walPage])
			return smallSegment + 4*walPage
		},
	} {
		w := newWALBuilder()
		end := pgcluster.Position{Timeline: 1, LSN: pgcluster.LSN(write(w))}
		if got := w.writeSegments(t).FindPartialRecord(end); got != (pgcluster.PartialRecord{}) {
			t.Errorf("%s: found %+v, want no partial record", name, got)
		}
	}
}
