package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// mountFunc mounts a small file system below a node's directory.
type mountFunc func(t *testing.T, dir string) error

// mountTmpfs returns a mountFunc for a tmpfs of the given size, which a test can fill.
func mountTmpfs(folder, size string) mountFunc {
	return func(t *testing.T, dir string) error {
		t.Helper()
		requireRoot(t)
		path := filepath.Join(dir, folder)
		if err := os.MkdirAll(path, 0o755); err != nil {
			return err
		}
		return runCommand("mount", "-t", "tmpfs", "-o", "mode=0755,size="+size, "tmpfs", path)
	}
}

// mountLoopDevice returns a mountFunc for an ext4 image that a test can freeze. Writes to a frozen file system block,
// as they do on a stalled disk.
func mountLoopDevice(folder, size string) mountFunc {
	return func(t *testing.T, dir string) error {
		t.Helper()
		requireRoot(t)
		path, image := filepath.Join(dir, folder), filepath.Join(dir, folder+".img")
		for _, need := range []string{"mkfs.ext4", "fsfreeze"} {
			if _, err := exec.LookPath(need); err != nil {
				t.Skipf("there is no %s to make a disk that stalls", need)
			}
		}
		if err := errors.Join(os.MkdirAll(path, 0o755), os.WriteFile(image, nil, 0o600)); err != nil {
			return err
		}
		if err := errors.Join(runCommand("truncate", "-s", size, image), runCommand("mkfs.ext4", "-q", "-F", image)); err != nil {
			return err
		}
		if err := runCommand("mount", "-o", "loop", image, path); err != nil {
			t.Skipf("this kernel has no loop devices to make a disk that stalls: %v", err)
		}
		return nil
	}
}

func requireRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small disk takes root")
	}
}

func runCommand(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// unmountAll unmounts every file system below the cluster's directory.
func unmountAll(c *localcluster.Cluster) error {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return err
	}
	var errs []error
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasPrefix(f[1], c.Dir()+"/") {
			errs = append(errs, runCommand("umount", f[1]))
		}
	}
	return errors.Join(errs...)
}

// newBedWithDisks returns a test bed in which each node has its own file system.
func newBedWithDisks(t *testing.T, m mountFunc) *bed {
	t.Helper()
	return dedicated(t, &bed{
		postgresSettings: []string{"wal_keep_size=32MB", "max_wal_size=64MB", "min_wal_size=32MB"},
		prepare:          m, cleanUp: unmountAll,
	})
}

// fillDisk fills the file system of a node's directory. It returns a function that frees the space.
func fillDisk(s *simulation.Session, id pgcluster.NodeID, folder string) (empty func() error, err error) {
	dir := filepath.Join(s.Cluster.Dir(), string(id), folder)
	filler := filepath.Join(dir, "filler")
	f, err := os.Create(filler)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size := int64(0)
	for chunk := int64(64 << 20); chunk >= 4096; {
		err := unix.Fallocate(int(f.Fd()), 0, size, chunk)
		switch {
		case err == nil:
			size += chunk
		case errors.Is(err, unix.ENOSPC):
			chunk /= 2
		default:
			return nil, fmt.Errorf("fill %s: %w", dir, err)
		}
	}
	s.Say("the disk of %s below %s is full", folder, id)
	return func() error { return os.Remove(filler) }, nil
}

// freezeDisk blocks writes to the file system of a node's directory. The returned function unblocks them, and is safe
// to call twice.
func freezeDisk(s *simulation.Session, id pgcluster.NodeID, folder string) (thaw func() error, err error) {
	dir := filepath.Join(s.Cluster.Dir(), string(id), folder)
	if err := runCommand("fsfreeze", "-f", dir); err != nil {
		return nil, err
	}
	s.Say("the disk of %s below %s stalls", folder, id)
	frozen := true
	return func() error {
		if !frozen {
			return nil
		}
		frozen = false
		return runCommand("fsfreeze", "-u", dir)
	}, nil
}

func TestF29_CloneMeetsAFullDisk(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := newBedWithDisks(t, mountTmpfs("pg", "512M"))
	r := b.runUnderLoad(t, faulttest.Rules{Patience: 3 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F29 disk full while cloning", func(ctx context.Context) error {
			return checkSameEpoch(ctx, s, func() error {
				_, standbys, err := s.Roles(ctx)
				if err != nil {
					return err
				}
				id := standbys[0]
				if err := s.Cluster.KillNode(ctx, id); err != nil {
					return err
				}
				if err := os.RemoveAll(filepath.Join(s.Cluster.Dir(), string(id), "pg", "data")); err != nil {
					return err
				}
				empty, err := fillDisk(s, id, "pg")
				if err != nil {
					return err
				}
				log, err := watchLog(s, id)
				if err != nil {
					return err
				}
				if err := s.Cluster.StartNode(id); err != nil {
					return err
				}
				said, err := log.await(ctx, "order failed, will retry", "MB are free")
				if err != nil {
					return err
				}
				s.Say("%s", said)
				s.Repaired()
				return empty()
			})
		})
	})
	faulttest.ExpectMove(t, r, false)
}

