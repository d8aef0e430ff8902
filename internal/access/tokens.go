package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	reloadEvery = time.Second
	// mtimeMargin allows for coarse file timestamps. An unchanged modification time proves that the file is unchanged
	// only if the file was older than this when it was last read.
	mtimeMargin = 3 * time.Second
)

// digest is a SHA-256 hash in 64-bit words, which are faster to compare than bytes.
type digest [sha256.Size / 8]uint64

func digestOf(token string) digest { return toDigest(sha256.Sum256([]byte(token))) }

func toDigest(sum [sha256.Size]byte) (d digest) {
	for i := range d {
		d[i] = binary.LittleEndian.Uint64(sum[8*i:])
	}
	return d
}

// constantTimeEq returns 1 if d and o are equal and 0 otherwise, in constant time.
func (d *digest) constantTimeEq(o *digest) int {
	diff := (d[0] ^ o[0]) | (d[1] ^ o[1]) | (d[2] ^ o[2]) | (d[3] ^ o[3])
	return int(^(diff | -diff) >> 63) // extract the sign bit
}

// tokenSet holds tokens and their hashes.
type tokenSet struct {
	entries []Entry
	digests []digest // parallel to entries
	blank   bool     // the file is empty or has only white space
}

// find returns the entry with the hash d. It always compares d with every entry, to prevent timing attacks.
func (s *tokenSet) find(d digest) (Entry, bool) {
	at := 0
	for i := range s.digests {
		at |= (i + 1) & -s.digests[i].constantTimeEq(&d) // hashes are unique, so at most one matches
	}
	if at == 0 {
		return Entry{}, false
	}
	return s.entries[at-1], true
}

// nextExpiry returns the Unix time of the next expiry of an application's token (role assign, ingest or page), or +Inf
// if there is none.
func (s *tokenSet) nextExpiry(now time.Time) float64 {
	isAppRole := func(r Role) bool { return r == RoleAssign || r == RoleIngest || r == RolePage }
	next := math.Inf(1)
	for _, e := range s.entries {
		if e.Expires.After(now) && slices.ContainsFunc(e.Roles, isAppRole) {
			next = min(next, float64(e.Expires.Unix()))
		}
	}
	return next
}

// Tokens holds the valid tokens from a token file, which Run reloads, and from the cluster's token registry. It is safe
// for concurrent use.
type Tokens struct {
	path   string
	logger *slog.Logger
	cur    atomic.Pointer[tokenSet] // the tokens of the file
	stale  atomic.Bool              // the last reload failed, so the previous content is in use

	registry func() *pgcluster.Roster // nil if there is no registry
	merged   atomic.Pointer[merged]   // caches the tokens of the file merged with those of the registry

	mu       sync.Mutex
	shadowed map[string]bool // hashes of the registry tokens that a file token of the same name has replaced; never modified in place

	lastInfo    fs.FileInfo // only Run uses this field and the following ones
	readAt      time.Time
	loggedError string // the last logged reload error
}

// Open reads the token file at path. The file must be writable only by its owner, who must be root or the user of this
// process.
func Open(path string, logger *slog.Logger) (*Tokens, error) {
	t := &Tokens{path: path, logger: logger}
	if _, err := t.load(time.Now()); err != nil {
		return nil, err
	}
	return t, nil
}

// Roles returns the roles of a token, or nil if the token is unknown or has expired.
func (t *Tokens) Roles(token string, now time.Time) []Role { return t.Lookup(token, now).Roles }

// Run reloads the file when it changes, until ctx ends. If the file becomes empty or Open would reject it, the previous
// tokens stay valid.
func (t *Tokens) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.Tick(reloadEvery):
			t.reload(ctx)
		}
	}
}

// reload loads the file and logs a change or a new error.
func (t *Tokens) reload(ctx context.Context) {
	before := len(t.cur.Load().entries)
	changed, err := t.load(time.Now())
	t.stale.Store(err != nil)
	switch {
	case err != nil && err.Error() != t.loggedError:
		t.loggedError = err.Error()
		t.logger.WarnContext(ctx, "could not reload the token file, so the previous tokens stay in effect: fix the file", "error", err)
	case err == nil && (changed || t.loggedError != ""):
		t.loggedError = ""
		t.effective() // record replaced registry tokens even if no request arrives
		t.logger.InfoContext(ctx, "token file reloaded", "file", t.path, "tokens", len(t.cur.Load().entries), "before", before)
	}
}

// load reads the file and puts its tokens into effect, unless the file is unchanged since the last read. changed reports
// whether the identity, size or modification time of the file differs from the last read.
func (t *Tokens) load(now time.Time) (changed bool, err error) {
	f, info, err := openFile(t.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if t.lastInfo != nil && isUnchanged(t.lastInfo, info) && t.readAt.Sub(info.ModTime()) > mtimeMargin {
		return false, nil
	}
	s, err := readTokenSet(f)
	if err != nil {
		return false, fmt.Errorf("token file %s: %w", t.path, err)
	}
	if before := t.cur.Load(); s.blank && before != nil && len(before.entries) > 0 {
		return false, fmt.Errorf("token file %s is empty, which suggests a failed copy: to remove all tokens on purpose, leave a line that contains only #", t.path)
	}
	changed = t.lastInfo == nil || !isUnchanged(t.lastInfo, info)
	// info was taken before the read, so a write during the read is detected as a change.
	t.lastInfo, t.readAt = info, now
	t.cur.Store(s)
	return changed, nil
}

func isUnchanged(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
}

// ReadFile returns the entries of the token file at path.
func ReadFile(path string) ([]Entry, error) {
	f, _, err := openFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	s, err := readTokenSet(f)
	if err != nil {
		return nil, fmt.Errorf("token file %s: %w", path, err)
	}
	return s.entries, nil
}

func readTokenSet(r io.Reader) (*tokenSet, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err != nil {
		return nil, err
	}
	entries, err := Parse(data)
	if err != nil {
		return nil, err
	}
	s := &tokenSet{entries: entries, digests: make([]digest, len(entries)), blank: len(bytes.TrimSpace(data)) == 0}
	for i, e := range entries {
		var sum [sha256.Size]byte
		if _, err := hex.Decode(sum[:], []byte(strings.TrimPrefix(e.Hash, hashPrefix))); err != nil {
			return nil, fmt.Errorf("hash of %s: %w", e.Name, err)
		}
		s.digests[i] = toDigest(sum)
	}
	return s, nil
}

// openFile opens a token file and checks that other users cannot have modified it.
func openFile(path string) (*os.File, fs.FileInfo, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // O_NONBLOCK avoids blocking on a named pipe
	if err != nil {
		return nil, nil, fmt.Errorf("token file: %w", err)
	}
	info, err := f.Stat()
	if err == nil {
		err = checkFile(info)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("token file %s: %w", path, err), f.Close())
	}
	return f, info, nil
}

// checkFile returns an error unless the file is a regular file that only root or the user of this process can modify.
func checkFile(info fs.FileInfo) error {
	owner, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case !info.Mode().IsRegular():
		return errors.New("not a regular file")
	case info.Mode().Perm()&0o022 != 0:
		return fmt.Errorf("users other than the owner can write to the file (mode %04o) and grant themselves any role: run chmod go-w on the file", info.Mode().Perm())
	case ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid():
		return fmt.Errorf("the file is owned by user %d, who could modify the tokens: run this command as that user, or change the owner to root", owner.Uid)
	}
	return nil
}
