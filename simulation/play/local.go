package play

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// Shops configures the application processes that use local evaluation. They serve two thirds of the visits.
type Shops struct {
	Number  int           // the number of application processes
	Command []string      // the result of ShopCommand
	Lease   time.Duration // the duration of each process's SDK lease, which permits local evaluation
	Faults  int           // the number of faults, spread evenly over the simulation
}

// Names of the faults of application processes ("shops"). They are JSON keys in Report.Faults, and must not change.
const (
	killShop     = "kill -9 of a shop"
	hangShop     = "a shop hangs within its lease"
	hangShopLong = "a shop hangs beyond its lease"

	shopHangDuration = 3 * time.Second
	// Leases that are longer than longLease are not left to expire. The simulation revokes such a lease after it kills
	// the process.
	longLease   = 30 * time.Second
	maxRevisits = 500 // maximum number of users who return in the final check
)

// application is one process that evaluates treatments locally: a Go application, or an edge.
type application interface { //nolint:interfacebloat // the calls of a visit, of the final check, and of the faults
	ask(context.Context, client.Question) (ShopAnswer, error)
	expose(context.Context, client.Unit, []client.Treatment) error
	record(context.Context, client.Event) error
	// flush waits until all assignments of the process are stored.
	flush(context.Context) error
	// catchUp waits until the process knows all data that was stored before the call, and evaluates all layers locally.
	catchUp(context.Context) error

	Signal(os.Signal) error
	Kill()
	// Stop sends the buffered data, releases the lease and ends the process.
	Stop(context.Context) error
}

// errNoResponse marks the error of a call that the process did not complete, for example because it was killed.
var errNoResponse = errors.New("the process did not respond")

// localShop is an application with local evaluation, or an edge: its directory and its current process.
type localShop struct {
	name, dir string
	lease     time.Duration
	isEdge    bool
	link      *link // nil if the process connects to the nodes directly
	launch    func(ctx context.Context, name string) (application, error)
	gate      sync.RWMutex // calls take the read lock; the write lock blocks new calls

	mu      sync.Mutex
	process *shopProcess
}

// shopProcess is one process of a localShop.
type shopProcess struct {
	application

	no       int           // counts the restarts, from 1
	replaced chan struct{} // closed when the next process has started
}

// addLocalShop adds a localShop with a temporary directory and without a process.
func (sim *runner) addLocalShop(name string, lease time.Duration) (*localShop, error) {
	dir, err := os.MkdirTemp("", "xpd-shop-")
	if err != nil {
		return nil, err
	}
	s := &localShop{name: sim.w.Name() + "-" + name, dir: dir, lease: lease}
	sim.local = append(sim.local, s)
	return s, nil
}

// openLocalShops starts the applications with local evaluation, and the edges.
func (sim *runner) openLocalShops(ctx context.Context) error {
	o := sim.o.Shops
	for i := range o.Number {
		s, err := sim.addLocalShop(fmt.Sprintf("shop-%d", i+1), o.Lease)
		if err != nil {
			return err
		}
		s.launch = func(ctx context.Context, name string) (application, error) {
			return startRPCApplication(ctx, append(slices.Clone(o.Command), "--name="+name, "--folder="+s.dir, "--lease="+o.Lease.String()))
		}
		if err := s.start(ctx, 1); err != nil {
			return err
		}
	}
	return sim.openEdges(ctx)
}

// start starts process number no, and releases the calls that wait for the previous process to be replaced.
func (s *localShop) start(ctx context.Context, no int) error {
	app, err := s.launch(ctx, s.processName(no))
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.process
	if s.process = (&shopProcess{app, no, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
	return nil
}

// processName returns the name of the SDK lease of process number no.
func (s *localShop) processName(no int) string { return fmt.Sprintf("%s.%d", s.name, no) }

func (s *localShop) current() *shopProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

// call calls do with the current process, and returns the number of the process that responded. If the process dies, call
// retries on its replacement.
func (s *localShop) call(ctx context.Context, do func(application, context.Context) error) (int, error) {
	s.gate.RLock()
	defer s.gate.RUnlock()
	return s.callUngated(ctx, do)
}

// callUngated is like call but ignores s.gate, so that a caller that holds the write lock can use it.
func (s *localShop) callUngated(ctx context.Context, do func(application, context.Context) error) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		p := s.current()
		err := do(p.application, ctx)
		if !errors.Is(err, errNoResponse) {
			return p.no, err
		}
		select {
		case <-p.replaced:
		case <-ctx.Done():
			return 0, fmt.Errorf("%s: %w", s.name, err)
		}
	}
}

