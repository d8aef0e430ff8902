package backups_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/readback"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

const exitFailed = 4 // pgctl's exit code

// story holds the state that the steps of TestStory share.
type story struct {
	*bed

	s3           *s3test.Server
	dead         pgcluster.NodeID
	beforeDelete string // a restore target
	afterDelete  string // a restore target that precedes the restore of the cluster
	kit          string

	checksum string // of the application's data when all hosts are lost

	sinkDir    string
	generation int64
}

// TestStory takes a cluster from its first backup through a wrong DELETE to the loss of all hosts.
func TestStory(t *testing.T) {
	t.Parallel()
	s := story{s3: s3test.Start(t, "127.0.0.1")}
	s.bed = newBed(t, localcluster.Options{Secure: true}).start()
	for _, step := range []func(){
		s.enableBackups, s.addSink, s.killPrimary, s.expectSinkUnits(false, "after before gone"), s.restoreToDirectory, s.restoreWholeCluster, s.expectSinkUnits(true, "after before"), s.addNodeFromBackup, s.recoverFromLossOfAllHosts,
		s.resumeSink, s.expectSinkUnits(true, "after anew before"),
	} {
		step()
	}
}

func (s *story) enableBackups() {
	testkit.NoError(s.t, simulation.Install(s.t.Context(), s.client(), simulation.Samples()))
	s.requestTreatments("before")
	s.insertOrders("a")
	s.installApp()
	s.pgctl("settings", "set", "work_mem=7MB")
	s.pgctl("hba", "add", "-y", "host all intern all reject")
	set := []string{"backup", "set", "-y", "--repository", s.s3.URL("shop"), "--repository-ca", s.s3.CA}
	s.writeCredentials("")
	s.expect(exitFailed, set, "must define backup-passphrase, s3.id, s3.secret", "Nothing was changed")
	s.writeCredentials(strings.Replace(allCredentials, s3test.Secret, "another", 1))
	s.expect(exitFailed, set, "SignatureDoesNotMatch")
	s.writeCredentials(allCredentials)
	s.expect(exitFailed, set[:5], "certificate")
	s.expect(0, set, "restarting all nodes", "pgctl backup kit")

	if run := s.awaitRun(pgcluster.JobFull, time.Time{}); run.Node == s.primary() {
		s.t.Errorf("the primary took the backup itself")
	}
	if run := s.awaitRun(pgcluster.JobTest, time.Time{}); strings.HasPrefix(run.Found, "0 ") {
		s.t.Errorf("the test has compared %s", run.Found)
	}
	s.awaitFinding("XPD-D047", true)
	s.kit = filepath.Join(s.t.TempDir(), "kit.tar")
	s.pgctl("backup", "kit", s.kit)
	s.awaitFinding("XPD-D047", false)
	s.expect(0, []string{"backup", "list"}, "to now", "amcheck found no corruption")
	testkit.NoError(s.t, filepath.WalkDir(s.s3.Files, func(path string, d fs.DirEntry, err error) error {
		const zstd = "\x28\xb5\x2f\xfd" // Later versions of pgBackRest omit the cipher's header from bundles.
		text, _ := os.ReadFile(path)
		if err == nil && !d.IsDir() && !bytes.HasPrefix(text, []byte("Salted__")) && (!strings.Contains(path, "/bundle/") || bytes.HasPrefix(text, []byte(zstd))) {
			return fmt.Errorf("%s is not encrypted", path)
		}
		return err
	}))
}

func (s *story) addSink() {
	s.sinkDir = s.makeRepositoryDir()
	_, err := s.client().Sinks().Add(s.timeoutContext(), pipeline.Addition{Sink: pipeline.Sink{Name: "lake", To: s.sinkDir, Every: 1}})
	testkit.NoError(s.t, err)
	s.expectSinkUnits(true, "before")()
}

// expectSinkUnits returns a step that waits until the sink has exactly these units: in a new generation if later is true, else in the same.
func (s *story) expectSinkUnits(later bool, units string) func() {
	return func() {
		s.await("sink with "+units, func() bool {
			c, err := readback.Parquet(s.sinkDir)
			testkit.NoError(s.t, err)
			var ids []string
			for _, r := range pipeline.Current(c.Records, c.Through)["units"] {
				ids = append(ids, r.Value("unit_id").(string))
			}
			slices.Sort(ids)
			ok := c.Whole && strings.Join(ids, " ") == units && c.Through.Generation > s.generation == later
			if ok {
				s.generation = c.Through.Generation
			}
			return ok
		})
	}
}

func (s *story) resumeSink() {
	s.awaitFinding("XPD-D050", true)
	_, err := s.client().Sinks().Resume(s.timeoutContext(), "lake")
	testkit.NoError(s.t, err)
}

// requestTreatments requests a user's treatments from every running node.
func (s *story) requestTreatments(id string) {
	s.t.Helper()
	for _, m := range s.Members() {
		if m.ID == s.dead {
			continue
		}
		c, err := s.NodeClient(m.ID)
		testkit.NoError(s.t, err)
		_, err = c.Treatments(s.timeoutContext(), client.Unit{Type: "user", ID: id})
		testkit.NoError(s.t, err)
	}
}

