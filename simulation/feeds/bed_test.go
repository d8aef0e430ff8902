package feeds_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

type bed struct {
	*localcluster.Cluster

	t      *testing.T
	binary string
}

func startCluster(t *testing.T, keys string) *bed {
	t.Helper()
	return &bed{clustertest.Start(t, localcluster.Options{}, keys), t, clustertest.Program(t, "xpd")}
}

// xpd runs the xpd binary and returns its output. The test fails unless xpd exits with the given code.
func (b *bed) xpd(code int, args ...string) string {
	b.t.Helper()
	cmd := exec.CommandContext(b.t.Context(), b.binary, append(args, "--timeout=3m", "--server", strings.Join(b.URLs(), ","))...)
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		b.t.Fatalf("xpd %s ends with %d, want %d:\n%s", args, cmd.ProcessState.ExitCode(), code, out)
	}
	return string(out)
}

func (b *bed) apply(code int, text string, flags ...string) string {
	b.t.Helper()
	path := filepath.Join(b.t.TempDir(), "feed.yaml")
	testkit.NoError(b.t, os.WriteFile(path, []byte(text), 0o600))
	return b.xpd(code, append([]string{"feed", "apply", path}, flags...)...)
}

// connect opens a session in xpd's database on the primary.
func (b *bed) connect() *pgx.Conn {
	b.t.Helper()
	ctx := b.t.Context()
	primary, err := b.Primary(ctx)
	testkit.NoError(b.t, err)
	admin, err := b.Admin(ctx, primary)
	testkit.NoError(b.t, err)
	conf := admin.Config()
	conf.Database = "xpd"
	testkit.NoError(b.t, admin.Close(ctx))
	conn, err := pgx.ConnectConfig(ctx, conf)
	testkit.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
	return conn
}

// startSFTP starts an OpenSSH server. It returns the SFTP URL of a new directory, the directory's local path, and the
// path of an authorized private key.
func startSFTP(t *testing.T) (address, folder, key string) {
	t.Helper()
	me, err := user.Current()
	if _, errServer := os.Stat("/usr/lib/openssh/sftp-server"); errors.Join(err, errServer) != nil {
		t.Skip("there is no server of SFTP: make test-servers installs one")
	}
	dir, folder, port := t.TempDir(), t.TempDir(), pgtest.FreePorts(t, 1)[0]
	for name, kind := range map[string]string{"host": "ecdsa", "user": "ed25519"} {
		testkit.NoError(t, exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", filepath.Join(dir, name)).Run())
	}
	_ = os.MkdirAll("/run/sshd", 0o755) // sshd needs this directory when it runs as root.
	sshd := exec.CommandContext(t.Context(), "/usr/sbin/sshd", "-D", "-e", "-f", "/dev/null", "-h", dir+"/host", "-o", fmt.Sprint("ListenAddress 127.0.0.1:", port),
		"-o", "AuthorizedKeysFile "+dir+"/user.pub", "-o", "StrictModes no", "-o", "PidFile none", "-o", "UsePAM yes", "-o", "Subsystem sftp /usr/lib/openssh/sftp-server")
	sshd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testkit.NoError(t, sshd.Start())
	t.Cleanup(func() { _ = sshd.Wait() })
	testkit.AwaitContext(t, "server of SFTP", func(ctx context.Context) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && conn.Close() == nil
	})
	return fmt.Sprintf("sftp://%s@127.0.0.1:%d%s", me.Username, port, folder), folder, dir + "/user"
}

// buildOrdersCSV returns a CSV file with n orders, numbered from the given number. Each order has one line and a total
// of 1.50.
func buildOrdersCSV(from, n int) []byte {
	text := []byte("order,customer,at,total\n")
	for i := from; i < from+n; i++ {
		text = fmt.Appendf(text, "o%d,c%d,2026-01-01T00:00:%02dZ,1.50\n", i, i/3, i%60)
	}
	return text
}

const toOrders = `
to:
  events: {unit: customer, occurred_at: at, items_total: total, amounts: major, currency: EUR, order: order}
`
