package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// backrest is pgBackRest with a configuration.
type backrest struct {
	setup

	program string
}

var _ tool = (*backrest)(nil)

// impatient is for questions: somebody waits for the answer.
const impatient = "--io-timeout=10"

// Exit codes of pgBackRest.
const (
	exitMissing   = 1
	exitDuplicate = 45
)

func repo(n int) string { return "--repo=" + strconv.Itoa(n) }

// command returns pgBackRest as PostgreSQL's user, with sessions that no setting ends.
func (b *backrest) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := command(ctx, b.owner, b.dir, b.program, append([]string{b.config(), "--stanza=" + stanza}, args...)...)
	pinned := pgcluster.AdminSessionSettings("")
	maps.Copy(pinned, b.version.SessionSettings(true))
	cmd.Env = []string{"PATH=/usr/bin:/bin", "PGOPTIONS=" + pgcluster.StartOptions(pinned)}
	return cmd
}

var share = regexp.MustCompile(` file .* \(.*, (\d+)(?:\.\d+)?%\)`)

// run returns what pgBackRest printed. If tell is there, it hears the share of the files that is done instead.
func (b *backrest) run(cmd *exec.Cmd, tell func(percent string)) (string, error) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	var said strings.Builder
	err = runTied(cmd, func() {
		lines := bufio.NewScanner(pipe)
		lines.Buffer(nil, 64<<20) // the list of backups is one line
		for lines.Scan() {
			if m := share.FindStringSubmatch(lines.Text()); tell != nil && m != nil {
				tell(m[1])
			} else if tell == nil || !strings.Contains(lines.Text(), "DETAIL:") {
				said.WriteString(lines.Text() + "\n")
			}
		}
	})
	if err != nil {
		return "", &toolError{err, said.String()}
	}
	return said.String(), nil
}

type toolError struct {
	err  error
	said string
}

func (e *toolError) Unwrap() error { return e.err }

func (e *toolError) Error() string {
	_, why, found := strings.Cut(e.said, "ERROR: ")
	if !found {
		return fmt.Sprintf("pgBackRest: %v %s", e.err, brief(e.said[max(0, len(e.said)-briefly):]))
	}
	why, _, _ = strings.Cut(why, "\nP00 ")
	return "pgBackRest: " + brief(why)
}

const briefly = 400 // bytes

var (
	httpDump = regexp.MustCompile(`(?s)\*\*\* Path/Query \*\*\*.*?(<Code>(\w+)</Code>.*|$)`)
	retries  = regexp.MustCompile(`(?s)\[(RETRY DETAIL|\w+Error\] on ).*`)
)

