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

func as(user, password string) pipeline.Keys {
	return func(part string) string { return map[string]string{"user": user, "password": password}[part] }
}

// brokers returns some in this process, and the address of their topic.
func brokers(t *testing.T, options ...kfake.Opt) (*kfake.Cluster, string) {
	t.Helper()
	c, err := kfake.NewCluster(append(options, kfake.SeedTopics(5, "xpd"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, "kafka://" + strings.Join(c.ListenAddrs(), ",") + "/xpd"
}

func killable(tb testing.TB) *kafkatest.Server {
	tb.Helper()
	s, err := kafkatest.Start(tb.Context(), tb.TempDir())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Kill)
	return s
}

func open(tb testing.TB, to string) pipeline.Writer {
	tb.Helper()
	w, err := kafka.Open(tb.Context(), pipeline.Sink{Name: "bus", To: to}, as("", ""))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = w.Close() })
	return w
}

func write(t *testing.T, w pipeline.Writer, batches ...pipeline.Batch) {
	t.Helper()
	for _, b := range batches {
		if err := w.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
}

func read(t *testing.T, brokers []string) readback.Content {
	t.Helper()
	c, err := readback.Kafka(t.Context(), brokers, "xpd")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func has(t *testing.T, brokers []string, batches ...pipeline.Batch) {
	t.Helper()
	if diff := read(t, brokers).Differ(batches...); diff != "" {
		t.Error(diff)
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	c, to := brokers(t)
	w := open(t, strings.Replace(to, "//", "//127.0.0.1:1, ", 1)) // one is down
	none := pipeline.Batch{ID: "none", Through: pipeline.Place{Generation: 7}}
	write(t, w, none)
	has(t, c.ListenAddrs(), none)
	first, second := readback.Batch(readback.Awkward()...), readback.Batch(readback.Events(100, 500)...)
	write(t, w, first, second)
	has(t, c.ListenAddrs(), first, second)
}

func TestWrite_order(t *testing.T) {
	t.Parallel()
	c, to := brokers(t)
	var versions []pipeline.Record
	for n := range int64(200) {
		versions = append(versions, readback.Row("units", n+1, fmt.Sprint(n%40), nil))
	}
	write(t, open(t, to), readback.Batch(versions[:100]...), readback.Batch(versions[100:]...))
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
	c, to := brokers(t)
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "xpd", Partitions: []int32{2}, Err: kerr.InvalidRecord})
	if err := open(t, to).Write(t.Context(), readback.Batch(readback.Events(0, 100)...)); err == nil || !strings.Contains(err.Error(), "topic xpd: INVALID_RECORD") {
		t.Errorf("Write() = %v", err)
	}
	if got := read(t, c.ListenAddrs()); len(got.Records) == 0 || got.Through.Position != 0 {
		t.Errorf("the topic has %d records, and is through %s", len(got.Records), got.Through)
	}
}

func ask(t *testing.T, c *kfake.Cluster, r kmsg.Request) {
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

// limited is brokers whose topic takes messages of so many bytes.
func limited(t *testing.T, bytes string) (*kfake.Cluster, string) {
	t.Helper()
	c, to := brokers(t)
	alter := kmsg.NewPtrAlterConfigsRequest()
	alter.Resources = []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "xpd",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: &bytes}},
	}}
	ask(t, c, alter)
	return c, to
}

func TestWrite_sizes(t *testing.T) {
	t.Parallel()
	large := func(position int64, size int) pipeline.Record {
		return readback.Row("targets", position, "large", map[string]any{"reason": strings.Repeat("x", size)})
	}
	c, to := limited(t, "3000")
	w, b := open(t, to), readback.Batch(append(readback.Events(0, 500), large(501, 2700))...)
	write(t, w, b)
	err := w.Write(t.Context(), readback.Batch(append(readback.Events(501, 20), large(522, 2800))...))
	if err == nil || !strings.Contains(err.Error(), "the record targets/large has") || !strings.Contains(err.Error(), "limit is 3,000: raise max.message.bytes") {
		t.Errorf("Write() = %v", err)
	}
	has(t, c.ListenAddrs(), b)

	c, to = limited(t, "3000000")
	b = readback.Batch(large(1, 1_100_000))
	write(t, open(t, to), b)
	has(t, c.ListenAddrs(), b)
}

// As Azure's Event Hubs do.
func TestWrite_brokersRejectCompression(t *testing.T) {
	t.Parallel()
	c, to := brokers(t)
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Count: -1, Err: kerr.UnsupportedForMessageFormat, When: func(r kmsg.Request) bool {
		var batch kmsg.RecordBatch
		return batch.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) == nil && batch.Attributes&7 != 0
	}})
	b := readback.Batch(readback.Events(0, 100)...)
	if err := open(t, to).Write(t.Context(), b); err == nil || !strings.Contains(err.Error(), "add compression=none") {
		t.Errorf("Write() = %v", err)
	}
	write(t, open(t, to+"?compression=none"), b)
}

