package hosts_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation"
)

// shoppers request treatments, make purchases, and record the acknowledged results. They reconnect when ca.crt changes,
// as applications do when they get a new CA.
type shoppers struct {
	connect func() (*client.Client, error)
	ca      string

	mu       sync.Mutex
	units    []purchase
	verified int // the number of units that countLost has checked
	failed   []error

	stop func()
}

type purchase struct {
	unit       client.Unit
	treatments map[string]string
	event      client.Event
}

const shoppersAtOnce = 4

// startShoppers installs the sample experiments and starts the load.
func startShoppers(t *testing.T, connect func() (*client.Client, error), ca string) *shoppers {
	t.Helper()
	s := &shoppers{connect: connect, ca: ca}
	c, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	if err := simulation.Install(t.Context(), c, simulation.Samples()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range shoppersAtOnce {
		all.Go(func() { s.shop(ctx, i) })
	}
	s.stop = func() { cancel(); all.Wait() }
	t.Cleanup(s.stop)
	return s
}

func (s *shoppers) shop(ctx context.Context, shopper int) {
	var c *client.Client
	var trusted time.Time
	const pace = 200 * time.Millisecond // The hosts share the test machine's CPUs.
	every := time.NewTicker(pace)
	defer every.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
		}
		ca, err := os.Stat(s.ca)
		if err == nil && ca.ModTime() != trusted {
			trusted = ca.ModTime()
			c, err = s.connect()
		}
		if err != nil {
			s.recordFailure(err)
			return
		}
		one, err := buy(ctx, c, client.Unit{Type: "user", ID: fmt.Sprintf("%d-%d-%s", shopper, i, rand.Text())})
		switch {
		case ctx.Err() != nil: // The outcome of the request is unknown.
			return
		case err != nil:
			s.recordFailure(err)
		default:
			s.mu.Lock()
			s.units = append(s.units, one)
			s.mu.Unlock()
		}
	}
}

// requestTimeout applies to every request, even during a fault.
const requestTimeout = 30 * time.Second

func buy(ctx context.Context, c *client.Client, u client.Unit) (purchase, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	treatments, err := c.Treatments(ctx, u)
	if err != nil {
		return purchase{}, err
	}
	total := int64(1999)
	e := client.Event{ID: newUUID(), Unit: u, Type: "purchase", OccurredAt: time.Now(), ItemsTotal: &total, Currency: "EUR"}
	results, err := c.Record(ctx, []client.Event{e})
	if err != nil {
		return purchase{}, err
	}
	if results[0].Result != experiment.EventAccepted && results[0].Result != experiment.EventDuplicate {
		return purchase{}, fmt.Errorf("event is %s: %s", results[0].Result, results[0].Reason)
	}
	return purchase{u, treatmentsByExperiment(treatments), e}, nil
}

func treatmentsByExperiment(treatments []client.Treatment) map[string]string {
	out := map[string]string{}
	for _, t := range treatments {
		out[t.Experiment] = fmt.Sprint(t.Run, t.Treatment)
	}
	return out
}

func newUUID() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (s *shoppers) recordFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = append(s.failed, err)
}

// takeFailures returns the errors since the previous call.
func (s *shoppers) takeFailures() []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	failed := s.failed
	s.failed = nil
	return failed
}

// countLost counts the units whose acknowledged writes are missing or changed. It checks the units since the previous
// call or, if ever is true, all units.
func (s *shoppers) countLost(ctx context.Context, ever bool) (int, error) {
	c, err := s.connect()
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	units := s.units[s.verified:]
	s.verified = len(s.units)
	if ever {
		units = s.units
	}
	s.mu.Unlock()
	var lost atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4 * shoppersAtOnce)
	const atOnce = 100
	for some := range slices.Chunk(units, atOnce) {
		group.Go(func() error {
			missing, err := repeatPurchases(ctx, c, some)
			lost.Add(missing)
			return err
		})
	}
	err = group.Wait()
	return int(lost.Load()), err
}

// checkNothingLost returns an error if any acknowledged write is lost.
func (s *shoppers) checkNothingLost(ctx context.Context) error {
	lost, err := s.countLost(ctx, true)
	if err == nil && lost > 0 {
		return fmt.Errorf("%d of %d units have lost something", lost, len(s.units))
	}
	return err
}

// repeatPurchases repeats the requests of the units, and counts the units whose treatments have changed or whose
// purchase is missing.
func repeatPurchases(ctx context.Context, c *client.Client, units []purchase) (lost int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var events []client.Event
	for _, u := range units {
		events = append(events, u.event)
	}
	results, err := c.Record(ctx, events)
	if err != nil {
		return 0, err
	}
	for i, u := range units {
		treatments, err := c.Treatments(ctx, u.unit)
		if err != nil {
			return lost, err
		}
		if fmt.Sprint(treatmentsByExperiment(treatments)) != fmt.Sprint(u.treatments) || results[i].Result != experiment.EventDuplicate {
			lost++
		}
	}
	return lost, nil
}
