// Package preclone copies a server that xpd has not adopted yet, while that server keeps serving its clients.
//
// The copy is kept next to the node's data directory, and a private standby keeps the copy current. That standby accepts no TCP
// connections and is no part of the cluster. Once the server is adopted, the agent uses the copy as the node's first clone.
package preclone

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Copy is one node's copy of the existing server. It is not safe for concurrent use.
type Copy struct {
	Source   Source
	Password func() (string, error) // called for each attempt, so that a correction needs no restart
	Data     datadir.Dir            // the node's data directory, which does not exist yet
	BinDir   string
	WorkDir  string                 // the private directory for the standby's configuration and socket
	Standby  *postmaster.Postmaster // see StandbyOptions

	CheckVersion func(major int) error // returns an error unless BinDir has that major version
	RunTool      func(ctx context.Context, password, name string, args ...string) error
	OnProgress   func(step string)

	checkpointed time.Time // when the last checkpoint of the source ended
}

// Path returns the location of a node's copy. A directory at that location is always a complete base backup.
func Path(data datadir.Dir) string { return data.SiblingPath("preclone") }

// Exists reports whether the base backup is complete.
func (c *Copy) Exists() bool {
	_, err := os.Stat(Path(c.Data))
	return err == nil
}

// slot returns the name of the copy's slot on the source. The name is that of epoch 0, so the adopted primary passes the retained WAL
// on to the slot of its first epoch, and then drops this slot.
func (c *Copy) slot() string { return pgcluster.SlotName(0, c.Data.Node) }

// Sync takes the base backup and starts the standby, unless earlier calls did. It returns the source's system identifier if the
// standby has caught up, and "" otherwise. The standby keeps running after an error, because the source ends ordinary
// sessions before it sends its shutdown checkpoint.
func (c *Copy) Sync(ctx context.Context) (string, error) {
	config, err := c.Source.config()
	if err != nil {
		return "", err
	}
	if config.Password, err = c.Password(); err != nil {
		return "", err
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	source, err := inspectSource(ctx, conn, c.slot())
	if err != nil {
		return "", err
	}
	if err := c.CheckVersion(source.major); err != nil {
		return "", err
	}
	if err := c.discardIfUnusable(ctx, source); err != nil {
		return "", err
	}
	if !c.Exists() {
		if err := c.takeBaseBackup(ctx, conn); err != nil {
			return "", err
		}
	}
	if err := c.startStandby(ctx, config.Password); err != nil {
		return "", err
	}
	if caughtUp, err := c.checkCaughtUp(ctx, source); err != nil || !caughtUp {
		return "", err
	}
	if time.Since(c.checkpointed) > checkpointInterval {
		// A recent checkpoint shortens the source's shutdown. The role may lack pg_checkpoint, which only costs time.
		_, _ = conn.Exec(ctx, "CHECKPOINT")
		c.checkpointed = time.Now()
	}
	return source.systemID, nil
}

const checkpointInterval = 5 * time.Minute

// discardIfUnusable deletes a copy that can never catch up with the source.
func (c *Copy) discardIfUnusable(ctx context.Context, source sourceState) error {
	if !c.Exists() {
		return nil
	}
	control, err := wal.ReadControl(ctx, c.Data.Owner, c.BinDir, Path(c.Data))
	if err != nil || (source.slotUsable && control.SystemID == source.systemID) {
		return err
	}
	return c.Discard(ctx)
}

// Discard stops the standby and deletes the copy.
func (c *Copy) Discard(ctx context.Context) error {
	trash := c.Data.TrashPath()
	if err := errors.Join(c.Stop(ctx), c.Data.Remove(trash)); err != nil {
		return err
	}
	if err := c.Data.Owner.RenameDurably(Path(c.Data), trash); err != nil {
		return err
	}
	return c.Data.Remove(trash)
}

func (c *Copy) takeBaseBackup(ctx context.Context, conn *pgx.Conn) error {
	temp := c.Data.SiblingPath("clone")
	spaces, err := listTablespaces(ctx, conn)
	if err != nil {
		return err
	}
	c.Data.AssignCopyPaths(spaces)
	if err := errors.Join(c.Data.Remove(temp), c.Data.CreateCopyDirs(spaces)); err != nil {
		return err
	}
	if err := recreateSlot(ctx, conn, c.slot()); err != nil {
		return fmt.Errorf("create the replication slot %s: %w", c.slot(), err)
	}
	args := []string{"-D", temp, "-d", c.Source.libpqURI(c.slot()), "-X", "stream", "--slot=" + c.slot(), "--checkpoint=fast", "--no-password"}
	for _, t := range spaces {
		args = append(args, t.Mapping())
	}
	if err := c.runBaseBackup(ctx, conn, args); err != nil {
		_ = dropSlot(context.WithoutCancel(ctx), conn, c.slot()) // The next attempt replaces a slot that remains.
		return errors.Join(err, c.Data.Owner.RemoveAll(temp), c.Data.DropCopies(spaces))
	}
	// The source's ALTER SYSTEM settings would override those of the private standby. The agent fetches them again at the adoption.
	for _, name := range []string{"standby.signal", "postgresql.auto.conf"} {
		if err := c.Data.Owner.Replace(filepath.Join(temp, name), nil); err != nil {
			return err
		}
	}
	return c.Data.Owner.RenameDurably(temp, Path(c.Data))
}

const progressSQL = `
SELECT backup_streamed >> 20, backup_total >> 20 FROM pg_stat_progress_basebackup JOIN pg_stat_activity USING (pid)
WHERE application_name = $1 AND backup_total > 0`

// runBaseBackup runs pg_basebackup and reports its progress.
func (c *Copy) runBaseBackup(ctx context.Context, conn *pgx.Conn, args []string) error {
	password := conn.Config().Password
	done := make(chan error, 1)
	go func() { done <- c.RunTool(ctx, password, "pg_basebackup", args...) }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(time.Second):
		}
		var copied, total int64
		step := "taking the base backup"
		bounded, cancel := context.WithTimeout(ctx, queryTimeout)
		if conn.QueryRow(bounded, progressSQL, c.slot()).Scan(&copied, &total) == nil {
			step = fmt.Sprintf("copied %d of %d MB", copied, total)
		}
		cancel()
		c.OnProgress(step)
	}
}
