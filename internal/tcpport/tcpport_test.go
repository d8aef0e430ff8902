package tcpport_test

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/tcpport"
)

func TestProbe_reportsListener(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := tcpport.Probe(t.Context(), listener.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("Probe() = %v, want EADDRINUSE", err)
	}
}

func TestProbe_leavesPortFreeWhileProcessesStart(t *testing.T) {
	t.Parallel()
	address := fmt.Sprint("127.0.0.1:", pgtest.FreePorts(t, 1)[0])
	var finished atomic.Bool
	var group errgroup.Group
	group.Go(func() (err error) {
		for err == nil && !finished.Load() {
			err = tcpport.Probe(t.Context(), address)
		}
		return err
	})
	for range 200 {
		if err := exec.CommandContext(t.Context(), "true").Run(); err != nil {
			t.Error(err)
			break
		}
	}
	finished.Store(true)
	if err := group.Wait(); err != nil {
		t.Errorf("Probe() of an unused port = %v", err)
	}
}