// In the first round, the primary has no disk space for client writes, detects that, and hands over its role. In the
// second round, the new primary also has no space for WAL, and crashes.
func TestF30_WALDiskFull(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := newBedWithDisks(t, mountTmpfs("pg", "512M"))
	r := b.runUnderLoad(t, faulttest.Rules{Patience: 2 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		err := fillPrimaryDisk(ctx, s, "F30 disk full", func(pgcluster.NodeID) error { return nil })
		if err != nil {
			return err
		}
		if why, err := readLastPrimaryChangeReason(ctx, s); err != nil || !strings.Contains(why, "refuses writes") {
			return errors.Join(fmt.Errorf("the primary moved because: %s", why), err)
		}
		return fillPrimaryDisk(ctx, s, "F30 disk full on pg_wal", func(id pgcluster.NodeID) error { return exhaustWAL(ctx, s, id) })
	})
	faulttest.ExpectMove(t, r, true)
}

// fillPrimaryDisk fills the primary's disk, calls worse, and frees the space after another node has become the primary.
func fillPrimaryDisk(ctx context.Context, s *simulation.Session, name string, worse func(pgcluster.NodeID) error) error {
	return s.Disturb(ctx, name, func(ctx context.Context) error {
		primary, err := s.Cluster.Primary(ctx)
		if err != nil {
			return err
		}
		empty := func() error { return nil }
		err = s.Failover(ctx, func() (err error) {
			if empty, err = fillDisk(s, primary, "pg"); err != nil {
				return err
			}
			return worse(primary)
		})
		if err != nil {
			return errors.Join(err, empty())
		}
		// The old primary cannot rejoin yet, which must not affect writes.
		if err := errors.Join(s.Hold(ctx, 2*time.Second), s.AwaitEnrolment(ctx, time.Now())); err != nil {
			return err
		}
		s.Repaired()
		return empty()
	})
}

// readLastPrimaryChangeReason returns the reason for the latest switchover or failover.
func readLastPrimaryChangeReason(ctx context.Context, s *simulation.Session) (string, error) {
	events, err := s.Client.ClusterHistory(ctx, 50)
	for _, e := range slices.Backward(events) {
		if e.Kind == string(failover.KindSwitchover) || e.Kind == string(failover.KindFailover) {
			return e.Reason, err
		}
	}
	return "", err
}

// exhaustWAL writes WAL until the primary needs a new segment that does not fit on its disk.
func exhaustWAL(ctx context.Context, s *simulation.Session, primary pgcluster.NodeID) error {
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		s.Say("PostgreSQL of %s is down already: %v", primary, err)
		return nil // The clients' own writes have needed a WAL file. The caller checks the failover.
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for range 200 {
		_, err = conn.Exec(ctx, `SELECT pg_logical_emit_message(false, 'full', repeat('x', 1048576))`)
		if err != nil {
			s.Say("PostgreSQL of %s says: %v", primary, err)
			return nil // PostgreSQL is down. The caller checks the failover.
		}
	}
	return errors.New("PostgreSQL wrote 200 MB to a full disk")
}

func TestF30_RaftDiskFull(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := newBedWithDisks(t, mountTmpfs("raft", "16M"))
	b.runUnderLoad(t, faulttest.Rules{Patience: 2 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F30 disk full on the leader's Raft disk", func(ctx context.Context) error {
			l, primary, err := awaitLeaderAndPrimary(ctx, s)
			if err != nil {
				return err
			}
			empty, err := fillDisk(s, l, "raft")
			if err != nil {
				return err
			}
			// A failover must still be possible, although this leader cannot append to its Raft log.
			err = s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
			s.Repaired()
			return errors.Join(err, empty())
		})
	})
}

func TestF31_DiskStalls(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := newBedWithDisks(t, mountLoopDevice("pg", "1G"))
	r := b.runUnderLoad(t, faulttest.Rules{Patience: 2 * faultTimeout, Hung: 25 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		err := s.Disturb(ctx, "F31 on a standby", func(ctx context.Context) error {
			_, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			return checkSameEpoch(ctx, s, func() error {
				thaw, err := freezeDisk(s, standbys[0], "pg")
				if err != nil {
					return err
				}
				err = errors.Join(s.Hold(ctx, 6*time.Second), s.AwaitEnrolment(ctx, time.Now()))
				s.Repaired()
				return errors.Join(err, thaw())
			})
		})
		if err != nil {
			return err
		}
		return s.Disturb(ctx, "F31 on the primary", func(ctx context.Context) error {
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			thaw := func() error { return nil }
			err = s.Failover(ctx, func() (err error) {
				thaw, err = freezeDisk(s, primary, "pg")
				return err
			})
			s.Repaired()
			return errors.Join(err, thaw())
		})
	})
	if len(r.Disturbances) == 2 {
		faulttest.ExpectMove(t, simulation.Report{Disturbances: r.Disturbances[:1]}, false)
		faulttest.ExpectMove(t, simulation.Report{Disturbances: r.Disturbances[1:]}, true)
	}
}

func TestF31_RaftDiskOfTheLeaderStalls(t *testing.T) { //nolint:paralleltest // one cluster at a time
	slow(t)
	b := newBedWithDisks(t, mountLoopDevice("raft", "64M"))
	b.runUnderLoad(t, faulttest.Rules{Patience: faultTimeout, Hung: 25 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F31 on the leader's Raft disk", func(ctx context.Context) error {
			l, primary, err := awaitLeaderAndPrimary(ctx, s)
			if err != nil {
				return err
			}
			thaw, err := freezeDisk(s, l, "raft")
			if err != nil {
				return err
			}
			err = s.Failover(ctx, func() error { return s.Cluster.KillPostgres(primary) })
			s.Repaired()
			return errors.Join(err, thaw())
		})
	})
}
