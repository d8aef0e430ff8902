//go:build cgo

package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"

	"github.com/duckdb/duckdb-go/v2"

	"github.com/xpd-platform/xpd/internal/engine"
)

// service has the methods that xpd calls. Package engine describes their arguments.
type service struct {
	mu       sync.Mutex
	db       *sql.DB
	sessions map[uint64]*session
}

type session struct {
	conn      *sql.Conn
	ctx       context.Context //nolint:containedctx // net/rpc passes no context, and Disconnect must interrupt a statement.
	interrupt context.CancelFunc
}

// memoryPerThread limits the number of threads, because each thread needs its own buffers before a query can spill to disk.
const memoryPerThread = 128 << 20

// Open opens the database. It disables the download of extensions and the access to other directories, and locks these settings.
func (s *service) Open(c engine.Config, _ *bool) (err error) {
	if c.Protocol != engine.Protocol {
		return fmt.Errorf("xpd-engine has protocol version %d, but xpd needs version %d: install both programs from the same release, and restart xpd",
			engine.Protocol, c.Protocol)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	dir, err := filepath.Abs(filepath.Dir(c.File))
	if err != nil {
		return err
	}
	if strings.Contains(dir, "?") {
		return fmt.Errorf("the directory %s has a question mark in its path, which DuckDB does not support", dir)
	}
	if err := os.Chdir(dir); err != nil { // The driver would interpret a path as a URL.
		return err
	}
	threads := min(int64(runtime.GOMAXPROCS(0)), max(1, c.MemoryBytes/memoryPerThread))
	s.db, err = sql.Open("duckdb", fmt.Sprintf("%s?autoinstall_known_extensions=false&autoload_known_extensions=false&allow_community_extensions=false"+
		"&default_null_order=postgres&storage_compatibility_version=latest&threads=%d&memory_limit=%dB", filepath.Base(c.File), threads, c.MemoryBytes))
	if err != nil {
		return err
	}
	go engine.PaceWriteback(filepath.Base(c.File)) // A process opens only one database.
	s.db.SetMaxIdleConns(0)                        // Closing a session must drop its temporary tables.
	_, err = s.db.ExecContext(context.Background(), fmt.Sprintf(`SET GLOBAL max_temp_directory_size = '%dB'; SET GLOBAL allowed_directories = [%s];
SET GLOBAL allowed_configs = ['memory_limit', 'current_transaction_invalidation_policy']; -- COPY FROM DATABASE sets the second option.
SET GLOBAL enable_external_access = false; SET GLOBAL lock_configuration = true`, c.SpillBytes, engine.Quote(dir)))
	return err
}

// Connect opens a session.
func (s *service) Connect(id uint64, _ *bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn, err := s.db.Conn(context.Background())
	if err != nil {
		return err
	}
	opened := &session{conn: conn}
	opened.ctx, opened.interrupt = context.WithCancel(context.Background())
	s.sessions[id] = opened
	return nil
}

func (s *service) findSession(id uint64) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found, ok := s.sessions[id]; ok {
		return found, nil
	}
	return nil, fmt.Errorf("session %d is closed", id)
}

// Disconnect interrupts and closes a session.
func (s *service) Disconnect(id uint64, _ *bool) error {
	found, err := s.findSession(id)
	if err != nil {
		return err
	}
	s.mu.Lock()
	delete(s.sessions, id)
	s.mu.Unlock()
	found.interrupt()
	return found.conn.Close()
}

// Query runs statements in a session.
func (s *service) Query(statement engine.Statement, out *engine.Result) error {
	found, err := s.findSession(statement.Session)
	if err != nil {
		return err
	}
	rows, err := found.conn.QueryContext(found.ctx, statement.SQL)
	if err != nil {
		return err
	}
	defer rows.Close()
	if out.Columns, err = rows.Columns(); err != nil {
		return err
	}
	for rows.Next() {
		row, targets := make([]any, len(out.Columns)), make([]any, len(out.Columns))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		for i, v := range row {
			row[i] = simplifyValue(v)
		}
		out.Rows = append(out.Rows, row)
	}
	return rows.Err()
}

// simplifyValue converts a value to one of the types of an engine.Result.
func simplifyValue(v any) any {
	switch v := v.(type) {
	case nil, bool, int64, float64, string:
		return v
	case int8, int16, int32:
		return reflect.ValueOf(v).Int()
	case *big.Int:
		if v.IsInt64() {
			return v.Int64()
		}
	}
	return fmt.Sprint(v)
}

// Insert appends rows to a table in a session.
func (s *service) Insert(in engine.Insertion, _ *bool) error {
	found, err := s.findSession(in.Session)
	if err != nil {
		return err
	}
	return found.conn.Raw(func(raw any) error {
		conn, _ := raw.(driver.Conn)
		appender, err := duckdb.NewAppenderFromConn(conn, "", in.Table)
		if err != nil {
			return err
		}
		return errors.Join(in.Rows.Decode(appender.AppendRow), appender.Close())
	})
}
