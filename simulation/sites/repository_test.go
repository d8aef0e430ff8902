package sites

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// startWithArchivingInEast starts two single-node sites with a backup. Only east has been restarted since backups were enabled.
func startWithArchivingInEast(t *testing.T) bed {
	t.Helper()
	faulttest.Slow(t)
	o := localcluster.Options{Nodes: 2, SecondSiteNodes: 1, Secure: true, Settings: []string{"wal_level=logical"}}
	b := bed{t: t, Cluster: clustertest.Start(t, o, "backup-passphrase = 0123456789abcdef0123456789abcdef\n")}
	b.archiveInEast()
	return b
}

// archiveInEast enables backups through the API, which restarts nothing, and then restarts east and waits for its first backup.
func (b bed) archiveInEast() {
	repository := filepath.Join(filepath.Dir(b.Dir()), "repository")
	testkit.NoError(b.t, os.Mkdir(repository, 0o777))
	testkit.NoError(b.t, os.Chmod(repository, 0o777))
	plan := pgcluster.UsualBackupPlan()
	plan.Repositories, plan.TestEvery = []pgcluster.Repository{{Path: repository}}, 0
	_, err := b.clientOf(east).Backups().Propose(b.t.Context(), plan, "")
	testkit.NoError(b.t, err)
	b.awaitOutput(east, "doctor", "XPD-D118")
	b.pgctl(east, "restart --all --yes")
	b.awaitOutput(east, "backup list", "to now")
}

