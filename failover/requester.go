package failover

// defaultReason is recorded in the history if the requester of a change gives no reason.
const defaultReason = "requested"

// Asker identifies the requester of a change, as far as the requester is known.
type Asker struct {
	Name     string `json:"name,omitempty"`     // The name of the token. It is empty if the node requires no tokens.
	Operator string `json:"operator,omitempty"` // The operator's name as the client sent it. The name is not verified.
	From     string `json:"from,omitempty"`     // The client's address.
}

// String formats the requester for the history. It returns "" if the requester is unknown.
func (a Asker) String() string {
	switch {
	case a.Operator == "":
		return a.Name
	case a.Name == "" || a.Name == a.Operator:
		return a.Operator
	}
	return a.Operator + ", token " + a.Name
}
