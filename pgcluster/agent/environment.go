package agent

import (
	"context"
	"log/slog"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// saveEnvironment saves, on a cloned node, the environment variables of the server that xpd adopted (took over from an
// existing installation). A node that was itself adopted keeps its own variables.
func (f *stateFile) saveEnvironment(variables map[string]string) error {
	st := f.get()
	unchanged := st.Environment != nil && maps.Equal(*st.Environment, variables)
	if st.Adopted != nil || len(variables) == 0 || unchanged {
		return nil
	}
	_, err := f.save(func(s *savedState) { s.Environment = &variables })
	return err
}

// fetchEnvironment fetches and saves the upstream's adopted environment variables, which a clone of its data does not
// include.
func (j *joiner) fetchEnvironment(ctx context.Context, upstream pgcluster.NodeID) error {
	return j.dialer.withMember(ctx, upstream, func(ctx context.Context, conn *pgx.Conn) error {
		variables, _, err := pgconf.FetchEnvironment(ctx, conn)
		if err != nil {
			return err
		}
		return j.state.saveEnvironment(variables)
	})
}

// environmentMover moves the adopted environment variables out of the data directory, where older xpd releases stored
// them.
type environmentMover struct {
	owner        userfs.Owner
	state        *stateFile
	publisher    *publisher
	members      *memberList
	dialer       *dialer
	userSettings *pgconf.UserSettings
	log          *slog.Logger
}

// run keeps checking until ctx ends, because a clone or a rewind can bring the variables back into the data directory.
func (m *environmentMover) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(reviewInterval):
		}
		ad := m.userSettings.EnvironmentInData()
		if ad == nil || !m.allUpgraded(ctx) || !m.publisher.Report().Running() {
			continue
		}
		err := m.state.saveEnvironment(ad.Environment)
		if err == nil {
			err = ad.WriteForClones(m.owner) // rewrites the adopted configuration in the data directory without the variables
		}
		if err != nil {
			m.log.WarnContext(ctx, "cannot move the adopted server's environment variables out of the data directory, will retry", "error", err)
			continue
		}
		m.log.WarnContext(ctx, "moved the adopted server's environment variables out of the data directory; "+
			"earlier base backups still contain the variables, so rotate any credentials among them")
	}
}

// allUpgraded reports whether all other members run a release that no longer needs the variables in the data directory
// after a clone or rewind.
func (m *environmentMover) allUpgraded(ctx context.Context) bool {
	for _, id := range m.members.peers() {
		var offered bool // the member offers its variables for fetching, which older releases do not
		err := m.dialer.withMember(ctx, id, func(ctx context.Context, conn *pgx.Conn) (err error) {
			_, offered, err = pgconf.FetchEnvironment(ctx, conn)
			return err
		})
		if err != nil || !offered {
			return false
		}
	}
	return true
}