// brief makes a line of an error, without the request that S3 refused.
func brief(text string) string {
	text = strings.Join(strings.Fields(retries.ReplaceAllString(httpDump.ReplaceAllString(text, "$2"), "")), " ")
	return strings.ToValidUTF8(text[:min(len(text), briefly)], "")
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// prepare makes the repositories the local server's, unless they are.
func (b *backrest) prepare(ctx context.Context) error {
	_, err := b.run(b.command(ctx, impatient, "--no-online", "stanza-create"), nil)
	return err
}

// follow has the repositories take WAL and backups of the local data from now on, which are of
// another version. What they have stays until it is past its days.
func (b *backrest) follow(ctx context.Context) error {
	_, err := b.run(b.command(ctx, impatient, "--no-online", "stanza-upgrade"), nil)
	return err
}

// Keep implements tool. The asynchronous way knows only files in pg_wal that wait for the archiver.
func (b *backrest) Keep(ctx context.Context, path string) error {
	if strings.HasSuffix(path, ".partial") {
		return nil
	}
	_, err := b.run(b.command(ctx, "--no-archive-async", "archive-push", path), nil)
	if exitCode(err) == exitDuplicate {
		return nil // a standby's copy of the same WAL came first
	}
	return err
}

// Fetch implements tool.
func (b *backrest) Fetch(ctx context.Context, repository int, name, to string) (err error) {
	if strings.HasSuffix(name, ".history") {
		err = b.fetchHistory(ctx, repository, name, to)
	} else {
		_, err = b.run(b.command(ctx, repo(repository), impatient, "archive-get", name, to), nil)
	}
	if exitCode(err) == exitMissing {
		return errNotKept
	}
	return err
}

// fetchHistory needs no data, as archive-get does: which ones to restore depends on it.
func (b *backrest) fetchHistory(ctx context.Context, repository int, name, to string) error {
	in, err := b.info(ctx, repo(repository))
	if err != nil || len(in.Archive) == 0 {
		return cmp.Or(err, errNotKept)
	}
	return b.History(ctx, repository, in.Archive[len(in.Archive)-1].ID, name, to)
}

// History implements tool.
func (b *backrest) History(ctx context.Context, repository int, archive, name, to string) error {
	path := "archive/" + stanza + "/" + archive + "/" + name
	text, err := b.run(b.command(ctx, repo(repository), impatient, "--log-level-console=error", "--ignore-missing", "repo-get", path), nil)
	if exitCode(err) == exitMissing {
		return errNotKept
	}
	if err != nil {
		return err
	}
	return b.owner.ReplaceUnsynced(to, []byte(text))
}

const annotation = "xpd"

// Backup implements tool. What is past its days goes afterwards.
func (b *backrest) Backup(ctx context.Context, o taking) error {
	heritage, err := json.Marshal(o.heritage)
	if err != nil {
		return err
	}
	kind := "--type=incr"
	if o.full {
		kind = "--type=full"
	}
	cmd := b.command(ctx, repo(o.repository), kind, "--log-level-console=detail",
		"--annotation="+annotation+"="+base64.RawURLEncoding.EncodeToString(heritage), "backup")
	if o.primary != nil {
		script, end, err := o.primary.serve(ctx, b.dir, b.owner)
		if err != nil {
			return err
		}
		defer end()
		cmd.Env = append(cmd.Env, "PGBACKREST_BACKUP_STANDBY=y", "PGBACKREST_CMD_SSH="+script,
			"PGBACKREST_PG2_HOST="+string(o.primary.id), "PGBACKREST_PG2_PATH="+o.primary.data)
	}
	_, err = b.run(cmd, func(percent string) { o.progress("copying files: " + percent + " %") })
	return err
}

// info is what pgBackRest tells of a repository.
type info struct {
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
	Backup []listed `json:"backup"`
}

type listed struct {
	Label      string            `json:"label"`
	Type       string            `json:"type"`
	Error      bool              `json:"error"`
	Annotation map[string]string `json:"annotation"`
	Archive    struct {
		Stop string `json:"stop"`
	} `json:"archive"`
	LSN struct {
		Stop pgcluster.LSN `json:"stop"`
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

func (b *backrest) info(ctx context.Context, args ...string) (info, error) {
	const ok, noPath, noBackup, noData = 0, 1, 2, 3
	out, err := b.run(b.command(ctx, append(args, impatient, "--output=json", "--log-level-console=error", "info")...), nil)
	if err != nil {
		return info{}, err
	}
	out = strings.Map(func(r rune) rune { return max(r, ' ') }, out) // it quotes what a wrong passphrase has made of a file
	var all []info
	if err := json.Unmarshal([]byte(out), &all); err != nil || len(all) != 1 || len(all[0].Repo) == 0 {
		return info{}, fmt.Errorf("pgBackRest's list is not understood: %s", brief(out))
	}
	switch why := all[0].Repo[0].Status.Message; all[0].Status.Code {
	case ok, noBackup:
		return all[0], nil
	case noPath, noData:
		return info{}, errEmpty
	default:
		if strings.Contains(why, "certificate") {
			return info{}, fmt.Errorf("%s; --repository-ca names who has signed it", brief(why))
		}
		if strings.Contains(why, "CryptoError") || strings.Contains(why, "FormatError") {
			return info{}, fmt.Errorf("it cannot be read: it was made with another %s, or one of both is not encrypted", pgcluster.Passphrase)
		}
		return info{}, errors.New(brief(why))
	}
}

// List implements tool.
func (b *backrest) List(ctx context.Context, repository int) (contents, error) {
	in, err := b.info(ctx, repo(repository))
	if err != nil {
		return contents{}, err
	}
	var out contents
	majors, all := map[int]int{}, map[int]*series{}
	for _, db := range in.DB {
		out.system = strconv.FormatUint(db.System, 10)
		majors[db.ID], _ = strconv.Atoi(db.Version) // a number from PostgreSQL 10 on
		all[db.ID] = &series{archive: fmt.Sprintf("%s-%d", db.Version, db.ID)}
		for _, a := range in.Archive {
			if a.ID == all[db.ID].archive {
				all[db.ID].lastWAL = a.Max
			}
		}
		out.series = append(out.series, all[db.ID])
	}
	for _, l := range in.Backup {
		timeline, err := wal.ParseTimeline(l.Archive.Stop[:min(8, len(l.Archive.Stop))], 16)
		of := all[l.Database.ID]
		if err != nil || of == nil {
			continue // somebody took it by hand of a server that was down
		}
		kind := pgcluster.JobIncremental
		if l.Type == "full" {
			kind = pgcluster.JobFull
		}
		out.backups = append(out.backups, pgcluster.Backup{
			Name: l.Label, Kind: kind, Repository: repository, Major: majors[l.Database.ID], Damaged: l.Error,
			Began: time.Unix(l.Timestamp.Start, 0).UTC(), Ended: time.Unix(l.Timestamp.Stop+1, 0).UTC(), // it leaves out fractions
			End: pgcluster.Position{Timeline: timeline, LSN: l.LSN.Stop}, Bytes: l.Info.Size, Stored: l.Info.Repository.Delta,
		})
		of.backups = append(of.backups, out.backups[len(out.backups)-1])
	}
	return out, nil
}

// Restore implements tool. Without a folder for the data it only reads what the backup carries.
func (b *backrest) Restore(ctx context.Context, o restoring) (restored, error) {
	from, set := repo(o.backup.Repository), "--set="+o.backup.Name
	// PostgreSQL takes any exit code below 126 for the end of the WAL, that of a network which is down too.
	out := restored{fetch: forPostgres(b.shell()+" "+from+" "+quote("--pg1-path="+o.data)) + " archive-get %f %p || exit $(($? == 1 ? 1 : 200))"}
	in, err := b.info(ctx, from, set)
	if err != nil {
		return out, err
	}
	for _, l := range in.Backup {
		if text, err := base64.RawURLEncoding.DecodeString(l.Annotation[annotation]); err == nil && len(text) > 0 && l.Label == o.backup.Name {
			if err := json.Unmarshal(text, &out.heritage); err != nil {
				return out, fmt.Errorf("read the cluster's settings in backup %s: %w", l.Label, err)
			}
		}
	}
	if o.data == "" {
		return out, nil
	}
	args := []string{from, set, "--pg1-path=" + o.data, "--type=none", "--log-level-console=detail", "restore"}
	if o.spaces != "" {
		args = append(args, "--tablespace-map-all="+o.spaces)
	}
	_, err = b.run(b.command(ctx, args...), func(percent string) { o.progress("restoring " + o.backup.Name + ": " + percent + " %") })
	return out, err
}
