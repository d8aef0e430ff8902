package pgtest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/tcpport"
)

// BinDir returns the directory of the PostgreSQL binaries. If the binaries or an OS user to run them are missing, the
// test is skipped, or fails if CI=true.
func BinDir(tb testing.TB) string {
	tb.Helper()
	dir, err := pgtemp.BinDir()
	if err == nil {
		_, err = Credential()
	}
	if err == nil {
		return dir
	}
	if os.Getenv("CI") == "true" {
		tb.Fatal(err)
	}
	tb.Skip(err)
	return ""
}

// Major returns the major version that the binaries in BinDir report.
func Major(tb testing.TB) string {
	tb.Helper()
	out, err := exec.CommandContext(tb.Context(), filepath.Join(BinDir(tb), "postgres"), "--version").Output()
	if err != nil {
		tb.Fatal(err)
	}
	_, version, _ := strings.Cut(string(out), "(PostgreSQL) ")
	return version[:2]
}

// OSUser returns the OS user that runs PostgreSQL: "postgres" if the tests run as root, and otherwise "" for the current user.
func OSUser() string { return pgtemp.OSUser() }

// Credential returns the credential with which to start PostgreSQL's processes, or nil to run them as the current user.
func Credential() (*syscall.Credential, error) { return pgtemp.Credential() }

// The port range lies below Linux's ephemeral ports, so that outgoing connections cannot take a reserved port. It also
// lies below the range of simulation/localcluster.
const (
	portMin    = 10000
	portMax    = 15000
	portStride = 89 // separates the first ports of processes with consecutive PIDs
)

//nolint:gochecknoglobals // no two tests of a process may get the same port
var (
	portsTaken atomic.Uint32
	portsBase  = sync.OnceValue(func() uint32 { return uint32(os.Getpid()) * portStride })
)

// FreePorts returns n unused loopback TCP ports. The ports stay reserved until this process exits, so no other test
// process takes one while its server restarts.
func FreePorts(tb testing.TB, n int) []int {
	tb.Helper()
	var ports []int
	for range portMax - portMin {
		if len(ports) == n {
			return ports
		}
		port := portMin + int((portsBase()+portsTaken.Add(1))%(portMax-portMin))
		if tcpport.Reserve(port) && tcpport.Probe(tb.Context(), net.JoinHostPort("127.0.0.1", strconv.Itoa(port))) == nil {
			ports = append(ports, port)
		}
	}
	tb.Fatalf("found %d free ports, want %d", len(ports), n)
	return nil
}
