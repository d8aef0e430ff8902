// Package kafka implements the Kafka sink. It writes one message per record, partitioned by table and key. Once all
// messages of a batch are acknowledged, every partition gets a marker message with the export offset, so consumers can
// track progress even on partitions without changes.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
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
	offsetMarker = "_place" // the key and the table name of offset marker messages

	defaultLimit    = 1_000_012 // assumed max.message.bytes if the brokers do not report it
	minLimit        = 512       // the smallest limit that the client library accepts
	maxLimit        = 16 << 20
	messageOverhead = 128 // bytes that Kafka adds to a batch of one message

	deliveryTimeout = 30 * time.Second // per message; long enough for the brokers to elect a new leader
)

type writer struct {
	address

	sink   pipeline.Sink
	client *kgo.Client
	close  func() // closes client; safe to call more than once

	limit      atomic.Int32 // maximum size of a message, in bytes
	partitions atomic.Int64 // the highest partition count that the client has seen
}

// Open verifies that the brokers accept the credentials, and that the topic exists and is writable. It does not create
// the topic, because its owner should choose the partitions, replicas and retention.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	a, err := parseAddress(s, keys)
	if err != nil {
		return nil, err
	}
	options, err := a.clientOptions(s.CA, keys)
	if err != nil {
		return nil, err
	}
	w := &writer{address: a, sink: s}
	w.limit.Store(defaultLimit)
	w.client, err = kgo.NewClient(append(options,
		kgo.ClientID("xpd"), kgo.DisableClientMetrics(), kgo.DefaultProduceTopic(a.topic), kgo.ProducerBatchCompression(a.codec),
		kgo.RequiredAcks(kgo.AllISRAcks()), // the producer is also idempotent, by default
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(w.partitioner)),
		kgo.ProducerBatchMaxBytesFn(func(string) int32 { return w.limit.Load() }),
		kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.AllowIdempotentProduceCancellation(), // delivery is at-least-once anyway
		kgo.MetadataMinAge(time.Second), kgo.DialTimeout(5*time.Second),
	)...)
	if err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}
	w.close = sync.OnceFunc(w.client.Close)
	if err := w.runWithContext(ctx, w.probe); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// runWithContext runs work and closes the client when ctx ends. Otherwise the client would keep waiting for a broker
// that hangs.
func (w *writer) runWithContext(ctx context.Context, work func(context.Context) error) error {
	defer context.AfterFunc(ctx, w.close)()
	if err := work(ctx); err != nil {
		return w.explainError(cmp.Or(ctx.Err(), err))
	}
	return nil
}

// probe checks that the brokers respond and that xpd may write to the topic. It also reads the topic's partition count
// and message size limit.
func (w *writer) probe(ctx context.Context) error {
	if err := w.client.Ping(ctx); err != nil { // Ping tries each broker only once, so it fails fast
		return err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &w.topic}}, true
	resp, err := req.RequestWith(ctx, w.client)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return kerr.UnknownTopicOrPartition
	}
	topic := resp.Topics[0]
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return err
	}
	if allowed := topic.AuthorizedOperations; allowed > 0 && allowed&(1<<kmsg.ACLOperationWrite) == 0 { // some brokers do not report authorized operations
		return kerr.TopicAuthorizationFailed
	}
	w.partitions.Store(int64(len(topic.Partitions)))
	if _, _, err := w.client.ProducerID(ctx); err != nil {
		return err
	}
	w.readMessageLimit(ctx)
	return nil
}

// readMessageLimit reads the topic's max.message.bytes. It ignores failures, because a producer may lack the necessary
// permission.
func (w *writer) readMessageLimit(ctx context.Context) {
	const name = "max.message.bytes"
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: w.topic, ConfigNames: []string{name}}}
	resp, err := req.RequestWith(ctx, w.client)
	if err != nil || len(resp.Resources) != 1 {
		return
	}
	for _, c := range resp.Resources[0].Configs {
		if c.Name != name || c.Value == nil {
			continue
		}
		if n, err := strconv.ParseInt(*c.Value, 10, 32); err == nil {
			w.limit.Store(min(max(minLimit, int32(n)), maxLimit))
		}
	}
}

// partitioner maps keys to the same partitions as Kafka's own producer does. Offset markers go to their preset
// partition. The returned function also updates w.partitions.
func (w *writer) partitioner(topic string) func(*kgo.Record, int) int {
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	return func(m *kgo.Record, n int) int {
		w.partitions.Store(max(w.partitions.Load(), int64(n)))
		if string(m.Key) == offsetMarker {
			return int(m.Partition)
		}
		return byKey.Partition(m, n)
	}
}

