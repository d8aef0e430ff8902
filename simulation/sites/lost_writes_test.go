package sites

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// ledger has the writes that any node has acknowledged, as lines of "kind user treatment-or-event".
type ledger struct {
	mu    sync.Mutex
	lines map[string]bool
}

func (l *ledger) add(kind, user, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines[kind+" "+user+" "+value] = true
}

func (l *ledger) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.lines)
}

// visit assigns and exposes a user, and records an event.
func (l *ledger) visit(ctx context.Context, c *client.Client, user string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	unit, event := client.Unit{Type: "user", ID: user}, uuid.NewString()
	decisions, err := c.Treatments(ctx, unit, "button")
	if err != nil {
		return err
	}
	l.add("assignment", user, decisions[0].Treatment)
	exposures, err := c.Expose(ctx, unit, time.Now(), "button")
	if err != nil {
		return err
	} else if exposures[0].ExposedAt != nil {
		l.add("exposure", user, decisions[0].Treatment)
	}
	if _, err = c.Record(ctx, []client.Event{{ID: event, Unit: unit, Type: "view"}}); err == nil {
		l.add("event", user, event)
	}
	return err
}

func splitButton(green int) client.Definition {
	return client.Definition{
		Key: "button", Layer: "page", Slots: []experiment.SlotRange{{From: 0, To: 10000}},
		Treatments: []experiment.Treatment{{Key: "control", Control: true, Weight: 1}, {Key: "green", Weight: green}},
	}
}

func (b bed) startButton(id pgcluster.NodeID) *ledger {
	ctx, c := b.t.Context(), testkit.Must(b.NodeClient(id))(b.t)
	testkit.Must(c.CreateLayer(ctx, "page", "user"))(b.t)
	testkit.Must(c.CreateExperiment(ctx, splitButton(1)))(b.t)
	testkit.Must(c.MoveExperiment(ctx, "button", client.Start, 0))(b.t)
	return &ledger{lines: map[string]bool{}}
}

// visitAll sends the users from first up to end to one node.
func (b bed) visitAll(l *ledger, id pgcluster.NodeID, first, end int) {
	b.t.Helper()
	c := testkit.Must(b.NodeClient(id))(b.t)
	for i := first; i < end; i++ {
		b.await("a visit succeeds", func() bool { return l.visit(b.t.Context(), c, strconv.Itoa(i)) == nil })
	}
}

// keepVisiting sends new users to a node until the returned function is called.
func (b bed) keepVisiting(l *ledger, id pgcluster.NodeID) (stop func()) {
	c := testkit.Must(b.NodeClient(id))(b.t)
	ctx, cancel := context.WithCancel(b.t.Context())
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for ctx.Err() == nil {
				_ = l.visit(ctx, c, uuid.NewString()) // The ledger has only the acknowledged writes.
				<-poll.Tick(30 * time.Millisecond)
			}
		})
	}
	stop = func() { cancel(); wg.Wait() }
	b.t.Cleanup(stop)
	return stop
}

// awaitRecoveries waits until each of the nodes has a finished recovery on the primary.
func (b bed) awaitRecoveries(primary pgcluster.NodeID, nodes ...pgcluster.NodeID) {
	b.t.Helper()
	for _, id := range nodes {
		b.awaitQuery([]pgcluster.NodeID{primary}, "SELECT count(finished_at) FROM recovery WHERE node = '"+string(id)+"'", "1")
	}
}

const storedLinesSQL = `
SELECT 'assignment ' || u.id || ' ' || t.key FROM assignment a JOIN unit u ON u.key = a.unit_key JOIN treatment t ON t.no = a.treatment
UNION ALL
SELECT 'exposure ' || u.id || ' ' || t.key FROM exposure JOIN assignment a USING (unit_key) JOIN unit u ON u.key = a.unit_key JOIN treatment t ON t.no = a.treatment
UNION ALL
SELECT 'event ' || u.id || ' ' || e.id FROM event e JOIN unit u ON u.key = e.unit_key`

