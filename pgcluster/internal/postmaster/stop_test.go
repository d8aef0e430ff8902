package postmaster

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

// Stop escalates from SIGINT to SIGQUIT to SIGKILL only as far as necessary.
func TestPostmaster_Stop(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, ignores string
		frozen        bool
		fast          time.Duration
		want          syscall.Signal
	}{
		{"obeys", "", false, time.Hour, syscall.SIGINT},
		{"does not shut down in time", "--ignore-signal=INT", false, time.Millisecond, syscall.SIGQUIT},
		{"stands still", "", true, time.Hour, syscall.SIGKILL},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := newFakePostmaster(t)
			mark := p.MarkLog()
			// Reset the signal handlers, because a child inherits any signals that the test process ignores.
			s, err := p.Start([]string{"PLAY=exec env --default-signal " + tt.ignores + " sh -c 'echo ready; exec sleep 600'"})
			if err != nil {
				t.Fatal(err)
			}
			p.Watch(s, p.ClearServer)
			err = poll.Until(t.Context(), time.Millisecond, func(context.Context) (bool, error) { return mark.Contains("ready"), nil })
			if err == nil && tt.frozen {
				err = p.Freeze(t.Context(), s)
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Stop(t.Context(), tt.fast); err != nil {
				t.Fatal(err)
			}
			if got := s.status.Signal(); got != tt.want || !s.Stopping() || s.WasShutDownOnRequest() || p.Server() != nil {
				t.Errorf("ended by %v, want %v", got, tt.want)
			}
		})
	}
}
