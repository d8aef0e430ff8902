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

	"github.com/xpd-platform/xpd/internal/keys"
	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Rescue is a restore on this host that needs no cluster. It writes nothing to the repository.
type Rescue struct {
	Plan       pgcluster.BackupPlan
	Keys       keys.File
	Repository int
	Target     pgcluster.RestoreTarget
	OSUser     string // runs PostgreSQL if this process is root
	BinDir     string // empty: those of the backup's version
	Progress   func(step string)
}

// Rescued is what came of it.
type Rescued struct {
	Backup   pgcluster.Backup        `json:"backup"`
	Target   pgcluster.RestoreTarget `json:"target"`
	Heritage pgcluster.Heritage      `json:"cluster"` // as the backup carries it
	BinDir   string                  `json:"pg_bin"`
	Data     string                  `json:"data"`

	LastCommit string `json:"last_commit,omitempty"` // that was replayed, as PostgreSQL tells its time
	Warning    string `json:"warning,omitempty"`
}

// Reached tells people how far it got.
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

// rescuing is a Rescue under way.
type rescuing struct {
	Rescued

	source source
	way    way
	dir    string // for pgBackRest's configuration, and the server's
}

// begin finds the way, and the programs for it. pgBackRest gets a folder in dir.
func (r Rescue) begin(ctx context.Context, owner userfs.Owner, dir string) (*rescuing, error) {
	if r.Repository < 1 || r.Repository > len(r.Plan.Repositories) {
		return nil, fmt.Errorf("there is no repository %d", r.Repository)
	}
	program, version, err := findTool(ctx)
	if err != nil {
		return nil, err
	}
	b, err := setup{plan: r.Plan, keys: r.Keys, dir: filepath.Join(dir, ownFolder), owner: owner}.open(program, version)
	if err != nil {
		return nil, err
	}
	where := r.Plan.Repositories[r.Repository-1]
	x := &rescuing{source: source{tool: b, repository: r.Repository, where: where, owner: owner, scratch: b.dir, progress: r.Progress, anyVersion: true}, dir: dir}
	r.Progress("reading " + where.String())
	c, err := b.List(ctx, r.Repository)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	if len(c.backups) > 0 { // the newest knows most of what happened to the cluster
		newest, err := b.Restore(ctx, restoring{backup: c.backups[len(c.backups)-1]})
		if err != nil {
			return nil, err
		}
		x.Heritage = newest.heritage
	}
	if x.way, err = x.source.find(ctx, r.Target.On(x.Heritage.Abandoned), x.Heritage.Gaps); err != nil {
		return nil, err
	}
	pg, err := installed.Wish{Dir: r.BinDir, Major: x.way.backup.Major, Whose: "the backup", Untried: true, User: owner.Credential}.Find()
	x.Backup, x.Target, x.BinDir = x.way.backup, x.way.target, pg.Dir
	return x, err
}

func (x *rescuing) server(from restored) server {
	return server{owner: x.source.owner, binDir: x.BinDir, data: x.Data, dir: x.dir, settings: toward(x.way, from), progress: x.source.progress}
}

// provide makes an empty folder that is owner's.
func provide(owner userfs.Owner, dir string) error {
	if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		return fmt.Errorf("%s is not empty: choose another folder", dir)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), owner.Provide(dir)); err != nil { //nolint:gosec // PostgreSQL's user passes through
		return err
	}
	if err := owner.Chmod(dir, 0o700); err != nil {
		return fmt.Errorf("PostgreSQL's user cannot reach %s: choose a folder such as one in /var/tmp: %w", dir, err)
	}
	return nil
}

