package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// SecretFlag locates the cluster secret and the credentials file next to it. Both must be read from disk, because the
// API never returns them.
type SecretFlag struct {
	SecretFile string `default:"/etc/xpd/secret" env:"XPD_SECRET_FILE,PGCTL_SECRET_FILE" type:"path" placeholder:"FILE" help:"File with the cluster secret on this host. The credentials file, keys, is in the same directory."`
}

// BackupKit is the subcommand of pgctl backup that writes the recovery bundle.
type BackupKit struct {
	File      string `arg:"" type:"path" help:"Tar archive to write. Anyone who has this file can read every backup."`
	Authority string `type:"existingdir" placeholder:"DIR" help:"Directory of xpd certs, with ca.key, to include if it is on this host."`
	SecretFlag
}

// Run writes the recovery bundle (the "kit") and has the cluster verify that the bundle holds the current credentials.
func (c *BackupKit) Run(ctx context.Context, env *command.Env) error {
	s, err := FetchBackupStatus(ctx, env)
	if err != nil {
		return err
	}
	files, err := c.readFiles()
	if err != nil {
		return err
	}
	kit, digest, err := backup.PackKit(*s.Plan, files, time.Now())
	if err != nil {
		return err
	}
	if _, err := os.Lstat(c.File); err == nil {
		return fmt.Errorf("%s already exists and may hold the only credentials for older backups: choose another file name", c.File)
	}
	if err := atomicfile.Create(c.File, kit, 0o600); err != nil {
		return err
	}
	if err := recordKit(ctx, env, digest); err != nil {
		return errors.Join(err, os.Remove(c.File))
	}
	names := slices.Sorted(maps.Keys(files))
	var b strings.Builder
	display.WriteWrapped(&b, "", "Wrote the recovery bundle %s. It contains the repository locations and these files: %s.", c.File, strings.Join(names, ", "))
	if files["tokens"] != nil {
		display.WriteWrapped(&b, "", "Tokens that are stored in the cluster are in neither the bundle nor the backups. To keep a token through the loss "+
			"of all hosts, create it with xpd token create --file before you write the bundle.")
	}
	display.WriteWrapped(&b, "", "Store the bundle where it survives the loss of all hosts and of the bucket's account, such as in a password manager. "+
		"Then delete it from this host.")
	return env.Print(map[string]any{"file": c.File, "holds": names}, b.String())
}

// recordKit has the active site compare the bundle's digest with the primary's credentials, and record the bundle. A standby
// site that cannot reach the active site only warns, because the bundle may be needed most when that site is lost.
func recordKit(ctx context.Context, env *command.Env, digest string) error {
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	own, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	if own.Site.IsStandby() {
		sites, _ := env.FindSites(ctx, own) // The warning covers every reason.
		if len(sites) == 1 || !own.Site.Open {
			fmt.Fprint(env.Err, display.FormatWarnings([]string{"no primary is available to confirm that the bundle has the current credentials"}))
			return nil
		}
		env = sites[1].Env
	}
	if _, err := env.Writer.Backups().NoteKit(ctx, digest); err != nil {
		return command.ExplainChangeError(err)
	}
	return nil
}

// readFiles returns the contents of the bundle's files by their names in the bundle. The credentials file and the tokens
// file are optional.
func (c *BackupKit) readFiles() (map[string][]byte, error) {
	paths := map[string]string{backup.KitSecret: c.SecretFile, backup.KitKeys: credentials.PathNextTo(c.SecretFile), "tokens": filepath.Join(filepath.Dir(c.SecretFile), "tokens")}
	if c.Authority != "" {
		paths["authority/ca.crt"], paths["authority/ca.key"] = filepath.Join(c.Authority, "ca.crt"), filepath.Join(c.Authority, "ca.key")
	}
	files := map[string][]byte{}
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		content, err := os.ReadFile(paths[name])
		if errors.Is(err, fs.ErrNotExist) && (name == "tokens" || name == backup.KitKeys) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read a file for the recovery bundle: %w\n"+
				"Run this command as root on a cluster host, and use --secret-file if the cluster secret is elsewhere", err)
		}
		files[name] = content
	}
	return files, nil
}
