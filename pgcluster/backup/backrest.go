package backup

import (
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // pgBackRest names WAL files after this checksum
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// backrest implements tool by running a configured pgBackRest.
type backrest struct {
	toolConfig

	program string
}

var _ tool = (*backrest)(nil)

// shortIOTimeout is the option for calls whose result a caller is waiting for.
const shortIOTimeout = "--io-timeout=10"

// Exit codes of pgBackRest.
const (
	exitMissing   = 1  // the requested file is not in the repository
	exitFormat    = 29 // a file cannot be decompressed or parsed
	exitDuplicate = 45 // the repository already has a WAL file with this name and different content
	exitCrypto    = 95 // a file cannot be decrypted
)

func repoOption(n int) string { return "--repo=" + strconv.Itoa(n) }

// toolError is a failed run of pgBackRest. Its message is the error that pgBackRest printed, or the end of the output.
type toolError struct {
	err    error
	output string
}

func (e *toolError) Unwrap() error { return e.err }

func (e *toolError) Error() string {
	_, reason, found := strings.Cut(e.output, "ERROR: ")
	if !found {
		return fmt.Sprintf("pgBackRest: %v %s", e.err, summarize(e.output[max(0, len(e.output)-maxSummaryBytes):]))
	}
	reason, _, _ = strings.Cut(reason, "\nP00 ")
	return "pgBackRest: " + summarize(reason)
}

const maxSummaryBytes = 400 // the maximum length of an error message in a node's report

// Parts of pgBackRest's error output that summarize removes: the dump of a rejected S3 request, and the list of retries.
var (
	httpDump = regexp.MustCompile(`(?s)\*\*\* Path/Query \*\*\*.*?(<Code>(\w+)</Code>.*|$)`)
	retries  = regexp.MustCompile(`(?s)\[(RETRY DETAIL|\w+Error\] on ).*`)
)

// summarize shortens an error text to one line, and removes pgBackRest's retry details and its dump of a rejected S3
// request.
func summarize(text string) string {
	text = strings.Join(strings.Fields(retries.ReplaceAllString(httpDump.ReplaceAllString(text, "$2"), "")), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxSummaryBytes)], "")
}

// exitCode returns the exit code of the process that failed with err, or 0 if err does not come from an exited process.
func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// createStanza initializes the repositories for the local server (pgBackRest's stanza-create). It is idempotent.
func (b *backrest) createStanza(ctx context.Context) error {
	_, err := b.query(ctx, "--no-online", "stanza-create")
	return err
}

// runOn runs a command that has no --repo option, with a configuration that has only one repository.
func (b *backrest) runOn(ctx context.Context, repository int, timeout time.Duration, args ...string) error {
	_, err := b.run(ctx, call{args: args, config: repositoryDir(b.dir, b.plan.Repositories[repository-1]), timeout: timeout})
	return err
}

// upgradeStanza makes a repository accept WAL and backups of the local data after a change of the major version.
// Existing backups stay until they expire.
func (b *backrest) upgradeStanza(ctx context.Context, repository int) error {
	return b.runOn(ctx, repository, callTimeout, shortIOTimeout, "--no-online", "stanza-upgrade")
}

// Keep implements tool by archiving a WAL file. It pushes synchronously, because asynchronous archiving handles only files in pg_wal that are
// marked as ready.
func (b *backrest) Keep(ctx context.Context, repository int, path string) error {
	if strings.HasSuffix(path, ".partial") {
		return nil
	}
	push := func() error {
		return b.runOn(ctx, repository, transferTimeout, "--no-archive-async", "archive-push", path)
	}
	err := push()
	// The archiver and a backup can push a new history file at the same time. Both use the same temporary name in the repository, so
	// one of them fails to rename the file. The next attempt finds the archived copy.
	if err != nil && strings.Contains(err.Error(), "[FileMoveError]") {
		err = push()
	}
	if exitCode(err) == exitDuplicate {
		return nil // a standby's copy of the same WAL was archived first
	}
	return err
}

// readArchive runs repo-ls or repo-get on a path in the WAL archive. Console logging is off, so that the output has only the data.
func (b *backrest) readArchive(ctx context.Context, repository int, timeout time.Duration, path string, args ...string) ([]byte, error) {
	args = append([]string{repoOption(repository), shortIOTimeout, "--log-level-console=off", "--log-level-stderr=error"}, args...)
	out, err := b.run(ctx, call{args: append(args, "archive/"+stanza+"/"+path), timeout: timeout})
	if exitCode(err) == exitMissing {
		return nil, errNotArchived
	}
	return out, err
}

