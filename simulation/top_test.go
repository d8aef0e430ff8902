package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// faultCase is a fault and the texts that must report it.
type faultCase struct {
	name string
	// inject causes the fault, and repairs it when ctx ends.
	inject   func(ctx context.Context, s *simulation.Session) error
	shown    []string // in pgctl top and in the console
	notified string   // in a notification; empty if no notification is expected
}

var (
	lockQueue = faultCase{
		"lock queue", keepLock,
		[]string{"a lock queue on", "(migrate), idle in transaction", "pg_terminate_backend(", "blocking sessions on", "SELECT ?"},
		"(migrate), which is idle in transaction, holds a lock that has blocked",
	}
	fullPool = faultCase{
		"exhausted pool", keepPoolBusy,
		[]string{"the connection pool of n1 is exhausted", "by GET /v1/units/…", "Timeout:PgSleep"},
		"n1: the node's connection pool is exhausted",
	}
)

// toConsoleWording maps phrases of pgctl top to those of the console, so that both are checked for the same texts.
var toConsoleWording = strings.NewReplacer("blocking and blocked sessions", "blocking sessions", "timed out: the node hangs", "no response")

// pgctl top and the console both name the bottleneck of requests.
func TestTop(t *testing.T) { //nolint:paralleltest // see faults_test.go
	runUnderLightLoad(t, &shared, func(ctx context.Context, s *simulation.Session) error {
		return errors.Join(lockQueue.verify(ctx, t, s, nil), fullPool.verify(ctx, t, s, nil))
	})
}

// With -v, the test logs the notification, the output of pgctl top and the console page for each fault.
func TestSecured_top(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	var in inbox
	srv := httptest.NewServer(&in)
	t.Cleanup(srv.Close)
	flags := []string{"--notify-as=shop", "--notify={ops: {webhook: '" + srv.URL + "', secret: ops.secret}}"}
	b := newBedWithDisks(t, mountTmpfs("pg", "600m"))
	b.tune = func(o *localcluster.Options) {
		o.Secure, o.Flags = true, map[pgcluster.NodeID][]string{"n1": flags, "n2": flags, "n3": flags}
	}
	runUnderLightLoad(t, b, func(ctx context.Context, s *simulation.Session) error {
		if err := os.WriteFile(filepath.Join(s.Cluster.Dir(), "keys"), []byte("ops.secret = s"), 0o600); err != nil {
			return err
		}
		for _, tr := range []faultCase{
			lockQueue,
			fullPool,
			{"slow standby", keepStandbysSlow, []string{"commits wait for a slow standby", "n3 takes up to", "IPC:SyncRep"}, "the standby is slow"},
			{"certificate that ends", keepShortCertificate, []string{"the node's certificate expires at", "xpd certs"}, "n3: the node's certificate expires at"},
			{"full disk soon", keepFillingDisk, []string{"at this rate the disk is full in"}, "at this rate the disk is full in"},
			{"no connection left", keepConnectionsExhausted, []string{"all connections are in use", "of 190 connections"}, ""},
			{"a node hangs", keepNodeHung, []string{"n3 did not report its activity: no response", "of 190 connections"}, ""},
		} {
			if err := tr.verify(ctx, t, s, &in); err != nil {
				return err
			}
		}
		return nil
	})
}

// runUnderLightLoad runs script at a low request rate. At the usual rate, thousands of requests would queue up during a
// fault.
func runUnderLightLoad(t *testing.T, b *bed, script func(context.Context, *simulation.Session) error) {
	t.Helper()
	if _, err := simulation.Drive(t.Context(), b.use(t), simulation.Options{Rate: 15, Seed: rand.Uint64(), Progress: t.Output(), MayFail: true}, script); err != nil {
		t.Fatal(err)
	}
}

