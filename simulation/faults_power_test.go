package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// shrinkSteps are the stages of shrinking the sync set at which F17 also kills the primary. If reach suspends a
// process, the test resumes that process after the kill.
var shrinkSteps = []struct {
	name  string
	reach func(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (resume func() error, err error)
}{
	{"at once", func(context.Context, *simulation.Session, pgcluster.NodeID) (func() error, error) {
		return doNothing, nil
	}},
	{"as it is missed", func(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (func() error, error) {
		return doNothing, awaitUnreachable(ctx, s, lost)
	}},
	{"while PostgreSQL learns of the smaller set", func(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (func() error, error) {
		return doNothing, pollQuickly(ctx, "the sync set to shrink", func() (bool, error) {
			st, err := s.Client.Cluster(ctx)
			return err == nil && !strings.Contains(st.Sync, string(lost)), err
		})
	}},
	{"while the last that is left has not got what the larger set acknowledged", awaitUnmetMark},
	{"as Raft has the smaller set", func(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (func() error, error) {
		return doNothing, pollQuickly(ctx, "the end of the shrink", func() (bool, error) {
			events, err := s.Client.ClusterHistory(ctx, 1)
			return err == nil && len(events) == 1 && events[0].Kind == "shrink" && events[0].Node == lost, err
		})
	}},
}

func doNothing() error { return nil }

// awaitUnmetMark suspends the walreceiver of the remaining standby, and waits until PostgreSQL uses the smaller sync
// set. Until that standby confirms WAL, it may lack commits that the larger set acknowledged, so Raft must not record
// the smaller set.
func awaitUnmetMark(ctx context.Context, s *simulation.Session, lost pgcluster.NodeID) (func() error, error) {
	primary, standbys, err := s.Roles(ctx)
	if err != nil {
		return doNothing, err
	}
	left := standbys[0]
	if left == lost {
		left = standbys[1]
	}
	resume, err := suspendProcesses(s, left, receiverTitle)
	if err != nil {
		return doNothing, err
	}
	err = pollQuickly(ctx, "the primary to have the smaller set in force", func() (bool, error) {
		conn, err := s.Cluster.Admin(ctx, primary)
		if err != nil {
			return false, err
		}
		defer conn.Close(ctx)
		var names string
		err = conn.QueryRow(ctx, "SHOW synchronous_standby_names").Scan(&names)
		return !strings.Contains(names, string(lost)), err
	})
	if err == nil {
		err = s.Hold(ctx, 300*time.Millisecond) // Give the Raft leader time to see the change.
	}
	events, asked := s.Client.ClusterHistory(ctx, 1)
	if len(events) == 1 && events[0].Kind == "shrink" && events[0].Node == lost {
		asked = fmt.Errorf("Raft has the smaller set though %s confirms nothing", left)
	}
	return resume, errors.Join(err, asked)
}

func TestF17_StandbyThenPrimaryLost(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 3 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		for i, step := range shrinkSteps {
			err := s.Disturb(ctx, "F17 "+step.name, func(ctx context.Context) error {
				primary, standbys, err := s.Roles(ctx)
				if err != nil {
					return err
				}
				lost := standbys[i%len(standbys)]
				if err := s.Cluster.KillNode(ctx, lost); err != nil {
					return err
				}
				resume, err := step.reach(ctx, s, lost)
				if err == nil {
					err = s.Cluster.KillNode(ctx, primary)
				}
				if err := errors.Join(err, resume()); err != nil {
					return err
				}
				_, err = s.Cluster.WaitStatus(ctx, "writes are blocked", func(st failover.Status) bool {
					return st.Level == failover.LevelNoWrites
				})
				if err != nil {
					return err
				}
				// The lost standby may lack commits that were acknowledged in its absence. The leader must then wait
				// for the primary instead of promoting the standby.
				if err := s.Cluster.StartNode(lost); err != nil {
					return err
				}
				if err := s.Hold(ctx, time.Second); err != nil {
					return err
				}
				s.Repaired()
				return s.Cluster.StartNode(primary)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func TestF18_StandbyReturnsAndDies(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	r := runUnderLoad(t, func(ctx context.Context, s *simulation.Session) error {
		_, standbys, err := s.Roles(ctx)
		if err != nil {
			return err
		}
		id := standbys[0]
		return s.Disturb(ctx, "F18", func(ctx context.Context) error {
			return checkSameEpoch(ctx, s, func() error {
				if err := s.Cluster.KillNode(ctx, id); err != nil {
					return err
				}
				for _, until := range []struct {
					state string
					sync  bool
				}{{"crashed", false}, {"streaming", false}, {"streaming", true}} {
					_, err := s.Cluster.WaitStatus(ctx, "the sync set shrinks", func(st failover.Status) bool {
						return !strings.Contains(st.Sync, string(id))
					})
					if err != nil {
						return err
					}
					if err := s.Cluster.StartNode(id); err != nil {
						return err
					}
					if err := awaitReturn(ctx, s, id, until.state, until.sync); err != nil {
						return err
					}
					s.Say("%s is %s again and dies", id, until.state)
					if err := s.Cluster.KillNode(ctx, id); err != nil {
						return err
					}
					if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
						return fmt.Errorf("writes do not continue without %s: %w", id, err)
					}
				}
				s.Repaired()
				return s.Cluster.StartNode(id)
			})
		})
	})
	faulttest.ExpectMove(t, r, false)
}

// awaitReturn waits until a node is reachable and is in the given state or streaming. If sync is true, the node must
// also be in the sync set.
func awaitReturn(ctx context.Context, s *simulation.Session, id pgcluster.NodeID, state string, sync bool) error {
	return pollQuickly(ctx, fmt.Sprintf("%s to be %s", id, state), func() (bool, error) {
		st, err := s.Client.Cluster(ctx)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(st.Nodes, func(n failover.NodeStatus) bool { return n.ID == id })
		if i < 0 || st.Nodes[i].State == "silent" || (sync && !strings.Contains(st.Sync, string(id))) {
			return false, nil
		}
		return st.Nodes[i].State == state || st.Nodes[i].State == "streaming", nil
	})
}

func TestF20_PowerCycle(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 3 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		for _, order := range [][3]int{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}} {
			primary, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			nodes := []pgcluster.NodeID{primary, standbys[0], standbys[1]}
			names := []string{"the primary", "a standby", "the other standby"}
			title := fmt.Sprintf("F20 %s, %s, %s return", names[order[0]], names[order[1]], names[order[2]])
			err = s.Disturb(ctx, title, func(ctx context.Context) error {
				if err := killAllNodes(ctx, s); err != nil {
					return err
				}
				s.Repaired()
				for _, i := range order {
					if err := s.Cluster.StartNode(nodes[i]); err != nil {
						return err
					}
					if err := s.Hold(ctx, 700*time.Millisecond); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// killAllNodes simulates a simultaneous power failure on all nodes.
func killAllNodes(ctx context.Context, s *simulation.Session) error {
	errs := make(chan error)
	members := s.Cluster.Members()
	for _, m := range members {
		go func() { errs <- s.Cluster.KillNode(ctx, m.ID) }()
	}
	var all error
	for range members {
		all = errors.Join(all, <-errs)
	}
	return all
}

func TestF21_StaleStandbyFirst(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 2 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		return s.Disturb(ctx, "F21", func(ctx context.Context) error {
			primary, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			stale, fresh := standbys[0], standbys[1]
			if err := s.Cluster.KillNode(ctx, stale); err != nil {
				return err
			}
			_, err = s.Cluster.WaitStatus(ctx, "the sync set shrinks", func(st failover.Status) bool {
				return !strings.Contains(st.Sync, string(stale))
			})
			if err != nil {
				return err
			}
			if err := s.AwaitEnrolment(ctx, time.Now()); err != nil { // The stale standby misses this write.
				return err
			}
			if err := errors.Join(s.Cluster.KillNode(ctx, primary), s.Cluster.KillNode(ctx, fresh)); err != nil {
				return err
			}
			// Raft gets a majority, but only the stale standby can start PostgreSQL.
			control := filepath.Join(s.Cluster.Dir(), string(fresh), "pg", "data", "global", "pg_control")
			if err := os.Chmod(control, 0); err != nil {
				return err
			}
			if err := errors.Join(s.Cluster.StartNode(stale), s.Cluster.StartNode(fresh)); err != nil {
				return err
			}
			if err := checkStaleStandbyNotPromoted(ctx, s, stale, fresh); err != nil {
				return err
			}
			if err := os.Chmod(control, 0o600); err != nil {
				return err
			}
			if err := s.AwaitEnrolment(ctx, time.Now()); err != nil {
				return fmt.Errorf("writes do not continue once %s is back: %w", fresh, err)
			}
			s.Repaired()
			return s.Cluster.StartNode(primary)
		})
	})
}

// checkStaleStandbyNotPromoted waits until the node's PostgreSQL responds, and checks for five seconds that it stays in
// recovery. The status must show that writes wait for the sync set, in which fresh is the only standby.
func checkStaleStandbyNotPromoted(ctx context.Context, s *simulation.Session, id, fresh pgcluster.NodeID) error {
	const watched = 5 * time.Second
	recovering := false
	check := func() error {
		conn, err := s.Cluster.Admin(ctx, id)
		if err != nil {
			return nil // An unreachable server accepts no writes.
		}
		defer conn.Close(ctx)
		if err := conn.QueryRow(ctx, `SELECT pg_is_in_recovery()`).Scan(&recovering); err == nil && !recovering {
			return fmt.Errorf("%s was promoted although it lacks acknowledged commits", id)
		}
		return nil
	}
	err := testkit.Until(ctx, "the stale standby to answer", func() bool { return check() != nil || recovering })
	if err != nil {
		return err
	}
	for end := time.Now().Add(watched); time.Now().Before(end); {
		if err := errors.Join(check(), s.Hold(ctx, 100*time.Millisecond)); err != nil {
			return err
		}
	}
	return testkit.Until(ctx, "writes to be blocked for want of another node", func() bool {
		st, err := s.Client.Cluster(ctx)
		if err != nil || st.Level != failover.LevelNoWrites || !strings.Contains(st.Sync, string(fresh)) || strings.Contains(st.Sync, string(id)) {
			return false
		}
		plan, err := s.Client.ClusterPlan(ctx, failover.KindFailover, "")
		blocked := err == nil && plan.Refused != "" && !slices.Contains(plan.Missing, id)
		if blocked {
			s.Say("%s", plan.Refused)
		}
		return blocked
	})
}

func TestF47_Reboot(t *testing.T) { //nolint:paralleltest // the tests share a cluster
	slow(t)
	runUnderLoadWithRules(t, faulttest.Rules{Patience: 2 * faultTimeout, Hung: 30 * time.Second}, func(ctx context.Context, s *simulation.Session) error {
		err := s.Disturb(ctx, "F47 of the primary's host, quickly", func(ctx context.Context) error {
			primary, err := s.Cluster.Primary(ctx)
			if err != nil {
				return err
			}
			if err := s.Cluster.KillNode(ctx, primary); err != nil {
				return err
			}
			end, err := reusePostmasterPID(s, primary)
			if err != nil {
				return err
			}
			defer end()
			s.Repaired()
			if err := s.Cluster.StartNode(primary); err != nil {
				return err
			}
			return s.AwaitEnrolment(ctx, time.Now())
		})
		if err != nil {
			return err
		}
		return s.Disturb(ctx, "F47 of all hosts, the primary's is first and alone", func(ctx context.Context) error {
			primary, standbys, err := s.Roles(ctx)
			if err != nil {
				return err
			}
			if err := killAllNodes(ctx, s); err != nil {
				return err
			}
			end, err := reusePostmasterPID(s, primary)
			if err != nil {
				return err
			}
			defer end()
			if err := s.Cluster.StartNode(primary); err != nil {
				return err
			}
			if err := checkStaysReadOnly(ctx, s, primary); err != nil {
				return err
			}
			s.Repaired()
			return errors.Join(s.Cluster.StartNode(standbys[0]), s.Cluster.StartNode(standbys[1]))
		})
	})
}

// reusePostmasterPID writes the PID of an unrelated process into the postmaster.pid that a power failure left behind. A
// reboot can reuse a PID in this way.
func reusePostmasterPID(s *simulation.Session, id pgcluster.NodeID) (end func(), err error) {
	owner, err := user.Lookup("postgres")
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("sleep", "120")
	if os.Getuid() == 0 {
		uid, err1 := strconv.ParseUint(owner.Uid, 10, 32)
		gid, err2 := strconv.ParseUint(owner.Gid, 10, 32)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	path := filepath.Join(s.Cluster.Dir(), string(id), "pg", "data", "postmaster.pid")
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("the killed PostgreSQL left no lock file: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	end = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // The error only reports the kill.
	}
	_, rest, _ := strings.Cut(string(content), "\n")
	if err := os.WriteFile(path, []byte(strconv.Itoa(cmd.Process.Pid)+"\n"+rest), 0o600); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

// checkStaysReadOnly checks for four seconds that a node without peers accepts no writes. PostgreSQL may be down,
// because no leader has ordered its start. xpd must be up, and must report that the node is not the primary.
func checkStaysReadOnly(ctx context.Context, s *simulation.Session, id pgcluster.NodeID) error {
	const watched = 4 * time.Second
	alive := func() bool {
		status, _ := s.Cluster.Get(ctx, id, "/healthz")
		return status == http.StatusOK
	}
	if err := testkit.Until(ctx, "xpd of "+string(id)+" to answer", alive); err != nil {
		return err
	}
	for end := time.Now().Add(watched); time.Now().Before(end); {
		conn, err := s.Cluster.Admin(ctx, id)
		if err == nil {
			var shut bool
			err = conn.QueryRow(ctx, `SELECT pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on'`).Scan(&shut)
			conn.Close(ctx)
			if err == nil && !shut {
				return fmt.Errorf("PostgreSQL of %s opened by itself", id)
			}
		}
		if err := s.Hold(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	if status, text := s.Cluster.Get(ctx, id, "/primary"); status != http.StatusServiceUnavailable {
		return fmt.Errorf("/primary of %s, which is alone: %d %s", id, status, text)
	}
	return nil
}
