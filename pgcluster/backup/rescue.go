package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Rescue is a restore on this host that needs no running cluster. It never writes to the repository.
type Rescue struct {
	Plan       pgcluster.BackupPlan
	Keys       credentials.File // the passphrase and the S3 credentials
	Repository int              // the number of the repository in Plan, starting at 1
	Target     pgcluster.RestoreTarget
	OSUser     string // the user that runs PostgreSQL if this process is root
	BinDir     string // empty to search for the binaries of the backup's version
	Progress   func(step string)

	Damaged []pgcluster.DamagedWAL // the damaged WAL files that the cluster knows of, if the cluster is reachable
}

// Rescued is the result of a Rescue.
type Rescued struct {
	Backup   pgcluster.Backup        `json:"backup"`
	Target   pgcluster.RestoreTarget `json:"target"`
	Heritage pgcluster.Heritage      `json:"cluster"` // the cluster configuration stored with the backup
	BinDir   string                  `json:"pg_bin"`  // the directory of the PostgreSQL binaries that were used
	Data     string                  `json:"data"`    // the restored data directory

	LastCommit string `json:"last_commit,omitempty"` // the time of the last replayed commit, as PostgreSQL logs it
	Warning    string `json:"warning,omitempty"`
	Erasures   int    `json:"erasures,omitempty"` // the number of entries in the erasure ledger that a new cluster starts with
}

// Reached returns a message for operators that says which point the restore reached.
func (r Rescued) Reached() string {
	text := fmt.Sprintf("Restored the data to %s, from backup %s.\n", r.Target, r.Backup.Name)
	if r.LastCommit != "" {
		text += "The last restored commit was at " + r.LastCommit + ".\n"
	}
	if r.Warning != "" {
		text += "WARNING: " + r.Warning + ".\n"
	}
	return text
}

// rescueRun is the state of a running Rescue.
type rescueRun struct {
	Rescued

	source source
	plan   restorePlan
	dir    string // the directory for the configuration of pgBackRest and of the server
}

// prepare configures pgBackRest in a subdirectory of dir, chooses the backup to restore, and finds the matching
// PostgreSQL binaries.
func (r Rescue) prepare(ctx context.Context, owner userfs.Owner, dir string) (*rescueRun, error) {
	if r.Repository < 1 || r.Repository > len(r.Plan.Repositories) {
		return nil, fmt.Errorf("the backup plan has no repository %d", r.Repository)
	}
	program, version, err := findTool(ctx)
	if err != nil {
		return nil, err
	}
	b, err := toolConfig{plan: r.Plan, creds: r.Keys, dir: filepath.Join(dir, backupDir), owner: owner}.open(program, version)
	if err != nil {
		return nil, err
	}
	repo := r.Plan.Repositories[r.Repository-1]
	run := &rescueRun{source: source{tool: b, repository: r.Repository, repo: repo, owner: owner, scratch: b.dir, progress: r.Progress, anyVersion: true}, dir: dir}
	r.Progress("reading " + repo.String())
	c, err := b.List(ctx, r.Repository)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", repo, err)
	}
	if len(c.backups) > 0 { // the newest backup has the most complete list of gaps and abandoned timelines
		newest, err := b.Restore(ctx, restoreOptions{backup: c.backups[len(c.backups)-1]})
		if err != nil {
			return nil, err
		}
		run.Heritage = newest.clusterConfig
	}
	run.source.damaged = slices.Concat(r.Damaged, run.Heritage.Damaged)
	if run.plan, err = run.source.planRestore(ctx, r.Target.On(run.Heritage.Abandoned), run.Heritage.Gaps); err != nil {
		return nil, err
	}
	pg, err := installed.Criteria{Dir: r.BinDir, Major: run.plan.backup.Major, Whose: "the backup", Untried: true, User: owner.Credential}.Find()
	run.Backup, run.Target, run.BinDir = run.plan.backup, run.plan.target, pg.Dir
	return run, err
}

