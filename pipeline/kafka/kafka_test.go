package kafka_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/kafka"
	"github.com/xpd-platform/xpd/simulation/kafkatest"
	"github.com/xpd-platform/xpd/simulation/readback"
)

func newCredentials(user, password string) pipeline.Keys {
	return func(part string) string { return map[string]string{"user": user, "password": password}[part] }
}

// startFakeCluster starts in-process brokers, and returns the cluster and the URL of its topic.
func startFakeCluster(t *testing.T, options ...kfake.Opt) (*kfake.Cluster, string) {
	t.Helper()
	c, err := kfake.NewCluster(append(options, kfake.SeedTopics(5, "xpd"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, "kafka://" + strings.Join(c.ListenAddrs(), ",") + "/xpd"
}

func startKillableServer(tb testing.TB) *kafkatest.Server {
	tb.Helper()
	s, err := kafkatest.Start(tb.Context(), tb.TempDir())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Kill)
	return s
}

func openWriter(tb testing.TB, to string) pipeline.Writer {
	tb.Helper()
	w, err := kafka.Open(tb.Context(), pipeline.Sink{Name: "bus", To: to}, newCredentials("", ""))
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

func readTopic(t *testing.T, brokers []string) readback.Content {
	t.Helper()
	c, err := readback.Kafka(t.Context(), brokers, "xpd")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func checkTopicHas(t *testing.T, brokers []string, batches ...pipeline.Batch) {
	t.Helper()
	if diff := readTopic(t, brokers).Differ(batches...); diff != "" {
		t.Error(diff)
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	w := openWriter(t, strings.Replace(to, "//", "//127.0.0.1:1, ", 1)) // The first broker in the list is down.
	none := pipeline.Batch{ID: "none", Through: pipeline.Place{Generation: 7}}
	writeBatches(t, w, none)
	checkTopicHas(t, c.ListenAddrs(), none)
	first, second := readback.Batch(readback.Awkward()...), readback.Batch(readback.Events(100, 500)...)
	writeBatches(t, w, first, second)
	checkTopicHas(t, c.ListenAddrs(), first, second)
}

func TestWrite_order(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	var versions []pipeline.Record
	for n := range int64(200) {
		versions = append(versions, readback.Row("units", n+1, fmt.Sprint(n%40), nil))
	}
	writeBatches(t, openWriter(t, to), readback.Batch(versions[:100]...), readback.Batch(versions[100:]...))
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics("xpd"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	usual, far := kgo.StickyKeyPartitioner(nil).ForTopic("xpd"), map[int32]int64{}
	for left := 200 + 2*5; left > 0; {
		for m := range client.PollFetches(t.Context()).RecordsAll() {
			left--
			var position int64
			_, rest, _ := strings.Cut(string(m.Value), `"position":`)
			if _, err := fmt.Sscanf(rest, "%d", &position); err != nil || position < far[m.Partition] {
				t.Errorf("%s follows position %d", m.Value, far[m.Partition])
			}
			far[m.Partition] = position
			if table, _, _ := strings.Cut(string(m.Key), "/"); string(m.Headers[0].Value) != table || table != "_place" && usual.Partition(m, 5) != int(m.Partition) {
				t.Errorf("%s is in partition %d, with %s", m.Key, m.Partition, m.Headers)
			}
			if m.ProducerID < 0 {
				t.Error("the producer is not idempotent")
			}
		}
	}
}

func TestWrite_noOffsetMarkerWithoutAllRecords(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "xpd", Partitions: []int32{2}, Err: kerr.InvalidRecord})
	if err := openWriter(t, to).Write(t.Context(), readback.Batch(readback.Events(0, 100)...)); err == nil || !strings.Contains(err.Error(), "topic xpd: INVALID_RECORD") {
		t.Errorf("Write() = %v", err)
	}
	if got := readTopic(t, c.ListenAddrs()); len(got.Records) == 0 || got.Through.Position != 0 {
		t.Errorf("the topic has %d records, and its offset marker is %s", len(got.Records), got.Through)
	}
}

func sendRequest(t *testing.T, c *kfake.Cluster, r kmsg.Request) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Request(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

// startClusterWithLimit starts brokers whose topic accepts messages of at most the given size.
func startClusterWithLimit(t *testing.T, bytes string) (*kfake.Cluster, string) {
	t.Helper()
	c, to := startFakeCluster(t)
	alter := kmsg.NewPtrAlterConfigsRequest()
	alter.Resources = []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "xpd",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: &bytes}},
	}}
	sendRequest(t, c, alter)
	return c, to
}

func TestWrite_sizes(t *testing.T) {
	t.Parallel()
	large := func(position int64, size int) pipeline.Record {
		return readback.Row("targets", position, "large", map[string]any{"reason": strings.Repeat("x", size)})
	}
	c, to := startClusterWithLimit(t, "3000")
	w, b := openWriter(t, to), readback.Batch(append(readback.Events(0, 500), large(501, 2700))...)
	writeBatches(t, w, b)
	err := w.Write(t.Context(), readback.Batch(append(readback.Events(501, 20), large(522, 2800))...))
	if err == nil || !strings.Contains(err.Error(), "the record targets/large has") || !strings.Contains(err.Error(), "limit is 3,000: raise max.message.bytes") {
		t.Errorf("Write() = %v", err)
	}
	checkTopicHas(t, c.ListenAddrs(), b)

	c, to = startClusterWithLimit(t, "3000000")
	b = readback.Batch(large(1, 1_100_000))
	writeBatches(t, openWriter(t, to), b)
	checkTopicHas(t, c.ListenAddrs(), b)
}

// Some brokers, such as Azure Event Hubs, reject compressed batches.
func TestWrite_brokersRejectCompression(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Count: -1, Err: kerr.UnsupportedForMessageFormat, When: func(r kmsg.Request) bool {
		var batch kmsg.RecordBatch
		return batch.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) == nil && batch.Attributes&7 != 0
	}})
	b := readback.Batch(readback.Events(0, 100)...)
	if err := openWriter(t, to).Write(t.Context(), b); err == nil || !strings.Contains(err.Error(), "add compression=none") {
		t.Errorf("Write() = %v", err)
	}
	writeBatches(t, openWriter(t, to+"?compression=none"), b)
}

