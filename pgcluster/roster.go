package pgcluster

import "time"

// Roster is whom admins have let in and shut out, beside the nodes' token files. It is shared
// between readers and never changed in place. It has hashes of tokens: no route gives it out.
type Roster struct {
	Version uint64      `json:"version"` // grows with every change
	Tokens  []Admission `json:"tokens,omitempty"`
	People  []Admission `json:"people,omitempty"`  // whom a sign-in proxy names
	Revoked []Admission `json:"revoked,omitempty"` // tokens of the files
}

// Admission is a line of a Roster.
type Admission struct {
	Holder

	Hash string `json:"hash,omitempty"` // of a token
}

// Holder is a token or a person, as admins see them.
type Holder struct {
	Name    string    `json:"name"`
	Roles   []string  `json:"roles"`
	Person  string    `json:"person,omitempty"` // whose token it is
	Expires time.Time `json:"expires,omitzero"`
	By      string    `json:"by,omitempty"` // who made it, changed it, or revoked it
	At      time.Time `json:"at,omitzero"`

	// OnHost is what the token file or the options of the node that answers say, and not the Roster.
	OnHost  bool `json:"on_host,omitempty"`
	Revoked bool `json:"revoked,omitempty"` // though the file still has it
}

// Holders is who may get in.
type Holders struct {
	Tokens []Holder `json:"tokens"`
	People []Holder `json:"people"`
	// SignInProxy says that there is one; without, People count for nothing. Everybody are the
	// roles of others whom it names.
	SignInProxy bool     `json:"sign_in_proxy"`
	Everybody   []string `json:"everybody,omitempty"`
}

// NewToken is a token at the only time that it is shown.
type NewToken struct {
	Holder

	Token      string `json:"token"`
	SigningKey string `json:"signing_key,omitempty"` // if it has the roles to sign for pages
}
