package sinkcmd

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
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pipeline"
)

// Sink manages sinks, the destinations to which xpd continuously exports its data.
type Sink struct {
	List   listSinksCmd  `cmd:"" default:"withargs" help:"List sinks with their offset, lag and last error."`
	Add    createSinkCmd `cmd:"" name:"create" aliases:"add" help:"Create a sink." detail:"xpd backfills existing rows, then streams new changes."`
	Pause  pauseSinkCmd  `cmd:"" help:"Pause a sink. xpd retains its pending changes."`
	Resume resumeSinkCmd `cmd:"" help:"Resume a sink from its last offset."`
	Replay replaySinkCmd `cmd:"" help:"Send the current rows to a sink again."`
	Wait   waitSinkCmd   `cmd:"" help:"Wait until a sink has received all data stored so far." detail:"The command waits for as long as the sink works. --timeout limits each request, and the time for which the sink may keep failing."`
	Remove deleteSinkCmd `cmd:"" name:"delete" aliases:"remove" help:"Delete a sink. Exported data stays at the destination."`
}

// callAndPrintSinks makes one API call and prints the resulting status of the sinks.
func callAndPrintSinks(ctx context.Context, c command.ServiceFlags, s command.Streams, call func(context.Context, client.Sinks) (pipeline.Sinks, error)) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, cl, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	status, err := call(ctx, cl.Sinks())
	if p, ok := errors.AsType[*client.Problem](err); ok && slices.Contains([]int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity}, p.Status) {
		return errors.New(p.Detail)
	}
	if err != nil {
		return conn.Explain(err)
	}
	return output.Print(s.Out, c.JSON, status, sinkTable(status).Write)
}

// sinkTable has a row for each sink, and notes about their problems.
func sinkTable(status pipeline.Sinks) *output.Table {
	t := output.NewTable("NAME", "STATE", "OFFSET", "LAG", "BACKLOG", "DESTINATION")
	t.IfEmpty = "No sinks exist. Run xpd sink create NAME ADDRESS to create a sink."
	for _, s := range status.Sinks {
		// Place is the sink's offset in the export stream.
		t.AddRow(s.Name, s.State(), s.Place, s.Lag(), words.Size(s.Backlog)+" of "+words.Size(s.MaxBacklog), s.Where())
		t.AddNotes(s.Name, s.Remarks()...)
	}
	return t
}

type listSinksCmd struct{ command.ServiceFlags }

// Run lists the sinks.
func (c *listSinksCmd) Run(ctx context.Context, s command.Streams) error {
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) { return sinks.List(ctx) })
}

// namedSink holds the argument and the flags that all commands for one sink share.
type namedSink struct {
	Name string `arg:"" help:"Name of the sink."`

	command.ServiceFlags
}

// preview checks that the sink exists, and prints action as the result of a dry run.
func (c *namedSink) preview(ctx context.Context, s command.Streams, action string) error {
	status, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (pipeline.Sinks, error) {
		return cl.Sinks().List(ctx)
	})
	if err != nil {
		return err
	}
	if _, err := status.Named(c.Name); err != nil {
		return err
	}
	return output.DryRun(s.Out, c.JSON, action)
}

// sinkSince is the --from flag, which excludes older rows from a backfill.
type sinkSince struct {
	From string `placeholder:"TIME" help:"Backfill only the assignments, exposures and events stored since this time: a UTC date (2026-12-01), a timestamp ('2026-12-01 14:05+01:00') or an age (36h)."`
}

func (f sinkSince) parseFrom() (*time.Time, error) { return command.ParseTimeFlag("--from", f.From) }

