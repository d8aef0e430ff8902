package preclone

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
)

// Source is the address of the existing server, without a password.
type Source struct{ url url.URL }

// ParseSource parses a connection URI. Its errors never repeat the text, which may contain a password.
func ParseSource(text string) (Source, error) {
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "postgres" && u.Scheme != "postgresql") || u.User.Username() == "" ||
		u.Hostname() == "" || strings.Contains(u.Host, ",") {
		return Source{}, errors.New("expected a connection URI with a user and one host, such as postgres://cloner@10.0.0.1:5432/postgres")
	}
	if _, has := u.User.Password(); has || u.Query().Has("password") || u.Query().Has("sslpassword") {
		return Source{}, errors.New("the connection URI must not contain a password: put the password into the credentials file")
	}
	if strings.Trim(u.Path, "/") == "" {
		u.Path = "/postgres"
	}
	if u.Port() == "" { // Otherwise, PGPORT would apply to xpd's connection but not to pg_basebackup.
		u.Host = strings.TrimSuffix(u.Host, ":") + ":5432"
	}
	return Source{*u}, nil
}

// libpqURI returns the URI for PostgreSQL's programs. Without the keepalives, a program would wait for hours on a dead host.
func (s Source) libpqURI(application string) string {
	u := s.url
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&connect_timeout=5&keepalives_idle=10&keepalives_interval=5&keepalives_count=3", "&") +
		"&application_name=" + application
	return u.String()
}

// queryTimeout limits a connection attempt, or a group of queries that should return immediately.
const queryTimeout = 10 * time.Second

func (s Source) config() (*pgx.ConnConfig, error) {
	config, err := pgx.ParseConfig(s.url.String())
	if err != nil {
		return nil, err
	}
	config.ConnectTimeout = queryTimeout
	config.RuntimeParams = map[string]string{"application_name": "xpd-preclone", "search_path": "pg_catalog", "statement_timeout": "0"}
	return config, nil
}

// sourceState is one observation of the existing server.
type sourceState struct {
	systemID   string
	major      int
	flushed    string // the LSN up to which WAL is flushed
	slotUsable bool   // this node's slot exists and has all WAL that the copy needs
	slotActive bool
}

const sourceSQL = `
SELECT system_identifier::text, current_setting('server_version_num')::int / 10000,
       CASE WHEN pg_is_in_recovery() THEN '' ELSE pg_current_wal_flush_lsn()::text END,
       EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND wal_status <> 'lost'),
       EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND active),
       ARRAY (SELECT slot_name::text FROM pg_replication_slots)
FROM pg_control_system()`

// inspectSource returns the state of the existing server, or the reason why that server must not be cloned.
func inspectSource(ctx context.Context, conn *pgx.Conn, slot string) (sourceState, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var s sourceState
	var slots []string
	if err := conn.QueryRow(ctx, sourceSQL, slot).Scan(&s.systemID, &s.major, &s.flushed, &s.slotUsable, &s.slotActive, &slots); err != nil {
		return s, err
	}
	if s.flushed == "" {
		return s, errors.New("the server is a standby, but --adopt-from must name the primary")
	}
	for _, name := range slots {
		if epoch, _, ok := pgcluster.ParseSlotName(name); ok && epoch > 0 {
			return s, fmt.Errorf("xpd already manages the server, which has the replication slot %s", name)
		}
	}
	return s, nil
}

// recreateSlot creates a slot that retains WAL from now on.
func recreateSlot(ctx context.Context, conn *pgx.Conn, slot string) error {
	if err := dropSlot(ctx, conn, slot); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, "SELECT pg_create_physical_replication_slot($1, true)", slot)
	return err
}

func dropSlot(ctx context.Context, conn *pgx.Conn, slot string) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := conn.Exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1", slot)
	return err
}

// listTablespaces is like datadir.Tablespaces, but omits the sizes, which only privileged roles may read.
func listTablespaces(ctx context.Context, conn *pgx.Conn) ([]datadir.Tablespace, error) {
	rows, err := conn.Query(ctx, "SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'")
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (t datadir.Tablespace, err error) {
		err = row.Scan(&t.From)
		return t, err
	})
}