func (run *rescueRun) newServer(restored restoreResult) server {
	return server{
		owner: run.source.owner, binDir: run.BinDir, data: run.Data, dir: run.dir,
		plan: run.plan, settings: recoverySettings(run.plan, restored), progress: run.source.progress,
	}
}

// createEmptyDir makes sure that dir exists, is empty and belongs to owner.
func createEmptyDir(owner userfs.Owner, dir string) error {
	if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		return fmt.Errorf("%s is not empty: choose another directory", dir)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), owner.MkdirAndChown(dir)); err != nil { //nolint:gosec // the PostgreSQL user must be able to traverse the parents
		return err
	}
	if err := owner.Chmod(dir, 0o700); err != nil {
		return fmt.Errorf("the PostgreSQL user cannot access %s: choose another directory, for example in /var/tmp: %w", dir, err)
	}
	return nil
}

// Look restores into the empty directory dir for inspection, and leaves PostgreSQL running with its socket in dir. The
// map liveTablespaces holds the directories of the cluster's tablespaces by OID, which the restore must not overwrite.
func (r Rescue) Look(ctx context.Context, dir string, liveTablespaces map[string]string) (_ Rescued, err error) {
	cred, err := osuser.Credential(r.OSUser)
	if err != nil {
		return Rescued{}, err
	}
	owner := userfs.Owner{Credential: cred}
	if err := createEmptyDir(owner, dir); err != nil {
		return Rescued{}, err
	}
	defer func() {
		_ = owner.RemoveAll(filepath.Join(dir, backupDir)) // it contains the credentials
		if err != nil {
			for _, name := range []string{"data", "tablespaces", "postgresql.conf", "pg_hba.conf", "postgres.log"} {
				_ = owner.RemoveAll(filepath.Join(dir, name)) // so that the same command can be tried again
			}
		}
	}()
	run, srv, err := r.restoreFiles(ctx, owner, dir, liveTablespaces)
	if err != nil {
		return Rescued{}, err
	}
	if err := srv.recoverAndDetach(ctx); err != nil {
		return run.Rescued, err
	}
	run.LastCommit, run.Warning = srv.lastLogMatch(lastCommit), srv.collectWarnings(ctx, run.plan)
	return run.Rescued, nil
}

// restoreFiles restores the backup's files into subdirectories of dir, and returns the server that recovers them.
func (r Rescue) restoreFiles(ctx context.Context, owner userfs.Owner, dir string, liveTablespaces map[string]string) (*rescueRun, server, error) {
	run, err := r.prepare(ctx, owner, dir)
	if err != nil {
		return nil, server{}, err
	}
	run.Data = filepath.Join(dir, "data")
	restored, err := run.source.restore(ctx, run.plan, run.Data, filepath.Join(dir, "tablespaces"))
	if err != nil {
		return nil, server{}, err
	}
	var localOIDs []string
	for oid, path := range liveTablespaces {
		if _, err := os.Stat(path); err == nil {
			localOIDs = append(localOIDs, oid)
		}
	}
	if err := checkLiveTablespaces(owner, run.Data, localOIDs); err != nil {
		return nil, server{}, err
	}
	return run, run.newServer(restored), nil
}

// clusterConfigFile holds the backup's cluster configuration (a pgcluster.Heritage) in a restored data directory, until
// the new cluster has adopted that configuration.
const clusterConfigFile = "xpd.heritage.json"

func readClusterConfig(owner userfs.Owner, data string) *pgcluster.Heritage {
	var h pgcluster.Heritage
	if text, err := owner.ReadFile(filepath.Join(data, clusterConfigFile)); err != nil || json.Unmarshal(text, &h) != nil {
		return nil
	}
	return &h
}

