// Package kafka writes batches to a topic: a message for each record, in the partition of its table
// and key. Once all are acknowledged every partition gets a message with the place, so that a consumer
// knows how far it is also where no row has changed.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pipeline"
)

const (
	place = "_place" // the key and the table of a message that says how far the topic is

	usualLimit = 1_000_012 // max.message.bytes, where the brokers do not tell
	minLimit   = 512       // the least that the library takes
	maxLimit   = 16 << 20
	envelope   = 128 // bytes that Kafka puts around a message that travels alone

	patience = 30 * time.Second // for a message: enough for brokers to elect another leader
)

type writer struct {
	address

	sink   pipeline.Sink
	client *kgo.Client
	close  func()

	limit      atomic.Int32 // bytes of a message
	partitions atomic.Int64 // the most that the client has known of
}

// Open checks that the brokers take the keys, and that the topic is there and may be written to. It
// makes none: partitions, replicas and retention are for its owner to choose.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	a, err := parse(s, keys)
	if err != nil {
		return nil, err
	}
	options, err := a.options(s.CA, keys)
	if err != nil {
		return nil, err
	}
	w := &writer{address: a, sink: s}
	w.limit.Store(usualLimit)
	w.client, err = kgo.NewClient(append(options,
		kgo.ClientID("xpd"), kgo.DisableClientMetrics(), kgo.DefaultProduceTopic(a.topic), kgo.ProducerBatchCompression(a.codec),
		kgo.RequiredAcks(kgo.AllISRAcks()), // and idempotent, as by default
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(w.partitioner)),
		kgo.ProducerBatchMaxBytesFn(func(string) int32 { return w.limit.Load() }),
		kgo.RecordDeliveryTimeout(patience), kgo.AllowIdempotentProduceCancellation(), // a batch may come twice anyway
		kgo.MetadataMinAge(time.Second), kgo.DialTimeout(5*time.Second),
	)...)
	if err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}
	w.close = sync.OnceFunc(w.client.Close)
	if err := w.until(ctx, w.probe); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// until runs work, and closes the client when ctx ends: else it waits for a broker that hangs.
func (w *writer) until(ctx context.Context, work func(context.Context) error) error {
	defer context.AfterFunc(ctx, w.close)()
	if err := work(ctx); err != nil {
		return w.explain(cmp.Or(ctx.Err(), err))
	}
	return nil
}

func (w *writer) probe(ctx context.Context) error {
	if err := w.client.Ping(ctx); err != nil { // which tries each broker once, and no longer
		return err
	}
	ask := kmsg.NewPtrMetadataRequest()
	ask.Topics, ask.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &w.topic}}, true
	answer, err := ask.RequestWith(ctx, w.client)
	if err != nil {
		return err
	}
	if len(answer.Topics) != 1 {
		return kerr.UnknownTopicOrPartition
	}
	topic := answer.Topics[0]
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return err
	}
	if may := topic.AuthorizedOperations; may > 0 && may&(1<<kmsg.ACLOperationWrite) == 0 { // not all brokers tell
		return kerr.TopicAuthorizationFailed
	}
	w.partitions.Store(int64(len(topic.Partitions)))
	if _, _, err := w.client.ProducerID(ctx); err != nil {
		return err
	}
	w.learnLimit(ctx)
	return nil
}

// learnLimit needs a right that a producer may lack, and so it may fail.
func (w *writer) learnLimit(ctx context.Context) {
	const name = "max.message.bytes"
	ask := kmsg.NewPtrDescribeConfigsRequest()
	ask.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: w.topic, ConfigNames: []string{name}}}
	answer, err := ask.RequestWith(ctx, w.client)
	if err != nil || len(answer.Resources) != 1 {
		return
	}
	for _, c := range answer.Resources[0].Configs {
		if c.Name != name || c.Value == nil {
			continue
		}
		if n, err := strconv.ParseInt(*c.Value, 10, 32); err == nil {
			w.limit.Store(min(max(minLimit, int32(n)), maxLimit))
		}
	}
}

// partitioner places a key where Kafka's own producer would.
func (w *writer) partitioner(topic string) func(*kgo.Record, int) int {
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	return func(m *kgo.Record, n int) int {
		w.partitions.Store(max(w.partitions.Load(), int64(n)))
		if string(m.Key) == place {
			return int(m.Partition)
		}
		return byKey.Partition(m, n)
	}
}

