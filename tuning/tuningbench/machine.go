package tuningbench

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// inspectMachine describes this machine and returns the settings that package tuning recommends for it.
func (b bench) inspectMachine(ctx context.Context) (m Machine, recommended []string, err error) {
	s, err := b.installation.startServer(ctx, "inspect", nil)
	if err != nil {
		return m, nil, err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	conn, err := s.connect(ctx)
	if err != nil {
		return m, nil, err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	facts := tuning.Facts{}
	if facts.Settings, err = hostfacts.Settings(ctx, conn); err != nil {
		return m, nil, err
	}
	if facts.Host, err = hostfacts.Read(s.data, filepath.Join(s.data, "pg_wal")); err != nil {
		return m, nil, err
	}
	for _, r := range tuning.Recommend([]tuning.Facts{facts}, tuning.Transactions) {
		recommended = append(recommended, r.Name+"="+r.Proposed)
	}
	m = Machine{CPUs: facts.Host.CPUs, Memory: facts.Host.Memory, Filesystem: facts.Host.Disks[0].Filesystem}
	return m, recommended, conn.QueryRow(ctx, "SELECT split_part(current_setting('server_version'), ' ', 1)").Scan(&m.PostgreSQL)
}
