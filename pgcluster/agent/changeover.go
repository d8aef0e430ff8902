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

// changeStep is what is left to do of a change to another generation. Each may be repeated.
type changeStep string

const (
	moveAway changeStep = "away" // the data that are there
	moveIn   changeStep = "in"   // those that the node has made, if any; and take their programs
)

// changer puts the data of the generation that an order names in the place of the node's. It
// deletes none: a node that has made no others has none afterwards, and is cloned.
type changer struct {
	self       pgcluster.NodeID
	wish       installed.Wish
	programs   *programs
	at         places
	state      *stateFile
	publisher  *publisher
	choices    *pgconf.Choices
	postmaster *postmaster.Postmaster
	storage    *storage
	server     *server
	back       *wayBack
	log        *slog.Logger
}

// replaced reports whether data of that system have yet to make way for those of g.
func (s saved) replaced(system string, g pgcluster.Generation) bool {
	return system == g.Replaces && (g.ID > s.Generation.ID || s.Changing != "")
}

// changeOver comes before an order is carried out.
func (c *changer) changeOver(ctx context.Context, o pgcluster.Order) error {
	st, g := c.state.get(), o.Generation
	if st.Changing != "" || g.ID <= st.Generation.ID {
		return c.goOn(ctx)
	}
	if g.Made = g.Made && st.Ready == g.ID; !g.Made && c.publisher.Report().SystemID == o.SystemID {
		_, err := c.state.save(func(s *saved) { s.Generation = g }) // it has missed an upgrade that was undone
		return err
	}
	if _, err := findMajor(c.wish, g.Major); err != nil {
		return err
	}
	c.publisher.step(fmt.Sprint("changing over to PostgreSQL ", g.Major))
	if err := errors.Join(c.server.stop(ctx, fastStop), c.back.stop(ctx)); err != nil {
		return err
	}
	if err := c.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := major.Remove(ctx, c.at.data.Owner, c.oldPlace(g)); err != nil { // left by an upgrade that is long over
		return err
	}
	if _, err := c.state.save(func(s *saved) { s.Generation, s.Changing = g, moveAway }); err != nil {
		return err
	}
	return c.goOn(ctx)
}

// oldPlace returns where the data go that g replaces.
func (c *changer) oldPlace(g pgcluster.Generation) string {
	switch {
	case g.Keeper == c.self:
		return c.at.back()
	case g.Made && !g.Undoes:
		return c.at.left()
	}
	return c.at.aside(g.ID)
}

// goOn ends a change that has begun.
func (c *changer) goOn(ctx context.Context) error {
	st := c.state.get()
	if st.Changing == moveAway {
		var err error
		if c.at.data.Exists() {
			err = c.at.data.TakeAway(c.oldPlace(st.Generation))
		}
		if err == nil {
			st, err = c.state.save(func(s *saved) { s.Changing = moveIn })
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
	_, err = c.state.save(func(s *saved) {
		s.Changing, s.Led, s.Followed, s.Recruited = "", 0, 0, 0
		switch d.role {
		case pgcluster.RolePrimary:
			s.Led = s.Generation.Epoch
		case pgcluster.RoleStandby:
			s.Followed = s.Generation.Epoch
		case pgcluster.RoleNone:
		}
		if s.Generation.Keeper != "" { // a start that fails is not tried again without what the way back needs
			proven := map[string]string{}
			if s.Proven != nil {
				maps.Copy(proven, *s.Proven)
			}
			proven["wal_level"], s.Proven = "logical", &proven
		}
		s.Settings, s.Copies, s.Feeds = pgconf.Detached(), nil, &pgconf.Feeds{Failover: st.Generation.Keeper != ""}
	})
	if err != nil {
		return err
	}
	c.server.refreshStopped(ctx, false, "")
	c.publisher.publish(func(r *pgcluster.Report) { r.Version, r.Installed, r.Upgrade.WayBack = "", "", nil })
	c.log.InfoContext(ctx, "changed over to another PostgreSQL", "version", st.Generation.Major, "role", string(d.role))
	return nil
}

func (c *changer) moveIn(g pgcluster.Generation) error {
	pg, err := findMajor(c.wish, g.Major)
	if err != nil {
		return err
	}
	data := c.at.data
	switch {
	case g.Made && g.Undoes:
		err = data.MoveIn(c.at.back())
	case g.Made:
		err = data.MoveIn(c.at.fresh())
	case g.Keeper == c.self: // nobody streams through them any more, and they would keep all WAL
		var slots []string
		slots, err = data.Owner.Glob(filepath.Join(c.at.back(), "pg_replslot", "*"))
		for _, slot := range slots {
			err = errors.Join(err, data.Owner.RemoveAll(slot))
		}
	}
	if left := c.at.unarchived(); exists(left) { // no archive would take WAL of the data before any more
		if data.Owner.Remove(left) != nil {
			err = errors.Join(err, data.Owner.RenameDurably(left, fmt.Sprint(left, ".before-", g.ID)))
		}
	}
	if err := errors.Join(err, data.Mend()); err != nil {
		return err
	}
	c.programs.Store(&pg)
	c.postmaster.UsePrograms(pg.Dir)
	c.choices.UsePrograms(pg.Dir, pg.Version)
	return nil
}
