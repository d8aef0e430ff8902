package convert

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Part is what is stored in one transaction. One of its kinds of rows may be there.
type Part struct {
	Lines          int64
	After, Through int64 // the numbers of the line before it, and of its last
	Rejects        []Reject
	Corrected      int64 // for whoever stores it to say

	Events      []experiment.Event
	Assignments []experiment.ImportedAssignment
	Attributes  []experiment.UnitAttributes
	Table       [][]*string // nil is NULL
	From        []Line      // of each row but events
}

// Rows returns how many it has.
func (p *Part) Rows() int { return len(p.Events) + len(p.From) }

// Reject is a line that is left out.
type Reject struct {
	Line

	Reason string
	Order  string // with whose other lines it is added up
}

// Plan is what an input will come to.
type Plan struct {
	Lines, Rejected int64
	Sample          []Reject // the first ones
	Remarks         []string

	cursor cursor
	target target
	in     Input
	now    time.Time
	orders *orders // nil: lines are not added up
}

const sampleRejects = 1000

var errEnough = errors.New("has seen enough")

// Survey reads all lines, of which none may be later than now. Its error says why none can be loaded.
func (c *Converter) Survey(ctx context.Context, in Input, now time.Time) (*Plan, error) {
	p := &Plan{cursor: cursor{Converter: c}, target: newTarget(c.feed, &c.reading), in: in, now: now}
	if e := c.feed.To.Events; e != nil && e.SumLines {
		p.orders = &orders{of: p.target.(*events), places: map[orderKey]int{}, spoilt: map[string]string{}, lines: map[string]int64{}}
	}
	if begun, err := p.look(ctx); err != nil || !begun {
		return p, err
	}
	var scratch Part
	var passedOver int64
	remarks, err := p.each(ctx, func(l Line, reason error) error {
		p.Lines++
		scratch = Part{Events: scratch.Events[:0]}
		if reason == nil {
			reason = p.target.add(&scratch, l, p.cursor.fields, now)
		}
		if errors.Is(reason, errPassedOver) {
			passedOver++
			return nil
		} else if reason != nil {
			if p.Rejected++; len(p.Sample) < sampleRejects {
				p.Sample = append(p.Sample, Reject{Line: l, Reason: p.say(reason)})
			}
		}
		return p.orders.take(l, p.cursor.fields, scratch.Events, reason)
	})
	if err != nil {
		return nil, err
	}
	p.Rejected += p.orders.close(now)
	for _, text := range append(remarks, p.target.remarks()...) {
		p.Remarks = append(p.Remarks, inFeedsWords(text))
	}
	if n := p.orders.refunds(); n > 0 {
		p.Remarks = append(p.Remarks, fmt.Sprintf("refunds (%d) come off the orders that they name, and count nowhere without those: if they have numbers of their own, say own_refunds: true", n))
	}
	if passedOver > 0 {
		p.Remarks = append(p.Remarks, fmt.Sprintf("where has left out %d of %d lines", passedOver, p.Lines))
	}
	return p, nil
}

// look lets the target see what cells leave open, and returns false if there is no line.
func (p *Plan) look(ctx context.Context) (begun bool, err error) {
	p.Remarks, err = p.each(ctx, func(l Line, reason error) error {
		if !begun {
			begun = true
			p.cursor.begin(l.Shape)
			if err := p.target.begin(l.Shape); err != nil {
				return err
			}
		}
		if reason == nil && p.target.look(p.cursor.fields) {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) || !begun {
		return false, err
	}
	if p.Remarks, err = nil, p.target.settle(); err != nil {
		return false, errors.New(inFeedsWords(err.Error()))
	}
	return true, nil
}

// begin reads cells as that kind of file has them.
func (c *Converter) begin(s *Shape) {
	r := &c.reading
	r.mark = map[string]cells.Mark{"point": cells.Point, "comma": cells.Comma}[c.feed.Read.DecimalMark]
	if s.typed {
		r.mark = cells.Point
	}
	r.clock.Workbook, r.clock.Date1904 = s.workbook, s.date1904
}

// each calls do with the cursor at each line.
func (p *Plan) each(ctx context.Context, do func(l Line, reason error) error) ([]string, error) {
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

// Parts gives do each, of up to size lines or orders, but for those before the one called first.
// The last one may be empty. Parts count from 0, and belong to do.
func (p *Plan) Parts(ctx context.Context, size, first int, do func(no int, part *Part, last bool) error) error {
	no, part := 0, &Part{}
	room := func() (err error) {
		if int(part.Lines) >= size || part.Rows() >= size {
			if no >= first {
				err = do(no, part, false)
			}
			no, part = no+1, &Part{After: part.Through, Through: part.Through}
		}
		return err
	}
	if p.Lines > 0 {
		_, err := p.each(ctx, func(l Line, reason error) error {
			err := room()
			if part.Lines, part.Through = part.Lines+1, l.No; !errors.Is(reason, errPassedOver) {
				p.put(part, l, reason)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, e := range p.orders.whole() {
		if err := room(); err != nil {
			return err
		}
		part.Events = append(part.Events, e)
	}
	return do(no, part, true)
}

// say names the column of units as the feed does.
func (p *Plan) say(reason error) string {
	text := inFeedsWords(reason.Error())
	if rest, ok := strings.CutPrefix(text, "unit.id"); ok {
		return p.cursor.feed.To.Unit() + rest
	}
	return text
}

// put adds a line's rows to a part, or the line to its rejects.
func (p *Plan) put(part *Part, l Line, reason error) {
	n := len(part.Events)
	if reason == nil {
		reason = p.target.add(part, l, p.cursor.fields, p.now)
	}
	var order string
	if p.orders != nil {
		order = p.orders.of.order(p.cursor.fields)
		if reason == nil && part.Events[n].Order != "" {
			part.Events = part.Events[:n]
			if why := p.orders.spoilt[order]; why != "" {
				reason = errors.New(why)
			}
		}
	}
	if e, ok := p.target.(*events); ok && len(part.Events) > n {
		e.detach(&part.Events[n])
	}
	if reason != nil {
		part.Rejects = append(part.Rejects, Reject{l, p.say(reason), tabular.Trim(order)})
	}
}
