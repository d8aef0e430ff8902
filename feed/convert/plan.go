package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/extsort"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Part is a batch that is stored in one transaction. At most one of Events, Assignments, Attributes and Table is set.
type Part struct {
	Lines          int64 // the number of source lines, including rejected and filtered lines
	After, Through int64 // the part covers the line numbers in (After, Through]
	Rejects        []Reject
	Corrected      int64 // unused: the store counts corrections

	ReadAt time.Time // for the rows of a query: a time before the rows were read, which the loader sets

	// Cancellations has a total of 0 for each negative sum in Events that also has positive lines, by the sum's ID. The loader
	// stores that total instead of the sum if the lines are the whole order: the sum has the time of a stored order, or begins with the purchase.
	Cancellations map[experiment.EventID]experiment.Event
	// Histories has the successive totals of each sum or cancellation whose lines have different times, by its ID. The last total has
	// the final amounts. The loader stores the new totals instead of the sum. A sum of returns has its separate refunds instead.
	Histories map[experiment.EventID][]experiment.Event

	Events      []experiment.Event
	Assignments []experiment.ImportedAssignment
	Attributes  []experiment.UnitAttributes
	Table       [][]*string // rows for a table, in which a nil cell is NULL
	Omitted     [][]bool    // for a table with a key: the columns of each row that keep their stored value; nil if no column is optional
	From        []Line      // source line of each row, except for events
}

// Rows returns the number of rows in the part.
func (p *Part) Rows() int { return len(p.Events) + len(p.From) }

// Reject is a rejected line and the reason.
type Reject struct {
	Line

	Reason string
	Order  string // order ID, if the feed sums the lines of orders
}

// Plan is the result of validating an Input. Its Parts method produces the rows.
type Plan struct {
	Lines, Rejected int64    // the number of all lines, and of rejected lines
	Sample          []Reject // the first rejected lines
	Remarks         []string // notes and warnings on how the input was read

	cursor cursor // evaluates the feed's columns for the current line
	target target // converts lines to rows for the feed's destination
	in     Input
	now    time.Time  // the time against which the timestamps of lines are validated
	orders *orderSums // nil unless the feed sets sum_lines

	sampleBytes int // the estimated size of Sample
}

// sampleRejects is the largest number of lines in Plan.Sample.
const sampleRejects = 1000

// errDetectionDone ends the first pass as soon as the cell formats are known.
var errDetectionDone = errors.New("format detection is complete")