// ListWAL implements tool.
func (b *backrest) ListWAL(ctx context.Context, repository int, path string) (map[string]int64, error) {
	out, err := b.readArchive(ctx, repository, callTimeout, path, "--output=json", "repo-ls")
	if err != nil {
		return nil, err
	}
	var entries map[string]struct {
		Size int64 `json:"size"`
	}
	if err := json.Unmarshal(out, &entries); err != nil {
		return nil, fmt.Errorf("parse the output of pgbackrest repo-ls: %w", err)
	}
	sizes := make(map[string]int64, len(entries))
	for name, entry := range entries {
		sizes[name] = entry.Size
	}
	return sizes, nil
}

// ReadWAL implements tool. It compares the content with the checksum in the file's name.
func (b *backrest) ReadWAL(ctx context.Context, repository int, path string) ([]byte, error) {
	content, err := b.readArchive(ctx, repository, transferTimeout, path, "--ignore-missing", "repo-get")
	if code := exitCode(err); code == exitFormat || code == exitCrypto {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	if filepath.Ext(path) != "" {
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxSegmentSize))
		if err != nil {
			return nil, err
		}
		defer decoder.Close()
		if content, err = decoder.DecodeAll(content, nil); err != nil && filepath.Ext(path) == ".zst" {
			return nil, fmt.Errorf("%w: %w", errDamaged, err)
		} else if err != nil {
			return nil, fmt.Errorf("decompress WAL file %s: %w", path, err)
		}
	}
	if !strings.Contains(path, fmt.Sprintf("-%x", sha1.Sum(content))) { //nolint:gosec // pgBackRest chose the algorithm
		return nil, fmt.Errorf("%w: its checksum is wrong", errDamaged)
	}
	return content, nil
}

// The range of PostgreSQL's wal_segment_size.
const (
	minSegmentSize = 1 << 20
	maxSegmentSize = 1 << 30
)

// inferSegmentSize returns the only size with which a position lies in the named segment, or 0 if several sizes fit.
func inferSegmentSize(name string, position pgcluster.LSN) uint64 {
	if strings.HasSuffix(name, "00000000") {
		return 0
	}
	for size := uint64(minSegmentSize); size <= maxSegmentSize; size *= 2 {
		if s, ok := wal.ParseSegment(name, size); ok && s.Number == uint64(position)/size {
			return size
		}
	}
	return 0
}

// Fetch implements tool by copying the archived WAL file name to the path to.
func (b *backrest) Fetch(ctx context.Context, repository int, name, to string) (err error) {
	if strings.HasSuffix(name, ".history") {
		err = b.fetchHistory(ctx, repository, name, to)
	} else {
		_, err = b.run(ctx, call{args: []string{repoOption(repository), shortIOTimeout, "archive-get", name, to}, timeout: transferTimeout})
	}
	if exitCode(err) == exitMissing {
		return errNotArchived
	}
	return err
}

// fetchHistory fetches a timeline history file from the newest WAL archive; each major upgrade or rollback starts a new one. Unlike
// archive-get, it needs no data directory, which matters because the history determines which backup to restore.
func (b *backrest) fetchHistory(ctx context.Context, repository int, name, to string) error {
	info, err := b.readInfo(ctx, repoOption(repository))
	if err != nil || len(info.Archive) == 0 {
		return cmp.Or(err, errNotArchived)
	}
	return b.History(ctx, repository, info.Archive[len(info.Archive)-1].ID, name, to)
}

// History implements tool by copying the timeline history file name from the WAL archive with the ID archive to the path to.
func (b *backrest) History(ctx context.Context, repository int, archive, name, to string) error {
	text, err := b.readArchive(ctx, repository, callTimeout, archive+"/"+name, "--ignore-missing", "repo-get")
	if err != nil {
		return err
	}
	return b.owner.ReplaceUnsynced(to, text)
}

const annotation = "xpd" // the key of the backup annotation that stores the cluster configuration (pgcluster.Heritage)

