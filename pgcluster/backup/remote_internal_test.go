package backup

import (
	"context"
	"io"
	"log/slog"
	"os/exec"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

func TestSSHScript_exitsWithTheRemoteProcess(t *testing.T) {
	t.Parallel()
	const message = "hello"
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	echo := func(_ context.Context, _ pgcluster.NodeID, _, _ string, in io.Reader, out io.Writer) error {
		_, err := io.CopyN(out, in, int64(len(message)))
		return err
	}
	primary := remotePrimary{remote: echo, log: slog.New(slog.DiscardHandler)}
	script, stop, err := primary.serve(ctx, t.TempDir(), userfs.Owner{})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	cmd := exec.CommandContext(ctx, "sh", script, "pgbackrest --exec-id=1-a --process=0 backup:remote")
	cmd.WaitDelay = time.Minute // a leftover process that keeps the output open fails the test
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(stdin, message); err != nil { // The input stays open.
		t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != message {
		t.Errorf("the script printed %q and ended with %v, want %q and no error", out, err, message)
	}
}
