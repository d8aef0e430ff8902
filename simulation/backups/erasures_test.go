package backups_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const codeLedgerNotCopied = "XPD-D093"

// requestUser sends a request for a path below /v1/units/user/ to a node until the request succeeds, and returns the response.
func (b *bed) requestUser(node pgcluster.NodeID, method, path string) string {
	b.t.Helper()
	url := b.URLs()[slices.IndexFunc(b.Members(), func(m pgcluster.Member) bool { return m.ID == node })]
	hc := http.Client{Transport: client.NewTransport(b.Trust())}
	defer hc.CloseIdleConnections()
	var body []byte
	b.await("response from "+string(node), func() bool {
		request, err := http.NewRequestWithContext(b.timeoutContext(), method, url+"/v1/units/user/"+path, nil)
		testkit.NoError(b.t, err)
		if token := b.Token(); token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := hc.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
		return err == nil && response.StatusCode == http.StatusOK
	})
	return string(body)
}

func (b *bed) erase(id string) { b.requestUser(b.primary(), http.MethodDelete, id) }

func (b *bed) enroll(ids ...string) {
	for _, id := range ids {
		_, err := b.client().Treatments(b.timeoutContext(), client.Unit{Type: "user", ID: id})
		testkit.NoError(b.t, err)
	}
}

// expectUsers checks which users have data, starting with the node's first successful response.
func (b *bed) expectUsers(node pgcluster.NodeID, want string) {
	b.t.Helper()
	served := slices.DeleteFunc([]string{"ann", "bob", "cy", "dee"}, func(id string) bool {
		return !strings.Contains(b.requestUser(node, http.MethodGet, id+"/data"), "assigned_at")
	})
	stored := queryNode[string](b, b.primary(), "SELECT string_agg(id, ' ' ORDER BY id) FROM public.unit")
	if strings.Join(served, " ") != want || stored != want {
		b.t.Fatalf("%s serves %v and the database has %q, want %q", node, served, stored, want)
	}
}

func TestRestore_keepsUsersErased(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, repositories := startWithBackups(t, 2)
	kit, ledger := filepath.Join(t.TempDir(), "kit.tar"), filepath.Join(repositories[1], "erasures")
	b.pgctl("backup", "kit", kit)
	testkit.NoError(b.t, simulation.Install(t.Context(), b.client(), simulation.Samples()))
	b.enroll("ann", "bob", "cy", "dee")
	beforeErasures := b.awaitNextSecond()
	// The first target now has another secret, like a backup from before the secret existed.
	b.sql("UPDATE public.erasure_state SET secret = sha256(secret)")
	for _, repository := range repositories { // Only the nodes can keep the ledger.
		testkit.NoError(b.t, os.Mkdir(filepath.Join(repository, "erasures"), 0o700))
	}
	b.erase("ann")
	b.erase("bob")
	b.enroll("bob")
	afterReturn := b.awaitNextSecond()
	b.insertOrders("a")

	began := time.Now()
	b.pgctl("restore", "--cluster", "--primary", string(b.primary()), "--at", beforeErasures)
	b.expectUsers("n1", "cy dee")
	b.ready()
	b.awaitRunIn(1, pgcluster.JobFull, began)
	b.awaitRunIn(2, pgcluster.JobFull, began)
	b.erase("cy")
	b.pgctl("restore", "--cluster", "--primary", string(b.primary()), "--at", afterReturn) // Undo the restore.
	b.expectUsers("n2", "bob dee")

	b.awaitFinding(codeLedgerNotCopied, true)
	testkit.NoError(b.t, os.Remove(ledger))
	b.await("ledger in the second repository", func() bool { _, err := os.Stat(ledger); return err == nil })
	for _, m := range b.Members() {
		testkit.NoError(b.t, b.KillNode(b.timeoutContext(), m.ID))
	}
	restoreCopyWithSecondLedger(t, kit, beforeErasures, repositories[0])
}

// restoreCopyWithSecondLedger restores on new hosts from the first repository, whose ledger is unreadable.
func restoreCopyWithSecondLedger(t *testing.T, kit, target, firstRepository string) {
	t.Helper()
	b := newBed(t, localcluster.Options{})
	dir := filepath.Join(b.Dir(), "n2")
	testkit.NoError(b.t, os.MkdirAll(dir, 0o755))
	user, err := pgtest.Credential()
	if testkit.NoError(b.t, err); user != nil { // As in the Debian package, whose daemon does not run as root.
		testkit.NoError(b.t, os.Chown(dir, int(user.Uid), int(user.Gid)))
	}
	restore := []string{"restore", "--kit", kit, "--at", target, "--copy", "--dir", dir}
	if out, code := b.runProgram("xpd", "", restore...); code == 0 || !strings.Contains(out, "cannot read the erasure ledger") {
		t.Fatalf("the restore has ignored an unreadable ledger:\n%s", out)
	}
	testkit.NoError(b.t, os.Remove(filepath.Join(firstRepository, "erasures")))
	if out, code := b.runProgram("xpd", "", restore...); code != 0 {
		t.Fatal(out)
	}
	info, err := os.Stat(filepath.Join(dir, "erasures"))
	if testkit.NoError(b.t, err); user != nil && info.Sys().(*syscall.Stat_t).Uid != user.Uid {
		t.Error("the ledger does not belong to the owner of the node's directory")
	}
	testkit.NoError(b.t, b.Start())
	b.expectUsers("n1", "dee") // This node has no ledger yet.
}
