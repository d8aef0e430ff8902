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
	Keys       credentials.File
	Repository int
	Target     pgcluster.RestoreTarget
	OSUser     string // the user that runs PostgreSQL if this process is root
	BinDir     string // empty to search for the binaries of the backup's version
	Progress   func(step string)
}

// Rescued is the result of a Rescue.
type Rescued struct {
	Backup   pgcluster.Backup        `json:"backup"`
	Target   pgcluster.RestoreTarget `json:"target"`
	Heritage pgcluster.Heritage      `json:"cluster"` // the cluster configuration stored with the backup
	BinDir   string                  `json:"pg_bin"`
	Data     string                  `json:"data"`

	LastCommit string `json:"last_commit,omitempty"` // the time of the last replayed commit, as PostgreSQL logs it
	Warning    string `json:"warning,omitempty"`
}

// Reached returns a message for operators that says which point the restore reached.
func (r Rescued) Reached() string {
	text := fmt.Sprintf("Restored %s, from backup %s.\n", r.Target, r.Backup.Name)
	if r.LastCommit != "" {
		text += "Its last commit is of " + r.LastCommit + ".\n"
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
		return nil, fmt.Errorf("there is no repository %d", r.Repository)
	}
	program, version, err := findTool(ctx)
	if err != nil {
		return nil, err
	}
	b, err := toolConfig{plan: r.Plan, keys: r.Keys, dir: filepath.Join(dir, backupDir), owner: owner}.open(program, version)
	if err != nil {
		return nil, err
	}
	where := r.Plan.Repositories[r.Repository-1]
	x := &rescueRun{source: source{tool: b, repository: r.Repository, where: where, owner: owner, scratch: b.dir, progress: r.Progress, anyVersion: true}, dir: dir}
	r.Progress("reading " + where.String())
	c, err := b.List(ctx, r.Repository)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	if len(c.backups) > 0 { // the newest backup has the most complete list of gaps and abandoned timelines
		newest, err := b.Restore(ctx, restoreOptions{backup: c.backups[len(c.backups)-1]})
		if err != nil {
			return nil, err
		}
		x.Heritage = newest.heritage
	}
	if x.plan, err = x.source.planRestore(ctx, r.Target.On(x.Heritage.Abandoned), x.Heritage.Gaps); err != nil {
		return nil, err
	}
	pg, err := installed.Wish{Dir: r.BinDir, Major: x.plan.backup.Major, Whose: "the backup", Untried: true, User: owner.Credential}.Find()
	x.Backup, x.Target, x.BinDir = x.plan.backup, x.plan.target, pg.Dir
	return x, err
}

func (x *rescueRun) newServer(from restoreResult) server {
	return server{owner: x.source.owner, binDir: x.BinDir, data: x.Data, dir: x.dir, settings: recoverySettings(x.plan, from), progress: x.source.progress}
}

// createEmptyDir makes sure that dir exists, is empty and belongs to owner.
func createEmptyDir(owner userfs.Owner, dir string) error {
	if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		return fmt.Errorf("%s is not empty: choose another folder", dir)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), owner.Provide(dir)); err != nil { //nolint:gosec // the PostgreSQL user must be able to traverse the parents
		return err
	}
	if err := owner.Chmod(dir, 0o700); err != nil {
		return fmt.Errorf("PostgreSQL's user cannot reach %s: choose a folder such as one in /var/tmp: %w", dir, err)
	}
	return nil
}

// Look restores into an empty directory for inspection, and leaves PostgreSQL running with its socket in that
// directory. The map live holds the directories of the cluster's tablespaces by OID.
func (r Rescue) Look(ctx context.Context, dir string, live map[string]string) (_ Rescued, err error) {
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
	x, err := r.prepare(ctx, owner, dir)
	if err != nil {
		return Rescued{}, err
	}
	x.Data = filepath.Join(dir, "data")
	from, err := x.source.restore(ctx, x.plan, x.Data, filepath.Join(dir, "tablespaces"))
	if err != nil {
		return Rescued{}, err
	}
	var here []string
	for oid, folder := range live {
		if _, err := os.Stat(folder); err == nil {
			here = append(here, oid)
		}
	}
	if err := checkLiveTablespaces(owner, x.Data, here); err != nil {
		return Rescued{}, err
	}
	srv := x.newServer(from)
	if err := srv.recoverAndDetach(ctx); err != nil {
		return x.Rescued, err
	}
	x.LastCommit, x.Warning = srv.lastLogMatch(lastCommit), srv.collectWarnings(ctx, x.plan)
	return x.Rescued, nil
}