// closeLocalShops shuts down each application and edge, which flushes its pending data and releases its lease.
func (sim *runner) closeLocalShops(ctx context.Context) error {
	var errs []error
	for _, s := range sim.local {
		if p := s.current(); p != nil {
			if err := p.Stop(ctx); err != nil && ctx.Err() == nil {
				errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
			}
		}
		if s.link != nil {
			s.link.close()
		}
		errs = append(errs, os.RemoveAll(s.dir))
	}
	return errors.Join(errs...)
}

// visitLocally performs a visit with local evaluation. A request that is marked Twice is also sent, at the same time, to the
// next application or to a node.
func (sim *runner) visitLocally(ctx context.Context, v world.Visit) {
	turn := v.Person.No/3 + v.No
	s := sim.local[turn%len(sim.local)]
	var got []client.Treatment
	for _, a := range v.Asks {
		var both sync.WaitGroup
		if c, err := sim.nextClient(0); a.Twice && a.Device && err == nil {
			both.Go(func() { sim.requestTreatments(ctx, c, v, a) })
		} else if a.Twice {
			both.Go(func() { sim.requestLocalTreatments(ctx, sim.local[(turn+1)%len(sim.local)], v, a) })
		}
		got = append(got, sim.requestLocalTreatments(ctx, sim.balance(s), v, a)...)
		both.Wait()
	}
	sim.recordAsync(shopRecorder{ctx, sim, s}, v, got)
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Visits++
}

// requestLocalTreatments requests the user's treatments from the application s, and queues the response for the oracle. It returns
// nil if the request fails.
func (sim *runner) requestLocalTreatments(ctx context.Context, s *localShop, v world.Visit, a world.Ask) []client.Treatment {
	q, question := sim.buildRequest(v, a)
	var got ShopAnswer
	question.Began = time.Now()
	process, err := s.call(ctx, func(app application, ctx context.Context) (err error) {
		got, err = app.ask(ctx, q)
		return err
	})
	question.Ended = time.Now()
	sim.countRequest("request treatments by local evaluation", false, err)
	if err != nil {
		question.Shop = &oracle.Shop{}
		sim.enqueueCheck(func(j *oracle.Judge) { j.Unanswered(question) })
		return nil
	}
	got.Shop.Name, got.Shop.Process, question.Shop = s.name, process, &got.Shop
	sim.enqueueCheck(func(j *oracle.Judge) { j.Answer(question, got.Answer) })
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if sim.r.Local.Questions++; !got.Shop.Asked {
		sim.r.Local.Answered++
	}
	if s.isEdge {
		sim.r.Local.ToEdges++
	}
	return got.Treatments
}

// shopRecorder is a recorder that forwards to an application process, or to the load balancer of the edges.
type shopRecorder struct {
	ctx context.Context //nolint:containedctx // the recorder lives for only one visit
	sim *runner
	s   *localShop
}

func (t shopRecorder) Expose(u client.Unit, seen ...client.Treatment) error {
	_, err := t.sim.balance(t.s).call(t.ctx, func(app application, ctx context.Context) error { return app.expose(ctx, u, seen) })
	return err
}

func (t shopRecorder) Record(e client.Event) error {
	_, err := t.sim.balance(t.s).call(t.ctx, func(app application, ctx context.Context) error { return app.record(ctx, e) })
	return err
}

// revisitAllShops waits until all applications have flushed and caught up. It then requests treatments from every
// application for a sample of users, without attributes.
func revisitAllShops(ctx context.Context, sim *runner) {
	for _, step := range []func(application, context.Context) error{application.flush, application.catchUp} {
		for _, s := range sim.local {
			if _, err := s.call(ctx, step); err != nil {
				sim.addViolation("every request is answered", fmt.Sprintf("application process %s did not flush its data and catch up: %v", s.name, err))
				return
			}
		}
	}
	for no := 0; no < sim.w.People; no += 1 + sim.w.People/maxRevisits {
		for _, s := range sim.local {
			// The mask 0x5555… selects every second experiment, so the requests cover all experiments, the even ones and the odd ones.
			sim.requestLocalTreatments(ctx, s, world.Visit{Person: sim.w.Person(no)}, world.Ask{Device: no%2 == 0, Some: uint64(no%3) * 0x5555_5555_5555_5555})
		}
	}
}