// expectStoredOrListed checks that every acknowledged write is stored once, or is listed as conflicting. It returns the number of listed writes.
func (b bed) expectStoredOrListed(l *ledger, primary pgcluster.NodeID) int {
	b.t.Helper()
	ctx, c := b.t.Context(), testkit.Must(b.NodeClient(primary))(b.t)
	conn := testkit.Must(b.Admin(ctx, primary))(b.t)
	defer conn.Close(ctx)
	found, listed := map[string]int{}, map[string]bool{}
	rows, _ := conn.Query(ctx, storedLinesSQL) // CollectRows returns the error.
	for _, line := range testkit.Must(pgx.CollectRows(rows, pgx.RowTo[string]))(b.t) {
		found[line]++
	}
	for _, r := range testkit.Must(c.WriteRecoveries(ctx))(b.t) {
		for _, row := range testkit.Must(c.LostWrites(ctx, r.ID, 0))(b.t).Rows {
			if unit, ok := row.Data["unit"].(map[string]any); ok && row.Outcome == "conflicting" {
				listed[fmt.Sprint(row.Kind, " ", unit["id"], " ", row.Data["treatment"])] = true
			}
		}
	}
	for line := range listed {
		found[line]++
	}
	for line := range l.lines {
		if found[line] != 1 {
			b.t.Errorf("the acknowledged %s is stored or listed %d times", line, found[line])
		}
	}
	b.t.Logf("%d acknowledged writes, of which %d are listed as conflicting", len(l.lines), len(listed))
	return len(listed)
}

// Both sites accept writes during a partition. The old site's primary dies when it has begun to read its old data, and the new primary dies
// while it stores the rows. Either kill can interrupt a rewind, after which the node needs a clone.
func TestLostWrites_ofUnfencedSite(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	b := startOnHosts(t)
	l := b.startButton("n1")
	stopEast, stopWest := b.keepVisiting(l, "n2"), b.keepVisiting(l, "n5")
	b.await("the load runs", func() bool { return l.size() > 300 })
	b.cutLink()
	b.promote(west)
	testkit.Must(b.clientOf(west).ReviseExperiment(t.Context(), splitButton(50), 2))(t)
	b.visitAll(l, "n1", 0, 40)
	b.visitAll(l, "n4", 20, 60)
	oldPrimary, primary := b.statusOf(east).Primary, b.statusOf(west).Primary
	b.query(oldPrimary, `INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), (SELECT key FROM unit WHERE id = '0'), 'bulk', now(), now() FROM generate_series(1, 50000)`)
	stopEast()

	b.restoreLinks()
	b.await("the old primary reads its data", func() bool {
		_, err := os.Stat(filepath.Join(b.Dir(), string(oldPrimary), "lost-writes"))
		return err == nil
	})
	testkit.NoError(t, b.KillNode(t.Context(), oldPrimary))
	testkit.NoError(t, b.StartNode(oldPrimary))
	b.awaitQuery([]pgcluster.NodeID{primary}, "SELECT bool_or(processed > 0 AND processed < total) FROM recovery", "t")
	testkit.NoError(t, b.KillNode(t.Context(), primary))
	b.await("the promoted site fails over", func() bool { return !slices.Contains([]pgcluster.NodeID{"", primary}, b.statusOf(west).Primary) })
	testkit.NoError(t, b.StartNode(primary))
	stopWest()
	b.awaitHealthy()
	primary = b.statusOf(west).Primary
	b.awaitRecoveries(primary, b.nodesOf(east)...)
	b.pgctl(east, "lost-writes")
	if b.expectStoredOrListed(l, primary) == 0 {
		t.Error("no unit got two treatments, so the test has not covered conflicts")
	}
	b.expectQuery(primary, "SELECT count(*) FROM event WHERE type = 'bulk'", "50000")
	b.expectQuery(primary, "SELECT count(*) FROM recovery", "3") // The ordinary failover has recovered nothing.
}

