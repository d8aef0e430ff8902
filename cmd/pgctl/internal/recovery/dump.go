package recovery

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// command returns a command for a client program with the given session settings. Of libpq's environment variables, it
// passes on only those for authentication.
func (r *Restorer) command(ctx context.Context, program string, settings map[string]string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(r.BinDir, program), args...)
	settings = maps.Clone(settings)
	delete(settings, "client_encoding") // Rows stay in the database's encoding, so no conversion can fail.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "PG") && !strings.HasPrefix(v, "PGPASS") && !strings.HasPrefix(v, "PGSSL")
	})
	cmd.Env = append(cmd.Env, "LC_ALL=C", "PGAPPNAME="+applicationName, "PGOPTIONS="+pgcluster.StartOptions(settings))
	return cmd
}

// dumpCommand returns a pg_dump that writes an archive of the source's snapshot to its standard output.
func (r *Restorer) dumpCommand(ctx context.Context, from *source, args ...string) *exec.Cmd {
	common := []string{"--dbname=" + string(from.conninfo), "--no-password", "--snapshot=" + from.snapshot, "--format=custom", "--compress=0", "--no-subscriptions"}
	return r.command(ctx, "pg_dump", from.settings, slices.Concat(common, from.dumpArgs, args)...)
}

// restoreCommand returns a pg_restore that loads the archive on its standard input into a database of the primary.
func (r *Restorer) restoreCommand(ctx context.Context, database string, args ...string) *exec.Cmd {
	common := []string{"--dbname=" + string(r.primary.With("dbname", database)), "--no-password", "--exit-on-error", "--verbose"}
	return r.command(ctx, "pg_restore", r.primarySettings(), append(common, args...)...)
}

// collectOutput runs a command and returns its standard output.
func collectOutput(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	return out, explainExit(cmd, err, stderr.String())
}

const errorMarker = ": error: "

// explainExit returns the error of a program that has ended with err, based on the program's messages.
func explainExit(cmd *exec.Cmd, err error, messages string) error {
	const maxBytes = 600
	if err == nil {
		return nil
	}
	_, reason, found := strings.Cut(messages, errorMarker)
	if !found {
		return fmt.Errorf("%s: %w", filepath.Base(cmd.Path), err)
	}
	reason = strings.Join(strings.Fields(reason), " ")
	if strings.HasPrefix(reason, "query to get data of sequence") || strings.Contains(reason, "bad magic number in sequence") {
		reason += ": PostgreSQL before 15.19, 16.15, 17.11 and 18.5 damages unlogged sequences during recovery, so install the current minor version on this host"
	}
	return fmt.Errorf("%s: %s", filepath.Base(cmd.Path), strings.ToValidUTF8(reason[:min(len(reason), maxBytes)], ""))
}

// observingReader reports the data that passes through a reader.
type observingReader struct {
	io.Reader

	observe func(data []byte)
}

func (o observingReader) Read(p []byte) (int, error) {
	n, err := o.Reader.Read(p)
	o.observe(p[:n])
	return n, err
}

// transferObserver receives the progress of a transfer. Its functions are called from different goroutines.
type transferObserver struct {
	onData    func(data []byte)
	onMessage func(message string) // receives the messages of pg_restore --verbose
}

// transfer pipes the source's dump, limited by dumpArgs, into the staging database.
func (r *Restorer) transfer(ctx context.Context, from *source, o transferObserver, dumpArgs ...string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dump, restore := r.dumpCommand(ctx, from, dumpArgs...), r.restoreCommand(ctx, stagingDatabase)
	var dumpMessages bytes.Buffer
	dump.Stderr = &dumpMessages
	archive, err := dump.StdoutPipe()
	if err != nil {
		return err
	}
	if err := dump.Start(); err != nil {
		return err
	}
	restore.Stdin = observingReader{archive, o.onData}
	restoreErr := runVerbose(restore, o.onMessage)
	if restoreErr != nil {
		cancel()
	} else {
		_, _ = io.Copy(io.Discard, archive) // pg_restore does not read the archive's end, and pg_dump must be able to finish.
	}
	dumpErr := explainExit(dump, dump.Wait(), dumpMessages.String())
	if restoreErr == nil || (dumpErr != nil && strings.Contains(dumpMessages.String(), errorMarker)) {
		return dumpErr
	}
	return restoreErr
}

// runVerbose runs pg_restore, and passes its messages up to the first error to onMessage.
func runVerbose(cmd *exec.Cmd, onMessage func(string)) error {
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var failure strings.Builder
	for lines := bufio.NewReader(stderr); ; {
		line, err := lines.ReadString('\n')
		if failure.Len() > 0 || strings.HasPrefix(line, "pg_restore"+errorMarker) {
			failure.WriteString(line)
		} else {
			onMessage(strings.TrimSpace(strings.TrimPrefix(line, "pg_restore: ")))
		}
		if err != nil {
			return explainExit(cmd, cmd.Wait(), failure.String())
		}
	}
}
