package modelcheck

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// path is a way in which a shop sends its data to xpd.
type path struct {
	name   string
	events channel // for the events that are not versions of orders

	// sendOrder sends an order's history. It returns the orders as the manual says that this path expresses them.
	sendOrder func(*sender, shopmodel.Order) []shopmodel.Order
}

var paths = []path{
	{"http", viaHTTP, (*sender).sendAsPurchases},
	{"sdk", viaQueue, (*sender).sendAsPurchases},
	{"track", viaTrack, (*sender).sendAsPurchases},
	{"trigger", viaTrack, (*sender).sendByTrigger},
	{"feed", viaFeed, (*sender).sendByTimeCursor},
	{"feed-serial", viaFeed, (*sender).sendByIntegerCursor},
	{"csv", viaCSV, (*sender).sendAsPurchases},
	{"json", viaJSON, (*sender).sendAsPurchases},
	{"versions", viaCSV, (*sender).sendAsVersionsFile},
	{overlapPath, viaHTTP, (*sender).sendAsPurchases},
	{linesPath, viaCSV, (*sender).sendAsLines},
}

// channel is the transport of a message.
type channel string

const (
	viaHTTP    channel = "HTTP"      // requests without creation stamps
	viaQueue   channel = "SDK queue" // requests with stamps, which are late, repeated and reordered
	viaBrowser channel = "browser"   // unsigned events
	viaTrack   channel = "xpd.track"
	viaFeed    channel = "feed"   // rows in a table of events
	viaCSV     channel = "CSV"    // a file without event IDs
	viaJSON    channel = "JSON"   // a file with event IDs
	viaExport  channel = "export" // a file without event IDs that repeats events of the API

	viaTrigger       channel = "trigger"        // writes to a table of orders that has the trigger
	viaTimeCursor    channel = "time cursor"    // writes to a table of orders that a feed reads by updated_at
	viaIntegerCursor channel = "integer cursor" // writes to a table of orders that a feed reads by a revision number
	viaVersionsFile  channel = "versions file"  // a file of orders with a column for the time of change
	viaLines         channel = "lines"          // a CSV file of line items
	viaNestedLines   channel = "nested lines"   // a JSON file with an object and its line items for each version of an order
)

func (c channel) isFile() bool { return c == viaCSV || c == viaJSON }

// message is an event, or a write to a table of orders. Its IDs are unique among all stories and paths.
type message struct {
	shopmodel.Event // At is the timestamp, or an order's time of placing.

	id      uuid.UUID
	orderID string
	status  shopmodel.Status // of an order's row
	sentAt  time.Time
	via     channel
	round   int
	buyers  []string // of a refund's order
}

// sender turns the story of one seed into the messages of one path.
type sender struct {
	random

	path     path
	seed     uint64
	original shopmodel.Story
	story    shopmodel.Story // what the path expresses of the original, and the input of the model
	messages []message
}

func newSender(p path, seed uint64) *sender {
	s := &sender{random: random{rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(p.name)))))}, path: p, seed: seed, original: newStory(seed)}
	s.story = s.original
	s.story.Orders = nil
	for i, e := range s.original.Events {
		m := message{Event: e, sentAt: e.At, via: p.events}
		if e.IsUnsigned {
			m.via = viaBrowser
		} else if e.Type == shopmodel.Purchase && e.Total >= 0 && p.events != viaFeed && s.oneIn(2) {
			m.orderID = fmt.Sprint("single-", i)
		}
		s.send(m)
	}
	for _, o := range s.original.Orders {
		s.story.Orders = append(s.story.Orders, p.sendOrder(s, p.omitValues(o))...)
	}
	if p.name == overlapPath {
		s.addExports()
	}
	return s
}

// omitValues removes the values that the path cannot express. Only the purchases and refunds that an application sends have values.
func (p path) omitValues(o shopmodel.Order) shopmodel.Order {
	o.Versions, o.Refunds = slices.Clone(o.Versions), slices.Clone(o.Refunds)
	for i := range o.Versions {
		if p.name == "trigger" || p.events == viaFeed || p.events.isFile() {
			o.Versions[i].Value = nil
		}
	}
	for i := range o.Refunds {
		if p.events.isFile() {
			o.Refunds[i].Value = nil
		}
	}
	return o
}

// qualify makes the ID of a user or an order unique.
func (s *sender) qualify(id string) string { return fmt.Sprint(s.path.name, ":", s.seed, ":", id) }

// send delivers a message in the round of its sending. A queue can deliver later, and holds the message at least until m.round if it may.
func (s *sender) send(m message) {
	binary.BigEndian.PutUint64(m.id[:], s.Uint64())
	binary.BigEndian.PutUint64(m.id[8:], s.Uint64())
	m.id[6] = m.id[6]&0x1f | 0x40           // version 4, or version 5 as in the IDs that xpd derives
	if m.via == viaFeed || m.id[7]%4 != 0 { // An ID that is made from a hash can have any variant.
		m.id[8] = m.id[8]&0x3f | 0x80
	} else {
		m.id[8] &= 0x1f
	}
	m.round = max(m.round, roundOf(m.sentAt))
	if m.via == viaQueue {
		m.round = min(m.round+pick(s.random, 0, 0, 1, 3), s.deadline(m))
	}
	if m.User = s.qualify(m.User); m.orderID != "" {
		m.orderID = s.qualify(m.orderID)
	}
	s.messages = append(s.messages, m)
	if m.via == viaQueue && s.oneIn(4) {
		m.round = min(m.round+s.IntN(4), lastRound)
		s.messages = append(s.messages, m)
	}
}

// deadline returns the last round in which a queue may deliver a message. Reports must be right only once everything has arrived,
// and xpd discards data that an erasure has overtaken.
func (s *sender) deadline(m message) int {
	last := lastRound
	for _, c := range checks {
		if c.round >= roundOf(m.sentAt) {
			last = min(last, c.round)
		}
	}
	for _, user := range append([]string{m.User}, m.buyers...) {
		if erasedAt := s.erasureOf(user); m.sentAt.Before(erasedAt) {
			last = min(last, roundOf(erasedAt)-1)
		}
	}
	return last
}

func accountOf(user string) string {
	account, _, _ := strings.Cut(user, "-")
	return account
}

func (s *sender) erasureOf(user string) time.Time {
	if i := slices.IndexFunc(s.original.Erasures, func(e shopmodel.Erasure) bool { return e.User == accountOf(user) }); i >= 0 {
		return s.original.Erasures[i].At
	}
	return endOfTime
}
