package agent

import "time"

// A trend needs samples over at least minTrendWindow. Its window then varies between half and all of maxTrendWindow.
const (
	minTrendWindow = 10 * time.Minute
	maxTrendWindow = time.Hour
)

// diskTrend predicts when a disk will be full. The zero value is ready to use.
type diskTrend struct{ from, next sample } // from starts the current window, and next will start the following window

// sample is the free space of a disk, in bytes, at one time.
type sample struct {
	at   time.Time
	free uint64
}

// fullIn records a sample, and returns the time until the disk is full at the recent rate. It returns 0 if free space
// is not shrinking or the samples cover too little time.
func (t *diskTrend) fullIn(now time.Time, free uint64) time.Duration {
	s := sample{now, free}
	switch {
	case t.from.at.IsZero():
		t.from, t.next = s, s
	case now.Sub(t.next.at) >= maxTrendWindow/2:
		t.from, t.next = t.next, s
	}
	elapsed := now.Sub(t.from.at)
	if elapsed < minTrendWindow || free >= t.from.free {
		return 0
	}
	return time.Duration(float64(elapsed) * float64(free) / float64(t.from.free-free)).Round(time.Minute)
}

// A burst is a rapid loss of free space. It is measured over burstSteps intervals of length burstStep, and is reported
// only if it fills the disk within burstHorizon.
const (
	burstStep    = 20 * time.Second
	burstSteps   = 3
	burstHorizon = time.Hour
)

// diskBurst predicts when a disk will be full if it fills too fast for diskTrend to notice. The zero value is ready to
// use.
type diskBurst struct{ samples []sample }

// fullIn records a sample, and returns the time until the disk is full, or 0 if that is beyond burstHorizon. It uses
// the lowest rate of the recent intervals, so that one large file does not count as a burst.
func (r *diskBurst) fullIn(now time.Time, free uint64) time.Duration {
	if len(r.samples) == 0 || now.Sub(r.samples[len(r.samples)-1].at) >= burstStep {
		r.samples = append(r.samples[max(0, len(r.samples)-burstSteps):], sample{now, free})
	}
	if len(r.samples) <= burstSteps {
		return 0
	}
	untilFull := 0.0
	for i, to := range r.samples[1:] {
		from := r.samples[i]
		if to.free >= from.free {
			return 0
		}
		untilFull = max(untilFull, float64(to.at.Sub(from.at))*float64(free)/float64(from.free-to.free))
	}
	if untilFull > float64(burstHorizon) {
		return 0
	}
	return max(time.Minute, time.Duration(untilFull).Round(time.Minute))
}
