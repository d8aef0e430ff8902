// Package access authenticates and authorizes HTTP requests. Services and users present tokens that carry roles. Nodes
// authenticate to each other with the cluster secret and their certificates. The package opens no connections and
// issues no certificates.
//
// A token has 32 random bytes, and only its SHA-256 hash is stored. Because 256 bits cannot be guessed, no slow hash is
// needed and the token file can be world-readable. A lookup compares the hash with every entry, so its duration reveals
// neither how close a guess was nor which tokens exist.
//
// Invalid tokens are counted by source address. A source that has sent too many gets status 429 for further invalid
// tokens. This limit never blocks a valid token.
package access
