package local_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The test service leases no layers, so every evaluation needs a node. The durations are in virtual time.
func TestTreatment_timesOutWhileTheLeaseIsValid(t *testing.T) {
	t.Parallel()
	for _, giveUp := range []time.Duration{0, 3 * time.Second} {
		want := max(giveUp, time.Second)
		synctest.Test(t, func(t *testing.T) {
			service := clienttest.New()
			service.Assign("button", "green", nil)
			o := local.Options{Lease: time.Hour, Logger: slog.New(slog.DiscardHandler)}
			l := testkit.Must(local.NewWith(t.Context(), service.Client(client.Options{GiveUp: giveUp}), o))(t)
			service.SetDown(true)
			began := time.Now()
			for i := range 20 {
				if _, err := l.Treatment(t.Context(), user(i), "button"); !errors.Is(err, client.ErrUnavailable) {
					t.Errorf("Treatment() = %v, want ErrUnavailable", err)
				}
			}
			if took := time.Since(began); took != want {
				t.Errorf("with GiveUp %s, 20 evaluations took %s, want %s for the first and nothing for the others", giveUp, took, want)
			}
			service.SetDown(false)
			<-time.After(2 * time.Second)
			if got, err := l.Treatment(t.Context(), user(1), "button"); got.Treatment != "green" || errors.Join(err, l.Close(t.Context())) != nil {
				t.Errorf("after the outage: Treatment() = %+v, %v, want green", got, err)
			}
		})
	}
}

// Flush alone must store everything, because the process is then frozen. Its clock is also ten minutes behind.
func TestFlush_storesACountedPurchase(t *testing.T) {
	t.Parallel()
	for name, behind := range map[string]time.Duration{"exact clock": 0, "clock behind": 10 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTestEnv(t, func(o *api.Options) { o.Now = func() time.Time { return time.Now().Add(behind) } })
			b.startExperiment("button", nil)
			s := b.openProcess(local.Options{Recorder: client.RecorderOptions{Every: time.Hour}})
			testkit.NoError(b, s.Expose(user(1), testkit.Must(s.Treatment(t.Context(), user(1), "button"))(t)))
			testkit.NoError(b, s.Record(client.Event{Unit: user(1), Type: "purchase", ItemsTotal: new(int64(1999)), Currency: "EUR"}))
			testkit.NoError(b, s.Flush(t.Context()))
			s.kill()
			h := testkit.Must(b.c.UnitHistory(t.Context(), user(1)))(t)
			if len(h.Events) != 1 || h.Assignments[0].ExposedAt == nil {
				t.Fatalf("UnitHistory() = %+v, want the exposure and the purchase", h)
			}
			if early := h.Assignments[0].ExposedAt.Sub(h.Events[0].OccurredAt); early > time.Minute {
				t.Errorf("the purchase is %s before the exposure, so no report counts it", early)
			}
		})
	}
}

func TestNewWith_startsFromCachedDefinitions(t *testing.T) {
	t.Parallel()
	b, dir := newTestEnv(t), t.TempDir()
	b.shipToAudience("price", `country == "DE"`)
	first := b.openProcess(local.Options{Folder: dir})
	b.startExperiment("button", assignOnly(0)) // the cache must follow edits
	first.waitUntilCurrent()
	testkit.NoError(b, first.Close(t.Context()))

	startOffline := func() (process, error) {
		s := process{b: b, transport: new(faultyTransport)}
		s.transport.cut.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		c := testkit.Must(client.New([]string{b.URL}, &http.Client{Transport: s.transport}))(t)
		var err error
		s.Client, err = local.NewWith(ctx, c, local.Hurried(local.Options{Folder: dir, Logger: slog.New(slog.DiscardHandler)}))
		return s, err
	}
	s := testkit.Must(startOffline())(t)
	t.Cleanup(s.kill)
	for key, want := range map[string]string{"price": "green", "button": string(experiment.ReasonLeaseEnded)} {
		if got := s.treatmentOf(user(1), key, germany); got != want || !s.Status().Alone {
			t.Errorf("offline, %s is %s with %+v, want %s", key, got, s.Status(), want)
		}
	}
	if got := s.treatmentOf(user(1), "price", map[string]any{"country": "DE", "nested": map[string]any{}}); got != "green" {
		t.Errorf("offline, with an attribute that a node would ignore, price is %s, want green", got)
	}
	b.reviseExperiment("button", assignOnly(1))
	s.transport.cut.Store(false)
	s.waitUntilCurrent()
	if got := s.treatmentOf(user(1), "button", nil); got != "green" {
		t.Errorf("online, button is %s, want green by the new weights", got)
	}
	testkit.NoError(b, s.Close(t.Context()))

	for _, unusable := range []string{"", `{"form":1,"vers`, `{"form":1}`, `{"form":999,"version":1,"definitions":{}}`} {
		testkit.NoError(b, os.WriteFile(filepath.Join(dir, "definitions.json"), []byte(unusable), 0o600))
		if _, err := startOffline(); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("with the file %q: NewWith() = %v, want ErrUnavailable", unusable, err)
		}
	}
}

// An assignment that is only in memory would not survive a crash, so nodes assign once the spool is unwritable.
func TestTreatment_withAnUnwritableFolder(t *testing.T) {
	t.Parallel()
	b, dir := newTestEnv(t), filepath.Join(t.TempDir(), "spool")
	b.startExperiment("button", assignOnly(0))
	s := b.openProcess(local.Options{Folder: dir})
	testkit.Await(b, "a file replaces the directory", func() bool { return os.RemoveAll(dir) == nil && os.WriteFile(dir, nil, 0o600) == nil })
	n := 0
	testkit.Await(b, "a node assigns", func() bool {
		n++
		return s.countForwarded(func() { s.treatmentOf(user(n), "button", nil) }) == 1
	})
	if testkit.NoError(b, s.Flush(t.Context())); b.countRows("assignment") != n {
		t.Errorf("%d of %d assignments are stored", b.countRows("assignment"), n)
	}
}