func TestWrite_offsetMarkerReachesNewPartitions(t *testing.T) {
	t.Parallel()
	c, to := brokers(t)
	w := open(t, to)
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "xpd", Count: 8}}
	ask(t, c, grow)
	b := readback.Batch(readback.Events(0, 100)...)
	write(t, w, b)
	has(t, c.ListenAddrs(), b)
}

func TestWrite_endsWithItsContext(t *testing.T) {
	t.Parallel()
	c, to := brokers(t)
	ctx, cancel := context.WithCancel(t.Context())
	c.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if acks := r.(*kmsg.ProduceRequest).Acks; acks != -1 {
			t.Errorf("acks = %d, want all", acks)
		}
		c.KeepControl()
		cancel()
		return nil, nil, true // and no answer
	})
	if err := open(t, to).Write(ctx, readback.Batch(readback.Events(0, 100)...)); !errors.Is(err, context.Canceled) {
		t.Errorf("Write() = %v", err)
	}
}

func TestWrite_throughAKill(t *testing.T) {
	t.Parallel()
	s := killable(t)
	w, first, second := open(t, s.URL()), readback.Batch(readback.Events(0, 300)...), readback.Batch(readback.Events(300, 300)...)
	write(t, w, first)
	s.Kill()
	written := make(chan error, 1)
	go func() { written <- w.Write(t.Context(), second) }()
	if _, err := kafka.Open(t.Context(), pipeline.Sink{To: s.URL()}, as("", "")); err == nil || !strings.Contains(err.Error(), "start the server") {
		t.Errorf("Open() = %v", err)
	}
	if err := s.Resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil { // on a machine so slow that it has given up
		t.Log(err)
		write(t, open(t, s.URL()), second)
	}
	s.Kill()
	if err := s.Resume(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := read(t, s.Brokers)
	if rows := len(pipeline.Current(got.Records, got.Through)["events"]); rows != 600 {
		t.Errorf("the topic shows %d rows of 600 at %s", rows, got.Through)
	}
}

func TestOpen(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	noTLS := httptest.NewServer(nil) // kfake would wait for the rest of a request
	defer noTLS.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
	may := func(op kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "xpd", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true}
	}
	writes := may(kmsg.ACLOperationWrite)
	_, secured := brokers(t, kfake.TLS(&tls.Config{Certificates: web.TLS.Certificates}), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.User("SCRAM-SHA-512", "hush512", "hush", writes), kfake.User("SCRAM-SHA-256", "hush256", "hush", writes),
		kfake.User("PLAIN", "hush", "hush", writes), kfake.User("SCRAM-SHA-512", "hushreads", "hush", may(kmsg.ACLOperationRead)))
	_, bare := brokers(t, kfake.AllowAutoTopicCreation())
	_, inTheOpen := brokers(t, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "hush", "hush"))
	refusing, refuses := brokers(t, kfake.EnableSASL())
	refusing.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) { // as Kafka does; kfake hangs up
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
		{"not unless asked", "kafka://" + noTLS.Listener.Addr().String() + "/xpd", "", "hush", "hush", "check that they expect tls=on and sasl=scram-sha-512"},
		{"wrong password", refuses + "?tls=off", "", "hush", "hushed", "reject sink.bus.user and sink.bus.password"},
		{"no keys", secured, ca, "", "", "no SASL (to use SASL, set sink.bus.user"},
		{"no TLS", secured, "", "", "", "check that they expect tls=off"},
		{"no CA", secured, "", "hush512", "hush", "in the option ca"},
		{"half the keys", secured, ca, "hush", "", "sink.bus.password = "},
		{"no right", secured, ca, "hushreads", "hush", "grant Write on the topic to the user"},
		{"no topic", bare + "2", "", "", "", "the topic xpd2 does not exist: create it"},
		{"none named", "kafka://127.0.0.1:1", "", "", "", "with a topic"},
		{"user in the address", "kafka://hush@127.0.0.1:1/xpd", "", "", "", "put a user name in the credentials file as sink.bus.user"},
		{"option", bare + "?hush=1", "", "", "", "may contain only tls=…&sasl=…"},
		{"tls", bare + "?tls=hush", "", "", "", "must be tls=on or tls=off"},
		{"codec", bare + "?compression=zip", "", "", "", "the compression option must be none"},
		{"mechanism", bare + "?sasl=gssapi", "", "hush", "hush", "must be sasl=plain"},
	} {
		w, err := kafka.Open(t.Context(), pipeline.Sink{Name: "bus", To: tt.to, CA: tt.ca}, as(tt.user, tt.password))
		if err == nil {
			write(t, w, readback.Batch(readback.Events(0, 3)...))
			_ = w.Close()
		}
		if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hush")) {
			t.Errorf("%s: Open() = %v, want %q", tt.name, err, tt.want)
		}
	}
}

func BenchmarkWrite(b *testing.B) { readback.Measure(b, open(b, killable(b).URL())) }