func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	// Encode all messages before sending any. Otherwise one unsendable record would add duplicates of the other records
	// to the topic on every retry.
	messages := make([]*kgo.Record, len(b.Records))
	var text []byte
	for i, r := range b.Records {
		var err error
		if text, err = r.AppendJSON(text[:0]); err != nil {
			return err
		}
		m := newMessage(r.Table.Name, r.Table.Name+"/"+r.Key(), text)
		if size, limit := messageOverhead+len(r.Table.Name)+len(m.Key)+len(m.Value), w.limit.Load(); size > int(limit) {
			return fmt.Errorf("the record %s has %s bytes, but the message size limit is %s: %s", m.Key, words.Count(size), words.Count(int64(limit)), w.raiseLimitAdvice())
		}
		messages[i] = m
	}
	return w.runWithContext(ctx, func(ctx context.Context) error {
		if err := w.client.ProduceSync(ctx, messages...).FirstErr(); err != nil {
			return err
		}
		text = fmt.Appendf(nil, `{"table":%q,"generation":%d,"position":%d,"whole":%t,"batch":%q}`, offsetMarker, b.Through.Generation, b.Through.Position, b.Whole, b.ID)
		var markers []*kgo.Record
		for p := int32(0); int64(p) < w.partitions.Load(); p++ {
			markers = append(markers, newMessage(offsetMarker, offsetMarker, text))
			markers[p].Partition = p
		}
		return w.client.ProduceSync(ctx, markers...).FirstErr()
	})
}

func newMessage(table, key string, value []byte) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: append([]byte(nil), value...), Headers: []kgo.RecordHeader{{Key: "table", Value: []byte(table)}}}
}

func (w *writer) raiseLimitAdvice() string {
	return fmt.Sprintf("raise max.message.bytes of the topic %s, and grant xpd DescribeConfigs on the topic", w.topic)
}

// explainError converts err to an error with advice. It never includes a broker's own SASL error text, which may quote a
// credential.
func (w *writer) explainError(err error) error {
	brokers := strings.Join(w.brokers, ",")
	credentialNames := w.sink.KeyName("user") + " and " + w.sink.KeyName("password")
	connectionClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return fmt.Errorf("the topic %s does not exist: create it, for example with kafka-topics.sh --bootstrap-server %s --create --topic %[1]s "+
			"--replication-factor 3 --config min.insync.replicas=2", w.topic, brokers)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("xpd is not authorized to write to the topic %s: grant Write on the topic to the user in %s", w.topic, w.sink.KeyName("user"))
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("xpd is not authorized to produce messages: grant Write on the topic %s and, before Kafka 2.8, IdempotentWrite on the cluster", w.topic)
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return fmt.Errorf("the brokers reject batches of up to %s bytes as too large: %s", words.Count(int64(w.limit.Load())), w.raiseLimitAdvice())
	case errors.Is(err, kerr.UnsupportedForMessageFormat), errors.Is(err, kerr.UnsupportedCompressionType):
		return errors.New("the brokers reject the message format, possibly because they do not support compression: add compression=none to the address")
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Errorf("the brokers do not support the SASL mechanism %s: set their mechanism in the address, as %s", w.sasl, mechanisms)
	case errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("the brokers do not use SASL at %s: use their SASL port, or remove %s from the credentials file", brokers, credentialNames)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("the brokers reject %s with sasl=%s: correct these credentials in each host's credentials file", credentialNames, w.sasl)
	case errors.Is(err, kgo.ErrRecordTimeout):
		return fmt.Errorf("the brokers at %s have not acknowledged a message for %s: start the brokers that are down; "+
			"the topic %s needs at least min.insync.replicas brokers", brokers, deliveryTimeout, w.topic)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("the brokers at %s, or their advertised addresses, did not respond in time: if the brokers are healthy, check that they expect %s",
			brokers, w.securitySettings(credentialNames))
	case connectionClosed, errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("the brokers at %s closed the connection: if the brokers are healthy, check that they expect %s", brokers, w.securitySettings(credentialNames))
	case errors.As(err, new(*kerr.Error)):
		return fmt.Errorf("topic %s: %w", w.topic, err)
	}
	// The failing address may be an advertised address instead of the sink's, which is a common surprise when Kafka
	// runs in a container.
	return fmt.Errorf("the brokers at %s, or their advertised addresses: %w", brokers, remote.Advise(err))
}

// securitySettings describes the TLS and SASL settings in use, for error messages.
func (w *writer) securitySettings(credentialNames string) string {
	settings := "tls=off"
	if w.tls {
		settings = "tls=on"
	}
	if w.sasl == "" {
		return settings + " and no SASL (to use SASL, set " + credentialNames + ")"
	}
	return settings + " and sasl=" + w.sasl + " with " + credentialNames
}

func (w *writer) Close() error {
	w.close()
	return nil
}
