package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/report/months"
)

// expect runs a command and checks its output or, if fails is set, its error.
func (s *archiveFixture) expect(t *testing.T, command string, fails bool, want string) {
	t.Helper()
	out, err := s.run(t.Context(), "", strings.Fields(command)...)
	if err != nil {
		out = err.Error()
	}
	if (err != nil) != fails || !strings.Contains(out, want) {
		t.Fatalf("xpd %s: got %q, want %q", command, out, want)
	}
}

func TestArchive_keepsEventsThatTheSinkHasLost(t *testing.T) {
	t.Parallel()
	s, dir := newArchiveFixture(t), t.TempDir()
	s.serveSinks(t, func(ctx context.Context, sink pipeline.Sink) (pipeline.Writer, error) {
		return parquet.Open(ctx, sink, nil)
	})
	archive := "archive --yes --sink lake --before " + months.Name(ago(1))
	// loseFilesOf deletes the files that the sink receives because of a change.
	loseFilesOf := func(change func()) {
		t.Helper()
		s.expect(t, "sink wait lake", false, "streaming")
		kept, _ := filepath.Glob(dir + "/events/*/*")
		change()
		s.expect(t, "sink wait lake", false, "streaming")
		all, _ := filepath.Glob(dir + "/events/*/*")
		for _, name := range all {
			if !strings.Contains(strings.Join(kept, " "), name) && os.Remove(name) != nil {
				t.Fatalf("cannot remove %s", name)
			}
		}
	}
	const insert = `INSERT INTO event (id, unit_key, type, occurred_at, received_at)
		SELECT gen_random_uuid(), gen_random_uuid(), $1, $2, now() FROM generate_series(1, $3::int)`
	s.exec(t, insert, "view", ago(3), 100)
	s.expect(t, "sink add lake "+dir+" --every 1s", false, "lake")
	s.expect(t, archive, false, "100 events were removed")

	// The sink now has more events of the month than the database, but lacks two events and the change of a third.
	s.exec(t, insert, "click", ago(3), 1)
	s.exec(t, insert, "view", ago(2), 4)
	loseFilesOf(func() {
		s.exec(t, insert, "view", ago(3), 2)
		s.exec(t, `UPDATE event SET type = '(click)' WHERE type = 'click'`)
	})
	s.expect(t, archive, true, "sink lake stores only 4 of the 7 events")
	s.expect(t, archive+" --allow-unverified", true, "xpd sink replay lake")
	if n := s.count(t, `SELECT count(*) FROM event`); n != 7 {
		t.Fatalf("%d events are left, want 7", n)
	}
	s.expect(t, "sink replay lake", false, "lake")
	s.expect(t, archive, false, "7 events were removed")
}

func TestArchive_refusesSinksThatCannotBeRead(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.serveFakeSink(t)
	s.importEvents(t, ago(3), 1)
	stored := s.count(t, `SELECT count(*) FROM event`)
	archive := "archive --yes --sink lake --before " + months.Name(ago(1))
	for address, want := range map[string]string{
		"kafka://127.0.0.1:1/events": "retention period", "https://127.0.0.1:1": "webhook",
		"s3://lake": "cannot read", // The test's sink cannot list events, like a bucket without read access.
	} {
		s.expect(t, "sink add lake --force --replace --every 1s "+address, false, "lake")
		s.expect(t, archive, true, want)
	}
	if n := s.count(t, `SELECT count(*) FROM event`); n != stored {
		t.Fatalf("%d of %d events are left", n, stored)
	}
	s.expect(t, "sink add lake --force --replace kafka://127.0.0.1:1/events", false, "lake")
	s.expect(t, archive+" "+s.archiveDir, false, "events were removed") // The files are verified.
	if _, err := os.Stat(s.archiveDir); errors.Is(err, os.ErrNotExist) {
		t.Error("the events were removed without files")
	}
}
