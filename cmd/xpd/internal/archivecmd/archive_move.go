package archivecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/sinkcmd"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/months"
)

// archiver copies old events to files or verifies them in a sink, and then removes them from the database.
//
// The server divides the event table into numbered parts, and each request covers one part. The archiver detects
// changes by comparing tallies. A tally is the count and the checksum of a set of events.
type archiver struct {
	service client.OldEvents
	before  string        // first month that stays in the database, such as 2026-06
	timeout time.Duration // per request
	stderr  io.Writer
	files   archiveDir // no files are written if the path is empty
	sink    string     // name of the sink that must store the events, or ""

	allowUnverified bool // Remove events even if the sink cannot be read.

	plan  months.Plan      // the number of parts, the experiments that need the events, and the events removed earlier
	parts [][]months.Month // tallies by month, for each part of the event table
}

// checkNotNeeded returns an error that names the experiments that prevent archiving, because their runs have not stopped.
func (a *archiver) checkNotNeeded(ctx context.Context) error {
	if err := a.replan(ctx); err != nil {
		return err
	}
	return a.describeBlockers()
}

// describeBlockers is like checkNotNeeded, but uses the current plan.
func (a *archiver) describeBlockers() error {
	var blockers []string
	for _, n := range a.plan.Experiments {
		// Do is the action that the user must take before archiving, or "" if the experiment is no obstacle.
		if n.Do != "" {
			blockers = append(blockers, fmt.Sprintf("experiment %s needs the events since %s and %s", n.Experiment, n.Since.Format(time.DateOnly), n.Do))
		}
	}
	if len(blockers) > 0 {
		return errors.New(strings.Join(blockers, "\n"))
	}
	return nil
}

// replan fetches a.plan from the server.
func (a *archiver) replan(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	a.plan, err = a.service.Plan(ctx, a.before)
	return err
}

// forEachPart calls do for the given parts of the event table, with a timeout per part, and shows the progress.
func (a *archiver) forEachPart(ctx context.Context, label string, parts []int, do func(ctx context.Context, part int) error) error {
	p := progressMeter{w: a.stderr, label: label, total: len(parts), last: time.Now()}
	defer p.end()
	for i, part := range parts {
		step, cancel := context.WithTimeout(ctx, a.timeout)
		err := do(step, part)
		cancel()
		if err != nil {
			return err
		}
		p.show(i + 1)
	}
	return nil
}

// scan refreshes the plan and tallies the old events in every part of the table.
func (a *archiver) scan(ctx context.Context) error {
	if err := a.replan(ctx); err != nil {
		return err
	}
	a.parts = make([][]months.Month, a.plan.Parts)
	parts := make([]int, a.plan.Parts)
	for i := range parts {
		parts[i] = i
	}
	return a.forEachPart(ctx, "scanning", parts, func(ctx context.Context, part int) error {
		found, err := a.service.Sums(ctx, a.before, part)
		a.parts[part] = found.Months
		for _, need := range found.Experiments {
			a.addNeed(need)
		}
		return err
	})
}

// addNeed adds an experiment to the plan, or extends its need to an earlier time.
func (a *archiver) addNeed(need months.Need) {
	i := slices.IndexFunc(a.plan.Experiments, func(n months.Need) bool { return n.Experiment == need.Experiment })
	if i < 0 {
		a.plan.Experiments = append(a.plan.Experiments, need)
	} else if need.Since.Before(a.plan.Experiments[i].Since) {
		a.plan.Experiments[i] = need
	}
}

// monthTotals sums the tallies of all parts by month, oldest month first.
func (a *archiver) monthTotals() []months.Month {
	sums := map[string]months.Tally{}
	for _, part := range a.parts {
		for _, month := range part {
			sums[month.Month] = sums[month.Month].Plus(month.Tally)
		}
	}
	var out []months.Month
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		out = append(out, months.Month{Month: name, Tally: sums[name]})
	}
	return out
}

// save ensures that the files and the sink hold all events that are to be archived, and returns the months of those events.
func (a *archiver) save(ctx context.Context) (saved []savedMonth, err error) {
	if a.files.path != "" {
		saved, err = a.saveFiles(ctx)
	} else if err = a.scan(ctx); err == nil {
		for _, month := range a.monthTotals() {
			saved = append(saved, savedMonth{Month: month})
		}
	}
	if err == nil && len(saved) > 0 {
		err = a.describeBlockers() // The scan can find further experiments.
	}
	if err != nil || a.sink == "" {
		return saved, err
	}
	// Check the sink after the scan, because exactly the scanned events will be removed.
	for i := range saved {
		saved[i].Sink = a.sink
	}
	return saved, a.syncSink(ctx)
}

// syncSink waits until the sink has caught up, and verifies that the sink stores the events to archive.
func (a *archiver) syncSink(ctx context.Context) error {
	sinks := a.service.Client.Sinks()
	// sinkcmd.AwaitSink fails if the sink is paused, so the call to Resume below never unpauses a sink that a user has paused.
	if _, err := sinkcmd.AwaitSink(ctx, sinks, a.sink, a.timeout, a.stderr); err != nil {
		return err
	}
	step, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	// A resumed sink gets a batch even if nothing has changed, so the next wait also tests the destination of an idle sink.
	if _, err := sinks.Resume(step, a.sink); err != nil {
		return err
	}
	status, err := sinkcmd.AwaitSink(ctx, sinks, a.sink, a.timeout, a.stderr)
	switch s, _ := status.Named(a.sink); {
	case err != nil:
		return err
	case !s.Wants("events") || !s.Wants("units"):
		return fmt.Errorf("sink %s cannot be used for archiving, because it does not export both the events table and the units table", a.sink)
	case !s.Whole: // The sink has no complete backfill.
		return fmt.Errorf("sink %s may be missing older events: run xpd sink replay %[1]s to backfill them", a.sink)
	}
	return a.verifySink(ctx)
}