// The primary and its synchronous standby are lost, after a switchover that the survivor has missed. The standby returns first, and its
// unreadable data blocks its rejoin until it is repaired.
func TestLostWrites_ofForcedFailover(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := bed{t: t, Cluster: clustertest.Start(t, localcluster.Options{Nodes: 3}, "")}
	ctx, primary := t.Context(), testkit.Must(b.Primary(t.Context()))(t)
	standbys := b.nodesOf(east, primary)
	l := b.startButton(primary)
	b.awaitQuery(standbys, "SELECT count(*) FROM run", "1")
	testkit.NoError(t, b.KillNode(ctx, standbys[0]))
	b.visitAll(l, primary, 0, 15)
	b.await("the switchover succeeds", func() bool {
		return !strings.Contains(b.tryPgctl(east, "switchover --yes --to "+string(standbys[1])), "FAILED:")
	})
	primary, standbys[1] = standbys[1], primary
	b.visitAll(l, primary, 15, 30)
	b.query(primary, "CHECKPOINT")
	const timelineSQL = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"
	lostTimeline := b.query(primary, timelineSQL)
	b.query(standbys[1], "CHECKPOINT")
	testkit.NoError(t, b.KillNode(ctx, standbys[1]))
	testkit.NoError(t, b.KillNode(ctx, primary))
	survivor := b.Members()[slices.IndexFunc(b.Members(), func(m pgcluster.Member) bool { return m.ID == standbys[0] })]
	testkit.NoError(t, b.Recover(ctx, survivor.ID, survivor))
	testkit.NoError(t, b.StartNode(survivor.ID))
	b.forceFailover(survivor.ID)
	b.expectQuery(survivor.ID, "SELECT ("+timelineSQL+") > '"+lostTimeline+"'", "t")
	b.awaitOutput(east, "doctor", "first delete its directory raft")
	b.pgctl(east, "restart --yes "+string(survivor.ID))

	blocker := filepath.Join(b.Dir(), string(standbys[1]), "lost-writes")
	testkit.NoError(t, os.WriteFile(blocker, nil, 0o600))
	b.returnWithoutRaft(standbys[1])
	b.awaitOutput(east, "why", "pgctl reclone --discard "+string(standbys[1]))
	testkit.NoError(t, os.Remove(blocker))
	b.awaitRecoveries(survivor.ID, standbys[1])
	b.expectStoredOrListed(l, survivor.ID)

	testkit.NoError(t, os.WriteFile(filepath.Join(b.Dir(), string(primary), "lost-writes"), nil, 0o600))
	b.returnWithoutRaft(primary)
	b.awaitOutput(east, "why", "pgctl reclone --discard "+string(primary))
	b.pgctl(east, "reclone --yes --discard "+string(primary))
	b.awaitHealthy()
}

func (b bed) forceFailover(survivor pgcluster.NodeID) {
	b.t.Helper()
	b.awaitOutput(east, "failover --accept-data-loss --yes --reason lost", string(survivor))
	b.await("the survivor accepts writes", func() bool { return b.assign(survivor, "after the failover") == nil })
}

// returnWithoutRaft starts a node that xpd recover has left out of the Raft group.
func (b bed) returnWithoutRaft(id pgcluster.NodeID) {
	b.t.Helper()
	testkit.NoError(b.t, os.RemoveAll(filepath.Join(b.Dir(), string(id), "raft")))
	testkit.NoError(b.t, b.StartNode(id))
}

