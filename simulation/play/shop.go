package play

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// shop is the simulated application server for the users with odd numbers, in visits without local evaluation. As the documentation
// recommends, it does not wait for exposures and events to be stored, but passes them to one disk-backed Recorder. Everything that
// the Recorder accepts must eventually be stored.
type shop struct {
	*client.Recorder

	dir string
}

func (sim *runner) openShop() (*shop, error) {
	c, err := sim.s.Client(sim.s.URLs)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "xpd-shop-")
	if err != nil {
		return nil, err
	}
	r, err := client.OpenRecorder(c, dir, client.RecorderOptions{
		Logger: slog.New(slog.DiscardHandler),
		Lost: func(events []client.Event, cause error) {
			sim.logf("the Recorder discarded %d events: %v", len(events), cause)
		},
	})
	if err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return &shop{r, dir}, nil
}

// close flushes as much as possible and removes the directory.
func (s *shop) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_ = s.Close(ctx) // the oracle detects losses, and allows for exposures that a new run made obsolete
	return os.RemoveAll(s.dir)
}

// recorder accepts exposures and events, and stores them asynchronously.
type recorder interface {
	Expose(u client.Unit, seen ...client.Treatment) error
	Record(e client.Event) error
}

// recordAsync passes the exposures and events of a visit to a recorder.
func (sim *runner) recordAsync(to recorder, v world.Visit, got []client.Treatment) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	if v.Person.Kind != world.Bot {
		keys := sim.seenExperiments(v, got)
		seen := slices.DeleteFunc(got, func(t client.Treatment) bool { return !slices.Contains(keys, t.Experiment) })
		if err := to.Expose(v.Person.User, seen...); err != nil {
			sim.addViolation("exposures", fmt.Sprintf("the Recorder rejected the exposures of %v: %v", v.Person.User, err))
		} else {
			acceptedAt := time.Now()
			sim.enqueueCheck(func(j *oracle.Judge) { j.Saw(v.Person, seen, acceptedAt) })
		}
	}
	accepted := map[string]bool{}
	for _, e := range slices.Concat(v.Events...) {
		event := eventOf(v, e, now)
		if err := to.Record(event); err != nil {
			sim.addViolation("events", fmt.Sprintf("the Recorder rejected the event %+v: %v", event, err))
		} else if !accepted[e.ID] {
			accepted[e.ID] = true
			happened := oracle.Happened{Event: e, At: event.OccurredAt, AcceptedAt: time.Now()}
			sim.enqueueCheck(func(j *oracle.Judge) { j.Acted(v.Person, happened) })
		}
	}
}
