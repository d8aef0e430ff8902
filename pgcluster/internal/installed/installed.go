// Package installed finds the PostgreSQL installation that matches a node's data. If there is none, the error names the
// package to install. The package also maintains the private copy of an installation from which a server runs.
package installed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// PostgreSQL is an installed version of PostgreSQL.
type PostgreSQL struct {
	pgcluster.Version

	Dir string // directory of the binaries
}

// Criteria specifies which installation to find. The zero value selects the newest version that xpd was tested with.
// The field names are part of the released API, through the alias agent.Wish.
type Criteria struct {
	Dir     string // if set, use only the binaries in this directory
	Major   int    // required major version; 0 accepts any
	Whose   string // the object that requires that version, such as the data directory; used in errors
	Untried bool   // also accept versions that xpd does not know, and do not prefer the tested versions

	User *syscall.Credential // user that runs the binaries; nil for the user of this process
	Root string              // root of the host's file system; empty for /
}

// ForData returns w restricted to the major version of the data directory dir. The argument version is the content of
// PG_VERSION, and is empty if there is no data.
func (w Criteria) ForData(dir string, version []byte) (Criteria, error) {
	if len(version) == 0 {
		return w, nil
	}
	v, err := pgcluster.ParseVersion(string(version))
	if err != nil {
		return w, fmt.Errorf("%s: %w", dir, err)
	}
	w.Major, w.Whose = v.Major, dir
	return w, nil
}

// Find returns the installation that matches w.
func (w Criteria) Find() (PostgreSQL, error) {
	if w.Dir != "" {
		return w.checkDir(w.Dir)
	}
	majors := []int{w.Major}
	if w.Major == 0 {
		majors = w.candidates()
	}
	for _, major := range majors {
		for _, pattern := range []string{"/usr/lib/postgresql/%d/bin", "/usr/pgsql-%d/bin"} {
			dir := w.Root + fmt.Sprintf(pattern, major)
			if _, err := os.Stat(filepath.Join(dir, "postgres")); err == nil { // The client package creates the directory too.
				return w.checkDir(dir)
			}
		}
	}
	return PostgreSQL{}, w.notInstalledError()
}

// candidates returns the major versions for a new cluster in order of preference. Untested versions follow the tested
// versions. Versions that w refuses come last, so that the error can name such a version if no other is installed.
func (w Criteria) candidates() []int {
	const future = 10 // how many major versions beyond the newest known version to consider
	var preferred, untested, refused []int
	known := pgcluster.Versions()
	for major := known[len(known)-1].Major + future; major >= known[0].Major; major-- {
		// ParseVersion fails only for versions that are older than the known versions.
		switch v, _ := pgcluster.ParseVersion(strconv.Itoa(major)); {
		case w.Untried || !v.Untried:
			preferred = append(preferred, major)
		case v.Unknown:
			refused = append(refused, major)
		default:
			untested = append(untested, major)
		}
	}
	return slices.Concat(preferred, untested, refused)
}

func (w Criteria) checkDir(dir string) (PostgreSQL, error) {
	text, err := QueryVersion(dir, w.User)
	if err != nil {
		return PostgreSQL{}, fmt.Errorf("cannot run PostgreSQL in %q: %w", dir, err)
	}
	v, err := pgcluster.ParseVersion(text)
	switch {
	case err != nil:
		return PostgreSQL{}, fmt.Errorf("%s: %w", dir, err)
	case w.Major != 0 && v.Major != w.Major:
		return PostgreSQL{}, fmt.Errorf("%s requires PostgreSQL %d, but the binaries in %s are version %d: omit --pg-bin, or set it to the binaries of version %d",
			w.Whose, w.Major, dir, v.Major, w.Major)
	case v.Unknown && !w.Untried:
		return PostgreSQL{}, fmt.Errorf("PostgreSQL %d in %s has not been tested with xpd, which supports %s: use a supported version, or pass --pg-untried",
			v.Major, dir, pgcluster.TriedVersions())
	}
	return PostgreSQL{v, dir}, nil
}

const versionTimeout = 30 * time.Second

// programEnv returns the environment for the programs that describe an installation.
func programEnv() []string {
	return []string{"LC_ALL=C", "LD_LIBRARY_PATH=" + os.Getenv("LD_LIBRARY_PATH")}
}

// QueryVersion runs "postgres --version" in dir and returns the full version, including the minor version.
func QueryVersion(dir string, user *syscall.Credential) (string, error) {
	program, err := filepath.Abs(filepath.Join(dir, "postgres"))
	if err != nil {
		return "", err
	}
	cmd := exec.Command(program, "--version") //nolint:noctx // the timer below kills a process that hangs
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: user}
	cmd.Env = programEnv()
	var out strings.Builder
	cmd.Stdout, cmd.WaitDelay = &out, time.Second
	if err := cmd.Start(); err != nil {
		return "", err
	}
	hung := time.AfterFunc(versionTimeout, func() { _ = cmd.Process.Kill() }) // Wait reports the kill.
	defer hung.Stop()
	err = cmd.Wait()
	_, version, _ := strings.Cut(strings.TrimSpace(out.String()), "(PostgreSQL) ")
	return version, err
}

// notInstalledError returns an error that says which package to install and from where.
func (w Criteria) notInstalledError() error {
	debian, known := w.debianRelease(), pgcluster.Versions()
	shipped := slices.IndexFunc(known, func(v pgcluster.Version) bool { return v.Debian == debian && debian != "" }) // the version that the host's Debian ships
	if w.Major == 0 {
		name := "postgresql"
		if shipped >= 0 {
			name += "-" + strconv.Itoa(known[shipped].Major)
		}
		return fmt.Errorf("PostgreSQL is not installed (xpd supports %s): run apt-get install %s, or pass the directory of the binaries with --pg-bin",
			pgcluster.TriedVersions(), name)
	}
	text := fmt.Sprintf("%s requires PostgreSQL %d, which is not installed on this host: run apt-get install postgresql-%d", w.Whose, w.Major, w.Major)
	switch wanted, _ := pgcluster.ParseVersion(strconv.Itoa(w.Major)); { // A version that is too old to parse has no Debian release either.
	case shipped < 0:
		text += ", or pass the directory of the binaries with --pg-bin"
	case wanted.Debian == debian:
	case wanted.Debian != "" && w.Major < known[shipped].Major:
		text += fmt.Sprintf(", from the packages of Debian %s, because Debian %s does not ship that version (see docs/operations/install.md, Versions of PostgreSQL)",
			wanted.Debian, debian)
	default:
		text += fmt.Sprintf(", from the PostgreSQL project's own packages, because Debian %s does not ship that version", debian)
	}
	return errors.New(text)
}

// debianRelease returns the host's Debian release number, or "" on other systems.
func (w Criteria) debianRelease() string {
	text, _ := userfs.Owner{Credential: w.User}.ReadFile(w.Root + "/etc/debian_version") // A host without this file is not Debian.
	release, _, _ := strings.Cut(strings.TrimSpace(string(text)), ".")
	if release == "forky/sid" { // This release has no number in the file until it is published.
		return "14"
	}
	return release
}
