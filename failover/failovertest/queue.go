package failovertest

import "time"

// event is a scheduled action. The field key packs the time and a sequence number, which orders simultaneous events.
type event struct {
	key uint64
	run func()
}

// numberBits is the width of an event's sequence number. The blank constant fails to compile if the remaining bits
// cannot hold every time.
const (
	numberBits = 24
	_          = uint(1<<(64-numberBits) - 1 - (max(faultTime, replacementFaultTime, siteFaultTime) + replacementHealTime + time.Minute))
)

func (e *event) at() time.Duration { return time.Duration(e.key >> numberBits) }

// queue is a sorted slice with the next event last. It is faster than a heap, because it holds few events and most new
// events are due soon.
type queue []event

func (q *queue) next() *event { return &(*q)[len(*q)-1] }

// push schedules run for the virtual time at. number is the sequence number, which orders events with the same time.
func (q *queue) push(at time.Duration, number uint64, run func()) {
	e := event{key: uint64(at)<<numberBits | number, run: run} //nolint:gosec // Times are never negative.
	h := append(*q, e)
	i := len(h) - 1
	for ; i > 0 && h[i-1].key < e.key; i-- {
		h[i] = h[i-1]
	}
	h[i] = e
	*q = h
}

func (q *queue) pop() event {
	e := *q.next()
	*q.next() = event{}
	*q = (*q)[:len(*q)-1]
	return e
}
