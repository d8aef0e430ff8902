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

// Shops are those that decide in their own process. They get two of three visits.
type Shops struct {
	Number  int
	Command []string // of ShopCommand
	Lease   time.Duration
	Faults  int // how many, spread over the time
}

// Faults of shops, as people read them.
const (
	killShop     = "kill -9 of a shop"
	hangShop     = "a shop hangs within its lease"
	hangShopLong = "a shop hangs beyond its lease"

	hangShopFor = 3 * time.Second
	// longLease is one whose end nobody waits for: if the process is dead, somebody ends it.
	longLease = 30 * time.Second
	maxBack   = 500 // people who come back at the end
)

// localShop is one with its folder, and the process that it has now.
type localShop struct {
	name, dir string
	gate      sync.RWMutex // shared by calls; held alone while none may come

	mu      sync.Mutex
	process *shopProcess
}

type shopProcess struct {
	*rpc.Client

	no       int
	cmd      *exec.Cmd
	replaced chan struct{}
}

func (l *life) openLocalShops(ctx context.Context) error {
	for i := range l.o.Shops.Number {
		dir, err := os.MkdirTemp("", "xpd-shop-")
		if err != nil {
			return err
		}
		s := &localShop{name: fmt.Sprintf("%s-shop-%d", l.w.Name(), i+1), dir: dir}
		l.local = append(l.local, s)
		if err := l.startShop(ctx, s, 1); err != nil {
			return err
		}
	}
	return nil
}

func (l *life) startShop(ctx context.Context, s *localShop, no int) error {
	o := l.o.Shops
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
		return fmt.Errorf("start a shop: %w", err)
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

// call returns the number of the process that has answered. If that dies, the next one is asked.
func (s *localShop) call(ctx context.Context, method string, in, out any) (int, error) {
	s.gate.RLock()
	defer s.gate.RUnlock()
	return s.enter(ctx, method, in, out)
}

func (s *localShop) enter(ctx context.Context, method string, in, out any) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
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
			return 0, fmt.Errorf("%s has ended: %w", s.name, err)
		}
	}
}

// closeLocalShops has each store what waits and give its lease back.
func (l *life) closeLocalShops(ctx context.Context) error {
	var errs []error
	for _, s := range l.local {
		if p := s.current(); p != nil {
			_ = p.Close() // it ends either way
			defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
			if err := p.cmd.Wait(); err != nil && ctx.Err() == nil {
				errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
			}
		}
		errs = append(errs, os.RemoveAll(s.dir))
	}
	return errors.Join(errs...)
}

// visitLocally is visit in one of these shops. What is asked twice is asked of the next one too,
// or of a node.
func (l *life) visitLocally(ctx context.Context, v world.Visit) {
	turn := v.Person.No/3 + v.No
	s := l.local[turn%len(l.local)]
	var got []client.Treatment
	for _, a := range v.Asks {
		var both sync.WaitGroup
		if c, err := l.client(0); a.Twice && a.Device && err == nil {
			both.Go(func() { l.ask(ctx, c, v, a) })
		} else if a.Twice {
			both.Go(func() { l.askShop(ctx, l.local[(turn+1)%len(l.local)], v, a) })
		}
		got = append(got, l.askShop(ctx, s, v, a)...)
		both.Wait()
	}
	l.leaveToShop(till{ctx, s}, v, got)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Visits++
}

