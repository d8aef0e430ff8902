package recovery

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// A dump without rows is small enough to keep in memory, where its entries can be selected and reordered.

func (r *Restorer) readArchive(ctx context.Context, archive []byte, args ...string) (string, error) {
	cmd := r.command(ctx, "pg_restore", nil, args...)
	cmd.Stdin = bytes.NewReader(archive)
	out, err := collectOutput(cmd)
	return string(out), err
}

var anyEntry = regexp.MustCompile(`(?m)^\d+; .*$`)

// listEntries returns a section of the archive's table of contents, as pg_restore --list prints it.
func (r *Restorer) listEntries(ctx context.Context, archive []byte, section string) ([]string, error) {
	list, err := r.readArchive(ctx, archive, "--list", "--section="+section)
	return anyEntry.FindAllString(list, -1), err
}

func splitEntries(entries []string, pattern *regexp.Regexp) (matching, others []string) {
	for _, entry := range entries {
		if pattern.MatchString(entry) {
			matching = append(matching, entry)
		} else {
			others = append(others, entry)
		}
	}
	return matching, others
}

// withEntries calls use with the option that limits pg_restore to the entries, unless there are no entries.
func withEntries(entries []string, use func(option string) error) error {
	if len(entries) == 0 {
		return nil
	}
	list, err := os.CreateTemp("", "pgctl-restore-")
	if err != nil {
		return err
	}
	defer os.Remove(list.Name())
	_, err = list.WriteString(strings.Join(entries, "\n") + "\n")
	if err := errors.Join(err, list.Close()); err != nil {
		return err
	}
	return use("--use-list=" + list.Name())
}

// restoreEntries runs cmd, a pg_restore, on the entries of the archive.
func restoreEntries(cmd *exec.Cmd, archive []byte, entries []string, onMessage func(string)) error {
	return withEntries(entries, func(option string) error {
		cmd.Args, cmd.Stdin = append(cmd.Args, option), bytes.NewReader(archive)
		return runVerbose(cmd, onMessage)
	})
}
