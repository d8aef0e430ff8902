package agent

import (
	"context"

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

// inspect reads the data directory. Without one, the role is RoleNone; so it is
// with half a rewind, which is neither what it was nor what it would become.
func (sg *storage) inspect(ctx context.Context) (stopped, error) {
	if !sg.data.Whole() {
		return stopped{role: pgcluster.RoleNone}, nil
	}
	c, err := wal.ReadControl(ctx, sg.owner, sg.binDir, sg.paths.data)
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
func (sg *storage) saveDiverged(ctx context.Context, upstream pgcluster.Lineage) error {
	d, err := sg.inspect(ctx)
	if err != nil {
		return err
	}
	if err := sg.diverged.Save(ctx, sg.wal, d.control, upstream); err != nil {
		return err
	}
	sg.reportSetAside()
	return nil
}

func (sg *storage) reportSetAside() {
	kept := sg.diverged.Kept()
	sg.publisher.publish(func(r *pgcluster.Report) { r.SetAside = kept })
}
