package main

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
	"github.com/xpd-platform/xpd/report/months"
)

// archiver copies old events to files or verifies them in a sink, and then removes them from the database.
type archiver struct {
	service client.OldEvents
	before  string
	timeout time.Duration // per request
	stderr  io.Writer
	files   archiveDir // no files are written if the path is empty
	sink    string     // name of the sink that must store the events, or ""

	allowUnverified bool // Remove events even if the sink cannot be read.

	plan  months.Plan
	parts [][]months.Month // tallies by month, for each part of the event table
}

// checkNotNeeded returns an error that names the experiments whose reports need the events.
func (a *archiver) checkNotNeeded(ctx context.Context) error {
	if err := a.replan(ctx); err != nil {
		return err
	}
	var all []string
	for _, n := range a.plan.Experiments {
		if n.Do != "" {
			all = append(all, fmt.Sprintf("experiment %s needs events from %s on, and %s", n.Experiment, n.Since.Format(time.DateOnly), n.Do))
		}
	}
	if len(all) > 0 {
		return errors.New(strings.Join(all, "\n"))
	}
	return nil
}

func (a *archiver) replan(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	a.plan, err = a.service.Plan(ctx, a.before)
	return err
}

// forEachPart calls do for the given parts of the event table, with a timeout per part, and shows the progress.
func (a *archiver) forEachPart(ctx context.Context, what string, parts []int, do func(ctx context.Context, part int) error) error {
	p := meter{w: a.stderr, label: what, total: len(parts), last: time.Now()}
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
	all := make([]int, a.plan.Parts)
	for i := range all {
		all[i] = i
	}
	return a.forEachPart(ctx, "looking", all, func(ctx context.Context, part int) error {
		found, err := a.service.Sums(ctx, a.before, part)
		a.parts[part] = found.Months
		return err
	})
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

// save ensures that the files and the sink hold all events that are to be archived.
func (a *archiver) save(ctx context.Context) (saved []savedMonth, err error) {
	if a.files.path != "" {
		saved, err = a.saveFiles(ctx)
	} else if err = a.scan(ctx); err == nil {
		for _, month := range a.monthTotals() {
			saved = append(saved, savedMonth{Month: month})
		}
	}
	if err != nil || a.sink == "" {
		return saved, err
	}
	// Check the sink after the scan, because exactly the scanned events will be removed.
	for i := range saved {
		saved[i].Sink = a.sink
	}
	return saved, a.saveSink(ctx)
}

func (a *archiver) saveSink(ctx context.Context) error {
	sinks := a.service.Client.Sinks()
	if _, err := awaitSink(ctx, sinks, a.sink, a.timeout, a.stderr); err != nil { // fails if the sink is paused, so Resume below cannot unpause it
		return err
	}
	step, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	if _, err := sinks.Resume(step, a.sink); err != nil { // forces a check of an idle sink
		return err
	}
	all, err := awaitSink(ctx, sinks, a.sink, a.timeout, a.stderr)
	switch s, _ := all.Named(a.sink); {
	case err != nil:
		return err
	case !s.Wants("events") || !s.Wants("units"):
		return fmt.Errorf("sink %s does not get both events and units", a.sink)
	case !s.Whole:
		return fmt.Errorf("sink %s may lack older events: xpd sink replay %[1]s", a.sink)
	}
	return a.verifySink(ctx)
}

func (a *archiver) saveFiles(ctx context.Context) ([]savedMonth, error) {
	for range maxRounds {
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
		fmt.Fprintf(a.stderr, "events of %s came in or were changed meanwhile: exporting again\n", strings.Join(missing, ", "))
	}
	return nil, errors.New("events keep coming in for these months")
}

// compareFiles compares the files with the database. missing lists the months for which no file holds all events.
func (a *archiver) compareFiles() (saved []savedMonth, missing []string, err error) {
	for _, month := range a.monthTotals() {
		var moved months.Tally
		if i := slices.IndexFunc(a.plan.Moved, func(o months.Month) bool { return o.Month == month.Month }); i >= 0 {
			moved = a.plan.Moved[i].Tally
		}
		file, err := a.files.findComplete(month, moved)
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
	into, err := a.files.createWriters(names)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, into.close(err == nil)) }()
	return a.forEachPart(ctx, "exporting", a.partsWithMonths(names), func(ctx context.Context, part int) error {
		found, err := a.service.Events(ctx, names, part)
		if err != nil {
			return err
		}
		for _, r := range found.Rows {
			if err := into.add(r); err != nil {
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

// preserveAggregates has the service store the aggregates that reports will need once the events are gone.
func (a *archiver) preserveAggregates(ctx context.Context, saved []savedMonth) error {
	names := make([]string, len(saved))
	for i, s := range saved {
		names[i] = s.Month.Month
	}
	for {
		step, cancel := context.WithTimeout(ctx, a.timeout)
		got, err := a.service.Prepare(step, names)
		cancel()
		if err != nil {
			return err
		}
		for _, key := range got.Kept {
			fmt.Fprintf(a.stderr, "the report on experiment %s is kept as it is\n", key)
		}
		if got.Left == 0 {
			return nil
		}
	}
}

// maxThrottlePause caps the pause after a removal step, which may have been slow only because there was no primary.
const maxThrottlePause = time.Second

// remove deletes the saved events from the database, part by part. After each part it pauses for as long as the part
// took, to leave capacity for other requests.
func (a *archiver) remove(ctx context.Context) (removed int64, err error) {
	var parts []int
	for i, part := range a.parts {
		if len(part) > 0 {
			parts = append(parts, i)
		}
	}
	err = a.forEachPart(ctx, "removing", parts, func(ctx context.Context, part int) error {
		begun := time.Now()
		got, err := a.service.Remove(ctx, part, a.parts[part])
		if err != nil {
			return err
		}
		removed += got.Events
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(time.Since(begun), maxThrottlePause)):
			return nil
		}
	})
	return removed, err
}

// meter shows progress as a bar on a terminal, and as an occasional line otherwise.
type meter struct {
	w     io.Writer
	label string
	total int
	bar   progressBar
	last  time.Time
}

func (m *meter) show(done int) {
	if isTerminal(m.w) {
		m.bar.draw(m.w, m.label, int64(done), int64(m.total))
		return
	}
	if time.Since(m.last) >= progressEvery {
		m.last = time.Now()
		fmt.Fprintf(m.w, "%s: %d %%\n", m.label, 100*done/m.total)
	}
}

func (m *meter) end() {
	m.bar.erase(m.w)
}
