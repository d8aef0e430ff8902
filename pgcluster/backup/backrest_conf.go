package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// stanza is pgBackRest's name for the cluster. The name can be fixed, because each cluster has its own path in a
// bucket.
const stanza = "xpd"

// toolConfig holds the inputs for pgBackRest's configuration files.
type toolConfig struct {
	plan  pgcluster.BackupPlan
	creds credentials.File // the passphrase and the S3 credentials
	dir   string           // the directory for pgBackRest's files
	owner userfs.Owner

	// The following fields describe the local server, if there is one.
	data, sockets string // the data directory and the socket directory
	port          int
	version       pgcluster.Version
}

var errNoTool = errors.New("pgBackRest is not installed: run apt-get install pgbackrest")

// findTool returns the path and the version of pgBackRest.
func findTool(ctx context.Context) (path, version string, err error) {
	if path, err = exec.LookPath("pgbackrest"); err != nil {
		return "", "", errNoTool
	}
	out, err := exec.CommandContext(ctx, path, "version").Output()
	if err != nil {
		return "", "", fmt.Errorf("run pgbackrest version: %w", err)
	}
	return path, strings.TrimSpace(strings.TrimPrefix(string(out), "pgBackRest")), nil
}

// open writes the configuration files that have changed, and returns a pgBackRest (at the path program) that uses them.
func (s toolConfig) open(program, version string) (*backrest, error) {
	secrets, err := s.creds.Get(s.plan.Keys()...)
	if err != nil {
		return nil, err
	}
	for _, r := range s.plan.Repositories {
		if err := r.CheckTool(version); err != nil {
			return nil, err
		}
	}
	err = s.writeConfig(secrets, version)
	// Each repository also gets its own configuration, because archive-push writes to every repository of a configuration.
	for _, r := range s.plan.Repositories {
		single := s
		single.dir, single.plan.Repositories = repositoryDir(s.dir, r), []pgcluster.Repository{r}
		err = cmp.Or(err, single.writeConfig(secrets, version))
	}
	if err != nil {
		return nil, fmt.Errorf("configure pgBackRest: %w", err)
	}
	return &backrest{program: program, toolConfig: s}, nil
}

func (s toolConfig) writeConfig(secrets map[string]string, version string) error {
	err := s.owner.Mkdir(s.dir)
	for i, r := range s.plan.Repositories {
		err = cmp.Or(err, s.owner.ReplaceUnsynced(filepath.Join(s.dir, caFile(i+1)), []byte(r.CA)))
	}
	return cmp.Or(err, s.owner.ReplaceUnsynced(filepath.Join(s.dir, configFile), []byte(s.render(secrets, version))))
}

func caFile(repository int) string { return fmt.Sprintf("ca-%d.crt", repository) }

// render returns the content of pgbackrest.conf. The map secrets holds credentials by name, and version is pgBackRest's.
func (s toolConfig) render(secrets map[string]string, version string) string {
	var b strings.Builder
	writeLine := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	halfOfCPUs := max(1, runtime.NumCPU()/2) // leave half of the CPUs for serving requests
	writeLine("# Written by xpd. Changes are overwritten.\n[global]")
	writeLine("lock-path=%s\nspool-path=%s", filepath.Join(s.dir, "lock"), filepath.Join(s.dir, "spool"))
	writeLine("log-level-file=off\nlog-level-stderr=off\nlog-timestamp=n\ncompress-type=zst\ncompress-level=1\nstart-fast=y\narchive-timeout=180")
	for i, r := range s.plan.Repositories {
		repo := func(option string, value any) { writeLine("repo%d-%s=%v", i+1, option, value) }
		repo("path", r.Path)
		repo("retention-full-type", "time")
		repo("retention-full", s.plan.KeepDays)
		repo("bundle", "y")
		if pgcluster.ToolHas(version, pgcluster.ToolBlocks) {
			repo("block", "y")
		}
		if !s.plan.Unencrypted {
			repo("cipher-type", "aes-256-cbc")
			repo("cipher-pass", secrets[pgcluster.Passphrase])
		}
		if r.Bucket != "" {
			setBucketOptions(repo, r, secrets, filepath.Join(s.dir, caFile(i+1)))
		}
	}
	writeLine("[global:backup]\nprocess-max=%d\n[global:restore]\nprocess-max=%d", halfOfCPUs, halfOfCPUs)
	writeLine("[%s]\npg1-path=%s", stanza, cmp.Or(s.data, s.dir))
	if s.sockets != "" {
		writeLine("pg1-socket-path=%s\npg1-port=%d\npg1-user=%s\npg1-database=%s", s.sockets, s.port, pgconf.AdminRole, pgconf.Database)
	}
	return b.String()
}

// setBucketOptions passes the options of an S3 repository to the function repo. The argument caPath is the file that contains r.CA.
func setBucketOptions(repo func(option string, value any), r pgcluster.Repository, secrets map[string]string, caPath string) {
	host, port, _ := strings.Cut(cmp.Or(r.Endpoint, "s3."+r.Region+".amazonaws.com"), ":")
	repo("type", "s3")
	repo("s3-bucket", r.Bucket)
	repo("s3-region", r.Region)
	repo("s3-endpoint", host)
	repo("storage-port", cmp.Or(port, "443"))
	if r.Key == pgcluster.InstanceRole {
		repo("s3-key-type", "auto")
	} else {
		repo("s3-key", secrets[r.Key+".id"])
		repo("s3-key-secret", secrets[r.Key+".secret"])
	}
	if r.Endpoint != "" || strings.Contains(r.Bucket, ".") { // the server's certificate would not match the bucket as part of a host name
		repo("s3-uri-style", "path")
	}
	if r.CA != "" {
		repo("storage-ca-file", caPath)
	}
}

// shellPrefix returns the start of a shell command that transfers one WAL file. The command has a timeout and ignores
// the environment.
func (b *backrest) shellPrefix() string {
	return fmt.Sprintf("timeout --foreground -s KILL %.0f env -i %s %s --stanza=%s", transferTimeout.Seconds(), shellQuote(b.program), shellQuote(configOption(b.dir)), stanza)
}

const configFile = "pgbackrest.conf"

func configOption(dir string) string { return "--config=" + filepath.Join(dir, configFile) }

// escapePercent escapes the percent signs that PostgreSQL would expand in archive_command or restore_command.
func escapePercent(command string) string { return strings.ReplaceAll(command, "%", "%%") }

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