// Found founds a new cluster by restoring its initial data. It restores into nodeDir, the state directory of the first node, or
// into data if data is not empty. The new cluster keeps using the repositories only if successor is true, because two
// clusters that archive to one repository would use the same timeline numbers.
func (r Rescue) Found(ctx context.Context, nodeDir, data string, successor bool) (_ Rescued, err error) {
	cred, err := osuser.Credential(r.OSUser)
	if err != nil {
		return Rescued{}, err
	}
	owner, pgDir := userfs.Owner{Credential: cred}, filepath.Join(nodeDir, "pg")
	if data == "" {
		data = filepath.Join(pgDir, "data")
	}
	dataDir := datadir.Dir{Path: data, MarkerPath: filepath.Join(pgDir, "rewind.in-progress"), Owner: owner}
	if _, err := os.Stat(filepath.Join(nodeDir, "raft")); err == nil || dataDir.Exists() {
		return Rescued{}, fmt.Errorf("%s already belongs to a node: on every host, stop xpd and move the contents of the node's directory elsewhere", nodeDir)
	}
	if err := errors.Join(os.MkdirAll(nodeDir, 0o755), owner.MkdirAndChown(pgDir), dataDir.ChownMountPoint()); err != nil { //nolint:gosec // the PostgreSQL user must be able to traverse the directory
		return Rescued{}, err
	}
	dir, temp := filepath.Join(pgDir, "cpy"), dataDir.SiblingPath("rescue")
	defer func() { err = errors.Join(err, owner.RemoveAll(dir), owner.RemoveAll(temp)) }()
	if err := errors.Join(owner.RemoveAll(temp), owner.Mkdir(dir)); err != nil {
		return Rescued{}, err
	}
	run, err := r.prepare(ctx, owner, dir)
	if err != nil {
		return Rescued{}, err
	}
	erasures, err := r.collectErasures(ctx, toolConfig{plan: r.Plan, creds: r.Keys, owner: owner})
	if err != nil {
		return Rescued{}, err
	}
	run.Data, run.Erasures = temp, len(erasures.Times)
	if err := run.restoreForNewCluster(ctx, r.Plan, successor); err != nil {
		return Rescued{}, err
	}
	if err := storeErasures(owner, nodeDir, erasures); err != nil {
		return Rescued{}, fmt.Errorf("cannot store the erasure ledger: %w", err)
	}
	run.Data = data
	return run.Rescued, errors.Join(dataDir.Install(temp, dataDir.TrashPath()), owner.RemoveAll(dataDir.TrashPath()))
}

// restoreForNewCluster restores and recovers the data, and writes clusterConfigFile. If successor is true, the new cluster
// keeps using the repositories of plan. Otherwise it starts with backups disabled.
func (run *rescueRun) restoreForNewCluster(ctx context.Context, plan pgcluster.BackupPlan, successor bool) error {
	restored, err := run.source.restore(ctx, run.plan, run.Data, "")
	if err != nil {
		return err
	}
	srv, h := run.newServer(restored), run.Heritage
	h.Settings = restored.clusterConfig.Settings // the settings at the time of the restored backup
	if successor {
		srv.settings["archive_mode"] = "on" // keeps the WAL that the server writes for the cluster's archiver
		if h.Plan != nil {
			repositories, unencrypted := plan.Repositories, plan.Unencrypted
			plan = *h.Plan // the backup's schedule may be newer than the recovery bundle's
			plan.Repositories, plan.Unencrypted = repositories, unencrypted
		}
		h.Plan = &plan
		h.Abandoned = append(h.Abandoned, pgcluster.Abandoned{At: time.Now().UTC(), Timeline: run.plan.newestTimeline()})
	} else {
		h.Plan, h.Gaps, h.Abandoned, h.Damaged = nil, nil, nil, nil
	}
	err = srv.recoverAndRun(ctx, func(ctx context.Context) error {
		run.LastCommit, run.Warning = srv.lastLogMatch(lastCommit), srv.collectWarnings(ctx, run.plan)
		return nil
	})
	if err != nil {
		return err
	}
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return run.source.owner.Replace(filepath.Join(run.Data, clusterConfigFile), text)
}
