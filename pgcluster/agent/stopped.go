package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// stoppedData describes a data directory on which no server runs.
type stoppedData struct {
	role     pgcluster.Role
	control  wal.Control
	position pgcluster.Position // the end of the WAL; valid only if known is true
	known    bool
	lineage  pgcluster.Lineage // the timeline history
}

// damage returns the reason why an existing data directory is unreadable, or "".
func (sg *storage) damage() string {
	if err := wal.CheckControl(sg.owner, sg.paths.data); err != nil && sg.data.IsConsistent() {
		return err.Error()
	}
	return ""
}

// reportDamage publishes whether the data is damaged (Report.Damaged) or partly rewound (Report.Torn).
func (sg *storage) reportDamage() {
	torn, damage := sg.data.IsInconsistent(), sg.damage()
	sg.publisher.publish(func(r *pgcluster.Report) { r.Torn, r.Damaged = torn, damage })
}

// lastRole returns the last known role of unreadable data. Reporting RoleNone instead would tell the cluster that the
// data is permanently lost.
func (sg *storage) lastRole() pgcluster.Role {
	switch st := sg.state.get(); {
	case exists(sg.paths.standbySignal()) || st.Followed > st.Led:
		return pgcluster.RoleStandby
	case st.Led > 0:
		return pgcluster.RolePrimary
	}
	return pgcluster.RoleNone
}

// inspect reads the data directory. The role is RoleNone if the directory is missing or a rewind was interrupted.
func (sg *storage) inspect(ctx context.Context) (stoppedData, error) {
	if !sg.data.IsConsistent() {
		return stoppedData{role: pgcluster.RoleNone}, nil
	}
	c, err := wal.ReadControl(ctx, sg.owner, sg.binDir(), sg.paths.data)
	if err != nil {
		return stoppedData{}, err
	}
	d := stoppedData{role: sg.roleOf(c), control: c}
	if d.lineage, err = sg.wal.Lineage(c.NewestTimeline()); err != nil {
		return stoppedData{}, err
	}
	if d.position, d.known, err = sg.wal.End(c); err != nil {
		return stoppedData{}, err
	}
	return d, nil
}

// roleOf returns the role in which the data would start. A promotion removes standby.signal before it records the new
// timeline. A server that crashes in between must restart as a standby, or it would become a primary on the old
// timeline.
func (sg *storage) roleOf(c wal.Control) pgcluster.Role {
	if exists(sg.paths.standbySignal()) || c.Recovering() {
		return pgcluster.RoleStandby
	}
	return pgcluster.RolePrimary
}

// saveDiverged saves the WAL that only this node has.
func (sg *storage) saveDiverged(ctx context.Context, o pgcluster.Order) error {
	if o.Superseded { // the node's data predates a restore from a backup
		return nil
	}
	d, err := sg.inspect(ctx)
	if err != nil && sg.damage() != "" {
		d, err = sg.inspectDamaged()
		if err != nil {
			sg.log.WarnContext(ctx, "cannot save the diverged WAL of the damaged data directory", "error", err)
			return nil
		}
	}
	if err != nil {
		return err
	}
	// A standby that already follows the current primary received all of its WAL from there. In a standby site, the
	// epoch also changes with the relay, so the lineage alone decides.
	if st := sg.state.get(); d.role == pgcluster.RoleStandby && !o.Reclone && (st.Followed == o.Stamp.Epoch || o.Site.Source != "") && slices.Equal(d.lineage, o.Lineage) {
		return nil
	}
	if err := sg.diverged.Save(ctx, sg.wal, d.control, o.Lineage); err != nil {
		return err
	}
	sg.reportDiverged()
	return nil
}

// inspectDamaged derives the timeline and lineage of damaged data from its WAL files.
func (sg *storage) inspectDamaged() (stoppedData, error) {
	segments, err := sg.wal.Segments()
	if err != nil || len(segments) == 0 {
		return stoppedData{}, cmp.Or(err, errors.New("the data directory contains no WAL segments"))
	}
	newest := slices.MaxFunc(segments, func(a, b wal.Segment) int { return cmp.Compare(a.Timeline, b.Timeline) }).Timeline
	d := stoppedData{role: sg.lastRole(), control: wal.Control{Timeline: newest}}
	d.lineage, err = sg.wal.Lineage(newest)
	return d, err
}

// reportDiverged publishes the saved batches of diverged WAL in Report.SetAside.
func (sg *storage) reportDiverged() {
	saved := sg.diverged.List()
	sg.publisher.publish(func(r *pgcluster.Report) { r.SetAside = saved })
}
