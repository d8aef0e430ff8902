package play

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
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

// localShop is an application with local evaluation: its directory and its current process.
type localShop struct {
	name, dir string
	gate      sync.RWMutex // calls take the read lock; the write lock blocks new calls

	mu      sync.Mutex
	process *shopProcess
}

// shopProcess is one process of a localShop.
type shopProcess struct {
	*rpc.Client

	no       int // counts the restarts, from 1
	cmd      *exec.Cmd
	replaced chan struct{} // closed when the next process has started
}

// openLocalShops creates the applications with local evaluation, each with a temporary directory, and starts their processes.
func (sim *runner) openLocalShops(ctx context.Context) error {
	for i := range sim.o.Shops.Number {
		dir, err := os.MkdirTemp("", "xpd-shop-")
		if err != nil {
			return err
		}
		s := &localShop{name: fmt.Sprintf("%s-shop-%d", sim.w.Name(), i+1), dir: dir}
		sim.local = append(sim.local, s)
		if err := sim.startShop(ctx, s, 1); err != nil {
			return err
		}
	}
	return nil
}

// startShop starts process number no of the application s, and releases the calls that wait for the previous process to be replaced.
func (sim *runner) startShop(ctx context.Context, s *localShop, no int) error {
	o := sim.o.Shops
	args := append(slices.Clone(o.Command[1:]), fmt.Sprintf("--name=%s.%d", s.name, no), "--folder="+s.dir, "--lease="+o.Lease.String())
	cmd := exec.CommandContext(context.WithoutCancel(ctx), o.Command[0], args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start an application process: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.process
	if s.process = (&shopProcess{jsonrpc.NewClient(pipes{out, in, in}), no, cmd, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
	return nil
}

func (s *localShop) current() *shopProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

// call sends an RPC and returns the number of the process that responded. If the process dies, call retries on its
// replacement.
func (s *localShop) call(ctx context.Context, method string, in, out any) (int, error) {
	s.gate.RLock()
	defer s.gate.RUnlock()
	return s.callUngated(ctx, method, in, out)
}

// callUngated is like call but ignores s.gate, so that a caller that holds the write lock can use it.
func (s *localShop) callUngated(ctx context.Context, method string, in, out any) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		p := s.current()
		var err error
		select {
		case done := <-p.Go("Shop."+method, in, out, nil).Done:
			err = done.Error
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if err == nil || errors.As(err, new(rpc.ServerError)) {
			return p.no, err
		}
		select {
		case <-p.replaced:
		case <-ctx.Done():
			return 0, fmt.Errorf("application process %s has exited: %w", s.name, err)
		}
	}
}

// closeLocalShops shuts down each application, which flushes its pending data and releases its lease.
func (sim *runner) closeLocalShops(ctx context.Context) error {
	var errs []error
	for _, s := range sim.local {
		if p := s.current(); p != nil {
			_ = p.Close() // the process exits even if Close fails
			defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
			if err := p.cmd.Wait(); err != nil && ctx.Err() == nil {
				errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
			}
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
		got = append(got, sim.requestLocalTreatments(ctx, s, v, a)...)
		both.Wait()
	}
	sim.recordAsync(rpcRecorder{ctx, s}, v, got)
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Visits++
}

// requestLocalTreatments requests the user's treatments from the application s, and queues the response for the oracle. It returns
// nil if the request fails.
func (sim *runner) requestLocalTreatments(ctx context.Context, s *localShop, v world.Visit, a world.Ask) []client.Treatment {
	q, question := sim.buildRequest(v, a)
	got := new(ShopAnswer)
	question.Began = time.Now()
	process, err := s.call(ctx, "Ask", q, got)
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
	return got.Treatments
}

// rpcRecorder is a recorder that forwards to an application process.
type rpcRecorder struct {
	ctx context.Context //nolint:containedctx // the recorder lives for only one visit
	s   *localShop
}

func (t rpcRecorder) Expose(u client.Unit, seen ...client.Treatment) error {
	_, err := t.s.call(t.ctx, "Expose", ShopExposure{u, seen}, new(bool))
	return err
}

func (t rpcRecorder) Record(e client.Event) error {
	_, err := t.s.call(t.ctx, "Record", e, new(bool))
	return err
}

// revisitAllShops waits until all applications have flushed and caught up. It then requests treatments from every
// application for a sample of users, without attributes.
func revisitAllShops(ctx context.Context, sim *runner) {
	for _, method := range []string{"Flush", "CatchUp"} {
		for _, s := range sim.local {
			if _, err := s.call(ctx, method, true, new(bool)); err != nil {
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

// runShopFaults kills and freezes application processes, between the node faults.
func (sim *runner) runShopFaults(ctx, timeLimit context.Context) error {
	o := sim.o.Shops
	faults := []string{killShop, hangShop, hangShopLong}
	if o.Lease > longLease {
		faults = faults[:2]
	}
	for i := range min(o.Faults, o.Faults*o.Number) {
		if !sleepUntil(timeLimit, sim.w.Start.Add(time.Duration((float64(i)+0.3)/float64(o.Faults)*float64(sim.o.Duration)))) {
			return nil
		}
		name, s := faults[i%len(faults)], sim.local[(i+i/len(faults))%len(sim.local)]
		sim.logf("%s: %s", displayName(name), s.name)
		if err := sim.injectShopFault(ctx, name, s); err != nil {
			return fmt.Errorf("%s: %w", displayName(name), err)
		}
		sim.mu.Lock()
		sim.r.Faults[name]++
		sim.mu.Unlock()
	}
	return nil
}

// injectShopFault kills or freezes the process of s, as the fault name says, and returns once the process is replaced or resumed.
func (sim *runner) injectShopFault(ctx context.Context, name string, s *localShop) error {
	p, duration := s.current(), shopHangDuration
	var err error
	switch name {
	case killShop:
		return sim.killShop(ctx, s)
	case hangShop:
		err = p.cmd.Process.Signal(syscall.SIGSTOP)
	default: // hangShopLong
		// Store the process's assignments first. Once its lease has expired, edits no longer wait for the process. A unit whose
		// assignment is not stored could then get a second treatment. That is a documented limit, but the oracle would report it.
		s.gate.Lock()
		if _, err = s.callUngated(ctx, "Flush", true, new(bool)); err == nil {
			err = p.cmd.Process.Signal(syscall.SIGSTOP)
		}
		s.gate.Unlock()
		duration += sim.o.Shops.Lease
	}
	sleepUntil(ctx, time.Now().Add(duration))
	return errors.Join(err, p.cmd.Process.Signal(syscall.SIGCONT))
}

// killShop kills an application process, and waits until its replacement has stored the data that was buffered on disk.
func (sim *runner) killShop(ctx context.Context, s *localShop) error {
	dead := s.current()
	if err := dead.cmd.Process.Kill(); err != nil {
		return err
	}
	_ = dead.cmd.Wait() // the error only reports the kill
	if err := sim.startShop(ctx, s, dead.no+1); err != nil {
		return err
	}
	if _, err := s.call(ctx, "Flush", true, new(bool)); err != nil || sim.o.Shops.Lease <= longLease {
		return err
	}
	leases := sim.admin.Leases()
	active, err := leases.List(ctx)
	for _, lease := range active {
		if lease.Name == fmt.Sprintf("%s.%d", s.name, dead.no) {
			return leases.End(ctx, lease.ID)
		}
	}
	return err
}
