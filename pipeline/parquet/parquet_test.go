package parquet_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/simulation/readback"
)

func lookUpCredential(part string) string { return "hush-" + part }

func openWriter(tb testing.TB, to string, tables ...string) pipeline.Writer {
	tb.Helper()
	w, err := parquet.Open(tb.Context(), pipeline.Sink{Name: "lake", To: to, Tables: tables}, lookUpCredential)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = w.Close() })
	return w
}

func writeBatches(t *testing.T, w pipeline.Writer, batches ...pipeline.Batch) {
	t.Helper()
	for _, b := range batches {
		if err := w.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
}

func checkDirectoryHas(t *testing.T, dir string, batches ...pipeline.Batch) {
	t.Helper()
	c, err := readback.Parquet(dir)
	if err != nil {
		t.Fatal(err)
	}
	if diff := c.Differ(batches...); diff != "" {
		t.Error(diff)
	}
}

func listFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, second := readback.Batch(readback.Awkward()...), readback.Batch(readback.Events(100, 9000)...) // The second batch spans several pages.
	first.Whole = false
	writeBatches(t, openWriter(t, dir), first)
	checkDirectoryHas(t, dir, first)
	none := pipeline.Batch{ID: "later", Through: pipeline.Place{Generation: 7, Position: 10_000}, Whole: true}
	writeBatches(t, openWriter(t, dir), first, second, second, none)
	checkDirectoryHas(t, dir, first, second, none)
}

func TestHas(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := openWriter(t, dir)
	has := func(generation int64) string {
		return fmt.Sprint(pipeline.Has(t.Context(), w, pipeline.Place{Generation: generation}))
	}
	empty := has(7)
	writeBatches(t, w, readback.Batch(readback.Events(0, 1)...))
	if got := []string{empty, has(7), has(8)}; !slices.Equal(got, []string{"false <nil>", "true <nil>", "false <nil>"}) {
		t.Errorf("empty, written, and of a later generation: %q", got)
	}
	if os.RemoveAll(dir) != nil || !strings.Contains(has(7), "does not exist: create it") {
		t.Errorf("Has() without the directory = %s", has(7))
	}
}

func TestWrite_doesNotHideALossAfterTheCheck(t *testing.T) {
	t.Parallel()
	dir, b := t.TempDir(), readback.Batch(readback.Events(0, 1)...)
	w := openWriter(t, dir)
	writeBatches(t, w, b)
	if has, err := pipeline.Has(t.Context(), w, b.Through); err != nil || !has {
		t.Fatalf("Has() = %t, %v", has, err)
	}
	if os.RemoveAll(dir) != nil || os.Mkdir(dir, 0o700) != nil {
		t.Fatal("cannot empty the directory")
	}
	writeErr := w.Write(t.Context(), b)
	w = openWriter(t, dir)
	if has, err := pipeline.Has(t.Context(), w, b.Through); writeErr == nil || err != nil || has {
		t.Errorf("after the loss, Write() = %v, and Has() = %t, %v", writeErr, has, err)
	}
	writeBatches(t, w, b)
}

func TestWrite_layout(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := openWriter(t, dir+"/", "units", "events")
	if left := listFiles(t, dir); left != nil {
		t.Errorf("Open() leaves %q", left)
	}
	b := readback.Batch(readback.Events(0, 2)...)
	b.Day = b.Day.In(time.FixedZone("east", 3600))
	writeBatches(t, w, b)
	want := []string{"_place.json", "events/day=1970-01-01/columns.parquet", "events/day=2026-03-01/7-0000000000002.parquet", "units/day=1970-01-01/columns.parquet"}
	if diff := cmp.Diff(want, listFiles(t, dir)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

func TestWrite_offsetMarkerFollowsAllFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w, first, second := openWriter(t, dir), readback.Batch(readback.Events(0, 2)...), readback.Batch(readback.Events(2, 2)...)
	writeBatches(t, w, first)
	obstacle := filepath.Join(dir, "events/day=2026-03-01", second.ID+".parquet")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	before := listFiles(t, dir)
	if err := w.Write(t.Context(), second); err == nil {
		t.Error("Write() succeeded although a directory has the file's name")
	}
	if diff := cmp.Diff(before, listFiles(t, dir)); diff != "" || os.Remove(obstacle) != nil {
		t.Errorf("files (-before +after):\n%s", diff)
	}
	checkDirectoryHas(t, dir, first)
}

// The old and the new primary write the same batch while a consumer reads the directory. The two paths simulate two hosts.
func TestWrite_exposesNoPartialFile(t *testing.T) {
	t.Parallel()
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "share")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	b := readback.Batch(readback.Events(0, 300)...)
	writeBatches(t, openWriter(t, dir, "events"), b)
	var writers sync.WaitGroup
	var done atomic.Int32
	for _, w := range []pipeline.Writer{openWriter(t, dir, "events"), openWriter(t, link, "events")} {
		writers.Go(func() {
			defer done.Add(1)
			for range 15 {
				if err := w.Write(t.Context(), b); err != nil {
					t.Error(err)
				}
			}
		})
	}
	defer writers.Wait()
	for done.Load() < 2 {
		checkDirectoryHas(t, dir, b)
	}
}

func TestWrite_doesNotCreateMissingDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := openWriter(t, dir)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := w.Write(t.Context(), readback.Batch(readback.Events(0, 1)...)); err == nil || !strings.Contains(err.Error(), "does not exist: create it") {
		t.Errorf("Write() = %v", err)
	}
}

func TestWrite_refusesAValueOfAnotherType(t *testing.T) {
	t.Parallel()
	err := openWriter(t, t.TempDir(), "events").Write(t.Context(), readback.Batch(readback.Row("events", 1, "e", map[string]any{"occurred_at": "infinity"})))
	if err == nil || !strings.Contains(err.Error(), "occurred_at of events row e") {
		t.Errorf("Write() = %v", err)
	}
}