// Survey is the validation pass. It checks all lines of an input, stores nothing, and returns the plan to load them.
// Lines with a time after now are rejected. An error means that no line can be loaded. The caller must close the plan.
func (c *Converter) Survey(ctx context.Context, in Input, now time.Time) (*Plan, error) {
	p := &Plan{cursor: cursor{Converter: c}, target: newTarget(c.feed, &c.cellParser), in: in, now: now}
	if hasLines, err := p.detectFormats(ctx); err != nil || !hasLines {
		return p, err
	}
	if e := c.feed.To.Events; e != nil && e.SumLines {
		p.orders = c.newOrderSums(p.target.(*eventTarget))
	}
	if err := p.validateLines(ctx); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// Close frees the plan's temporary files. It accepts a nil plan.
func (p *Plan) Close() error {
	if p == nil || p.orders == nil {
		return nil
	}
	return p.orders.close()
}

// validateLines counts the lines and the rejected lines, adds up the orders, and collects the remarks.
func (p *Plan) validateLines(ctx context.Context) error {
	var scratch Part
	var filteredOut int64
	remarks, err := p.forEachLine(ctx, func(l Line, reason error) error {
		p.Lines++
		scratch = Part{Events: scratch.Events[:0]}
		if reason == nil {
			reason = p.target.add(&scratch, l, p.cursor.fields, p.now)
		}
		if errors.Is(reason, errFilteredOut) {
			filteredOut++
			return nil
		} else if reason != nil {
			if p.Rejected++; p.reserveSample(l) {
				p.Sample = append(p.Sample, Reject{Line: p.cursor.prepareReject(l), Reason: p.formatReason(reason)})
			}
		}
		if p.orders == nil {
			return nil
		}
		return p.orders.addLine(p.Lines, l, p.cursor.fields, scratch.Events, reason != nil)
	})
	if err != nil {
		return err
	}
	for _, text := range append(remarks, p.target.remarks()...) {
		p.Remarks = append(p.Remarks, rewordForFeed(text))
	}
	if p.orders != nil {
		err = p.orders.finish(ctx, p.now)
		p.Rejected, p.Remarks = p.Rejected+p.orders.rejectedLines, append(p.Remarks, p.orders.listRemarks()...)
	}
	p.Remarks = append(p.Remarks, p.cursor.warnOfUnusedOptional()...)
	if filteredOut > 0 {
		p.Remarks = append(p.Remarks, fmt.Sprintf("the where filter excluded %d of %d lines", filteredOut, p.Lines))
	}
	return err
}

// detectFormats passes lines to the target until the target has detected the cell formats. It returns false if there
// are no lines.
func (p *Plan) detectFormats(ctx context.Context) (hasLines bool, err error) {
	p.Remarks, err = p.forEachLine(ctx, func(l Line, reason error) error {
		if !hasLines {
			hasLines = true
			p.cursor.configureParser(l.Shape)
			if err := p.target.begin(l.Shape); err != nil {
				return err
			}
		}
		if reason == nil && p.target.observe(p.cursor.fields) {
			return errDetectionDone
		}
		return nil
	})
	if err != nil && !errors.Is(err, errDetectionDone) || !hasLines {
		return false, err
	}
	if p.Remarks, err = nil, p.target.finalize(); err != nil {
		return false, errors.New(rewordForFeed(err.Error()))
	}
	return true, nil
}

// configureParser sets the decimal mark and the date system according to the type of file.
func (c *Converter) configureParser(s *Shape) {
	r := &c.cellParser
	r.mark = map[string]cells.Mark{"point": cells.Point, "comma": cells.Comma}[c.feed.Read.DecimalMark]
	if s.typed && r.mark == cells.MarkUnknown {
		r.mark = cells.Point
	}
	r.clock.Workbook, r.clock.Date1904 = s.workbook, s.date1904
}

// forEachLine reads each line into the cursor and calls do. reason is nil for a valid line, errFilteredOut for a line that the
// where filter excludes, and otherwise the reason to reject the line. forEachLine returns the input's remarks.
func (p *Plan) forEachLine(ctx context.Context, do func(l Line, reason error) error) ([]string, error) {
	defer p.cursor.SetContext(ctx)()
	return p.in(func(l Line) error {
		if l.Shape != p.cursor.shape && l.Bad == "" {
			if err := p.cursor.bind(l.Shape); err != nil {
				return err
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		return do(l, p.cursor.read(l))
	})
}

// Parts calls do for each part of up to size lines or orders. Parts are numbered from 0, and parts with a number below
// first are skipped. last is true for the final part, which may be empty. do may keep the part.
func (p *Plan) Parts(ctx context.Context, size, first int, do func(no int, part *Part, last bool) error) error {
	w := &partWriter{part: &Part{}, size: size, first: first, do: do}
	if p.Lines > 0 {
		if err := p.writeLines(ctx, w); err != nil {
			return err
		}
	}
	if p.orders != nil {
		err := p.orders.forEachPurchase(func(sum orderLine, e experiment.Event) error {
			err := cmp.Or(ctx.Err(), w.flushIfFull())
			w.part.Events, w.bytes = append(w.part.Events, e), w.bytes+sum.estimateSize()
			p.orders.offerCancellation(w.part, sum)
			p.orders.offerHistory(w.part, sum, e)
			return err
		})
		if err != nil {
			return err
		}
	}
	return do(w.no, w.part, true)
}

// partWriter passes full parts to the callback of Plan.Parts, whose arguments size, first and do it holds.
type partWriter struct {
	part  *Part // the part that is being filled
	no    int   // the number of part
	bytes int   // the estimated size of the lines and summed orders of part

	size, first int
	do          func(no int, part *Part, last bool) error
}

func (w *partWriter) flushIfFull() (err error) {
	if part := w.part; int(part.Lines) >= w.size || part.Rows() >= w.size || w.bytes > maxPartBytes {
		if w.no >= w.first {
			err = w.do(w.no, part, false)
		}
		w.no, w.part, w.bytes = w.no+1, &Part{After: part.Through, Through: part.Through}, 0
	}
	return err
}

// writeLines adds the rows and the rejects of all lines to the parts, except for the purchases that sum_lines adds up.
func (p *Plan) writeLines(ctx context.Context, w *partWriter) (err error) {
	rejections := &extsort.Reader{}
	if p.orders != nil {
		if rejections, err = p.orders.rejections.Read(); err != nil {
			return err
		}
	}
	var position int64
	_, err = p.forEachLine(ctx, func(l Line, reason error) error {
		position++
		orderReason, err := takeRejection(rejections, position)
		if err := cmp.Or(err, w.flushIfFull()); err != nil {
			return err
		}
		if orderReason != "" {
			reason = errors.New(orderReason)
		}
		w.bytes += l.estimateSize()
		if w.part.Lines, w.part.Through = w.part.Lines+1, l.No; !errors.Is(reason, errFilteredOut) {
			p.addLine(w.part, l, reason)
		}
		return nil
	})
	return err
}

// formatReason returns the reason for a rejection in the feed's terms, including the feed's name for the unit column.
func (p *Plan) formatReason(reason error) string {
	text := rewordForFeed(reason.Error())
	if rest, ok := strings.CutPrefix(text, "unit.id"); ok {
		return p.cursor.feed.To.Unit() + rest
	}
	return text
}

// addLine adds a line's rows to a part. If reason is not nil or the line is invalid, it adds the line to the part's rejects.
func (p *Plan) addLine(part *Part, l Line, reason error) {
	n := len(part.Events)
	if reason == nil {
		if reason = p.target.add(part, l, p.cursor.fields, p.now); reason == nil {
			p.cursor.markOmitted(part, l)
		}
	}
	var order string
	if p.orders != nil {
		order = p.orders.target.order(p.cursor.fields)
		if reason == nil && part.Events[n].Order != "" {
			part.Events = part.Events[:n]
		}
	}
	if e, ok := p.target.(*eventTarget); ok && len(part.Events) > n {
		e.detachRefund(&part.Events[n])
	}
	if reason != nil {
		part.Rejects = append(part.Rejects, Reject{p.cursor.prepareReject(l), p.formatReason(reason), tabular.Trim(order)})
	}
}
