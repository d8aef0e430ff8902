// Package erasure keeps a record of erased IDs outside the database, so that a restore cannot undo an erasure.
//
// The record is a [Ledger]. The database, each node's directory and each backup repository have a copy, and a [Syncer] on every
// node merges the copies. docs/internals/decisions/erasure-ledger.md explains the design.
package erasure

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// FileName is the name of the ledger in a node's directory and in a backup repository.
const FileName = "erasures"

// Secret is the key of a Hash.
type Secret [32]byte

// Hash is the keyed hash of a unit key, as the SQL function erasure_hash computes it.
type Hash [16]byte

// Ledger is a set of erasures that only grows, so copies can be merged in any order. The zero value is an empty ledger.
type Ledger struct {
	Secrets []Secret       // Each hash was computed with one of these secrets.
	Times   map[Hash]int64 // the latest erasure of each ID, in microseconds since 1970
}

// IsEmpty reports whether the ledger has neither erasures nor secrets.
func (l *Ledger) IsEmpty() bool { return len(l.Times)+len(l.Secrets) == 0 }

// Add records an erasure, unless the ledger has a later erasure of the same ID.
func (l *Ledger) Add(h Hash, micros int64) {
	if l.Times == nil {
		l.Times = map[Hash]int64{}
	}
	l.Times[h] = max(l.Times[h], micros)
}

// AddSecret records a secret, unless the ledger already has the secret.
func (l *Ledger) AddSecret(s Secret) {
	if !slices.Contains(l.Secrets, s) {
		l.Secrets = append(l.Secrets, s)
	}
}

// Merge adds the content of other to l.
func (l *Ledger) Merge(other Ledger) {
	for _, s := range other.Secrets {
		l.AddSecret(s)
	}
	for h, at := range other.Times {
		l.Add(h, at)
	}
}

// Without returns a new ledger with the erasures and secrets that other lacks.
func (l *Ledger) Without(other Ledger) (rest Ledger) {
	for _, s := range l.Secrets {
		if !slices.Contains(other.Secrets, s) {
			rest.AddSecret(s)
		}
	}
	for h, at := range l.Times {
		if at > other.Times[h] {
			rest.Add(h, at)
		}
	}
	return rest
}

func (l *Ledger) latest() (micros int64) {
	for _, at := range l.Times {
		micros = max(micros, at)
	}
	return micros
}

// Encode returns one line for each secret and each erasure. A line is the Base64 form of a CRC-32 and a record, and the record's
// length identifies its kind. The result starts with a line break, so it can be appended to a file whose last line is incomplete.
func (l *Ledger) Encode() (text []byte) {
	addLine := func(record []byte) {
		checksum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(record))
		text = base64.RawStdEncoding.AppendEncode(append(text, '\n'), append(checksum, record...))
	}
	for _, s := range l.Secrets {
		addLine(s[:])
	}
	for h, at := range l.Times {
		addLine(binary.BigEndian.AppendUint64(h[:], uint64(at))) //nolint:gosec // Decode reverses the conversion.
	}
	return text
}

// Decode parses the concatenated results of Encode. It skips damaged lines, whose content the other copies of the ledger restore.
func Decode(text []byte) (l Ledger) {
	for line := range bytes.Lines(text) {
		raw, err := base64.RawStdEncoding.AppendDecode(nil, line)
		if err != nil || len(raw) < crc32.Size || binary.BigEndian.Uint32(raw) != crc32.ChecksumIEEE(raw[crc32.Size:]) {
			continue
		}
		switch record := raw[crc32.Size:]; len(record) {
		case len(Secret{}):
			l.AddSecret(Secret(record))
		case len(Hash{}) + 8:
			l.Add(Hash(record), int64(binary.BigEndian.Uint64(record[len(Hash{}):]))) //nolint:gosec // See Encode.
		}
	}
	return l
}
