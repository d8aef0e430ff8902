package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/major"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// switchStep is the next step of an unfinished switch to another generation. A generation is the cluster's data between
// two major upgrades or rollbacks. Each step is idempotent.
type switchStep string

const (
	moveAway switchStep = "away" // move the current data directory away
	moveIn   switchStep = "in"   // move in the data that the node built, if any, and switch to the new binaries
)

// generationSwitcher replaces the node's data directory with the data of the generation that an order names. It does
// not delete the replaced data. A node that has not built new data ends up without a data directory, and is cloned.
type generationSwitcher struct {
	self         pgcluster.NodeID
	binarySearch installed.Criteria
	binaries     *binaries
	dirs         upgradePaths
	state        *stateFile
	publisher    *publisher
	userSettings *pgconf.UserSettings
	postmaster   *postmaster.Postmaster
	storage      *storage
	server       *server
	rollback     *rollbackManager
	log          *slog.Logger
}

// awaitsReplacement reports whether data with the given system identifier has yet to be replaced by generation g. The field
// s.Changing holds the next step of an unfinished switch, and is empty otherwise.
func (s savedState) awaitsReplacement(system string, g pgcluster.Generation) bool {
	return system == g.Replaces && (g.ID > s.Generation.ID || s.Changing != "")
}

// switchGeneration moves the node to the order's generation if necessary. It runs before the order is executed.
func (c *generationSwitcher) switchGeneration(ctx context.Context, o pgcluster.Order) error {
	st, g := c.state.get(), o.Generation
	if st.Changing != "" || g.ID <= st.Generation.ID {
		return c.finishSwitch(ctx)
	}
	g.Made = g.Made && st.Ready == g.ID // Made means that the node must use the data that it built, which must be complete
	if !g.Made && c.publisher.Report().SystemID == o.SystemID {
		_, err := c.state.save(func(s *savedState) { s.Generation = g }) // the node missed an upgrade that was rolled back
		return err
	}
	if _, err := findMajor(c.binarySearch, g.Major); err != nil {
		return err
	}
	c.publisher.setStep(fmt.Sprint("switching to PostgreSQL ", g.Major))
	if err := errors.Join(c.server.stop(ctx, fastStopTimeout), c.rollback.stop(ctx)); err != nil {
		return err
	}
	if err := c.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := major.Remove(ctx, c.dirs.data.Owner, c.oldDataDir(g)); err != nil { // a leftover from a much earlier upgrade
		return err
	}
	if _, err := c.state.save(func(s *savedState) { s.Generation, s.Changing = g, moveAway }); err != nil {
		return err
	}
	return c.finishSwitch(ctx)
}

// oldDataDir returns the directory to which the data that g replaces is moved.
func (c *generationSwitcher) oldDataDir(g pgcluster.Generation) string {
	switch {
	case g.Keeper == c.self: // this node keeps the old data for a rollback
		return c.dirs.rollbackData()
	case g.Made && !g.Undoes: // an upgrade, not a rollback
		return c.dirs.oldData()
	}
	return c.dirs.replaced(g.ID)
}

// finishSwitch completes a generation switch that has begun, if there is one.
func (c *generationSwitcher) finishSwitch(ctx context.Context) error {
	st := c.state.get()
	if st.Changing == moveAway {
		var err error
		if c.dirs.data.Exists() {
			err = c.dirs.data.MoveOut(c.oldDataDir(st.Generation))
		}
		if err == nil {
			st, err = c.state.save(func(s *savedState) { s.Changing = moveIn })
		}
		if err != nil {
			return err
		}
	}
	if st.Changing != moveIn {
		return nil
	}
	if err := c.moveIn(st.Generation); err != nil {
		return err
	}
	d, err := c.storage.inspect(ctx)
	if err != nil {
		return err
	}
	_, err = c.state.save(func(s *savedState) {
		s.Changing, s.Led, s.Followed, s.Recruited = "", 0, 0, 0
		switch d.role {
		case pgcluster.RolePrimary:
			s.Led = s.Generation.Epoch
		case pgcluster.RoleStandby:
			s.Followed = s.Generation.Epoch
		case pgcluster.RoleNone:
		}
		if s.Generation.Keeper != "" { // the fallback settings after a failed start must also support rollback replication
			proven := map[string]string{}
			if s.Proven != nil {
				maps.Copy(proven, *s.Proven)
			}
			proven["wal_level"], s.Proven = "logical", &proven
		}
		s.Settings, s.Copies, s.Feeds = pgconf.Detached(), nil, &pgconf.LogicalSlotState{Failover: st.Generation.Keeper != ""}
	})
	if err != nil {
		return err
	}
	c.server.refreshStopped(ctx, false, "")
	c.publisher.publish(func(r *pgcluster.Report) { r.Version, r.Installed, r.Upgrade.WayBack = "", "", nil })
	c.log.InfoContext(ctx, "switched to another major version of PostgreSQL", "version", st.Generation.Major, "role", string(d.role))
	return nil
}

// moveIn installs the data that the node built for g, if any, and selects the binaries of g's PostgreSQL version.
func (c *generationSwitcher) moveIn(g pgcluster.Generation) error {
	pg, err := findMajor(c.binarySearch, g.Major)
	if err != nil {
		return err
	}
	data := c.dirs.data
	switch {
	case g.Made && g.Undoes:
		err = data.MoveIn(c.dirs.rollbackData())
	case g.Made:
		err = data.MoveIn(c.dirs.newData())
	case g.Keeper == c.self: // the old slots have no consumers now, and would retain all WAL
		var slots []string
		slots, err = data.Owner.Glob(filepath.Join(c.dirs.rollbackData(), "pg_replslot", "*"))
		for _, slot := range slots {
			err = errors.Join(err, data.Owner.RemoveAll(slot))
		}
	}
	if unarchived := c.dirs.unarchived(); exists(unarchived) { // no archive accepts WAL of the previous generation
		if data.Owner.Remove(unarchived) != nil { // Remove deletes only an empty directory. Rename a directory that holds WAL.
			err = errors.Join(err, data.Owner.RenameDurably(unarchived, fmt.Sprint(unarchived, ".before-", g.ID)))
		}
	}
	if err := errors.Join(err, data.MarkConsistent()); err != nil {
		return err
	}
	c.binaries.Store(&pg)
	c.userSettings.UseBinaries(pg.Dir, pg.Version)
	return nil
}
