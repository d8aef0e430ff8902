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

// keepEnvironment saves the adopted environment on a clone. A node that was adopted keeps its own.
func (f *stateFile) keepEnvironment(variables map[string]string) error {
	st := f.get()
	if st.Adopted != nil || len(variables) == 0 || st.Environment != nil && maps.Equal(*st.Environment, variables) {
		return nil
	}
	_, err := f.save(func(s *saved) { s.Environment = &variables })
	return err
}

// fetchEnvironment gets from the upstream what a copy of its data will lack.
func (j *joiner) fetchEnvironment(ctx context.Context, upstream pgcluster.NodeID) error {
	return j.dialer.askMember(ctx, upstream, func(ctx context.Context, conn *pgx.Conn) error {
		variables, _, err := pgconf.FetchEnvironment(ctx, conn)
		if err != nil {
			return err
		}
		return j.state.keepEnvironment(variables)
	})
}

// environmentMover takes the adopted environment out of the data directory, where an older xpd
// has left it.
type environmentMover struct {
	owner     userfs.Owner
	state     *stateFile
	publisher *publisher
	roster    *roster
	dialer    *dialer
	choices   *pgconf.Choices
	log       *slog.Logger
}

// run goes on until ctx ends: a clone or a rewind may bring it back.
func (m *environmentMover) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(reviewInterval):
		}
		ad := m.choices.EnvironmentInData()
		if ad == nil || !m.allUpgraded(ctx) || !m.publisher.Report().Running() {
			continue
		}
		err := m.state.keepEnvironment(ad.Environment)
		if err == nil {
			err = ad.LeaveForClones(m.owner)
		}
		if err != nil {
			m.log.WarnContext(ctx, "adopted environment not moved out of the data directory, will retry", "error", err)
			continue
		}
		m.log.WarnContext(ctx, "moved the adopted environment out of the data directory; earlier base backups hold it: replace the keys in it")
	}
}

// allUpgraded reports whether no member is left that, once cloned or rewound, would look for
// the environment in the data.
func (m *environmentMover) allUpgraded(ctx context.Context) bool {
	for _, id := range m.roster.peers() {
		var offered bool
		err := m.dialer.askMember(ctx, id, func(ctx context.Context, conn *pgx.Conn) (err error) {
			_, offered, err = pgconf.FetchEnvironment(ctx, conn)
			return err
		})
		if err != nil || !offered {
			return false
		}
	}
	return true
}
