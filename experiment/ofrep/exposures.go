package ofrep

import (
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/panics"
)

// Limits of background exposure recording.
const (
	maxQueued           = 10_000           // queued exposures; covers some seconds of a failover
	maxConcurrentWrites = 1000             // concurrent writes, which the store combines into one commit
	exposureTimeout     = 30 * time.Second // per exposure; long enough for a failover
	drainTimeout        = 2 * time.Second  // for all remaining exposures at shutdown
	dedupCacheSize      = 100_000
	dedupTTL            = 10 * time.Minute // about the length of a user's visit
)

// exposure records that a treatment was returned for a unit.
type exposure struct {
	unit       experiment.Unit
	experiment string
	run        int32
	epoch      int32 // changes with every erasure, so that an erased unit that returns is exposed again
	at         time.Time
}

type exposureKey struct {
	unit       experiment.UnitKey
	run, epoch int32
}

func (e exposure) key() exposureKey { return exposureKey{e.unit.Key(), e.run, e.epoch} }

// exposureRecorder stores exposures in the background. An exposure that is lost to a shutdown or a full queue is
// recorded when the unit is next evaluated.
type exposureRecorder struct {
	store  Store
	queue  chan exposure
	recent *lru.Cache[exposureKey, time.Time] // recently stored or queued exposures
	counts *prometheus.CounterVec             // the numbers of stored and lost exposures
}

func newExposureRecorder(store Store, reg prometheus.Registerer) *exposureRecorder {
	recent, err := lru.New[exposureKey, time.Time](dedupCacheSize)
	if err != nil {
		panic(err) // lru.New fails only for a size below 1.
	}
	return &exposureRecorder{
		store: store, queue: make(chan exposure, maxQueued), recent: recent,
		counts: promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_ofrep_exposures_total",
			Help: "Exposures from flag evaluations, by result (stored or lost).",
		}, []string{"result"}),
	}
}

// enqueue queues e, unless it was recently queued. It never blocks.
func (x *exposureRecorder) enqueue(e exposure) {
	key := e.key()
	if at, ok := x.recent.Get(key); ok && e.at.Sub(at) < dedupTTL {
		return
	}
	x.recent.Add(key, e.at)
	select {
	case x.queue <- e:
	default:
		x.markLost(key)
	}
}

// markLost counts an exposure that was not stored, and forgets it, so that the unit's next evaluation queues it again.
func (x *exposureRecorder) markLost(key exposureKey) {
	x.recent.Remove(key)
	x.counts.WithLabelValues("lost").Inc()
}

// run stores exposures until ctx ends, and then drains the queue for up to drainTimeout.
func (x *exposureRecorder) run(ctx context.Context) error {
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(drainTimeout, stop) })()
	var g errgroup.Group
	g.SetLimit(maxConcurrentWrites)
	confirm := func(e exposure) {
		g.Go(func() error {
			if panics.Contain(ctx, "the recording of OFREP exposures", func() { x.record(work, e) }) {
				x.markLost(e.key())
			}
			return nil
		})
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case e := <-x.queue:
			confirm(e)
		}
	}
	for len(x.queue) > 0 {
		confirm(<-x.queue)
	}
	return g.Wait()
}

func (x *exposureRecorder) record(ctx context.Context, e exposure) {
	ctx, cancel := context.WithTimeout(ctx, exposureTimeout)
	defer cancel()
	if _, err := x.store.Expose(ctx, e.unit, []experiment.ExposureRequest{{Experiment: e.experiment, At: e.at}}); err != nil {
		x.markLost(e.key())
		return
	}
	x.counts.WithLabelValues("stored").Inc()
}
