package pgcluster

import "time"

// Roster is the cluster-wide registry of tokens and console users, which supplements the nodes' token files. Readers
// share a Roster, so it is never modified in place. It contains token hashes, so no route returns it.
type Roster struct {
	Version uint64      `json:"version"` // increases with every change
	Tokens  []Admission `json:"tokens,omitempty"`
	People  []Admission `json:"people,omitempty"`  // console users, by their single sign-on name
	Revoked []Admission `json:"revoked,omitempty"` // revoked tokens from the token files
}

// Admission is one entry of a Roster.
type Admission struct {
	Holder

	Hash string `json:"hash,omitempty"` // the token's hash; empty for a user
}

// Holder is a token or a console user, as shown to admins.
type Holder struct {
	Name    string    `json:"name" jsonschema:"required"`
	Roles   []string  `json:"roles" jsonschema:"required"`
	Person  string    `json:"person,omitempty"` // The token's owner.
	Expires time.Time `json:"expires,omitzero"`
	By      string    `json:"by,omitempty"` // The admin who created, changed or revoked the entry.
	At      time.Time `json:"at,omitzero"`

	// True if the entry comes from the responding node's token file or options, and not from the cluster state.
	OnHost  bool `json:"on_host,omitempty"`
	Revoked bool `json:"revoked,omitempty"` // True if the token is revoked, although the token file may still list it.
}

// Holders lists the tokens and console users that have access.
type Holders struct {
	Tokens []Holder `json:"tokens" jsonschema:"required"`
	People []Holder `json:"people" jsonschema:"required"`
	// True if a sign-in proxy is configured. Without a proxy or OpenID Connect, the list of users has no effect.
	SignInProxy bool     `json:"sign_in_proxy" jsonschema:"required"`
	Everybody   []string `json:"everybody,omitempty"` // The default roles of all other users who use single sign-on.
	// Present if console users sign in with OpenID Connect.
	OIDC *OIDCAccess `json:"oidc,omitempty"`
}

// OIDCAccess describes who has access through OpenID Connect.
type OIDCAccess struct {
	Groups []GroupGrant `json:"groups" jsonschema:"required"` // The groups that have roles on the responding node.
	Users  []OIDCUser   `json:"users" jsonschema:"required"`  // The users who have signed in during the last 30 days.
}

// GroupGrant lists the roles of the members of one of the identity provider's groups.
type GroupGrant struct {
	Name  string   `json:"name" jsonschema:"required"`
	Roles []string `json:"roles" jsonschema:"required"`
}

// OIDCUser is a console user who has signed in with OpenID Connect.
type OIDCUser struct {
	Name       string    `json:"name" jsonschema:"required"`
	Groups     []string  `json:"groups,omitempty"`                   // The groups that had roles at the latest sign-in.
	Roles      []string  `json:"roles" jsonschema:"required"`        // The current roles. Individual roles replace those of the groups.
	SignedInAt time.Time `json:"signed_in_at" jsonschema:"required"` // The time of the latest sign-in.
}

// NewToken is a newly created token. Its secret is shown only this once.
type NewToken struct {
	Holder

	Token      string `json:"token" jsonschema:"required"`
	SigningKey string `json:"signing_key,omitempty"` // The key for signing user tokens. It is set if the token has the roles assign and ingest.
}