func TestWrite_offsetMarkerReachesNewPartitions(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	w := openWriter(t, to)
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "xpd", Count: 8}}
	sendRequest(t, c, grow)
	b := readback.Batch(readback.Events(0, 100)...)
	writeBatches(t, w, b)
	checkTopicHas(t, c.ListenAddrs(), b)
}

func TestWrite_endsWithItsContext(t *testing.T) {
	t.Parallel()
	c, to := startFakeCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	c.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if acks := r.(*kmsg.ProduceRequest).Acks; acks != -1 {
			t.Errorf("acks = %d, want all", acks)
		}
		c.KeepControl()
		cancel()
		return nil, nil, true // The broker never responds.
	})
	if err := openWriter(t, to).Write(ctx, readback.Batch(readback.Events(0, 100)...)); !errors.Is(err, context.Canceled) {
		t.Errorf("Write() = %v", err)
	}
}

func TestWrite_survivesABrokerKill(t *testing.T) {
	t.Parallel()
	s := startKillableServer(t)
	w, first, second := openWriter(t, s.URL()), readback.Batch(readback.Events(0, 300)...), readback.Batch(readback.Events(300, 300)...)
	writeBatches(t, w, first)
	s.Kill()
	written := make(chan error, 1)
	go func() { written <- w.Write(t.Context(), second) }()
	if _, err := kafka.Open(t.Context(), pipeline.Sink{To: s.URL()}, newCredentials("", "")); err == nil || !strings.Contains(err.Error(), "start the server") {
		t.Errorf("Open() = %v", err)
	}
	if err := s.Resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil { // On a slow machine, the write may time out before the broker is back.
		t.Log(err)
		writeBatches(t, openWriter(t, s.URL()), second)
	}
	s.Kill()
	if err := s.Resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := readTopic(t, s.Brokers)
	if rows := len(pipeline.Current(got.Records, got.Through)["events"]); rows != 600 {
		t.Errorf("the topic shows %d rows of 600 at %s", rows, got.Through)
	}
}