// archiveWAL waits until the repository has all WAL of the primary.
func (b bed) archiveWAL(primary pgcluster.NodeID) {
	file := b.query(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
	b.awaitQuery([]pgcluster.NodeID{primary}, "SELECT last_archived_wal >= '"+file+"' FROM pg_stat_archiver", "t")
}

func TestSwitchover_toSiteThatDoesNotArchive(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	b := startWithArchivingInEast(t)
	b.expectQuery("n1", "SELECT slot_name FROM pg_create_logical_replication_slot('cdc', 'pgoutput')", "cdc")
	b.awaitOutput(east, "doctor", "XPD-D020")
	b.awaitHealthy()
	b.awaitOutput(west, "status", "this standby site is read-only")
	b.awaitOutput(east, "site switchover --dry-run", "refused: site west is not ready: on n2, WAL archiving is off")
	b.expectOutput(east, "site switchover --yes", "--force", "FAILED")
	b.expectOutput(east, "site switchover --yes --force", "warning: on n2, WAL archiving is off", "site west is active")

	b.awaitOutput(west, "doctor", "XPD-D041")
	for _, site := range []string{west, east} {
		b.await("the restorable period ends", func() bool { return !strings.Contains(b.tryPgctl(site, "backup list"), "to now") })
		b.expectOutput(site, "backup list", "restorable period:", "FAILED")
	}
	b.awaitOutput(west, "backup list", "XPD-D118 critical n2")
	b.expectOutput(west, "restore --latest --to /nonexistent --dry-run", "WAL archiving is off on the primary")
	b.pgctl(west, "restart --all --yes")
	b.await("a new backup opens a new period", func() bool { return !strings.Contains(b.tryPgctl(west, "backup list"), "FAILED") })
	b.expectOutput(west, "backup list", "to now")

	b.expectQuery("n1", "ALTER SYSTEM SET archive_command = '/bin/true'", "")
	b.awaitOutput(west, "site switchover --dry-run", "refused: site east is not ready: on n1, ALTER SYSTEM overrides")
	b.expectQuery("n1", "ALTER SYSTEM RESET archive_command", "")
	b.await("the switchover is possible again", func() bool { return !strings.Contains(b.tryPgctl(west, "site switchover --dry-run"), "FAILED") })
}

// subscribe makes n1 subscribe to the table t of a new cluster, and returns that cluster.
func (b bed) subscribe() (publisher bed) {
	publisher = bed{t: b.t, Cluster: clustertest.Start(b.t, localcluster.Options{Nodes: 1, SingleNode: true, Settings: []string{"wal_level=logical"}}, "")}
	publisher.expectQuery("n1", "CREATE TABLE public.t (id int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE public.t", "")
	conn, err := publisher.Admin(b.t.Context(), "n1")
	testkit.NoError(b.t, err)
	defer conn.Close(b.t.Context())
	c := conn.Config()
	b.expectQuery("n1", "CREATE TABLE public.t (id int PRIMARY KEY)", "")
	b.expectQuery("n1", fmt.Sprintf("CREATE SUBSCRIPTION feed CONNECTION 'host=%s port=%d user=%s dbname=%s' PUBLICATION feed WITH (copy_data = false)",
		c.Host, c.Port, c.User, c.Database), "")
	b.awaitQuery([]pgcluster.NodeID{"n2"}, "SELECT count(*) FROM pg_subscription", "1")
	return publisher
}

const countRows = "SELECT count(*) FROM public.t"

// missRows stops n2, and lets n1 receive 50 rows that it archives and 10 rows that it does not. It then stops n1 too.
func (b bed) missRows(publisher bed) {
	n1 := []pgcluster.NodeID{"n1"}
	testkit.NoError(b.t, b.KillNode(b.t.Context(), "n2"))
	publisher.expectQuery("n1", "INSERT INTO public.t SELECT generate_series(1, 25)", "")
	b.awaitQuery(n1, countRows, "25")
	b.archiveWAL("n1")
	publisher.expectQuery("n1", "INSERT INTO public.t SELECT generate_series(26, 50)", "")
	b.awaitQuery(n1, countRows, "50")
	b.archiveWAL("n1")
	publisher.expectQuery("n1", "INSERT INTO public.t SELECT generate_series(51, 60)", "")
	b.awaitQuery(n1, countRows, "60")
	testkit.NoError(b.t, b.KillNode(b.t.Context(), "n1"))
	publisher.expectQuery("n1", "INSERT INTO public.t SELECT generate_series(61, 65)", "")
}

func TestPromotion_replaysRepositoryAndDisablesSubscription(t *testing.T) { //nolint:paralleltest // see above
	b := startWithArchivingInEast(t)
	b.pgctl(west, "restart --all --yes")
	b.missRows(b.subscribe())
	testkit.NoError(t, b.StartNode("n2"))
	b.awaitOutput(west, "site promote --dry-run", "would be disabled")
	b.expectOutput(west, "site promote --dry-run", "replays any newer WAL in the backup repository for up to 2m")
	b.expectOutput(west, "site promote --yes", "was replayed from the backup repository", "these subscriptions are disabled", "feed (database", "site west is active")
	b.expectQuery("n2", "SELECT subenabled FROM pg_subscription", "f")
	b.expectQuery("n2", countRows, "50")

	// The old site rejoins, the finding follows the primary, and the repository can restore the promoted site's history.
	testkit.NoError(t, b.StartNode("n1"))
	b.awaitHealthy()
	b.pgctl(west, "backup test")
	b.pgctl(west, "site switchover --yes")
	b.awaitOutput(east, "doctor", "XPD-D119")
	b.expectQuery("n1", countRows, "50")
}

func TestTakeoverOfSecondNode_replaysRepositoryAndDisablesSubscription(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	b := bed{t: t, Cluster: clustertest.Start(t, localcluster.Options{Nodes: 1, SingleNode: true, Secure: true}, "backup-passphrase = 0123456789abcdef0123456789abcdef\n")}
	_, err := b.AddNode(t.Context(), localcluster.Newcomer{})
	testkit.NoError(t, err)
	b.awaitHealthy()
	b.archiveInEast()
	b.missRows(b.subscribe())
	testkit.NoError(t, b.Recover(t.Context(), "n2", b.Members()[1]))
	testkit.NoError(t, b.StartNode("n2"))
	b.awaitOutput(east, "plan failover", "--accept-data-loss would promote n2")
	b.expectOutput(east, "failover --accept-data-loss --yes", "was replayed from the backup repository", "these subscriptions are disabled")
	b.expectQuery("n2", "SELECT subenabled FROM pg_subscription", "f")
	b.expectQuery("n2", countRows, "50")
}
