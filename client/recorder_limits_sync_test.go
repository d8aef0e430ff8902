package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

// logBuffer collects the log of a Recorder.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) count(phrase string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), phrase)
}

// spooled is a Recorder with a spool directory, whose service is down at first.
type spooled struct {
	*client.Recorder

	service *clienttest.Service
	dir     string
	log     *logBuffer
}

func openSpooled(t *testing.T, o client.RecorderOptions) spooled {
	t.Helper()
	s := spooled{service: clienttest.New(), dir: filepath.Join(t.TempDir(), "spool"), log: new(logBuffer)}
	s.service.SetDown(true)
	o.Logger = slog.New(slog.NewTextHandler(s.log, nil))
	var err error
	if s.Recorder, err = client.OpenRecorder(s.service.Client(client.Options{}), s.dir, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.closeNow() }) // the tests check the first Close
	return s
}

func (s spooled) closeNow() error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return s.Close(ended)
}

// files returns the contents of the queue files.
func (s spooled) files(t *testing.T) string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(s.dir, "*.xpd-queue")) // the pattern is valid
	var all []byte
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Error(err)
		}
		all = append(all, text...)
	}
	return string(all)
}

// blockDirectory replaces the spool directory with a file, so that not even root can write there.
func (s spooled) blockDirectory(t *testing.T) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(s.dir), os.WriteFile(s.dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestOpenRecorder_queuesUpToTheDiskLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 300_000
		s := openSpooled(t, client.RecorderOptions{Room: 10, MaxSpoolBytes: limit})
		accepted := 0
		for i := range 3000 {
			e := view
			e.Value = new(float64(i + 1000))
			if err := s.Record(e); err == nil {
				accepted++
			} else if !errors.Is(err, client.ErrFull) {
				t.Fatal(err)
			}
		}
		stats, size := s.Stats(), len(s.files(t))
		if size > limit || size < limit-200 || stats.SpoolBytes != int64(size) || stats.Events != accepted || int(stats.Refused) != 3000-accepted {
			t.Errorf("%d events were accepted and take %d bytes, and Stats() = %+v", accepted, size, stats)
		}
		if n := s.log.count("the queue is full"); n != 1 {
			t.Errorf("the full queue was logged %d times, want once", n)
		}
		s.service.SetDown(false)
		if err := s.Flush(t.Context()); err != nil || len(s.service.Events()) != accepted || s.Stats().SpoolBytes != 0 {
			t.Fatalf("Flush() = %v with %d of %d events stored and %+v", err, len(s.service.Events()), accepted, s.Stats())
		}
		for i, e := range s.service.Events() {
			if *e.Value != float64(i+1000) {
				t.Fatalf("event %d has the value %v", i, *e.Value)
			}
		}
		recordViews(t, s.Recorder, 1)
	})
}

func TestRecorder_Sync(t *testing.T) {
	t.Parallel()
	s := openSpooled(t, client.RecorderOptions{Every: time.Hour})
	var callers sync.WaitGroup
	for i := range 50 {
		callers.Go(func() {
			e := view
			e.Type = fmt.Sprint("type", i)
			if err := errors.Join(s.Record(e), s.Sync(t.Context())); err != nil || !strings.Contains(s.files(t), `"`+e.Type+`"`) {
				t.Errorf("Sync() = %v, want nil and %s in a file", err, e.Type)
			}
		})
	}
	callers.Wait()
	s.blockDirectory(t)
	if err := errors.Join(s.Record(view), s.Sync(t.Context())); err == nil || !s.Stats().SpoolFailing {
		t.Errorf("without a directory: Sync() = %v and %+v, want a failure", err, s.Stats())
	}
	if err := errors.Join(os.Remove(s.dir), s.Sync(t.Context())); err != nil || strings.Count(s.files(t), "\n") != 51 {
		t.Errorf("after the repair: Sync() = %v, want nil and 51 events in the files:\n%s", err, s.files(t))
	}
	inMemory := client.NewRecorder(s.service.Client(client.Options{}), client.RecorderOptions{})
	if inMemory.Sync(t.Context()) == nil || inMemory.Close(t.Context()) != nil {
		t.Error("Sync() succeeds without a spool directory")
	}
}