// saveFiles exports the months that have no complete file, and repeats the export if events change in the meantime.
func (a *archiver) saveFiles(ctx context.Context) ([]savedMonth, error) {
	for range maxArchiveRounds {
		if err := a.scan(ctx); err != nil {
			return nil, err
		}
		saved, missing, err := a.compareFiles()
		if err != nil || len(missing) == 0 {
			return saved, err
		}
		if err := a.export(ctx, missing); err != nil {
			return nil, err
		}
		saved, missing, err = a.compareFiles()
		if err != nil || len(missing) == 0 {
			return saved, err
		}
		fmt.Fprintf(a.stderr, "events of %s arrived or changed during the export: exporting again\n", strings.Join(missing, ", "))
	}
	return nil, fmt.Errorf("events from before %s are still arriving or changing after %d exports", a.before, maxArchiveRounds)
}

// compareFiles compares the files with the database. missing lists the months for which no file holds all events.
func (a *archiver) compareFiles() (saved []savedMonth, missing []string, err error) {
	for _, month := range a.monthTotals() {
		var removed months.Tally
		// plan.Moved has the tallies of the events that earlier runs of the command removed.
		if i := slices.IndexFunc(a.plan.Moved, func(o months.Month) bool { return o.Month == month.Month }); i >= 0 {
			removed = a.plan.Moved[i].Tally
		}
		file, err := a.files.findComplete(month, removed)
		if err != nil {
			return nil, nil, err
		}
		if file == "" {
			missing = append(missing, month.Month)
			continue
		}
		size, err := fileSize(file)
		if err != nil {
			return nil, nil, err
		}
		saved = append(saved, savedMonth{Month: month, File: file, Bytes: size})
	}
	return saved, missing, nil
}

// export writes the events of the named months to temporary files, in a single pass.
func (a *archiver) export(ctx context.Context, names []string) (err error) {
	writers, err := a.files.createWriters(names)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, writers.close(err == nil)) }()
	return a.forEachPart(ctx, "exporting", a.partsWithMonths(names), func(ctx context.Context, part int) error {
		found, err := a.service.Events(ctx, names, part)
		if err != nil {
			return err
		}
		for _, r := range found.Rows {
			if err := writers.add(r); err != nil {
				return err
			}
		}
		return nil
	})
}

// partsWithMonths returns the parts of the table that have events in the named months.
func (a *archiver) partsWithMonths(names []string) []int {
	var out []int
	for i, part := range a.parts {
		if slices.ContainsFunc(part, func(o months.Month) bool { return slices.Contains(names, o.Month) }) {
			out = append(out, i)
		}
	}
	return out
}

// saveFinalResults has the service store the final results that reports will show once the events are gone.
func (a *archiver) saveFinalResults(ctx context.Context, saved []savedMonth) error {
	names := make([]string, len(saved))
	for i, s := range saved {
		names[i] = s.Month.Month
	}
	for {
		step, cancel := context.WithTimeout(ctx, a.timeout)
		prepared, err := a.service.Prepare(step, names)
		cancel()
		if err != nil {
			return fmt.Errorf("cannot save the final results of the stopped experiments: %w", err)
		}
		for _, key := range prepared.Kept {
			fmt.Fprintf(a.stderr, "saved the final result of experiment %s\n", key)
		}
		if prepared.Left == 0 { // No experiment is still waiting for its final result to be saved.
			return nil
		}
	}
}

// maxThrottlePause caps the pause after a removal step, which may have been slow only because there was no primary.
const maxThrottlePause = time.Second

// remove deletes the saved events from the database, part by part, and returns their number. After each part it pauses for
// as long as the part took, up to maxThrottlePause, to leave capacity for other requests.
func (a *archiver) remove(ctx context.Context) (removed int64, err error) {
	var parts []int
	for i, part := range a.parts {
		if len(part) > 0 {
			parts = append(parts, i)
		}
	}
	err = a.forEachPart(ctx, "removing", parts, func(ctx context.Context, part int) error {
		start := time.Now()
		result, err := a.service.Remove(ctx, part, a.parts[part])
		if err != nil {
			return err
		}
		removed += result.Events
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(time.Since(start), maxThrottlePause)):
			return nil
		}
	})
	return removed, err
}

// reclaim drops the partitions that have become empty, and returns their size. A failure is only a warning, because the
// cluster also drops such partitions in the background.
func (a *archiver) reclaim(ctx context.Context) (freed int64) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	result, err := a.service.Reclaim(ctx)
	if err != nil {
		fmt.Fprintln(a.stderr, "warning: cannot drop the empty event partitions now:", err)
	}
	if result.PendingBytes > 0 {
		fmt.Fprintf(a.stderr, "%s of empty partitions are in use; xpd drops them later (see xpd retention show)\n", words.Size(result.PendingBytes))
	}
	return result.Bytes
}

// progressMeter shows progress as a bar on a terminal, and as an occasional line otherwise.
type progressMeter struct {
	w     io.Writer
	label string
	total int
	bar   display.ProgressBar
	last  time.Time // when the last line was printed
}

func (m *progressMeter) show(done int) {
	if display.IsTerminal(m.w) {
		m.bar.Draw(m.w, m.label, int64(done), int64(m.total))
		return
	}
	if time.Since(m.last) >= display.ProgressInterval {
		m.last = time.Now()
		fmt.Fprintf(m.w, "%s: %d %%\n", m.label, 100*done/m.total)
	}
}

func (m *progressMeter) end() {
	m.bar.Erase(m.w)
}
