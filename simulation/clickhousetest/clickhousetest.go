// Package clickhousetest runs ClickHouse servers on loopback for tests.
package clickhousetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
)

// User and Reader both have Password, and Reader is read-only. The user "default" has no password.
const (
	User     = "shop"
	Reader   = "reader"
	Password = "a/secret+with#signs:in%it"
)

// Server is a ClickHouse server that is killed when its test ends.
type Server struct {
	Endpoint string // HOST:PORT of the HTTP interface
	Native   string // HOST:PORT of the native protocol

	tb  testing.TB
	dir string
	cmd *exec.Cmd

	webPort, nativePort int
}

// config is the format of the server's config.xml. Its arguments are the directory, the HTTP port, the native port and
// further elements.
const config = `<yandex>
	<logger><level>warning</level><log>%[1]s/log</log></logger>
	<listen_host>127.0.0.1</listen_host><http_port>%[2]d</http_port><tcp_port>%[3]d</tcp_port>
	<path>%[1]s/data/</path><tmp_path>%[1]s/data/tmp/</tmp_path><users_config>%[1]s/users.xml</users_config>
	<mark_cache_size>268435456</mark_cache_size><timezone>Asia/Kolkata</timezone>%[4]s
</yandex>`

// users is the format of the server's users.xml. Its arguments are the password, the elements that all users share, and
// further settings of the default profile.
const users = `<yandex>
	<profiles><default><max_memory_usage>10000000000</max_memory_usage>%[3]s</default><reader><readonly>1</readonly></reader></profiles>
	<quotas><default/></quotas>
	<users>
		<default><password/><profile>default</profile>%[2]s</default>
		<shop><password>%[1]s</password><profile>default</profile>%[2]s</shop>
		<reader><password>%[1]s</password><profile>reader</profile>%[2]s</reader>
	</users>
</yandex>`

// Start starts a server and waits until it is ready. It skips the test if ClickHouse is not installed.
func Start(tb testing.TB) *Server {
	tb.Helper()
	s := newServer(tb)
	s.start("", "")
	return s
}

// newServer returns a server that has reserved its ports, but does not run yet.
func newServer(tb testing.TB) *Server {
	tb.Helper()
	if _, err := exec.LookPath("clickhouse-server"); err != nil {
		tb.Skip("ClickHouse is not installed: run scripts/install-deps.sh clickhouse to install Debian 12's package")
	}
	s := &Server{tb: tb, dir: tb.TempDir()}
	ports := pgtest.FreePorts(tb, 2) // Another connection could take an ephemeral port while the server starts.
	s.webPort, s.nativePort = ports[0], ports[1]
	s.Endpoint, s.Native = "127.0.0.1:"+strconv.Itoa(s.webPort), "127.0.0.1:"+strconv.Itoa(s.nativePort)
	return s
}

// start configures the server with further XML elements for config.xml and for the default profile, and starts it.
func (s *Server) start(serverXML, profileXML string) {
	s.tb.Helper()
	const everyUser = `<networks><ip>127.0.0.0/8</ip></networks><quota>default</quota>`
	s.must(errors.Join(
		os.WriteFile(filepath.Join(s.dir, "config.xml"), fmt.Appendf(nil, config, s.dir, s.webPort, s.nativePort, serverXML), 0o600),
		os.WriteFile(filepath.Join(s.dir, "users.xml"), fmt.Appendf(nil, users, Password, everyUser, profileXML), 0o600)))
	s.tb.Cleanup(s.Kill)
	s.Resume()
}

func (s *Server) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

// URL returns the sink URL for a database. The URL needs no credentials.
func (s *Server) URL(database string) string { return "clickhouse://" + s.Endpoint + "/" + database }

