package sinkcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pipeline"
)

type waitSinkCmd struct{ namedSink }

// Run waits until the sink has caught up. --timeout applies only while the sink is failing.
func (c *waitSinkCmd) Run(ctx context.Context, s command.Streams) error {
	conn, cl, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	status, err := AwaitSink(ctx, cl.Sinks(), c.Name, c.Timeout, s.Err)
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.Out, c.JSON, status, sinkTable(status).Write)
}

// AwaitSink waits until a sink has every change that was committed before the call. It fails if the sink is paused or
// keeps failing for longer than timeout. It shows the progress on stderr, and returns the latest status of all sinks.
func AwaitSink(ctx context.Context, sinks client.Sinks, name string, timeout time.Duration, stderr io.Writer) (status pipeline.Sinks, err error) {
	var wait pipeline.Wait
	var bar display.ProgressBar
	defer bar.Erase(stderr)
	lastHealthy, lastPrinted := time.Now(), time.Now()
	err = poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if status, err = sinks.List(ctx); err != nil {
			return false, err
		}
		s, err := status.Named(name)
		switch {
		case err != nil:
			return false, err
		case wait.Over(status, s):
			return true, nil
		case s.Paused:
			return false, fmt.Errorf("sink %s is paused: run xpd sink resume %[1]s", name)
		case s.Error == "":
			lastHealthy = time.Now()
		case time.Since(lastHealthy) > timeout:
			return false, fmt.Errorf("sink %s keeps failing: %s", name, s.Error)
		}
		if text := fmt.Sprintf("%s: %s, lag %s", name, s.State(), s.Lag()); display.IsTerminal(stderr) {
			bar.Draw(stderr, text, 0, 0)
		} else if time.Since(lastPrinted) >= display.ProgressInterval {
			lastPrinted = time.Now()
			fmt.Fprintln(stderr, text)
		}
		return false, nil
	})
	return status, err
}
