package monitorcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/words"
)

// LostWrites is the command pgctl lost-writes, which shows the recoveries of lost writes.
type LostWrites struct {
	Recovery string `arg:"" optional:"" help:"ID of a recovery. The command then prints each row that was left out as one line of JSON."`
}

// Run prints the counts of all recoveries, or the rows that one recovery has left out.
func (c *LostWrites) Run(ctx context.Context, env *command.Env) error {
	if c.Recovery != "" {
		return c.printRows(ctx, env)
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	recoveries, err := env.Writer.WriteRecoveries(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("cannot read the recoveries, which are stored on the primary: %w\n"+
			"Run pgctl doctor to see why, and which nodes have rows to upload", err)}
	} else if err != nil {
		return env.ExplainReadError(err)
	}
	if len(recoveries) == 0 {
		return env.Print(recoveries, "no node has returned with lost writes\n")
	}
	texts := make([]string, len(recoveries))
	for i, r := range recoveries {
		texts[i] = describeRecovery(r)
	}
	return env.Print(recoveries, strings.Join(texts, "\n"))
}

func (c *LostWrites) printRows(ctx context.Context, env *command.Env) error {
	out := json.NewEncoder(env.Out)
	for from := int64(0); ; {
		pageCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
		page, err := env.Writer.LostWrites(pageCtx, c.Recovery, from)
		cancel()
		if err != nil {
			return env.ExplainReadError(err)
		}
		for _, row := range page.Rows {
			if err := out.Encode(row); err != nil {
				return err
			}
		}
		if from = page.Next; from == 0 {
			return nil
		}
	}
}

func describeRecovery(r client.WriteRecovery) string {
	progress := "finished"
	switch {
	case r.Uploaded < r.Rows:
		progress = words.Count(r.Uploaded) + " uploaded so far"
	case r.FinishedAt.IsZero():
		progress = words.Count(r.Processed) + " processed so far"
	}
	heading := fmt.Sprintf("%s: %s saved %s at %s; %s\n", r.ID, r.Node, words.CountNoun(r.Rows, "row"), r.SavedAt.Format(time.DateTime+"Z"), progress)
	if len(r.Counts) == 0 {
		return heading
	}
	table, hint := output.NewTable("KIND", "ROWS", "OUTCOME", "MEANING"), ""
	for _, count := range r.Counts {
		table.AddRow(count.Kind, words.Count(count.Rows), count.Outcome, wire.Explain(count.Outcome))
		if count.Outcome != wire.Recovered && count.Outcome != wire.Present {
			hint = "to list the rows that were left out, run pgctl lost-writes " + r.ID + "\n"
		}
	}
	return heading + table.String() + hint
}
