package experiment

import "time"

// AttributeType is the JSON type of an attribute's value.
type AttributeType string

// Types of attributes.
const (
	AttributeString  AttributeType = "string"
	AttributeNumber  AttributeType = "number"
	AttributeBoolean AttributeType = "boolean"
	AttributeList    AttributeType = "list"
)

// ReceivedNames lists the event types and attribute names that applications, imports and feeds have sent. Each list has the
// 500 most recently seen names at most, sorted by name.
type ReceivedNames struct {
	Events     []ReceivedName `json:"events"`
	Attributes []ReceivedName `json:"attributes"`
}

// ReceivedName is an event type or the name of a targeting attribute.
type ReceivedName struct {
	Name string `json:"name"`
	// The type of a recent value of the attribute. Absent for an event type, and if the type is unknown.
	Type AttributeType `json:"type,omitempty" jsonschema:"enum=string,enum=number,enum=boolean,enum=list"`
	// When the name last arrived, accurate to about a minute. Absent if the name has arrived only at an earlier version of xpd.
	LastSeenAt time.Time `json:"last_seen_at,omitzero"`
}
