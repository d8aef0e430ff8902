package readback

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/xpd-platform/xpd/pipeline"
)

// Kafka reads a topic from its beginning to its current end. Content.Through is the export offset of the partition that is
// furthest behind, and Content.Whole reports whether that partition has the complete backfill.
func Kafka(ctx context.Context, brokers []string, topic string) (Content, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic))
	if err != nil {
		return Content{}, err
	}
	defer client.Close()
	ends, err := fetchEndOffsets(ctx, client, topic)
	if err != nil {
		return Content{}, fmt.Errorf("fetch the end offsets of topic %s: %w", topic, err)
	}
	var c Content
	marks, tables := make([]checkpoint, len(ends)), pipeline.Tables()
	maps.DeleteFunc(ends, func(_ int32, end int64) bool { return end == 0 })
	for len(ends) > 0 {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return Content{}, fmt.Errorf("read %s: %w", topic, err)
		}
		for m := range fetched.RecordsAll() {
			if err := addMessage(&c, tables, m, &marks[m.Partition]); err != nil {
				return Content{}, fmt.Errorf("offset %d of partition %d: %w", m.Offset, m.Partition, err)
			}
			if m.Offset+1 >= ends[m.Partition] {
				delete(ends, m.Partition)
			}
		}
	}
	least := slices.MinFunc(marks, checkpoint.compare)
	c.Through, c.Whole = least.Place, least.Whole
	return c, nil
}

// addMessage adds a Kafka message to c. If the message is a progress marker, addMessage instead advances progress, the checkpoint
// of the message's partition.
func addMessage(c *Content, tables []*pipeline.Table, m *kgo.Record, progress *checkpoint) error {
	if string(m.Key) == "_place" {
		var reported checkpoint
		err := json.Unmarshal(m.Value, &reported)
		if reported.compare(*progress) > 0 {
			*progress = reported
		}
		return err
	}
	r, err := decode(tables, m.Value)
	if err != nil {
		return err
	}
	if string(m.Key) != r.Table.Name+"/"+r.Key() {
		return fmt.Errorf("record %s of table %s has the wrong message key %s", r.Key(), r.Table.Name, m.Key)
	}
	c.Records = append(c.Records, r)
	return nil
}

// fetchEndOffsets returns the next Kafka offset of each partition.
func fetchEndOffsets(ctx context.Context, client *kgo.Client, topic string) (map[int32]int64, error) {
	describe := kmsg.NewPtrMetadataRequest()
	describe.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	described, err := describe.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(described.Topics) != 1 || len(described.Topics[0].Partitions) == 0 {
		return nil, errors.New("the topic does not exist")
	}
	list := kmsg.NewPtrListOffsetsRequest()
	list.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, p := range described.Topics[0].Partitions {
		last := kmsg.NewListOffsetsRequestTopicPartition()
		last.Partition, last.Timestamp = p.Partition, -1
		list.Topics[0].Partitions = append(list.Topics[0].Partitions, last)
	}
	listed, err := list.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	ends := map[int32]int64{}
	for _, t := range listed.Topics {
		for _, p := range t.Partitions {
			ends[p.Partition], err = p.Offset, errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return ends, err
}