// verify injects the fault until pgctl top, the console and the notifications report it.
func (tr faultCase) verify(ctx context.Context, t *testing.T, s *simulation.Session, in *inbox) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	troubled, mend := context.WithCancel(ctx)
	kept := make(chan error, 1)
	go func() {
		defer mend() // Stop waiting if the fault could not be injected.
		kept <- tr.inject(troubled, s)
	}()
	var errs [3]error
	if in != nil && tr.notified != "" {
		errs[0] = testkit.Until(troubled, "a message with "+tr.notified, func() bool {
			in.mu.Lock()
			defer in.mu.Unlock()
			i := slices.IndexFunc(in.got, func(m notify.Message) bool { return strings.Contains(m.Title(), tr.notified) })
			if i >= 0 {
				t.Logf("%s, the message:\n%s\n%s", tr.name, in.got[i].Title(), in.got[i].Details())
			}
			return i >= 0
		})
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		errs[1] = tr.await(troubled, t, "pgctl top", func() (string, error) {
			got, err := (&pgctlRunner{cluster: s.Cluster}).pgctl(troubled, "top")
			if err == nil && got.code != 1 && got.code != 2 {
				err = fmt.Errorf("exit code %d: %s", got.code, got.err)
			}
			return got.out, err
		})
	})
	errs[2] = tr.await(troubled, t, "the page", func() (string, error) { return fetchTopPage(troubled, s.Cluster) })
	wg.Wait()
	mend()
	if err := errors.Join(<-kept, errors.Join(errs[:]...)); err != nil {
		return fmt.Errorf("%s: %w", tr.name, err)
	}
	return errors.Join(s.Cluster.WaitReady(ctx), s.AwaitEnrolment(ctx, time.Now()))
}

func (tr faultCase) await(ctx context.Context, t *testing.T, where string, look func() (string, error)) error {
	t.Helper()
	var last string
	err := testkit.Until(ctx, fmt.Sprintf("%s to show %q", where, tr.shown), func() bool {
		text, err := look()
		if ctx.Err() == nil {
			last = fmt.Sprint(text, err)
		}
		read := strings.ToLower(strings.Join(strings.Fields(text), " "))
		read = toConsoleWording.Replace(read)
		if err != nil || slices.ContainsFunc(tr.shown, func(want string) bool { return !strings.Contains(read, strings.ToLower(want)) }) {
			return false
		}
		t.Logf("%s, %s:\n%s", tr.name, where, regexp.MustCompile(`\n\s*\n`).ReplaceAllString(text, "\n"))
		return true
	})
	if err != nil {
		return fmt.Errorf("%w; it shows\n%s", err, last)
	}
	return nil
}

// fetchTopPage signs in at n1, and returns the text of the console's top page.
func fetchTopPage(ctx context.Context, c *localcluster.Cluster) (string, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return "", err
	}
	browser := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: c.Trust(), DisableKeepAlives: true}}
	method, page, form := http.MethodGet, "top", url.Values{}
	if c.Token() != "" {
		method, page, form = http.MethodPost, "sign-in", url.Values{"form": {"what-forms-of-this-browser-carry"}, "token": {c.Token()}, "next": {"/console/top"}}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.URLs()[0]+"/console/"+page, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	jar.SetCookies(req.URL, []*http.Cookie{{Name: "xpd_form", Value: form.Get("form")}})
	resp, err := browser.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	_, main, _ := strings.Cut(string(body), "</h1>")
	return html.UnescapeString(regexp.MustCompile(`(<[^>]*>)+`).ReplaceAllString(main, " ")), err
}

