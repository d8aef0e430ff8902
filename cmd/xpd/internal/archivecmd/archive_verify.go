package archivecmd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/sinkcmd"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/months"
)

// maxVerifiedEvents is the number of events that one pass over a sink looks for. Each takes nine bytes of memory.
const maxVerifiedEvents = 10_000_000

// unreadableSinkError says why xpd cannot read events back from a sink.
type unreadableSinkError struct{ reason string }

func (e unreadableSinkError) Error() string { return e.reason }

// checkSinkKind refuses a sink that can never be verified, before the command does any work.
func (a *archiver) checkSinkKind(ctx context.Context) error {
	if a.sink == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	sinks, err := a.service.Client.Sinks().List(ctx)
	if err != nil {
		return err
	}
	s, err := sinks.Named(a.sink)
	if reason := s.Kind().WhyUnreadable(); reason != "" {
		return a.refuseUnverified(reason)
	}
	return err
}

// refuseUnverified returns the error for a sink that cannot be verified. It returns nil if the events may be removed
// anyway, because --allow-unverified is set or the events are also written to files.
func (a *archiver) refuseUnverified(reason string) error {
	if a.allowUnverified || a.files.path != "" {
		return nil
	}
	return fmt.Errorf("cannot verify that sink %s stores the events: %s\n"+
		"Specify a directory as well, so that xpd writes and verifies files. If you have checked the sink yourself, add --allow-unverified", a.sink, reason)
}

// verifySink returns an error unless the sink stores every event that the last scan found. Comparing totals would not
// be enough, because a sink also has duplicates, outdated versions and the events of earlier archive runs.
func (a *archiver) verifySink(ctx context.Context) error {
	found := a.monthTotals()
	if len(found) == 0 {
		return nil
	}
	var total, missing int64
	for _, parts := range a.splitParts(maxVerifiedEvents) {
		wanted, err := a.readFingerprints(ctx, found, parts)
		if err != nil {
			return err
		}
		n, err := a.countMissing(ctx, found[0].Month, wanted)
		if unreadable, ok := errors.AsType[unreadableSinkError](err); ok {
			if err = a.refuseUnverified(unreadable.reason); err == nil {
				fmt.Fprintf(a.stderr, "warning: the events in sink %s are not verified: %s\n", a.sink, unreadable.reason)
			}
			return err
		} else if err != nil {
			return err
		}
		total, missing = total+int64(len(wanted)), missing+int64(n)
	}
	if missing > 0 {
		return fmt.Errorf("sink %s stores only %s of the %s events, so the events stay in the database: run xpd sink replay %[1]s, then archive again",
			a.sink, display.FormatThousands(total-missing), display.FormatThousands(total))
	}
	fmt.Fprintf(a.stderr, "verified that sink %s stores all %s events\n", a.sink, display.FormatThousands(total))
	return nil
}

// splitParts groups the parts of the event table that have events, so that a group has at most about limit events. A
// part is the numbered section of the table that one request covers.
func (a *archiver) splitParts(limit int64) (groups [][]int) {
	events := limit
	for i, part := range a.parts {
		if len(part) == 0 {
			continue
		}
		if events >= limit {
			groups, events = append(groups, nil), 0
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], i)
		for _, month := range part {
			events += month.Events
		}
	}
	return groups
}

// readFingerprints returns the sorted fingerprints (64-bit hashes) of the events of the months found, in the given parts of
// the table. An event that has changed since the last scan does no harm, because the server then refuses to remove its part.
func (a *archiver) readFingerprints(ctx context.Context, found []months.Month, parts []int) (fingerprints []uint64, err error) {
	var names []string
	for _, month := range found {
		names = append(names, month.Month)
	}
	typeColumn := slices.Index(months.Columns(), "type")
	err = a.forEachPart(ctx, "reading", parts, func(ctx context.Context, part int) error {
		events, err := a.service.Events(ctx, names, part)
		for _, r := range events.Rows {
			if err := r.Check(); err != nil {
				return err
			}
			fingerprints = append(fingerprints, pipeline.FingerprintEvent(r.ID(), r[typeColumn], r.Key()))
		}
		return err
	})
	slices.Sort(fingerprints)
	return slices.Compact(fingerprints), err
}

// countMissing reads the sink until it has found every wanted fingerprint, and returns the number that it did not find.
// It reads the events from firstMonth up to a.before. wanted must be sorted.
func (a *archiver) countMissing(ctx context.Context, firstMonth string, wanted []uint64) (missing int, err error) {
	from, errFrom := months.Parse(firstMonth)
	to, errTo := months.Parse(a.before)
	if err := errors.Join(errFrom, errTo); err != nil {
		return 0, err
	}
	// Wait for the sink again, because wanted can include events that were stored after the previous wait.
	if _, err := sinkcmd.AwaitSink(ctx, a.service.Client.Sinks(), a.sink, a.timeout, a.stderr); err != nil {
		return 0, err
	}
	progress := progressMeter{w: a.stderr, label: "verifying", total: len(wanted), last: time.Now()}
	defer progress.end()
	seen, q := make([]bool, len(wanted)), pipeline.EventQuery{From: from, To: to}
	for missing = len(wanted); missing > 0; {
		page, err := a.readEventPage(ctx, q)
		if err != nil {
			return 0, err
		}
		for rest := page.Fingerprints; len(rest) >= pipeline.FingerprintSize; rest = rest[pipeline.FingerprintSize:] {
			if i, ok := slices.BinarySearch(wanted, binary.BigEndian.Uint64(rest)); ok && !seen[i] {
				seen[i], missing = true, missing-1
			}
		}
		progress.show(len(wanted) - missing)
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	return missing, nil
}

// readEventPage returns one page of the fingerprints of the sink's events. The error is an unreadableSinkError if the node
// cannot read events back from this sink.
func (a *archiver) readEventPage(ctx context.Context, q pipeline.EventQuery) (pipeline.EventPage, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	page, err := a.service.Client.Sinks().ListEvents(ctx, a.sink, q)
	p, refused := errors.AsType[*client.Problem](err)
	switch {
	case refused && p.Status == http.StatusNotFound && p.Detail != pipeline.ErrNoSink.Error():
		return page, unreadableSinkError{"the node runs an older xpd that cannot read sinks, so upgrade every node first"}
	case refused && p.Status == http.StatusUnprocessableEntity:
		return page, errors.New(p.Detail)
	case page.Unreadable != "":
		return page, unreadableSinkError{page.Unreadable}
	}
	return page, err
}
