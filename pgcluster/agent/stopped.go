package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// stopped is a data directory that no server uses.
type stopped struct {
	role     pgcluster.Role
	control  wal.Control
	position pgcluster.Position // only if known
	known    bool
	lineage  pgcluster.Lineage
}

// damage says why data that are there cannot be read, or returns "".
func (sg *storage) damage() string {
	if err := wal.CheckControl(sg.owner, sg.paths.data); err != nil && sg.data.Whole() {
		return err.Error()
	}
	return ""
}

// reportDamage tells whether a server could start with the data.
func (sg *storage) reportDamage() {
	torn, damage := sg.data.Torn(), sg.damage()
	sg.publisher.publish(func(r *pgcluster.Report) { r.Torn, r.Damaged = torn, damage })
}

// lastRole returns what data that cannot be read were last. To call them none would tell the
// cluster that what they hold is gone for good.
func (sg *storage) lastRole() pgcluster.Role {
	switch st := sg.state.get(); {
	case exists(sg.paths.standbySignal()) || st.Followed > st.Led:
		return pgcluster.RoleStandby
	case st.Led > 0:
		return pgcluster.RolePrimary
	}
	return pgcluster.RoleNone
}

// inspect reads the data directory. Without one, the role is RoleNone; so it is
// with half a rewind, which is neither what it was nor what it would become.
func (sg *storage) inspect(ctx context.Context) (stopped, error) {
	if !sg.data.Whole() {
		return stopped{role: pgcluster.RoleNone}, nil
	}
	c, err := wal.ReadControl(ctx, sg.owner, sg.binDir(), sg.paths.data)
	if err != nil {
		return stopped{}, err
	}
	d := stopped{role: sg.roleOf(c), control: c}
	if d.lineage, err = sg.wal.Lineage(c.Newest()); err != nil {
		return stopped{}, err
	}
	if d.position, d.known, err = sg.wal.End(c); err != nil {
		return stopped{}, err
	}
	return d, nil
}

// roleOf returns what the data would start as. A promotion removes standby.signal
// before it records the new timeline; what dies in between must go on as the
// standby it was, or it would be a primary on the old timeline.
func (sg *storage) roleOf(c wal.Control) pgcluster.Role {
	if exists(sg.paths.standbySignal()) || c.Recovering() {
		return pgcluster.RoleStandby
	}
	return pgcluster.RolePrimary
}

// saveDiverged keeps the WAL that only this node has.
func (sg *storage) saveDiverged(ctx context.Context, o pgcluster.Order) error {
	if o.Superseded {
		return nil
	}
	d, err := sg.inspect(ctx)
	if err != nil && sg.damage() != "" {
		d, err = sg.salvage()
		if err != nil {
			sg.log.WarnContext(ctx, "nothing is kept of the WAL of damaged data", "error", err)
			return nil
		}
	}
	if err != nil {
		return err
	}
	// All that a standby of this epoch's primary has came from there.
	if st := sg.state.get(); d.role == pgcluster.RoleStandby && !o.Reclone && st.Followed == o.Stamp.Epoch && slices.Equal(d.lineage, o.Lineage) {
		return nil
	}
	if err := sg.diverged.Save(ctx, sg.wal, d.control, o.Lineage); err != nil {
		return err
	}
	sg.reportSetAside()
	return nil
}

// salvage returns what the WAL alone tells of damaged data.
func (sg *storage) salvage() (stopped, error) {
	all, err := sg.wal.Segments()
	if err != nil || len(all) == 0 {
		return stopped{}, cmp.Or(err, errors.New("there is no WAL"))
	}
	newest := slices.MaxFunc(all, func(a, b wal.Segment) int { return cmp.Compare(a.Timeline, b.Timeline) }).Timeline
	d := stopped{role: sg.lastRole(), control: wal.Control{Timeline: newest}}
	d.lineage, err = sg.wal.Lineage(newest)
	return d, err
}

func (sg *storage) reportSetAside() {
	kept := sg.diverged.Kept()
	sg.publisher.publish(func(r *pgcluster.Report) { r.SetAside = kept })
}