// Backup implements tool. After the backup, pgBackRest deletes expired backups.
func (b *backrest) Backup(ctx context.Context, o backupOptions) error {
	configJSON, err := json.Marshal(o.clusterConfig)
	if err != nil {
		return err
	}
	kind := "--type=incr"
	if o.full {
		kind = "--type=full"
	}
	c := call{job: "backup", timeout: stallTimeout, progress: func(percent string) { o.progress("copying files: " + percent + " %") }}
	// Pass --no-resume, because a node that hung in an earlier backup may still write to that backup's directory.
	// Pass --delta to compare checksums. pgBackRest would otherwise trust the modification times on the primary, although an earlier
	// backup may have copied a file from a standby that had not written all pages yet. Only that backup's WAL repairs such a copy.
	c.args = []string{
		repoOption(o.repository), kind, "--no-resume", "--delta", "--log-level-console=detail",
		"--annotation=" + annotation + "=" + base64.RawURLEncoding.EncodeToString(configJSON), "backup",
	}
	if o.primary != nil {
		script, end, err := o.primary.serve(ctx, b.dir, b.owner)
		if err != nil {
			return err
		}
		defer end()
		c.env = append(c.env, "PGBACKREST_BACKUP_STANDBY=y", "PGBACKREST_CMD_SSH="+script,
			"PGBACKREST_PG2_HOST="+string(o.primary.id), "PGBACKREST_PG2_PATH="+o.primary.data)
	}
	_, err = b.run(ctx, c)
	return err
}

// repoInfo is the JSON output of pgbackrest info for one repository.
type repoInfo struct {
	Status struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	} `json:"status"`
	Repo []struct {
		Status struct {
			Message string `json:"message"`
		} `json:"status"`
	} `json:"repo"`
	DB []struct {
		ID      int    `json:"id"`
		System  uint64 `json:"system-id"`
		Version string `json:"version"`
	} `json:"db"`
	Archive []struct {
		ID  string `json:"id"`
		Max string `json:"max"`
	} `json:"archive"`
	Backup []backupInfo `json:"backup"`
}

type backupInfo struct {
	Label      string            `json:"label"`
	Type       string            `json:"type"`
	Error      bool              `json:"error"`
	Annotation map[string]string `json:"annotation"`
	Archive    struct {
		Start string `json:"start"`
		Stop  string `json:"stop"`
	} `json:"archive"`
	LSN struct {
		Start pgcluster.LSN `json:"start"`
		Stop  pgcluster.LSN `json:"stop"`
	} `json:"lsn"`
	Timestamp struct {
		Start int64 `json:"start"`
		Stop  int64 `json:"stop"`
	} `json:"timestamp"`
	Database struct {
		ID int `json:"id"`
	} `json:"database"`
	Info struct {
		Size       int64 `json:"size"`
		Repository struct {
			Delta int64 `json:"delta"`
		} `json:"repository"`
	} `json:"info"`
}

// readInfo runs pgbackrest info for the repository that args select. It returns errEmpty if no cluster has initialized the repository.
func (b *backrest) readInfo(ctx context.Context, args ...string) (repoInfo, error) {
	const ok, noPath, noBackup, noData = 0, 1, 2, 3 // pgBackRest's status codes of a stanza
	out, err := b.query(ctx, append(args, "--output=json", "--log-level-console=error", "info")...)
	if err != nil {
		return repoInfo{}, err
	}
	out = strings.Map(func(r rune) rune { return max(r, ' ') }, out) // with a wrong passphrase, the output quotes garbage that contains control characters
	var stanzas []repoInfo
	if err := json.Unmarshal([]byte(out), &stanzas); err != nil || len(stanzas) != 1 || len(stanzas[0].Repo) == 0 {
		return repoInfo{}, fmt.Errorf("cannot parse the output of pgbackrest info: %s", summarize(out))
	}
	switch reason := stanzas[0].Repo[0].Status.Message; stanzas[0].Status.Code {
	case ok, noBackup:
		return stanzas[0], nil
	case noPath, noData:
		return repoInfo{}, errEmpty
	default:
		if strings.Contains(reason, "certificate") {
			return repoInfo{}, fmt.Errorf("%s; pass the certificate authority of the endpoint with --repository-ca", summarize(reason))
		}
		if strings.Contains(reason, "CryptoError") || strings.Contains(reason, "FormatError") {
			return repoInfo{}, fmt.Errorf("cannot read the repository: it was created with a different %s or a different encryption setting", pgcluster.Passphrase)
		}
		return repoInfo{}, errors.New(summarize(reason))
	}
}

