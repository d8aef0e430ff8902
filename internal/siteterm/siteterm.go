// Package siteterm keeps clients from returning to a site that a promotion has replaced. Such a site accepts writes until its
// first contact with the promoted site, and those writes are lost.
//
// The term of the active site serves as a fencing token. Nodes report the term in a header, a client repeats the newest term
// that it has seen, and an active site with an older term refuses the request. The header affects only its own request, so a
// client cannot stop a site.
package siteterm

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"
)

// Header is the name of the request and response header.
const Header = "Xpd-Site-Term"

// Term counts the changes of the active site within one pair of sites. The zero value means that no term is known.
type Term struct {
	Pair   string
	Number uint64
}

// Read returns the term in h, or the zero value if the header is missing or malformed.
func Read(h http.Header) Term { return parseTerm(h.Get(Header)) }

func parseTerm(value string) Term {
	pair, text, found := strings.Cut(value, "/")
	if !found || strings.ContainsFunc(pair, unicode.IsControl) {
		return Term{}
	}
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return Term{}
	}
	return Term{pair, number}
}

// Write stores t in h.
func (t Term) Write(h http.Header) { h.Set(Header, t.String()) }

func (t Term) String() string { return t.Pair + "/" + strconv.FormatUint(t.Number, 10) }

// Supersedes reports whether t is a later term of the same pair of sites.
func (t Term) Supersedes(other Term) bool { return t.Pair == other.Pair && t.Number > other.Number }

// Tracker holds the newest term that a client has seen. The zero value is ready for concurrent use.
type Tracker struct{ newest atomic.Pointer[Term] }

// Observe records the term of a response. A term of another pair of sites replaces the known term.
func (t *Tracker) Observe(response http.Header) {
	for seen := Read(response); seen.Pair != ""; {
		known := t.newest.Load()
		if known != nil && (*known == seen || known.Supersedes(seen)) || t.newest.CompareAndSwap(known, new(seen)) {
			return
		}
	}
}

// Stamp adds the newest term to the header of a request.
func (t *Tracker) Stamp(request http.Header) {
	if known := t.newest.Load(); known != nil {
		known.Write(request)
	}
}
