package wal

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// States of a data directory as pg_controldata prints them.
const (
	shutDown           = "shut down"
	shutDownInRecovery = "shut down in recovery"
	inArchiveRecovery  = "in archive recovery"
)

// Control holds fields of a data directory's control file, pg_control.
type Control struct {
	SystemID           string
	State              string
	Checkpoint         pgcluster.LSN      // where the latest checkpoint record begins
	Timeline           pgcluster.Timeline // the timeline of the latest checkpoint
	MinRecovery        pgcluster.LSN      // the minimum recovery point
	MinRecoverTimeline pgcluster.Timeline // the timeline of MinRecovery
}

// Clean reports whether the server was shut down cleanly.
func (c Control) Clean() bool { return c.State == shutDown || c.State == shutDownInRecovery }

// Recovering reports whether the server was in recovery, as a standby or from an archive.
func (c Control) Recovering() bool {
	return c.State == inArchiveRecovery || c.State == shutDownInRecovery
}

// NewestTimeline returns the newest timeline that the data has been on. Right after a promotion, the latest checkpoint is still
// on the old timeline.
func (c Control) NewestTimeline() pgcluster.Timeline { return max(c.Timeline, c.MinRecoverTimeline) }

// ControlData runs pg_controldata from binDir on a data directory and returns the output as a map of labels to values.
func ControlData(ctx context.Context, owner userfs.Owner, binDir, data string) (map[string]string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(binDir, "pg_controldata"), data)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: owner.Credential}
	cmd.Env = []string{"LC_ALL=C"}
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return nil, fmt.Errorf("read control file: %w", err)
	}
	fields := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if k, v, ok := strings.Cut(line, ":"); ok {
			fields[k] = strings.TrimSpace(v)
		}
	}
	return fields, nil
}

// ReadControl reads the control file of a data directory, see ControlData.
func ReadControl(ctx context.Context, owner userfs.Owner, binDir, data string) (Control, error) {
	fields, err := ControlData(ctx, owner, binDir, data)
	if err != nil {
		return Control{}, err
	}
	c, err := parseControl(fields)
	if err != nil {
		return Control{}, fmt.Errorf("read control file: %w", err)
	}
	return c, nil
}

func parseControl(fields map[string]string) (Control, error) {
	c := Control{
		SystemID: fields["Database system identifier"],
		State:    fields["Database cluster state"],
	}
	if c.SystemID == "" || c.State == "" {
		return Control{}, errors.New("the output of pg_controldata has no system identifier or no cluster state")
	}
	var err error
	if c.Checkpoint, err = pgcluster.ParseLSN(fields["Latest checkpoint location"]); err != nil {
		return Control{}, err
	}
	if c.MinRecovery, err = pgcluster.ParseLSN(fields["Minimum recovery ending location"]); err != nil {
		return Control{}, err
	}
	if c.Timeline, err = ParseTimeline(fields["Latest checkpoint's TimeLineID"], 10); err != nil {
		return Control{}, err
	}
	c.MinRecoverTimeline, err = ParseTimeline(fields["Min recovery ending loc's timeline"], 10)
	return c, err
}

// ParseTimeline parses a timeline ID in the given base. File names use base 16.
func ParseTimeline(s string, base int) (pgcluster.Timeline, error) {
	n, err := strconv.ParseUint(s, base, 32)
	if err != nil {
		return 0, fmt.Errorf("timeline %q: %w", s, err)
	}
	return pgcluster.Timeline(n), nil
}

// CheckControl returns an error if the control file of a data directory is unreadable. The check is cheap and does not
// fail on an overloaded machine.
func CheckControl(owner userfs.Owner, data string) error {
	_, err := IsShutDown(owner, data)
	return err
}

// dbShutdowned is DBState's DB_SHUTDOWNED.
const dbShutdowned = 1

// IsShutDown reports whether a primary has written its shutdown checkpoint. To be cheap enough for polling, it reads
// DBState from the control file instead of running pg_controldata. DBState follows the 64-bit system identifier and two
// 32-bit version numbers.
func IsShutDown(owner userfs.Owner, data string) (bool, error) {
	f, err := owner.Open(filepath.Join(data, "global", "pg_control"))
	if err != nil {
		return false, fmt.Errorf("read control file: %w", err)
	}
	defer f.Close()
	var state [4]byte
	if _, err := f.ReadAt(state[:], 8+4+4); err != nil {
		return false, fmt.Errorf("read control file: %w", err)
	}
	return binary.NativeEndian.Uint32(state[:]) == dbShutdowned, nil
}