// Resume restarts a killed server with its existing data.
func (s *Server) Resume() {
	s.tb.Helper()
	s.cmd = exec.CommandContext(context.Background(), "clickhouse-server", "--config-file", filepath.Join(s.dir, "config.xml"))
	s.cmd.Dir, s.cmd.SysProcAttr = s.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.cmd.Env = append(os.Environ(), "CLICKHOUSE_WATCHDOG_ENABLE=0") // newer releases would otherwise fork the server as a child process
	s.must(s.cmd.Start())
	ctx, cancel := context.WithTimeout(s.tb.Context(), 2*time.Minute)
	defer cancel()
	c := s.Client("system")
	err := poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) { return c.Exec(ctx, `SELECT 1`) == nil, nil })
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(s.dir, "log")) // the log may not exist
		s.tb.Fatalf("ClickHouse does not respond: %v\n%s", err, log)
	}
}

// Kill kills the server with SIGKILL.
func (s *Server) Kill() {
	if s.cmd != nil && s.cmd.Process != nil {
		_, _ = s.cmd.Process.Kill(), s.cmd.Wait() // the errors only say that the process is dead
	}
	s.cmd = nil
}

// Wipe kills the server and deletes its data, as if its disk had been replaced.
func (s *Server) Wipe() {
	s.tb.Helper()
	s.Kill()
	s.must(os.RemoveAll(filepath.Join(s.dir, "data")))
}

// Client returns a client for a database.
func (s *Server) Client(database string) *clickhouse.Client {
	s.tb.Helper()
	c, err := clickhouse.Connect(pipeline.Sink{To: s.URL(database)}, func(string) string { return "" })
	s.must(err)
	s.tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Query runs sql and returns the result as tab-separated lines.
func (s *Server) Query(sql string) string {
	s.tb.Helper()
	rows, err := s.Client("system").Rows(s.tb.Context(), sql)
	s.must(err)
	var lines []string
	for _, r := range rows {
		lines = append(lines, strings.Join(r, "\t"))
	}
	return strings.Join(lines, "\n")
}

// Place returns the export offset of the last batch that a database has received, and whether its backfill is complete.
func (s *Server) Place(database string) (at pipeline.Place, backfilled bool) {
	s.tb.Helper()
	n := append(clickhouse.Numbers(strings.Fields(s.Query(`SELECT generation, position, whole FROM `+database+`.place`))), 0, 0, 0)
	return pipeline.Place{Generation: n[0], Position: n[1]}, n[2] == 1
}

// Records returns the rows of all tables of a database, including duplicates that ClickHouse has not merged yet.
func (s *Server) Records(database string) (records []pipeline.Record) {
	s.tb.Helper()
	c := s.Client(database)
	for _, t := range pipeline.Tables() {
		var columns []string
		for _, col := range t.Columns {
			if col.Type == pipeline.Time {
				col.Name += "_us"
			}
			columns = append(columns, col.Name)
		}
		s.must(c.Query(s.tb.Context(), `SELECT `+strings.Join(columns, ", ")+` FROM `+c.Versions(t.Name)+` ORDER BY generation, position, key`, func(fields []string) (err error) {
			r := pipeline.Record{Table: t, Values: make([]any, len(fields))}
			for i, f := range fields {
				if f == clickhouse.Null || f == "" && t.Columns[i].Name == "type" {
					continue
				}
				if r.Values[i], err = parseField(t.Columns[i].Type, f); err != nil {
					return err
				}
			}
			records = append(records, r)
			return nil
		}))
	}
	return records
}

func parseField(typ pipeline.Type, field string) (any, error) {
	switch typ {
	case pipeline.Integer:
		return strconv.ParseInt(field, 10, 64)
	case pipeline.Float:
		return strconv.ParseFloat(field, 64)
	case pipeline.Bool:
		return strconv.ParseBool(field)
	case pipeline.Time:
		n, err := strconv.ParseInt(field, 10, 64)
		return time.UnixMicro(n).UTC(), err
	case pipeline.Text, pipeline.JSON:
	}
	return field, nil
}