func TestLostWrites_ofSingleNode(t *testing.T) { //nolint:paralleltest // see above
	b := bed{t: t, Cluster: clustertest.Start(t, localcluster.Options{Nodes: 1, SingleNode: true}, "")}
	ctx, l := t.Context(), b.startButton("n1")
	second := testkit.Must(b.AddNode(ctx, localcluster.Newcomer{}))(t)
	b.awaitQuery([]pgcluster.NodeID{second}, "SELECT count(*) FROM run", "1")
	b.awaitHealthy()
	testkit.NoError(t, b.KillNode(ctx, second))
	b.visitAll(l, "n1", 0, 20)
	for range 3 { // The second node knows nothing of these epochs.
		b.pgctl(east, "restart --yes n1")
	}
	testkit.Must(testkit.Must(b.NodeClient("n1"))(t).MoveExperiment(ctx, "button", client.Pause, 0))(t)
	testkit.NoError(t, b.KillNode(ctx, "n1"))
	testkit.NoError(t, b.Recover(ctx, second, b.Members()[1]))
	testkit.NoError(t, b.StartNode(second))
	b.forceFailover(second)
	b.awaitQuery([]pgcluster.NodeID{second}, "SELECT epoch <> 0 FROM erasure_state", "t") // Edges drop their cached rows, which may be lost.
	b.visitAll(l, second, 10, 30)

	b.returnWithoutRaft("n1")
	b.awaitRecoveries(second, "n1")
	b.expectStoredOrListed(l, second)
	b.awaitOutput(east, "lost-writes", "event 20 recovered")
	b.awaitOutput(east, "doctor", "including 1 change of definitions")
	id, _, _ := strings.Cut(b.tryPgctl(east, "lost-writes"), ":")
	b.awaitOutput(east, "lost-writes "+id, `"state":"paused"`)
	b.awaitHealthy()
}

// The promotion finds the last orders neither in the standby site nor in the repository. The old primary archives them when it returns.
func TestLostWrites_ofApplicationTable(t *testing.T) { //nolint:paralleltest // see above
	b := startWithArchivingInEast(t)
	b.pgctl(west, "restart --all --yes")
	b.expectQuery("n1", "CREATE DATABASE shop", "")
	inShop := func(id pgcluster.NodeID, sql string) (count int) {
		admin := testkit.Must(b.Admin(t.Context(), id))(t)
		defer admin.Close(t.Context())
		config := admin.Config()
		config.Database = "shop"
		conn := testkit.Must(pgx.ConnectConfig(t.Context(), config))(t)
		defer conn.Close(t.Context())
		testkit.Must(conn.Exec(t.Context(), sql))(t)
		testkit.NoError(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM public.orders").Scan(&count))
		return count
	}
	inShop("n1", "CREATE TABLE public.orders (id int PRIMARY KEY)")
	l := b.startButton("n1")
	b.archiveWAL("n1")
	testkit.NoError(t, b.KillNode(t.Context(), "n2"))
	b.visitAll(l, "n1", 0, 1)
	inShop("n1", "INSERT INTO public.orders VALUES (1), (2)")
	testkit.NoError(t, b.KillNode(t.Context(), "n1"))
	testkit.NoError(t, b.StartNode("n2"))
	b.awaitOutput(west, "site promote --yes", "site west is active")
	if count := inShop("n2", "INSERT INTO public.orders VALUES (3)"); count != 1 {
		t.Fatalf("the promoted site has %d orders, want 1", count)
	}
	beforeRecovery := time.Now().UTC()
	b.pgctl(west, "backup create")

	testkit.NoError(t, b.StartNode("n1"))
	b.awaitHealthy()
	b.awaitRecoveries("n2", "n1")
	b.await("the old primary has archived its WAL", func() bool {
		spooled, _ := filepath.Glob(filepath.Join(b.Dir(), "n1", "pg", "unarchived", "*"))
		return len(spooled) == 0
	})
	b.pgctl(west, "restore --latest --timeline 1 --database shop --table orders --missing-rows --yes --secret-file "+filepath.Join(b.Dir(), "secret"))
	if count := inShop("n2", ""); count != 3 {
		t.Errorf("the table has %d orders after the restore, want 3", count)
	}
	b.pgctl(west, "backup test")
	b.expectOutput(west, "backup list", "to now")

	b.pgctl(west, "site remove --yes") // A restore of the cluster needs a single site.
	b.expectOutput(west, "restore --cluster --dry-run --at "+beforeRecovery.Format(time.RFC3339Nano), "xpd has recovered up to 3 rows")
}