// heritageFile holds the backup's cluster configuration in a restored data directory, until the new cluster has adopted
// that configuration.
const heritageFile = "xpd.heritage.json"

func readHeritage(owner userfs.Owner, data string) *pgcluster.Heritage {
	var h pgcluster.Heritage
	if text, err := owner.ReadFile(filepath.Join(data, heritageFile)); err != nil || json.Unmarshal(text, &h) != nil {
		return nil
	}
	return &h
}

// Found restores the data from which a new cluster is founded. It restores into the directory of the first node, or
// into data if data is not empty. The new cluster keeps using the repositories only if successor is true, because two
// clusters that archive to one repository would use the same timeline numbers.
func (r Rescue) Found(ctx context.Context, node, data string, successor bool) (_ Rescued, err error) {
	cred, err := osuser.Credential(r.OSUser)
	if err != nil {
		return Rescued{}, err
	}
	owner, folder := userfs.Owner{Credential: cred}, filepath.Join(node, "pg")
	if data == "" {
		data = filepath.Join(folder, "data")
	}
	place := datadir.Dir{Path: data, Mark: filepath.Join(folder, "rewind.in-progress"), Owner: owner}
	if _, err := os.Stat(filepath.Join(node, "raft")); err == nil || place.Exists() {
		return Rescued{}, fmt.Errorf("%s has been a node's: stop xpd on every host, and move what is in its folder away on each", node)
	}
	if err := errors.Join(os.MkdirAll(node, 0o755), owner.Provide(folder), place.OwnMount()); err != nil { //nolint:gosec // the PostgreSQL user must be able to traverse the directory
		return Rescued{}, err
	}
	dir, temp := filepath.Join(folder, "cpy"), place.Beside("rescue")
	defer func() { err = errors.Join(err, owner.RemoveAll(dir), owner.RemoveAll(temp)) }()
	if err := errors.Join(owner.RemoveAll(temp), owner.Mkdir(dir)); err != nil {
		return Rescued{}, err
	}
	x, err := r.prepare(ctx, owner, dir)
	if err != nil {
		return Rescued{}, err
	}
	x.Data = temp
	if err := x.restoreForNewCluster(ctx, r.Plan, successor); err != nil {
		return Rescued{}, err
	}
	x.Data = data
	return x.Rescued, errors.Join(place.Install(temp, place.Half()), owner.RemoveAll(place.Half()))
}

func (x *rescueRun) restoreForNewCluster(ctx context.Context, plan pgcluster.BackupPlan, successor bool) error {
	from, err := x.source.restore(ctx, x.plan, x.Data, "")
	if err != nil {
		return err
	}
	srv, h := x.newServer(from), x.Heritage
	h.Settings = from.heritage.Settings // the settings at the time of the restored backup
	if successor {
		srv.settings["archive_mode"] = "on" // keeps the WAL that the server writes for the cluster's archiver
		if h.Plan != nil {
			repositories, unencrypted := plan.Repositories, plan.Unencrypted
			plan = *h.Plan // the backup's schedule may be newer than the recovery bundle's
			plan.Repositories, plan.Unencrypted = repositories, unencrypted
		}
		h.Plan = &plan
		h.Abandoned = append(h.Abandoned, pgcluster.Abandoned{At: time.Now().UTC(), Timeline: x.plan.newestTimeline()})
	} else {
		h.Plan, h.Gaps, h.Abandoned = nil, nil, nil
	}
	err = srv.recoverAndRun(ctx, func(ctx context.Context) error {
		x.LastCommit, x.Warning = srv.lastLogMatch(lastCommit), srv.collectWarnings(ctx, x.plan)
		return nil
	})
	if err != nil {
		return err
	}
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return x.source.owner.Replace(filepath.Join(x.Data, heritageFile), text)
}
