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

// shop is the server of every second person. As the manual advises, it waits for no exposure and
// no event, but leaves them to one Recorder with a folder. What that has taken must be stored.
type shop struct {
	*client.Recorder

	dir string
}

func (l *life) openShop() (*shop, error) {
	c, err := l.s.Client(l.s.URLs)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "xpd-shop-")
	if err != nil {
		return nil, err
	}
	r, err := client.OpenRecorder(c, dir, client.RecorderOptions{
		Logger: slog.New(slog.DiscardHandler),
		Lost:   func(events []client.Event, why error) { l.say("%d events are given up: %v", len(events), why) },
	})
	if err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return &shop{r, dir}, nil
}

// close returns once all is sent that can be.
func (s *shop) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = s.Close(ctx) // the judge finds what is lost, and knows which exposures a new run has overtaken
	return os.RemoveAll(s.dir)
}

// recorder takes what people see and do, and has it stored later.
type recorder interface {
	Expose(u client.Unit, seen ...client.Treatment) error
	Record(e client.Event) error
}

// leaveToShop hands what a person sees and does to the Recorder.
func (l *life) leaveToShop(to recorder, v world.Visit, got []client.Treatment) {
	now := time.Now().UTC().Truncate(time.Millisecond)
	if v.Person.Kind != world.Bot {
		keys := l.seen(v, got)
		seen := slices.DeleteFunc(got, func(t client.Treatment) bool { return !slices.Contains(keys, t.Experiment) })
		if err := to.Expose(v.Person.User, seen...); err != nil {
			l.complain("exposures", fmt.Sprintf("those of %v were not taken: %v", v.Person.User, err))
		} else {
			l.note(func(j *oracle.Judge) { j.Saw(v.Person, seen, now) })
		}
	}
	taken := map[string]bool{}
	for _, e := range slices.Concat(v.Events...) {
		event := eventOf(v, e, now)
		if err := to.Record(event); err != nil {
			l.complain("events", fmt.Sprintf("%+v was not taken: %v", event, err))
		} else if !taken[e.ID] {
			taken[e.ID] = true
			l.note(func(j *oracle.Judge) { j.Acted(v.Person, oracle.Happened{Event: e, At: event.OccurredAt}) })
		}
	}
}