func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	// All are made before one is sent: what cannot be must not fill the topic with the others at each try.
	messages := make([]*kgo.Record, len(b.Records))
	var text []byte
	for i, r := range b.Records {
		var err error
		if text, err = r.AppendJSON(text[:0]); err != nil {
			return err
		}
		m := message(r.Table.Name, r.Table.Name+"/"+r.Key(), text)
		if size, limit := envelope+len(r.Table.Name)+len(m.Key)+len(m.Value), w.limit.Load(); size > int(limit) {
			return fmt.Errorf("%s takes %s bytes, and a message may have %s: %s", m.Key, words.Count(size), words.Count(int64(limit)), w.raiseLimit())
		}
		messages[i] = m
	}
	return w.until(ctx, func(ctx context.Context) error {
		if err := w.client.ProduceSync(ctx, messages...).FirstErr(); err != nil {
			return err
		}
		text = fmt.Appendf(nil, `{"table":%q,"generation":%d,"position":%d,"whole":%t,"batch":%q}`, place, b.Through.Generation, b.Through.Position, b.Whole, b.ID)
		var marks []*kgo.Record
		for p := int32(0); int64(p) < w.partitions.Load(); p++ {
			marks = append(marks, message(place, place, text))
			marks[p].Partition = p
		}
		return w.client.ProduceSync(ctx, marks...).FirstErr()
	})
}

func message(table, key string, value []byte) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: append([]byte(nil), value...), Headers: []kgo.RecordHeader{{Key: "table", Value: []byte(table)}}}
}

func (w *writer) raiseLimit() string {
	return fmt.Sprintf("raise max.message.bytes of the topic %s, and allow xpd DescribeConfigs on it", w.topic)
}

// explain passes on no sentence of a broker about SASL, which may quote a key.
func (w *writer) explain(err error) error {
	brokers := strings.Join(w.brokers, ",")
	keys := w.sink.KeyName("user") + " and " + w.sink.KeyName("password")
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return fmt.Errorf("there is no topic %s: make it, as by kafka-topics.sh --bootstrap-server %s --create --topic %[1]s", w.topic, brokers)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("xpd may not write to the topic %s: allow Write on it to the user in %s", w.topic, w.sink.KeyName("user"))
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("xpd may not produce: allow Write on the topic %s and, before Kafka 2.8, IdempotentWrite on the cluster", w.topic)
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return fmt.Errorf("the brokers take no %s bytes at once: %s", words.Count(int64(w.limit.Load())), w.raiseLimit())
	case errors.Is(err, kerr.UnsupportedForMessageFormat), errors.Is(err, kerr.UnsupportedCompressionType):
		return errors.New("the brokers do not take these messages, as some take no compressed ones: write compression=none into the address")
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Errorf("the brokers do not offer %s: write theirs into the address, as %s", w.sasl, mechanisms)
	case errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("the brokers want no SASL at %s: name their port for it, or take %s out of the file of keys", brokers, keys)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("the brokers refuse %s with sasl=%s: correct these in each host's file of keys", keys, w.sasl)
	case errors.Is(err, kgo.ErrRecordTimeout):
		return fmt.Errorf("the brokers at %s have acknowledged nothing for %s: start those that are down; the topic %s needs as many as its min.insync.replicas", brokers, patience, w.topic)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the brokers at %s, or those that they advertise, do not answer in time: if they are well, check that they want %s", brokers, w.way(keys))
	case hungUp, errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("the brokers at %s hang up: if they are well, check that they want %s", brokers, w.way(keys))
	case errors.As(err, new(*kerr.Error)):
		return fmt.Errorf("topic %s: %w", w.topic, err)
	}
	// The address may be another than the sink's, which puzzles everybody who has Kafka in a container.
	return fmt.Errorf("the brokers at %s, or those that they advertise: %w", brokers, remote.Advise(err))
}

// way says how the brokers are called.
func (w *writer) way(keys string) string {
	way := "tls=off"
	if w.tls {
		way = "tls=on"
	}
	if w.sasl == "" {
		return way + " and no SASL, whose keys would be " + keys
	}
	return way + " and sasl=" + w.sasl + " with " + keys
}

func (w *writer) Close() error {
	w.close()
	return nil
}