func TestOpen_removesAbandonedFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, age := range map[string]time.Duration{".unfinished-old": 2 * time.Hour, ".unfinished-new": 0, "notes": 2 * time.Hour} {
		file, then := filepath.Join(dir, name), time.Now().Add(-age)
		if os.WriteFile(file, nil, 0o600) != nil || os.Chtimes(file, then, then) != nil {
			t.Fatal("cannot make", file)
		}
	}
	openWriter(t, dir)
	if diff := cmp.Diff([]string{".unfinished-new", "notes"}, listFiles(t, dir)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

// startStubS3 starts a server that always sends the same response, and returns the URL of a bucket on that server. The tests in
// simulation/lake use a real S3 server.
func startStubS3(t *testing.T, status int, body string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(s.Close)
	return "s3://lake/shop?endpoint=" + s.URL
}

func TestOpen_errorsGiveAdvice(t *testing.T) {
	t.Parallel()
	const nowhere = "?endpoint=127.0.0.1:1"
	for to, want := range map[string]string{
		t.TempDir() + "/unmounted":                  "create it on a network share that every host has mounted",
		"s3://minio:9000/lake" + nowhere:            "specify the server with ?endpoint=",
		"s3://hush@lake/shop" + nowhere:             "expected s3://BUCKET/FOLDER",
		"s3://lake" + nowhere + "&key=s3":           "always named sink.lake.id and sink.lake.secret",
		"s3://lake" + nowhere + "&hush=1":           "may contain only endpoint=…&region=…",
		"s3://lake" + nowhere + "/path":             "expected the endpoint as HOST",
		"s3://lake" + nowhere + "&region=EU%20west": "expected a region",
		startStubS3(t, 403, "<Error><Code>AccessDenied</Code><Message>hush-id may not</Message></Error>"):                                                          "allow sink.lake.id the action s3:PutObject on lake/shop/*",
		startStubS3(t, 400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>"):                                                  "set region=eu-west-1",
		startStubS3(t, 403, "<Error><Code>AccessDenied</Code><Message>User: hush is not authorized to perform: kms:GenerateDataKey on resource</Message></Error>"): "allow sink.lake.id the action kms:GenerateDataKey on that key",
		startStubS3(t, 400, "<Error><Code>KMS.DisabledException</Code></Error>"):                                                                                   "KMS key exists and is enabled",

		startStubS3(t, 400, "<html>hush</html>"):                   "400 Bad Request: check that the endpoint is an S3 server",
		strings.Replace(startStubS3(t, 400, ""), "http://", "", 1): "set endpoint=http://",
	} {
		_, err := parquet.Open(t.Context(), pipeline.Sink{Name: "lake", To: to}, lookUpCredential)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("Open(%s) = %v, want %q", to, err, want)
		}
	}
}

func TestOpen_usesTheHostRoleOnlyIfConfigured(t *testing.T) { //nolint:paralleltest // it sets the environment
	var asked atomic.Int32
	var signed atomic.Value
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/role" {
			asked.Add(1)
			_, _ = w.Write([]byte(`{"AccessKeyId": "ROLE", "SecretAccessKey": "s", "Token": "t", "Expiration": "2100-01-01T00:00:00Z"}`))
			return
		}
		signed.Store(r.Header.Get("Authorization"))
	}))
	defer s.Close()
	for name, value := range map[string]string{ // These variables make the client request the role only from the test's server.
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": s.URL + "/role", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN": "", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "", "AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": "ENV",
	} {
		t.Setenv(name, value)
	}
	sink := pipeline.Sink{Name: "lake", To: "s3://lake?endpoint=" + s.URL}
	_, err := parquet.Open(t.Context(), sink, func(string) string { return "" })
	if err == nil || !strings.Contains(err.Error(), "add sink.lake.id = ") || asked.Load() > 0 || signed.Load() != nil {
		t.Fatalf("Open() without credentials = %v, with %d role requests and the signature %q", err, asked.Load(), signed.Load())
	}
	w, err := parquet.Open(t.Context(), sink, func(part string) string { return map[string]string{"id": "instance-role"}[part] })
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if got, _ := signed.Load().(string); !strings.Contains(got, "Credential=ROLE/") {
		t.Errorf("Open() signs %q", got)
	}
}

func TestOpen_endsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { cancel(); <-over }))
	defer s.Close()
	defer close(over)
	if _, err := parquet.Open(ctx, pipeline.Sink{To: "s3://lake?endpoint=" + s.URL}, lookUpCredential); err == nil {
		t.Error("Open() succeeded, want an error")
	}
}

func BenchmarkWrite(b *testing.B) {
	dir := b.TempDir()
	readback.Measure(b, openWriter(b, dir))
	if info, err := os.Stat(dir + "/events/day=2026-03-01/7-0000000050000.parquet"); err == nil {
		b.ReportMetric(float64(info.Size())/50_000, "B/row")
	}
}

// A former active site that could not be fenced keeps exporting its abandoned history.
func TestWrite_neverReturnsToEarlierGeneration(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	abandoned, current := readback.Batch(readback.Events(1, 2)...), readback.Batch(readback.Events(5, 2)...)
	current.Through.Generation++
	w := openWriter(t, dir)
	writeBatches(t, w, abandoned, current)
	if err := w.Write(t.Context(), abandoned); err == nil {
		t.Error("a batch of the earlier generation was accepted")
	}
	if marker, _ := os.ReadFile(filepath.Join(dir, "_place.json")); !strings.Contains(string(marker), fmt.Sprintf(`"generation":%d,`, current.Through.Generation)) {
		t.Errorf("the marker is %s", marker)
	}
}