func TestOpenRecorder_restoresADeletedDirectory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openSpooled(t, client.RecorderOptions{})
		recordViews(t, s.Recorder, 30)
		time.Sleep(1500 * time.Millisecond)
		if err := os.RemoveAll(s.dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		recordViews(t, s.Recorder, 60)
		if err := s.closeNow(); err != nil {
			t.Error(err)
		}
		s.service.SetDown(false)
		if drainSpool(t, s.service, s.dir); len(s.service.Events()) != 90 {
			t.Errorf("the next Recorder stored %d events, want 90", len(s.service.Events()))
		}
	})
}

func TestOpenRecorder_unwritableDirectory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lost := 0
		s := openSpooled(t, client.RecorderOptions{Lost: func(events []client.Event, _ error) { lost += len(events) }})
		recordViews(t, s.Recorder, 10)
		s.blockDirectory(t)
		for range 200 {
			recordViews(t, s.Recorder, 1)
			time.Sleep(100 * time.Millisecond)
		}
		if n := s.log.count("level=ERROR"); n == 0 || n > 2 {
			t.Errorf("%d errors were logged in 20 s, want one for writing and one for syncing", n)
		}
		if err := s.closeNow(); err == nil || lost != 210 || s.Stats().Lost != 210 {
			t.Errorf("Close() = %v with %d events reported as lost and %+v, want 210", err, lost, s.Stats())
		}
	})
}

// Earlier releases mix the kinds in one file. A power failure can also damage a line in the middle.
func TestOpenRecorder_readsMixedAndDamagedFiles(t *testing.T) {
	t.Parallel()
	s, dir := clienttest.New(), t.TempDir()
	s.Assign("button", "green", nil)
	c := s.Client(client.Options{})
	const event = `event {"id":"00000000-0000-4000-8000-00000000000%d","unit":{"type":"user","id":"u1"},"type":"cart"}`
	text := fmt.Sprintf(event+"\n"+`exposure {"unit":{"type":"user","id":"u1"},"experiments":["button"]}`+"\nevent {\x00\x00\n"+event, 1, 2)
	if err := errors.Join(treatmentsCall(c)(t.Context()), os.WriteFile(filepath.Join(dir, "1.xpd-queue"), []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	r, err := client.OpenRecorder(c, dir, client.RecorderOptions{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := closeWithTimeout(t, r); err == nil || r.Stats().Lost != 1 || len(s.Events()) != 2 || !s.Exposed(view.Unit, "button") {
		t.Errorf("Close() = %v with %+v and %d events, want the exposure, 2 events and 1 loss", err, r.Stats(), len(s.Events()))
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestRecorder_Flush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		s.Assign("button", "green", nil)
		c := s.Client(client.Options{})
		r := client.NewRecorder(c, client.RecorderOptions{Every: 24 * time.Hour, Logger: slog.New(slog.DiscardHandler)})
		button, err := c.Treatment(t.Context(), view.Unit, "button")
		if err := errors.Join(err, r.Expose(view.Unit, button), r.Record(view)); err != nil {
			t.Fatal(err)
		}
		flush := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			return r.Flush(ctx)
		}
		s.SetDown(true)
		if err := flush(); !errors.Is(err, client.ErrUnavailable) || r.Waiting() != 2 {
			t.Errorf("in an outage: Flush() = %v with %d entries queued, want ErrUnavailable and 2", err, r.Waiting())
		}
		s.SetDown(false)
		if err := flush(); err != nil || len(s.Events()) != 1 || !s.Exposed(view.Unit, "button") {
			t.Errorf("Flush() = %v with %d events stored, want the event and the exposure", err, len(s.Events()))
		}
		button.Experiment = "unknown"
		if err := r.Expose(view.Unit, button); err != nil || flush() != nil || r.Stats().Lost != 1 {
			t.Errorf("Expose() = %v and %+v, want Flush to finish and count the rejected exposure", err, r.Stats())
		}
		if r.Close(t.Context()) == nil {
			t.Error("Close() does not report the lost exposure")
		}
	})
}
