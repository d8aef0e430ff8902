package backup

import (
	"crypto/sha256"
	_ "embed" // for the archive script
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	archiveScriptName = "keep-by-pgbackrest" // pgBackRest requires its own name in archive_command
	// gapFile is a file that archive.sh writes in a repository's directory when it discards WAL. The content is the Unix
	// time at which the repository last accepted WAL, and the modification time is when WAL was last discarded.
	gapFile = "dropped"
)

//go:embed archive.sh
var archiveScript string

// ArchiveCommand returns the archive_command of a node whose PostgreSQL files are in the given directory.
func ArchiveCommand(pgDir string) string {
	return escapePercent("sh "+shellQuote(filepath.Join(pgDir, backupDir, archiveScriptName))) + " %p"
}

// repositoryDir returns the directory with the configuration and the archiving state of one
// repository. The name depends on the repository's location (Place), so that a new repository inherits no state.
func repositoryDir(dir string, r pgcluster.Repository) string {
	sum := sha256.Sum256([]byte(r.Place()))
	return filepath.Join(dir, fmt.Sprintf("repository-%x", sum[:4]))
}

// writeArchiveScript installs the script that archive_command runs. The script limits the WAL queue to queueLimit
// bytes, even if pgBackRest or its credentials are missing.
func (s toolConfig) writeArchiveScript(program string, queueLimit uint64, timeout time.Duration) error {
	var names []string
	for _, r := range s.plan.Repositories {
		names = append(names, filepath.Base(repositoryDir(s.dir, r)))
	}
	script := fmt.Sprintf("# Written by xpd. Changes are overwritten.\nprogram=%s dir=%s repositories=%s bound=%d timeout=%.0f\n\n%s",
		shellQuote(program), shellQuote(s.dir), shellQuote(strings.Join(names, " ")), queueLimit, timeout.Seconds(), archiveScript)
	if err := s.owner.Mkdir(s.dir); err != nil {
		return err
	}
	return s.owner.ReplaceUnsynced(filepath.Join(s.dir, archiveScriptName), []byte(script))
}

// readDroppedGap returns the last period for which the archive script discarded a repository's WAL, or the zero Gap. Gap.Only
// is the location of the affected repository.
func (s toolConfig) readDroppedGap(r pgcluster.Repository) pgcluster.Gap {
	path := filepath.Join(repositoryDir(s.dir, r), gapFile)
	f, err := s.owner.Open(path)
	if err != nil {
		return pgcluster.Gap{}
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return pgcluster.Gap{}
	}
	gap := pgcluster.Gap{To: info.ModTime().UTC(), Only: r.Place()}
	text, _ := s.owner.ReadFile(path) // Without the content, the start of the gap is unknown.
	if seconds, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
		gap.From = time.Unix(seconds, 0).UTC()
	}
	return gap
}