func (l *life) askShop(ctx context.Context, s *localShop, v world.Visit, a world.Ask) []client.Treatment {
	q, about := l.question(v, a)
	got := new(ShopAnswer)
	about.Began = time.Now()
	process, err := s.call(ctx, "Ask", q, got)
	about.Ended = time.Now()
	l.asked("ask a shop for treatments", false, err)
	if err != nil {
		about.Shop = &oracle.Shop{}
		l.note(func(j *oracle.Judge) { j.Unanswered(about) })
		return nil
	}
	got.Shop.Name, got.Shop.Process, about.Shop = s.name, process, &got.Shop
	l.note(func(j *oracle.Judge) { j.Answer(about, got.Answer) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.r.Local.Questions++; !got.Shop.Asked {
		l.r.Local.Answered++
	}
	return got.Treatments
}

// till is the recorder of a shop.
type till struct {
	ctx context.Context //nolint:containedctx // of one visit
	s   *localShop
}

func (t till) Expose(u client.Unit, seen ...client.Treatment) error {
	_, err := t.s.call(t.ctx, "Expose", ShopExposure{u, seen}, new(bool))
	return err
}

func (t till) Record(e client.Event) error {
	_, err := t.s.call(t.ctx, "Record", e, new(bool))
	return err
}

// comeBack has some people ask every shop once more, without attributes, when all have heard of everything.
func comeBack(ctx context.Context, l *life) {
	for _, method := range []string{"Flush", "CatchUp"} {
		for _, s := range l.local {
			if _, err := s.call(ctx, method, true, new(bool)); err != nil {
				l.complain("every request is answered", fmt.Sprintf("%s does not catch up: %v", s.name, err))
				return
			}
		}
	}
	for no := 0; no < l.w.People; no += 1 + l.w.People/maxBack {
		for _, s := range l.local {
			l.askShop(ctx, s, world.Visit{Person: l.w.Person(no)}, world.Ask{Device: no%2 == 0, Some: uint64(no%3) * 0x5555_5555_5555_5555})
		}
	}
}

// shopFaults kills and hangs shops, between the faults of nodes.
func (l *life) shopFaults(ctx, over context.Context) error {
	o := l.o.Shops
	faults := []string{killShop, hangShop, hangShopLong}
	if o.Lease > longLease {
		faults = faults[:2]
	}
	for i := range min(o.Faults, o.Faults*o.Number) {
		if !until(over, l.w.Start.Add(time.Duration((float64(i)+0.3)/float64(o.Faults)*float64(l.o.Duration)))) {
			return nil
		}
		name, s := faults[i%len(faults)], l.local[(i+i/len(faults))%len(l.local)]
		l.say("%s: %s", name, s.name)
		if err := l.failShop(ctx, name, s); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		l.mu.Lock()
		l.r.Faults[name]++
		l.mu.Unlock()
	}
	return nil
}

func (l *life) failShop(ctx context.Context, name string, s *localShop) error {
	p, lasts := s.current(), hangShopFor
	var err error
	switch name {
	case killShop:
		return l.killShop(ctx, s)
	case hangShop:
		err = p.cmd.Process.Signal(syscall.SIGSTOP)
	default: // with nothing unwritten, which an edit might overtake as the manual says
		s.gate.Lock()
		if _, err = s.enter(ctx, "Flush", true, new(bool)); err == nil {
			err = p.cmd.Process.Signal(syscall.SIGSTOP)
		}
		s.gate.Unlock()
		lasts += l.o.Shops.Lease
	}
	until(ctx, time.Now().Add(lasts))
	return errors.Join(err, p.cmd.Process.Signal(syscall.SIGCONT))
}

// killShop returns once the next process has stored what was in the folder.
func (l *life) killShop(ctx context.Context, s *localShop) error {
	dead := s.current()
	if err := dead.cmd.Process.Kill(); err != nil {
		return err
	}
	_ = dead.cmd.Wait() // it was killed
	if err := l.startShop(ctx, s, dead.no+1); err != nil {
		return err
	}
	if _, err := s.call(ctx, "Flush", true, new(bool)); err != nil || l.o.Shops.Lease <= longLease {
		return err
	}
	leases := client.NewLeases(l.admin)
	all, err := leases.List(ctx)
	for _, lease := range all {
		if lease.Name == fmt.Sprintf("%s.%d", s.name, dead.no) {
			return leases.End(ctx, lease.ID)
		}
	}
	return err
}
