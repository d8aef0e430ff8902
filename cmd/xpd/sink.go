package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
)

// sinkCmd manages sinks, the destinations to which xpd continuously exports its data.
type sinkCmd struct {
	List   listSinksCmd  `cmd:"" default:"withargs" help:"Show place, lag and last error of each."`
	Add    addSinkCmd    `cmd:"" help:"Have one get what is there, and all that follows."`
	Pause  pauseSinkCmd  `cmd:"" help:"Send one nothing for now; its changes are kept."`
	Resume resumeSinkCmd `cmd:"" help:"Let one go on from its place."`
	Replay replaySinkCmd `cmd:"" help:"Send one the rows as they are now once more."`
	Wait   waitSinkCmd   `cmd:"" help:"Wait until one has all that is stored by now."`
	Remove removeSinkCmd `cmd:"" help:"Forget one; what it has got stays there."`
}

// callAndPrintSinks makes one API call and prints the resulting status of the sinks.
func callAndPrintSinks(ctx context.Context, c serviceFlags, s streams, call func(context.Context, client.Sinks) (pipeline.Sinks, error)) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	all, err := call(ctx, cl.Sinks())
	if p, ok := errors.AsType[*client.Problem](err); ok && slices.Contains([]int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity}, p.Status) {
		return errors.New(p.Detail)
	}
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.out, c.JSON, all, sinkTable(all).Write)
}

// sinkTable has a row for each sink, and notes about their problems.
func sinkTable(all pipeline.Sinks) *output.Table {
	t := output.NewTable("NAME", "STATE", "PLACE", "LAG", "KEPT FOR IT", "TO")
	t.IfEmpty = "There is no sink: xpd sink add NAME ADDRESS makes one."
	for _, s := range all.Sinks {
		t.AddRow(s.Name, s.State(), s.Place, s.Lag(), words.Size(s.Backlog)+" of "+words.Size(s.MaxBacklog), s.Where())
		t.AddNotes(s.Name, s.Remarks()...)
	}
	return t
}

type listSinksCmd struct{ serviceFlags }

// Run lists the sinks.
func (c *listSinksCmd) Run(ctx context.Context, s streams) error {
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) { return sinks.List(ctx) })
}

type namedSink struct {
	Name string `arg:"" help:"Name of the sink."`

	serviceFlags
}

// sinkSince is the --from flag, which excludes older rows from a backfill.
type sinkSince struct {
	From string `placeholder:"TIME" help:"Of assignments, exposures and events only those stored since: 2026-12-01 (in UTC), '2026-12-01 14:05+01:00', or 36h ago as 36h."`
}

func (f sinkSince) time() (*time.Time, error) { return parseTimeFlag("--from", f.From) }

// parseTimeFlag parses a date, a timestamp or a duration before now. It returns nil for empty text.
func parseTimeFlag(flag, text string) (*time.Time, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // the flag is not set
	}
	if ago, err := time.ParseDuration(text); err == nil {
		return new(time.Now().Add(-ago.Abs())), nil
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return &day, nil
	}
	t, err := pgcluster.ParseMoment(text, time.Local)
	if err != nil {
		return nil, fmt.Errorf("%s %w", flag, err)
	}
	return &t, nil
}

type addSinkCmd struct {
	Name string `arg:"" help:"Its name. Its keys are sink.NAME.… in each host's file of keys."`
	To   string `arg:"" name:"address" help:"Parquet: /a/folder or s3://BUCKET/FOLDER; kafka://HOST:PORT/TOPIC; clickhouse://HOST:PORT/DATABASE; a webhook: https://…"`

	sinkSince
	Tables     []string      `placeholder:"TABLE" help:"Only these, such as events,exposures; or all."`
	Every      time.Duration `help:"Time between two batches: 1s, or 1m for Parquet."`
	MaxBacklog string        `placeholder:"SIZE" help:"What PostgreSQL keeps for it: 1GB. Past that it gets all rows again."`
	SinkCA     string        `name:"sink-ca" type:"existingfile" placeholder:"FILE" help:"Certificates to believe of the sink, instead of the hosts' own."`
	Reports    *bool         `negatable:"" help:"Have a ClickHouse answer what kept sums do not have."`
	Replace    bool          `help:"Change a sink of that name; what is not said stays as it is."`
	Force      bool          `help:"Also if it does not answer now."`

	serviceFlags
}

// Run adds the sink after the service has tested it.
func (c *addSinkCmd) Run(ctx context.Context, s streams) error {
	a := pipeline.Addition{Sink: pipeline.Sink{Name: c.Name, To: c.To, Tables: c.Tables, Reports: c.Reports != nil && *c.Reports}, Replace: c.Replace, Force: c.Force}
	a.Every = int64((c.Every + time.Second - 1) / time.Second)
	var err error
	if a.MaxBacklog, err = units.RAMInBytes(cmp.Or(c.MaxBacklog, "0")); err != nil {
		return fmt.Errorf("--max-backlog %q: want a size such as 500MB or 20GB", c.MaxBacklog)
	}
	if slices.Equal(a.Tables, []string{"all"}) {
		a.Tables = nil
	}
	if a.From, err = c.time(); err != nil {
		return err
	}
	if c.SinkCA != "" {
		pem, err := os.ReadFile(c.SinkCA)
		if err != nil {
			return err
		}
		a.CA = string(pem)
	}
	if _, err := a.Checked(); err != nil { // Validate locally so that credentials in the address are never sent.
		return err
	}
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		all, err := sinks.List(ctx)
		if err != nil {
			return all, err
		}
		if was, err := all.Named(a.Name); err == nil && c.Replace {
			c.inheritUnset(&a.Sink, was.Sink)
		}
		return sinks.Add(ctx, a)
	})
}

// inheritUnset copies the settings that no flag sets from the existing sink.
func (c *addSinkCmd) inheritUnset(s *pipeline.Sink, was pipeline.Sink) {
	s.Every, s.MaxBacklog, s.CA = cmp.Or(s.Every, was.Every), cmp.Or(s.MaxBacklog, was.MaxBacklog), cmp.Or(s.CA, was.CA)
	if len(c.Tables) == 0 {
		s.Tables = was.Tables
	}
	if c.Reports == nil {
		s.Reports = was.Reports
	}
}

type pauseSinkCmd struct{ namedSink }

// Run pauses the sink.
func (c *pauseSinkCmd) Run(ctx context.Context, s streams) error {
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) { return sinks.Pause(ctx, c.Name) })
}

type resumeSinkCmd struct{ namedSink }

// Run resumes the sink.
func (c *resumeSinkCmd) Run(ctx context.Context, s streams) error {
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		return sinks.Resume(ctx, c.Name)
	})
}

type replaySinkCmd struct {
	namedSink
	sinkSince
}

// Run starts a new backfill of the sink.
func (c *replaySinkCmd) Run(ctx context.Context, s streams) error {
	from, err := c.time()
	if err != nil {
		return err
	}
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		return sinks.Replay(ctx, c.Name, pipeline.Replay{From: from})
	})
}

type removeSinkCmd struct{ namedSink }

// Run removes the sink. It lists the sinks first to report a mistyped name, because the API's removal is idempotent and
// accepts unknown names.
func (c *removeSinkCmd) Run(ctx context.Context, s streams) error {
	return callAndPrintSinks(ctx, c.serviceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		all, err := sinks.List(ctx)
		if err == nil {
			_, err = all.Named(c.Name)
		}
		if err != nil {
			return all, err
		}
		return sinks.Remove(ctx, c.Name)
	})
}
