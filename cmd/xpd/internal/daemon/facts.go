package daemon

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// readFacts returns the host's resources and the settings of the local PostgreSQL, for tuning.
func (d *daemon) readFacts(ctx context.Context) (tuning.Facts, error) {
	f := tuning.Facts{Node: d.Node}
	local, ok := d.agent.(interface {
		ReadAs(ctx context.Context, database, role string) (*pgx.Conn, error)
	})
	disks := d.agent.Report().Disks
	i := slices.IndexFunc(disks, func(disk pgcluster.Disk) bool { return disk.Use == "data" })
	if !ok || i < 0 {
		return f, errWitness
	}
	c, err := local.ReadAs(ctx, agent.Database, agent.AdminRole)
	if err != nil {
		return f, err
	}
	defer c.Close(context.WithoutCancel(ctx))
	if f.Settings, err = hostfacts.Settings(ctx, c); err != nil {
		return f, err
	}
	f.Host, err = d.readHostShare(disks[i].Path)
	return f, err
}

// readHostShare returns the host's resources, with memory and CPUs divided by HostShare. data is PGDATA.
func (o Options) readHostShare(data string) (tuning.Host, error) {
	h, err := hostfacts.Read(data, filepath.Join(data, "pg_wal"))
	share := max(1, o.HostShare)
	h.Memory /= int64(share)
	h.CPUs = max(1, h.CPUs/share)
	h.ReportEngineMemory = o.ReportEngine.memoryLimit(h.Memory) * 3 / 2 // DuckDB's limit does not cover all of the process.
	return h, err
}

// initialSettings returns the PostgreSQL settings that suit this node's share of the host. data is PGDATA, and chosen
// holds the settings that the operator has specified.
func (o Options) initialSettings(data string, chosen map[string]string) (map[string]string, error) {
	h, err := o.readHostShare(data)
	if err != nil {
		return nil, err
	}
	settings := tuning.Initial(h, chosen)
	if !o.isSingleHost() {
		// PostgreSQL on another host may be built without lz4, and could then not read this node's WAL.
		delete(settings, "wal_compression")
	}
	if o.Container {
		// Docker's /dev/shm has only 64 MB, which a parallel query can exceed. System V shared memory has no such limit.
		settings["dynamic_shared_memory_type"] = "sysv"
	}
	return settings, nil
}

// isSingleHost reports whether all data nodes of the cluster run on this host.
func (o Options) isSingleHost() bool {
	n := 0
	for _, m := range o.Members {
		if m.Data() {
			n++
		}
	}
	return !o.Join && n <= o.HostShare
}
