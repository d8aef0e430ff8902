package pgactivity_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/pgactivity"
)

// Read finds the holder of each kind of lock. A statement in another encoding does not break Read, and all literals are
// masked.
func TestRead(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	server := pgtest.NewCluster(t, 1)
	server.Exec(0, "ALTER SYSTEM SET max_prepared_transactions = 1")
	server.Stop(0)
	server.Start(0)
	session := func(user, database, name string, statements ...string) *pgx.Conn {
		t.Helper()
		config, err := pgx.ParseConfig(server.DSN(0))
		if err != nil {
			t.Fatal(err)
		}
		config.RuntimeParams["application_name"] = name
		if user != "" {
			config.User, config.Database = user, database
		}
		c, err := pgx.ConnectConfig(ctx, config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close(context.WithoutCancel(ctx)) })
		for _, sql := range statements {
			if _, err := c.Exec(ctx, sql); err != nil {
				t.Fatal(err)
			}
		}
		return c
	}
	wait := func(c *pgx.Conn, sql string) { waiting.Go(func() { _, _ = c.Exec(ctx, sql) }) }
	admin := session("", "", "", "CREATE ROLE shop LOGIN SUPERUSER", "CREATE ROLE service LOGIN SUPERUSER", "CREATE TABLE a (x int PRIMARY KEY)",
		"CREATE TABLE b (x int)", "INSERT INTO a VALUES (1)", "CREATE DATABASE old ENCODING LATIN1 LOCALE 'C' TEMPLATE template0")
	db := admin.Config().Database
	session("shop", db, "row", "BEGIN", "UPDATE a SET x = 4111")
	session("shop", db, "prepared", "BEGIN", "LOCK b", "PREPARE TRANSACTION 'left'")
	session("shop", db, "advisory", "SELECT pg_advisory_lock(1)")
	session("shop", db, "idle")
	wait(session("shop", db, "behind the row", "BEGIN", "SELECT pg_sleep(0.2)"), "UPDATE a SET x = 2")
	wait(session("shop", db, "behind advisory"), "SELECT pg_advisory_lock(1)")
	wait(session("service", db, "queue"), "INSERT INTO b VALUES (1)")
	wait(session("shop", "old", "latin"), "SELECT pg_sleep(600) AS gr\xf6\xdfe, '"+strings.Repeat(`secret\`, 1000)+"'")

	r := pgactivity.Reader{Service: "service", OfQueues: func(sql string) (reads, ok bool) { return false, strings.HasPrefix(sql, "INSERT") }}
	var seen *activity.Server
	var queues []string
	err := poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (done bool, err error) {
		if seen, err = r.Read(ctx, admin, time.Time{}); err != nil {
			return false, err
		}
		queues = nil
		for _, b := range activity.Judge("n1", nil, []activity.Node{{Node: "n1", Postgres: seen}}, nil).Nodes[0].Blocks {
			queues = append(queues, fmt.Sprintf("%s/%s/%s/%s", b.Holder.Program, b.Holder.Text, b.Waiting[0].Program, b.Waiting[0].Table))
		}
		return len(queues) == 3 && len(seen.Statements) == 4 && seen.Writes[activity.Locks] == 1, nil
	})
	if err != nil {
		t.Fatalf("%v: %+v", err, seen)
	}
	slices.Sort(queues)
	if want := []string{"//queue/b", "advisory/SELECT pg_advisory_lock(?)/behind advisory/", "row/UPDATE a SET x = ?/behind the row/a"}; !slices.Equal(queues, want) {
		t.Errorf("queues %q, want %q", queues, want)
	}
	for _, s := range seen.Sessions {
		if s.Program == "behind the row" && (s.Waited <= 0 || s.For-s.Waited < 100*time.Millisecond) {
			t.Errorf("a transaction of age %v has waited for %v, want the time before the wait to be excluded", s.For, s.Waited)
		}
	}
	all := fmt.Sprintf("%+v %+v", seen.Statements, seen.Sessions)
	if !slices.ContainsFunc(seen.Statements, func(s activity.Statement) bool { return s.Text == "SELECT pg_sleep(?) AS gr_e, ?" }) {
		t.Errorf("the statement in another encoding is not among %q", all)
	}
	if slices.ContainsFunc(seen.Sessions, func(s activity.Session) bool { return s.Program == "idle" }) || seen.Connections != 9 {
		t.Errorf("%d connections, want 9, and no idle one among %s", seen.Connections, all)
	}
}
