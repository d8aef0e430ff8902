package lake_test

import (
	"os"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/simulation/readback"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

func newCredentials(id, secret string) pipeline.Keys {
	return func(part string) string { return map[string]string{"id": id, "secret": secret}[part] }
}

var validCredentials = newCredentials(s3test.ID, s3test.Secret)

func startBucket(t *testing.T, folder string) (*s3test.Server, pipeline.Sink) {
	t.Helper()
	s := s3test.Start(t, "127.0.0.1")
	ca, err := os.ReadFile(s.CA)
	if err != nil {
		t.Fatal(err)
	}
	return s, pipeline.Sink{Name: "lake", To: s.URL(folder), CA: string(ca)}
}

func TestS3_open(t *testing.T) {
	t.Parallel()
	s, sink := startBucket(t, "shop")
	writeBatches(t, sink, validCredentials)
	if left, err := os.ReadDir(s.Files + "/shop"); len(left) > 0 {
		t.Errorf("Open() leaves %v, %v", left, err)
	}
	for _, tt := range []struct {
		to, ca string
		keys   pipeline.Keys
		want   string
	}{
		{sink.To, sink.CA, newCredentials(s3test.ID, "hush"), "SignatureDoesNotMatch: correct sink.lake.id and sink.lake.secret"},
		{sink.To, sink.CA, newCredentials("hush", s3test.Secret), "sink.lake.id and sink.lake.secret"},
		{sink.To, "", validCredentials, "in the option ca"},
		{sink.To + "&region=eu-west-1", sink.CA, validCredentials, "region="},
		{strings.Replace(sink.To, s3test.Bucket, "other", 1), sink.CA, validCredentials, "create the bucket other"},
	} {
		_, err := parquet.Open(t.Context(), pipeline.Sink{Name: "lake", To: tt.to, CA: tt.ca}, tt.keys)
		if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hush") || strings.Contains(err.Error(), s3test.Secret) {
			t.Errorf("Open(%s) = %v, want %q", tt.to, err, tt.want)
		}
	}
}

func TestS3_has(t *testing.T) {
	t.Parallel()
	_, s := startBucket(t, "lake")
	w, err := parquet.Open(t.Context(), s, newCredentials(s3test.ID, s3test.Secret))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	b := readback.Batch(readback.Events(0, 1)...)
	for _, want := range []bool{false, true} {
		if got, err := pipeline.Has(t.Context(), w, b.Through); err != nil || got != want || w.Write(t.Context(), b) != nil {
			t.Fatalf("Has() = %v, %v; want %v", got, err, want)
		}
	}
}

func TestS3_throughAKill(t *testing.T) {
	t.Parallel()
	s, sink := startBucket(t, "a shop/größe+1/")
	first, second := readback.Batch(readback.Awkward()...), readback.Batch(readback.Events(100, 5000)...)
	w, err := parquet.Open(t.Context(), sink, validCredentials)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := w.Write(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	s.Stop()
	if err := w.Write(t.Context(), second); err == nil || !strings.Contains(err.Error(), "start the server") {
		t.Errorf("Write() = %v", err)
	}
	s.Resume()
	writeBatches(t, sink, validCredentials, second, second)
	got, err := readback.Parquet(s.Files + "/a shop/größe+1")
	if diff := got.Differ(first, second); err != nil || diff != "" {
		t.Error(diff, err)
	}
}

func TestS3_withDuckDB(t *testing.T) {
	t.Parallel()
	ca := makeSharedDir(t) + "/ca"
	s, sink := startBucket(t, "shop")
	if err := os.WriteFile(ca, []byte(sink.CA), 0o600); err != nil {
		t.Fatal(err)
	}
	batches, records := buildSampleBatches()
	writeBatches(t, sink, validCredentials, batches...)
	expectRowsAndSums(t, records, batches[len(batches)-1].Through,
		readDocSQL(t, "s3", "'ID'", "'"+s3test.ID+"'", "'KEY'", "'"+s3test.Secret+"'", "HOST:PORT", s.Endpoint), "SET ca_cert_file = '"+ca+"';",
		readDocSQL(t, "rows", "/mnt/lake/shop", "s3://"+s3test.Bucket+"/shop"))
}