type createSinkCmd struct {
	Name string `arg:"" help:"Name of the sink. Its credentials are the sink.NAME.… entries in each host's credentials file."`
	To   string `arg:"" name:"address" help:"Destination: /DIRECTORY or s3://BUCKET/PREFIX for Parquet files, kafka://HOST:PORT/TOPIC, clickhouse://HOST:PORT/DATABASE (for shards, HOST:PORT,HOST:PORT/DATABASE?cluster=NAME), or an https:// URL for a webhook."`

	sinkSince
	Tables     []string      `placeholder:"TABLE" help:"Tables to export, such as events,exposures, or all."`
	Every      time.Duration `placeholder:"DURATION" help:"Interval between batches (default: 1s, or 1m for Parquet)."`
	MaxBacklog string        `placeholder:"SIZE" help:"Maximum backlog that PostgreSQL retains for the sink (default: 1GB). Beyond this limit, xpd backfills all rows again."`
	SinkCA     string        `name:"sink-ca" type:"existingfile" placeholder:"FILE" help:"CA certificates for verifying the sink, instead of the hosts' trusted certificates."`
	Reports    *bool         `negatable:"" help:"Compute reports in this ClickHouse sink."`
	Replace    bool          `help:"Update an existing sink with this name. Settings that you omit keep their current values."`
	Force      bool          `help:"Create the sink even if the destination is unreachable."`

	command.ServiceFlags
}

// Run creates the sink. Unless --force is set, the server first tests the destination.
func (c *createSinkCmd) Run(ctx context.Context, s command.Streams) error {
	a := pipeline.Addition{
		Sink: pipeline.Sink{Name: c.Name, To: c.To, Tables: c.Tables, Reports: c.Reports != nil && *c.Reports}, Replace: c.Replace, Force: c.Force,
	}
	a.Every = int64((c.Every + time.Second - 1) / time.Second) // Round up to whole seconds.
	var err error
	if a.MaxBacklog, err = units.RAMInBytes(cmp.Or(c.MaxBacklog, "0")); err != nil {
		return fmt.Errorf("invalid --max-backlog %q: expected a size such as 500MB or 20GB", c.MaxBacklog)
	}
	if slices.Equal(a.Tables, []string{"all"}) {
		a.Tables = nil
	}
	if a.From, err = c.parseFrom(); err != nil {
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
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		status, err := sinks.List(ctx)
		if err != nil {
			return status, err
		}
		if existing, err := status.Named(a.Name); err == nil && c.Replace {
			c.inheritUnset(&a.Sink, existing.Sink)
		}
		return sinks.Add(ctx, a)
	})
}

// inheritUnset copies the settings that no flag sets from the existing sink.
func (c *createSinkCmd) inheritUnset(s *pipeline.Sink, existing pipeline.Sink) {
	s.Every, s.MaxBacklog, s.CA = cmp.Or(s.Every, existing.Every), cmp.Or(s.MaxBacklog, existing.MaxBacklog), cmp.Or(s.CA, existing.CA)
	if len(c.Tables) == 0 {
		s.Tables = existing.Tables
	}
	if c.Reports == nil {
		s.Reports = existing.Reports
	}
}

type pauseSinkCmd struct{ namedSink }

// Run pauses the sink.
func (c *pauseSinkCmd) Run(ctx context.Context, s command.Streams) error {
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) { return sinks.Pause(ctx, c.Name) })
}

type resumeSinkCmd struct{ namedSink }

// Run resumes the sink.
func (c *resumeSinkCmd) Run(ctx context.Context, s command.Streams) error {
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		return sinks.Resume(ctx, c.Name)
	})
}

type replaySinkCmd struct {
	namedSink
	sinkSince
	command.ChangeFlags
}

// Run starts a new backfill of the sink.
func (c *replaySinkCmd) Run(ctx context.Context, s command.Streams) error {
	from, err := c.parseFrom()
	if err != nil {
		return err
	}
	if c.DryRun {
		return c.preview(ctx, s, "send the current rows to the sink "+c.Name+" again")
	}
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		return sinks.Replay(ctx, c.Name, pipeline.Replay{From: from})
	})
}

type deleteSinkCmd struct {
	namedSink
	command.ChangeFlags
}

// Run deletes the sink. It lists the sinks first to report a mistyped name, because the API's deletion is idempotent and
// accepts unknown names.
func (c *deleteSinkCmd) Run(ctx context.Context, s command.Streams) error {
	if c.DryRun {
		return c.preview(ctx, s, "delete the sink "+c.Name)
	}
	return callAndPrintSinks(ctx, c.ServiceFlags, s, func(ctx context.Context, sinks client.Sinks) (pipeline.Sinks, error) {
		status, err := sinks.List(ctx)
		if err == nil {
			_, err = status.Named(c.Name)
		}
		if err != nil {
			return status, err
		}
		return sinks.Remove(ctx, c.Name)
	})
}
