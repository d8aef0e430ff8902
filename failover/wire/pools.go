package wire

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// PoolAction is an operation on the connection pools of the endpoints.
//
//openapi:schema {"enum": ["pause", "resume", "reconnect", "refresh"]}
type PoolAction string

// Operations on connection pools.
const (
	PoolPause     PoolAction = "pause"     // New transactions on the pooled endpoint wait.
	PoolResume    PoolAction = "resume"    // A pause ends.
	PoolReconnect PoolAction = "reconnect" // Each server connection is replaced after its transaction or session.
	PoolRefresh   PoolAction = "refresh"   // The endpoints load the current roles, rules and settings immediately.
)

// PoolRequest changes the connection pools of all nodes.
type PoolRequest struct {
	Action PoolAction `json:"action"`
	// The databases whose pools change. A pause requires at least one. For other actions, the default is all databases.
	Databases []string `json:"databases,omitempty"`
	Seconds   int      `json:"seconds,omitempty"` // The duration of a pause, from 1 to 3600.
	Reason    string   `json:"reason,omitempty"`  // The reason, for the audit log.
}

// PoolResult is the response to a PoolRequest.
type PoolResult struct {
	Nodes    []pgcluster.NodeID `json:"nodes"`              // The nodes that made the change.
	Failures []PoolFailure      `json:"failures,omitempty"` // The nodes that did not confirm the change.
}

// PoolFailure is a node's failure to list or change its pools.
type PoolFailure struct {
	Node  pgcluster.NodeID `json:"node"`
	Error string           `json:"error"`
}

// EndpointPools lists connection pools.
type EndpointPools struct {
	Pools    []EndpointPool `json:"pools"`
	Pauses   []PausedPools  `json:"pauses,omitempty"`
	Failures []PoolFailure  `json:"failures,omitempty"` // The nodes whose pools are missing from the list.
}

// EndpointPool holds the connections of one role to one database through one endpoint of one node.
type EndpointPool struct {
	Node           pgcluster.NodeID       `json:"node"`
	Endpoint       pgcluster.EndpointKind `json:"endpoint"`
	Database       string                 `json:"database"`
	Role           string                 `json:"role"`
	Clients        int                    `json:"clients"`             // All client connections, including those that wait.
	MaxClients     int                    `json:"max_clients"`         // The role's client limit on this endpoint, for all databases together.
	WaitingClients int                    `json:"waiting_clients"`     // The clients that wait for a server connection.
	LongestWait    time.Duration          `json:"longest_wait_ns"`     // The longest current wait.
	ActiveServers  int                    `json:"active_servers"`      // The server connections that a client is using.
	IdleServers    int                    `json:"idle_servers"`        // The server connections that no client is using.
	PoolSize       int                    `json:"pool_size,omitempty"` // The limit of server connections, on the pooled endpoint.
}

// PausedPools describes a database whose pools are paused on one node's pooled endpoint.
type PausedPools struct {
	Node     pgcluster.NodeID `json:"node"`
	Database string           `json:"database"`
	Until    time.Time        `json:"until"`
}