// Look restores into an empty folder, and leaves a PostgreSQL running with its socket there.
// Live are the folders of the cluster's tablespaces, by their numbers.
func (r Rescue) Look(ctx context.Context, dir string, live map[string]string) (_ Rescued, err error) {
	cred, err := osuser.Credential(r.OSUser)
	if err != nil {
		return Rescued{}, err
	}
	owner := userfs.Owner{Credential: cred}
	if err := provide(owner, dir); err != nil {
		return Rescued{}, err
	}
	defer func() {
		_ = owner.RemoveAll(filepath.Join(dir, ownFolder)) // with the keys
		if err != nil {
			for _, name := range []string{"data", "tablespaces", "postgresql.conf", "pg_hba.conf", "postgres.log"} {
				_ = owner.RemoveAll(filepath.Join(dir, name)) // so that the same command can be tried again
			}
		}
	}()
	x, err := r.begin(ctx, owner, dir)
	if err != nil {
		return Rescued{}, err
	}
	x.Data = filepath.Join(dir, "data")
	from, err := x.source.restore(ctx, x.way, x.Data, filepath.Join(dir, "tablespaces"))
	if err != nil {
		return Rescued{}, err
	}
	var here []string
	for oid, folder := range live {
		if _, err := os.Stat(folder); err == nil {
			here = append(here, oid)
		}
	}
	if err := spare(owner, x.Data, here); err != nil {
		return Rescued{}, err
	}
	srv := x.server(from)
	err = srv.leave(ctx)
	x.LastCommit, x.Warning = srv.said(lastCommit), srv.short(x.way)
	return x.Rescued, err
}

// heritageFile is in restored data until their new cluster has agreed on what it says.
const heritageFile = "xpd.heritage.json"

func readHeritage(owner userfs.Owner, data string) *pgcluster.Heritage {
	var h pgcluster.Heritage
	if text, err := owner.ReadFile(filepath.Join(data, heritageFile)); err != nil || json.Unmarshal(text, &h) != nil {
		return nil
	}
	return &h
}

// Found restores the data with which a new cluster begins, into the folder of its first node, or
// into data if that is named. Only a successor goes on with the repositories: two clusters that
// archive to one would number their timelines alike.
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
	if err := errors.Join(os.MkdirAll(node, 0o755), owner.Provide(folder), place.OwnMount()); err != nil { //nolint:gosec // PostgreSQL's user passes through
		return Rescued{}, err
	}
	dir, temp := filepath.Join(folder, "cpy"), place.Beside("rescue")
	defer func() { err = errors.Join(err, owner.RemoveAll(dir), owner.RemoveAll(temp)) }()
	if err := errors.Join(owner.RemoveAll(temp), owner.Mkdir(dir)); err != nil {
		return Rescued{}, err
	}
	x, err := r.begin(ctx, owner, dir)
	if err != nil {
		return Rescued{}, err
	}
	x.Data = temp
	if err := x.recover(ctx, r.Plan, successor); err != nil {
		return Rescued{}, err
	}
	x.Data = data
	return x.Rescued, errors.Join(place.Install(temp, place.Half()), owner.RemoveAll(place.Half()))
}

func (x *rescuing) recover(ctx context.Context, plan pgcluster.BackupPlan, successor bool) error {
	from, err := x.source.restore(ctx, x.way, x.Data, "")
	if err != nil {
		return err
	}
	srv, h := x.server(from), x.Heritage
	h.Settings = from.heritage.Settings // those that the data had
	if successor {
		srv.settings["archive_mode"] = "on" // what it writes then waits for the cluster's archiver
		if h.Plan != nil {
			repositories, unencrypted := plan.Repositories, plan.Unencrypted
			plan = *h.Plan // the schedule may be newer than the kit
			plan.Repositories, plan.Unencrypted = repositories, unencrypted
		}
		h.Plan = &plan
		h.Abandoned = append(h.Abandoned, pgcluster.Abandoned{At: time.Now().UTC(), Timeline: x.way.newest()})
	} else {
		h.Plan, h.Gaps, h.Abandoned = nil, nil, nil
	}
	err = srv.with(ctx, func(context.Context) error {
		x.LastCommit, x.Warning = srv.said(lastCommit), srv.short(x.way)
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