// execAsAdmin runs the statements in first on the primary, calls meanwhile, and then runs last in the same session.
func execAsAdmin(ctx context.Context, s *simulation.Session, first string, meanwhile func(), last string) error {
	primary, _, err := s.Roles(ctx)
	if err != nil {
		return err
	}
	conn, err := s.Cluster.Admin(ctx, primary)
	if err != nil {
		return err
	}
	after := context.WithoutCancel(ctx)
	defer conn.Close(after)
	for statement := range strings.SplitSeq(first, ";") {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	meanwhile()
	_, err = conn.Exec(after, last)
	return err
}

// keepLock simulates a migration that holds a lock in an open transaction.
func keepLock(ctx context.Context, s *simulation.Session) error {
	return execAsAdmin(ctx, s, "SET application_name = migrate; BEGIN; LOCK assignment IN SHARE MODE; SELECT 'a secret'", func() { <-ctx.Done() }, "ROLLBACK")
}

// keepPoolBusy sends many concurrent, slow requests for a unit's history to n1.
func keepPoolBusy(ctx context.Context, s *simulation.Session) error {
	const slowly = `CREATE FUNCTION slowly() RETURNS bool STABLE LANGUAGE sql AS 'SELECT pg_sleep(0.5) IS NOT NULL';
		CREATE POLICY slowly ON exclusion USING (slowly()); ALTER TABLE exclusion ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`
	const again = `ALTER TABLE exclusion DISABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY; DROP FUNCTION slowly CASCADE`
	c, err := client.NewWith(s.Cluster.URLs()[:1], client.Options{HTTP: &http.Client{Transport: client.NewTransport(s.Cluster.Trust())}, Token: s.Cluster.Token(), HedgeAfter: -1})
	if err != nil {
		return err
	}
	robot := client.Unit{Type: "user", ID: "robot"} // The policy needs a row to evaluate.
	if err := c.Targets().Exclude(ctx, robot, "a crawler"); err != nil {
		return err
	}
	return execAsAdmin(ctx, s, slowly, func() {
		var readers sync.WaitGroup
		for range 48 {
			readers.Go(func() {
				_ = testkit.Until(ctx, "the end", func() bool {
					_, _ = c.UnitHistory(ctx, robot) // Only the load matters.
					return false
				})
			})
		}
		readers.Wait()
	}, again)
}

// keepStandbysSlow lets the standbys receive WAL only in short bursts, as on a saturated link.
func keepStandbysSlow(ctx context.Context, s *simulation.Session) error {
	_, standbys, err := s.Roles(ctx)
	send := func(sig syscall.Signal) error {
		return forEachNode(standbys, func(id pgcluster.NodeID) error { _, err := signalProcesses(s, id, receiverTitle, sig); return err })
	}
	for err == nil && ctx.Err() == nil {
		err = send(syscall.SIGSTOP)
		_ = s.Hold(ctx, 900*time.Millisecond) // Hold fails only when ctx ends.
		err = errors.Join(err, send(syscall.SIGCONT))
		_ = s.Hold(ctx, 20*time.Millisecond)
	}
	return err
}

// keepShortCertificate gives n3 a certificate that expires in two days.
func keepShortCertificate(ctx context.Context, s *simulation.Session) error {
	dir := filepath.Join(s.Cluster.Dir(), "tls")
	caPEM, err1 := os.ReadFile(filepath.Join(dir, certs.CAFile))
	keyPEM, err2 := os.ReadFile(filepath.Join(dir, certs.CAKeyFile))
	ca, err := certs.ParseCA(caPEM, keyPEM)
	if err := errors.Join(err1, err2, err); err != nil {
		return err
	}
	cert, key, err := ca.Issue(certs.Request{Node: "n3", Hosts: []string{s.Cluster.Members()[2].Host}, Life: 48 * time.Hour})
	if err != nil {
		return err
	}
	err = errors.Join(atomicfile.ReplaceUnsynced(filepath.Join(dir, "n3", certs.CertFile), cert, 0o600), atomicfile.ReplaceUnsynced(filepath.Join(dir, "n3", certs.KeyFile), key, 0o600))
	if err != nil {
		return err
	}
	<-ctx.Done()
	after, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	return s.Cluster.RenewCertificates(after)
}

// keepFillingDisk fills the disk of n3 to three quarters, and then keeps growing the file.
func keepFillingDisk(ctx context.Context, s *simulation.Session) error {
	f, err := os.Create(filepath.Join(s.Cluster.Dir(), "n3", "pg", "filler"))
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	var disk unix.Statfs_t
	err = unix.Fstatfs(int(f.Fd()), &disk)
	for size := int64(disk.Bavail-disk.Blocks/4) * disk.Bsize; err == nil && s.Hold(ctx, time.Second) == nil; size += 256 << 10 {
		err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	}
	return err
}

// keepConnectionsExhausted occupies all connection slots of the primary.
func keepConnectionsExhausted(ctx context.Context, s *simulation.Session) error {
	primary, _, err := s.Roles(ctx)
	if err != nil {
		return err
	}
	members := s.Cluster.Members()
	m := members[slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID == primary })]
	after := context.WithoutCancel(ctx)
	for err == nil && s.Hold(ctx, 200*time.Millisecond) == nil { // The loop also takes the slots that other clients release.
		var hogs []*pgx.Conn
		hogs, err = exhaustConnections(after, s, m)
		for _, c := range hogs {
			defer c.Close(after)
		}
	}
	return err
}

func keepNodeHung(ctx context.Context, s *simulation.Session) error {
	resume, err := suspendProcesses(s, "n3", xpdTitle)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return resume()
}