// killPrimary kills a primary that has unarchived WAL. That node stays down, so the new primary must archive the WAL.
func (s *story) killPrimary() {
	s.s3.Stop()
	s.insertOrders("b")
	last := queryNode[string](s.bed, s.primary(), "SELECT pg_walfile_name(pg_current_wal_lsn() + 1)")
	s.insertOrders("c")
	s.sql("CREATE TABLE public.waits ()") // The commit waits until a standby has all earlier WAL.
	s.dead = s.primary()
	testkit.NoError(s.t, s.KillNode(s.timeoutContext(), s.dead))
	s.await("other primary", func() bool { return s.primary() != s.dead })
	s.s3.Resume()
	s.await("WAL of the dead primary", func() bool {
		found, _ := filepath.Glob(filepath.Join(s.s3.Files, "shop", "archive", "xpd", "*", "*", last+"-*"))
		return len(found) > 0
	})
	s.insertOrders("d")
	s.enroll("gone")
	s.beforeDelete = s.awaitNextSecond()
	s.sql("DELETE FROM public.orders")
	s.insertOrders("e")
	s.requestTreatments("after")
	s.afterDelete = s.awaitNextSecond()
}

func (s *story) restoreToDirectory() {
	s.expect(exitFailed, []string{"restore", "--to", s.baseDir + "/no", "--at", "2020-01-01 00:00"}, "before the oldest backup")
	s.expect(exitFailed, []string{"restore", "--to", s.baseDir + "/no", "--at", "2999-01-01 00:00"}, "in the future")
	if got := s.restoreAndReadOrders("--at", s.beforeDelete); got != "a b c d" {
		s.t.Fatalf("at %s there were the orders %q", s.beforeDelete, got)
	}
}

func (s *story) restoreWholeCluster() {
	s.erase("gone") // The sink must not get this user again.
	restore := []string{"restore", "--cluster", "--at", s.beforeDelete}
	s.expect(0, append(restore, "--dry-run"), "ALL databases: app, postgres, xpd", "Nothing was changed")
	s.expect(exitFailed, restore, "not confirmed")
	s.expect(exitFailed, append(restore, "--primary", string(s.dead)), "is not the primary")
	began := time.Now()
	out, code := s.runProgram("pgctl", string(s.primary())+"\n", restore...)
	if s.t.Log(out); code != 0 {
		s.t.Fatal("the restore has failed")
	}
	count := func() int {
		conn, err := s.Admin(s.timeoutContext(), s.primary())
		testkit.NoError(s.t, err)
		defer conn.Close(s.t.Context())
		var n int
		testkit.NoError(s.t, conn.QueryRow(s.t.Context(), "SELECT count(DISTINCT unit_key) FROM public.assignment").Scan(&n))
		return n
	}
	before := count()
	if s.requestTreatments("after"); count() != before+1 {
		s.t.Error("every node responded from its cache of the time after the target")
	}

	testkit.NoError(s.t, s.StartNode(s.dead)) // The node has data from before the restore, and WAL to archive.
	s.dead = ""
	s.ready()
	s.insertOrders("f")
	for _, m := range s.Members() {
		s.await("orders on "+string(m.ID), func() bool { return queryNode[string](s.bed, m.ID, ordersSQL) == "a b c d f" })
	}
	s.awaitRun(pgcluster.JobFull, began)
	if got := s.restoreAndReadOrders("--at", s.afterDelete); got != "e" {
		s.t.Errorf("at %s, on the abandoned timeline, the orders are %q", s.afterDelete, got)
	}
}

func (s *story) addNodeFromBackup() {
	s.insertOrders("g")
	id, err := s.AddNode(s.timeoutContext(), localcluster.Newcomer{})
	testkit.NoError(s.t, err)
	s.ready()
	if log := s.Log(id); !strings.Contains(log, "restored the data from a backup") || queryNode[string](s.bed, id, ordersSQL) != "a b c d f g" {
		s.t.Errorf("%s was not restored from the backup:\n%s", id, log)
	}
	s.pgctl("switchover", "-y")
	s.ready()
	s.enroll("last")
	s.insertOrders("h")
	s.checksum = s.writeApp()
	s.pgctl("backup", "test")
}

func (s *story) recoverFromLossOfAllHosts() {
	ledger := filepath.Join(s.s3.Files, "shop", "erasures")
	old, err := os.ReadFile(ledger)
	testkit.NoError(s.t, err)
	s.erase("last") // The hosts are lost before they archive the WAL of this erasure.
	s.await("upload of the erasure ledger", func() bool { now, _ := os.ReadFile(ledger); return len(now) > len(old) })
	for _, m := range s.Members() {
		testkit.NoError(s.t, s.KillNode(s.timeoutContext(), m.ID))
	}
	s.bed = newBed(s.t, localcluster.Options{})
	restore := []string{"restore", "--kit", s.kit, "--latest", "--dir", filepath.Join(s.Dir(), "n2")}
	if out, code := s.runProgram("xpd", "", restore...); code == 0 {
		s.t.Fatalf("xpd restore succeeded without being told whether the old cluster still runs:\n%s", out)
	}
	began := time.Now()
	out, code := s.runProgram("xpd", "", append(restore, "--successor")...)
	if s.t.Log(out); code != 0 {
		s.t.Fatal("the restore has failed")
	}
	s.start()
	s.requestTreatments("anew")
	if got := queryNode[string](s.bed, "n3", ordersSQL); got != "a b c d f g h" {
		s.t.Errorf("the new cluster has the orders %q", got)
	}
	if got := s.queryApp(appschema.ChecksumSQL); got != s.checksum {
		s.t.Errorf("the application on the new cluster has\n%s, want\n%s", got, s.checksum)
	}
	s.expect(0, []string{"settings"}, "work_mem = 7MB")
	s.expect(0, []string{"hba"}, "host all intern all reject")
	s.awaitRun(pgcluster.JobTest, began)
	if got := s.restoreAndReadOrders("--at", s.beforeDelete); got != "a b c d" {
		s.t.Errorf("at %s, two restores ago, there were the orders %q", s.beforeDelete, got)
	}
	s.expectNoGap()
}