// List implements tool by returning the backups of a repository. It also groups them into series, one per PostgreSQL system
// identifier and major version.
func (b *backrest) List(ctx context.Context, repository int) (contents, error) {
	info, err := b.readInfo(ctx, repoOption(repository))
	if err != nil {
		return contents{}, err
	}
	var out contents
	majors, byID := map[int]int{}, map[int]*series{}
	for _, db := range info.DB {
		out.system = strconv.FormatUint(db.System, 10)
		majors[db.ID], _ = strconv.Atoi(db.Version) // the major version is an integer since PostgreSQL 10
		byID[db.ID] = &series{archive: fmt.Sprintf("%s-%d", db.Version, db.ID), starts: map[string]pgcluster.LSN{}}
		for _, a := range info.Archive {
			if a.ID == byID[db.ID].archive {
				byID[db.ID].lastWAL = a.Max
			}
		}
		out.series = append(out.series, byID[db.ID])
	}
	for _, entry := range info.Backup {
		timeline, err := wal.ParseTimeline(entry.Archive.Stop[:min(8, len(entry.Archive.Stop))], 16)
		backupSeries := byID[entry.Database.ID]
		if err != nil || backupSeries == nil {
			continue // a manual offline backup
		}
		kind := pgcluster.JobIncremental
		if entry.Type == "full" {
			kind = pgcluster.JobFull
		}
		out.backups = append(out.backups, pgcluster.Backup{
			Name: entry.Label, Kind: kind, Repository: repository, Major: majors[entry.Database.ID], Damaged: entry.Error,
			Began: time.Unix(entry.Timestamp.Start, 0).UTC(), Ended: time.Unix(entry.Timestamp.Stop+1, 0).UTC(), // pgBackRest truncates to whole seconds
			End: pgcluster.Position{Timeline: timeline, LSN: entry.LSN.Stop}, Bytes: entry.Info.Size, Stored: entry.Info.Repository.Delta,
		})
		backupSeries.backups = append(backupSeries.backups, out.backups[len(out.backups)-1])
		backupSeries.starts[entry.Label] = entry.LSN.Start
		backupSeries.segmentSize = cmp.Or(backupSeries.segmentSize, inferSegmentSize(entry.Archive.Start, entry.LSN.Start))
	}
	return out, nil
}

// Restore implements tool. If o.data is empty, it only reads the cluster configuration that is stored with the backup.
func (b *backrest) Restore(ctx context.Context, o restoreOptions) (restoreResult, error) {
	from, set := repoOption(o.backup.Repository), "--set="+o.backup.Name
	// PostgreSQL treats every exit code below 126 as the end of the WAL, even after a network failure. The command
	// therefore exits with 200 unless the file is really missing.
	out := restoreResult{restoreCommand: escapePercent(b.shellPrefix()+" "+from+" "+shellQuote("--pg1-path="+o.data)) + " archive-get %f %p || exit $(($? == 1 ? 1 : 200))"}
	info, err := b.readInfo(ctx, from, set)
	if err != nil {
		return out, err
	}
	for _, entry := range info.Backup {
		if text, err := base64.RawURLEncoding.DecodeString(entry.Annotation[annotation]); err == nil && len(text) > 0 && entry.Label == o.backup.Name {
			if err := json.Unmarshal(text, &out.clusterConfig); err != nil {
				return out, fmt.Errorf("read the cluster configuration that is stored with backup %s: %w", entry.Label, err)
			}
		}
	}
	if o.data == "" {
		return out, nil
	}
	// From 2.55 on, pgBackRest refuses a backup that does not lead to the target timeline, which is
	// the newest one by default. --type=none accepts no other timeline.
	args := []string{from, set, "--pg1-path=" + o.data, "--type=default", "--target-timeline=current", "--log-level-console=detail", "restore"}
	if o.tablespaceDir != "" {
		args = append(args, "--tablespace-map-all="+o.tablespaceDir)
	}
	report := func(percent string) { o.progress("restoring " + o.backup.Name + ": " + percent + " %") }
	if _, err := b.run(ctx, call{args: args, timeout: stallTimeout, progress: report}); err != nil {
		return out, err
	}
	return out, b.removeRecoverySettings(o.data)
}

var recoverySetting = regexp.MustCompile(`^(# Recovery settings generated by |(restore_command|recovery_target_timeline) *=)`)

// removeRecoverySettings removes the settings that pgBackRest has added to postgresql.auto.conf. xpd passes its
// own recovery settings as arguments, and a standby must not have a restore_command.
func (b *backrest) removeRecoverySettings(data string) error {
	path := filepath.Join(data, "postgresql.auto.conf")
	content, err := b.owner.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the restored postgresql.auto.conf: %w", err)
	}
	lines := slices.DeleteFunc(strings.Split(string(content), "\n"), recoverySetting.MatchString)
	return b.owner.Replace(path, []byte(strings.TrimSpace(strings.Join(lines, "\n"))+"\n"))
}
