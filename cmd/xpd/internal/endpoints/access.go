package endpoints

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// hbaRule is a row of pg_hba_file_rules.
type hbaRule struct {
	Line             int
	Text             string // the line in pg_hba.conf
	Type             string
	Databases, Users []string
	Address, Netmask string
	Method           string
	HasOptions       bool
	Invalid          bool // PostgreSQL cannot parse the line
}

// accessFiles is PgBouncer's access configuration. The zero value admits nobody.
type accessFiles struct {
	hba         string   // the content of auth_hba_file
	users       string   // the content of auth_file
	unsupported []string // the rules that were made stricter, each with the reason
}

// translateAccess converts PostgreSQL's rules for PgBouncer. The result never admits a login that the rules reject, that
// comes from outside the allowed networks, or that lacks the role's password.
//
// PgBouncer skips lines that it cannot parse, even those that reject. The result therefore contains only quoted names,
// numeric networks and the keyword all. The result does not depend on which databases exist, so a client can log in
// immediately after CREATE DATABASE. PostgreSQL checks the CONNECT privilege when PgBouncer logs in.
func translateAccess(rules []hbaRule, roles []loginRole, allowed []netip.Prefix) *accessFiles {
	var hba, users strings.Builder
	for _, role := range roles {
		fmt.Fprintf(&users, "%s %s\n", quoteName(role.Name), quoteName(role.Verifier))
	}
	files := &accessFiles{users: users.String()}
	for _, rule := range rules {
		if rule.Invalid { // PostgreSQL still uses an earlier version of the file, which is unknown.
			return &accessFiles{unsupported: []string{fmt.Sprintf("line %d (invalid, so all logins are rejected)", rule.Line)}}
		}
		lines, reason := rule.translate(roles, allowed)
		hba.WriteString(lines)
		if reason != "" {
			files.unsupported = append(files.unsupported, fmt.Sprintf("line %d (%s)", rule.Line, reason))
		}
	}
	files.hba = hba.String()
	return files
}

// translate returns PgBouncer's lines for the rule, and the reason if the lines are stricter than the rule.
//
// A rule that needs more than a password rejects everything that it might match. A password rule whose matches are
// unknown is omitted, which is safe because every later line requires the password too.
func (r hbaRule) translate(roles []loginRole, allowed []netip.Prefix) (lines, reason string) {
	connection := r.Type
	switch connection { // PgBouncer never uses GSSAPI encryption.
	case "hostgssenc":
		return "", ""
	case "hostnogssenc":
		connection = "host"
	}
	method, reason := r.translateMethod()
	networks, exact := r.intersectNetworks(allowed)
	if !exact {
		reason = "address " + r.Address
	}
	if slices.ContainsFunc(slices.Concat(r.Databases, r.Users), r.isAmbiguous) {
		exact, reason = false, "regular expression or quoted keyword"
	}
	var b strings.Builder
	for _, role := range roles {
		if databases := r.matchDatabases(role); databases != "" {
			for _, network := range networks {
				fmt.Fprintf(&b, "%s %s %s %s %s\n", connection, databases, quoteName(role.Name), network, method)
			}
		}
	}
	switch {
	case b.Len() == 0: // The rule affects no client of the endpoints.
		return "", ""
	case !exact && method != "reject":
		return "", reason
	}
	return b.String(), reason
}

func (r hbaRule) translateMethod() (method, reason string) {
	switch {
	case r.Method == "reject":
		return "reject", ""
	case !slices.Contains([]string{"scram-sha-256", "md5", "trust"}, r.Method):
		return "reject", "method " + r.Method
	case r.HasOptions:
		return "reject", "authentication options"
	}
	return "scram-sha-256", ""
}

// intersectNetworks returns the parts of the allowed networks that the rule matches. If exact is false, the rule has a
// host name, samehost, samenet or a non-contiguous mask, and might match any address.
func (r hbaRule) intersectNetworks(allowed []netip.Prefix) (networks []netip.Prefix, exact bool) {
	addr, err := netip.ParseAddr(r.Address)
	mask, _ := netip.ParseAddr(r.Netmask)
	ones, bits := net.IPMask(mask.AsSlice()).Size()
	if err != nil || bits != addr.BitLen() {
		return allowed, r.Address == "all" && !r.isAmbiguous(r.Address)
	}
	own := netip.PrefixFrom(addr, ones).Masked()
	for _, network := range allowed {
		if network.Overlaps(own) {
			if own.Bits() > network.Bits() {
				network = own
			}
			networks = append(networks, network)
		}
	}
	return networks, true
}

// matchDatabases returns PgBouncer's list of the databases for which the rule might match the role.
func (r hbaRule) matchDatabases(role loginRole) string {
	if !slices.ContainsFunc(r.Users, func(token string) bool { return r.isAmbiguous(token) || matchesUser(token, role) }) {
		return ""
	}
	var quoted []string
	for _, token := range r.Databases {
		if token == "all" || r.isAmbiguous(token) {
			return "all"
		}
		for _, name := range expandDatabase(token, role) {
			if isQuotable(name) {
				quoted = append(quoted, quoteName(name))
			}
		}
	}
	return strings.Join(quoted, ",")
}

func matchesUser(token string, role loginRole) bool {
	if group, ok := strings.CutPrefix(token, "+"); ok {
		return slices.Contains(role.Groups, group)
	}
	return token == "all" || token == role.Name
}

// expandDatabase returns the databases that a token other than all stands for.
func expandDatabase(token string, role loginRole) []string {
	switch token {
	case "sameuser":
		return []string{role.Name}
	case "samerole", "samegroup":
		return role.Groups
	case "replication": // The keyword matches only physical replication.
		return nil
	}
	return []string{token}
}

// isAmbiguous reports whether the matches of a token are unknown. This applies to a regular expression, and to a keyword
// that the line has in quotes: quotes turn a keyword into a name, but pg_hba_file_rules removes them.
func (r hbaRule) isAmbiguous(token string) bool {
	keyword := strings.HasPrefix(token, "+") || slices.Contains([]string{"all", "sameuser", "samerole", "samegroup", "replication"}, token)
	return strings.HasPrefix(token, "/") || keyword && strings.Contains(r.Text, quoteName(token))
}

// isQuotable reports whether text fits on one line of PgBouncer's files.
func isQuotable(text string) bool { return !strings.ContainsFunc(text, unicode.IsControl) }

// quoteName quotes text for PgBouncer's access files and admin console.
func quoteName(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }
