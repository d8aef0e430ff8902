package monitorcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover"
)

// History is the command pgctl history, which shows the cluster's events.
type History struct {
	Epoch uint64 `arg:"" optional:"" help:"Epoch to show a detailed report for."`
	Long  bool   `short:"l" help:"Show each event's full reason and phases instead of one line."`
	Limit int    `short:"n" default:"50" placeholder:"N" help:"Maximum number of events to show, up to 200."`
	Since string `placeholder:"TIME" help:"Show only events since this time: an age (2h), a date (2026-11-21) or a timestamp (2026-11-21T03:14:15Z)."`
}

// Run prints the cluster's events, oldest first. It prints one line per event, or a full report for one epoch.
func (c *History) Run(ctx context.Context, env *command.Env) error {
	since, err := parseSince(c.Since, time.Now())
	if err != nil {
		return err
	}
	limit := c.Limit
	if c.Epoch != 0 || c.Since != "" {
		limit = max(limit, command.MaxEvents) // Fetch everything, because the filters are applied below.
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	history, err := env.Reader.ClusterHistory(ctx, limit)
	if err != nil {
		return env.ExplainReadError(err)
	}
	events := slices.DeleteFunc(slices.Clone(history), func(e failover.Event) bool {
		return e.At.Before(since) || (c.Epoch != 0 && !involvesEpoch(e, c.Epoch))
	})
	switch {
	case c.Epoch != 0 && len(events) == 0:
		return explainUnknownEpoch(c.Epoch, history)
	case env.JSON:
		return output.JSON(env.Out, append([]failover.Event{}, lastEvents(events, c.Limit)...))
	case c.Epoch != 0:
		return env.Print(nil, clustertext.EpochReport(c.Epoch, events, history))
	}
	show := historyTable
	if c.Long {
		show = historyText
	}
	return env.Print(nil, show(lastEvents(events, c.Limit)))
}

func lastEvents(events []failover.Event, n int) []failover.Event {
	return events[max(0, len(events)-max(0, n)):]
}

// parseSince parses --since, which is a timestamp or a duration before now.
func parseSince(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(s); err == nil {
		return now.Add(-d), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z", "2006-01-02T15:04Z", "2006-01-02"} {
		if at, err := time.Parse(layout, s); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid --since %s: use an age, such as 90m or 48h, or a time, such as 2026-11-21T03:14:15Z or 2026-11-21 (UTC)", s)
}

// involvesEpoch reports whether e happened in the epoch, or started or tried to start the epoch.
func involvesEpoch(e failover.Event, epoch uint64) bool {
	return e.Epoch == epoch || slices.ContainsFunc(e.Steps, func(s failover.PhaseTime) bool { return s.Epoch == epoch })
}

func explainUnknownEpoch(epoch uint64, history []failover.Event) error {
	if len(history) == 0 {
		return fmt.Errorf("epoch %d not found: the cluster history is empty", epoch)
	}
	low, high := history[0].Epoch, history[0].Epoch
	for _, e := range history {
		low, high = min(low, e.Epoch), max(high, e.Epoch)
	}
	return fmt.Errorf("epoch %d not found: the last %d events cover epochs %d to %d", epoch, len(history), low, high)
}

// historyText formats each event as a few lines.
func historyText(events []failover.Event) string {
	if len(events) == 0 {
		return historyTable(events)
	}
	var b strings.Builder
	for _, e := range events {
		b.WriteString(clustertext.EventText(e))
	}
	return b.String()
}

// historyTable formats the events as a table, with a heading row for each day. If the table is too wide, the REASON, NODES
// and EVENT columns are shortened.
func historyTable(events []failover.Event) string {
	if len(events) == 0 {
		return "no events\n"
	}
	var b strings.Builder
	rows := [][]string{{"TIME", "EPOCH", "EVENT", "NODES", "TOOK", "REASON"}}
	day := ""
	for _, e := range events {
		at := e.At.UTC()
		if today := at.Format(time.DateOnly); today != day {
			day = today
			rows = append(rows, []string{day})
		}
		rows = append(rows, []string{at.Format("15:04:05Z"), strconv.FormatUint(e.Epoch, 10), e.Kind, clustertext.FormatEventNodes(e), clustertext.FormatEventDuration(e), e.Reason})
	}
	b.WriteString(output.FormatTable(rows, output.CutEnd(5, 30), output.CutMiddle(3, 14), output.CutEnd(2, 12), output.CutEnd(5, 8)))
	b.WriteString("Run pgctl history EPOCH for the details of an epoch.\n")
	return b.String()
}
