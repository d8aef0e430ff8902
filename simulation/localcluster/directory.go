package localcluster

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/xpd-platform/xpd/internal/osuser"
)

const (
	secretFile  = "secret"
	membersFile = "cluster"
)

// fallbackDir holds the clusters that root creates in a location that PostgreSQL's OS user cannot access.
const fallbackDir = "/var/lib/xpd-local"

// prepareDir creates a cluster's directory and returns its path with symlinks resolved. If this process is root and
// PostgreSQL's OS user cannot access dir, for example under /root, the directory is created under fallback and dir
// becomes a symlink to it.
func prepareDir(dir, pgUser, fallback string) (string, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("prepare the cluster's directory %q: %w", dir, err)
	}
	user, err := lookUpPGUser(pgUser)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(abs), 0o755); err != nil { //nolint:gosec // PostgreSQL's OS user needs access
		return "", fmt.Errorf("prepare the cluster's directory %q: %w", dir, err)
	}
	if _, err := os.Lstat(abs); errors.Is(err, fs.ErrNotExist) {
		if err := makeDir(abs, user, fallback); err != nil {
			return "", err
		}
	}
	resolved, err := filepath.EvalSymlinks(abs)
	if err != nil {
		return "", fmt.Errorf("prepare the cluster's directory %q: %w", dir, err)
	}
	if blocked := user.blockedBy(resolved); blocked != "" {
		return "", fmt.Errorf("OS user %s, which runs PostgreSQL when xpd runs as root, cannot enter %s: remove %s if you do not need its contents "+
			"(xpd then recreates it under %s), or choose another directory with --dir", pgUser, blocked, abs, fallback)
	}
	return resolved, nil
}

// makeDir creates the directory abs. If user cannot access that location, abs becomes a symlink to a directory under fallback.
func makeDir(abs string, user identity, fallback string) error {
	if user.blockedBy(filepath.Dir(abs)) == "" {
		if err := os.Mkdir(abs, 0o755); err != nil { //nolint:gosec // PostgreSQL's OS user needs access
			return fmt.Errorf("create the cluster's directory: %w", err)
		}
		return os.Chmod(abs, 0o755) //nolint:gosec // overrides the umask
	}
	sum := sha256.Sum256([]byte(abs))
	target := filepath.Join(fallback, hex.EncodeToString(sum[:6]))
	for _, d := range []string{fallback, target} {
		if err := os.Mkdir(d, 0o755); err != nil && !errors.Is(err, fs.ErrExist) { //nolint:gosec // as above
			return fmt.Errorf("create the cluster's directory: %w", err)
		}
		if err := os.Chmod(d, 0o755); err != nil { //nolint:gosec // as above
			return fmt.Errorf("create the cluster's directory: %w", err)
		}
	}
	if err := os.Symlink(target, abs); err != nil {
		return fmt.Errorf("create the cluster's directory: %w", err)
	}
	return nil
}

// identity is an OS user. The zero value represents the user of this process.
type identity struct {
	isOtherUser bool // the user differs from that of this process, and uid and gid are set
	uid, gid    uint32
}

// lookUpPGUser returns the user that runs PostgreSQL: the named user if this process is root, and otherwise the current
// user.
func lookUpPGUser(name string) (identity, error) {
	cred, err := osuser.Credential(name)
	if err != nil || cred == nil {
		return identity{}, err
	}
	return identity{isOtherUser: true, uid: cred.Uid, gid: cred.Gid}, nil
}

// blockedBy returns the first directory on the path to dir that the user cannot enter, or "". It checks only the
// permission bits.
func (w identity) blockedBy(dir string) string {
	if !w.isOtherUser {
		return ""
	}
	if dir != "/" {
		if above := w.blockedBy(filepath.Dir(dir)); above != "" {
			return above
		}
	}
	info, err := os.Stat(dir)
	if err != nil {
		return dir
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return dir
	}
	const enter = 0o1 // the execute bit; shift moves the owner's or the group's bits to its position
	shift := 0
	switch {
	case st.Uid == w.uid:
		shift = 6
	case st.Gid == w.gid:
		shift = 3
	}
	if info.Mode().Perm()>>shift&enter == 0 {
		return dir
	}
	return ""
}

// writeSecret generates the cluster secret, unless the file exists.
func writeSecret(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	secret := make([]byte, 32)
	if _, err := rand.Read(secret); err != nil {
		return fmt.Errorf("create the cluster's secret: %w", err)
	}
	if err := os.WriteFile(path, []byte(base64.StdEncoding.EncodeToString(secret)+"\n"), 0o600); err != nil {
		return fmt.Errorf("create the cluster's secret: %w", err)
	}
	return nil
}
