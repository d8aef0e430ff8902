package pgcluster

import "time"

// EndpointKind identifies one of the stable ports that a node offers to PostgreSQL clients.
//
//openapi:schema {"enum": ["primary", "standby", "pooled"]}
type EndpointKind string

// Kinds of endpoints.
const (
	EndpointPrimary EndpointKind = "primary" // Each client gets its own session on the primary.
	EndpointStandby EndpointKind = "standby" // Each client gets its own session on a standby within the lag limit.
	EndpointPooled  EndpointKind = "pooled"  // Clients share sessions on the primary, one transaction at a time.
)

// EndpointKinds returns all kinds in the order of their ports.
func EndpointKinds() []EndpointKind {
	return []EndpointKind{EndpointPrimary, EndpointStandby, EndpointPooled}
}

// EndpointState describes how an endpoint currently treats clients.
//
//openapi:schema {"enum": ["open", "paused", "closed"]}
type EndpointState string

// States of an endpoint.
const (
	EndpointOpen   EndpointState = "open"   // Clients reach the target.
	EndpointPaused EndpointState = "paused" // Clients wait for the next target.
	EndpointClosed EndpointState = "closed" // The port refuses connections.
)

// Endpoint is the status of one stable port.
type Endpoint struct {
	Kind    EndpointKind  `json:"kind"`
	Address string        `json:"address"` // The address that clients connect to, as HOST:PORT.
	State   EndpointState `json:"state"`
	Target  NodeID        `json:"target,omitempty"` // The node whose PostgreSQL an open endpoint connects to.
}

// Endpoints is the status of a node's stable ports.
type Endpoints struct {
	Ports              []Endpoint    `json:"ports"`
	PreparedStatements bool          `json:"prepared_statements"` // True if the pooled port supports named prepared statements.
	DrainTimeout       time.Duration `json:"drain_timeout_ns"`    // How long pooled transactions may delay a planned change of primary.
	Drained            uint64        `json:"drained,omitempty"`   // The last upcoming epoch for which the pooled port has finished draining.
}

// Port returns the endpoint of a kind. The receiver may be nil, as it is for a node without endpoints.
func (e *Endpoints) Port(kind EndpointKind) (Endpoint, bool) {
	if e != nil {
		for _, port := range e.Ports {
			if port.Kind == kind {
				return port, true
			}
		}
	}
	return Endpoint{}, false
}