func TestOpen(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // The test needs only this server's certificate.
	defer web.Close()
	noTLS := httptest.NewServer(nil) // kfake would wait for the rest of a request instead of failing.
	defer noTLS.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
	may := func(op kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "xpd", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true}
	}
	writes := may(kmsg.ACLOperationWrite)
	_, secured := startFakeCluster(t, kfake.TLS(&tls.Config{Certificates: web.TLS.Certificates}), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.User("SCRAM-SHA-512", "hush512", "hush", writes), kfake.User("SCRAM-SHA-256", "hush256", "hush", writes),
		kfake.User("PLAIN", "hush", "hush", writes), kfake.User("SCRAM-SHA-512", "hushreads", "hush", may(kmsg.ACLOperationRead)))
	_, bare := startFakeCluster(t, kfake.AllowAutoTopicCreation())
	_, inTheOpen := startFakeCluster(t, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "hush", "hush"))
	refusing, refuses := startFakeCluster(t, kfake.EnableSASL())
	refusing.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) { // Return an error as Kafka does. kfake would close the connection.
		refusing.KeepControl()
		answer := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		answer.ErrorCode, answer.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("who is hush?")
		return answer, nil, true
	})
	for _, tt := range []struct{ name, to, ca, user, password, want string }{
		{"SCRAM", secured, ca, "hush512", "hush", ""},
		{"SCRAM 256", secured + "?sasl=SCRAM-SHA-256", ca, "hush256", "hush", ""},
		{"PLAIN", secured + "?sasl=plain&tls=on", ca, "hush", "hush", ""},
		{"SASL without TLS", inTheOpen + "?tls=off", "", "hush", "hush", ""},
		{"credentials require TLS by default", "kafka://" + noTLS.Listener.Addr().String() + "/xpd", "", "hush", "hush", "check that they expect tls=on and sasl=scram-sha-512"},
		{"wrong password", refuses + "?tls=off", "", "hush", "hushed", "reject sink.bus.user and sink.bus.password"},
		{"no credentials", secured, ca, "", "", "no SASL (to use SASL, set sink.bus.user"},
		{"no TLS", secured, "", "", "", "check that they expect tls=off"},
		{"no CA", secured, "", "hush512", "hush", "in the option ca"},
		{"a user without a password", secured, ca, "hush", "", "sink.bus.password = "},
		{"no write permission", secured, ca, "hushreads", "hush", "grant Write on the topic to the user"},
		{"an unknown topic", bare + "2", "", "", "", "the topic xpd2 does not exist: create it"},
		{"no topic in the URL", "kafka://127.0.0.1:1", "", "", "", "with a topic"},
		{"user in the address", "kafka://hush@127.0.0.1:1/xpd", "", "", "", "put a user name in the credentials file as sink.bus.user"},
		{"option", bare + "?hush=1", "", "", "", "may contain only tls=…&sasl=…"},
		{"tls", bare + "?tls=hush", "", "", "", "must be tls=on or tls=off"},
		{"codec", bare + "?compression=zip", "", "", "", "the compression option must be none"},
		{"mechanism", bare + "?sasl=gssapi", "", "hush", "hush", "must be sasl=plain"},
	} {
		w, err := kafka.Open(t.Context(), pipeline.Sink{Name: "bus", To: tt.to, CA: tt.ca}, newCredentials(tt.user, tt.password))
		if err == nil {
			writeBatches(t, w, readback.Batch(readback.Events(0, 3)...))
			_ = w.Close()
		}
		if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hush")) {
			t.Errorf("%s: Open() = %v, want %q", tt.name, err, tt.want)
		}
	}
}

func BenchmarkWrite(b *testing.B) { readback.Measure(b, openWriter(b, startKillableServer(b).URL())) }
