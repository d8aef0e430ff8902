package pgcluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// HBA holds the managed pg_hba.conf rules for applications. They replace the default rule or the adopted rules, and
// follow the rules for xpd's own roles. A value is immutable.
//
//openapi:inline
type HBA struct {
	Revision uint64   `json:"revision"` // Increases with every change of the rules.
	Rules    []string `json:"rules"`
}

// Equal reports whether h and o are both nil or have the same content.
func (h *HBA) Equal(o *HBA) bool {
	return h == o || h != nil && o != nil && h.Revision == o.Revision && slices.Equal(h.Rules, o.Rules)
}

// IsOwnRole reports whether name is one of the PostgreSQL roles that xpd itself uses.
func IsOwnRole(name string) bool {
	return name == "xpd" || name == "xpd_admin" || name == "xpd_replication"
}

// HBARule is a pg_hba.conf rule for TCP connections. Values keep their quotes, which turn a keyword into a name.
type HBARule struct {
	Type      string
	Databases []string
	Users     []string
	Address   string // a network, a host name, a keyword, or an IP address and its mask with a space between them
	Method    string
	Options   []string
}

// String returns the rule as one line, with single spaces between the fields.
func (r HBARule) String() string {
	return strings.Join(append([]string{r.Type, strings.Join(r.Databases, ","), strings.Join(r.Users, ","), r.Address, r.Method}, r.Options...), " ")
}

var (
	hbaToken    = regexp.MustCompile(`^((?:"[^"]*"|[^"\s,#])+)(,?)\s*`)
	hbaName     = regexp.MustCompile(`^(?:"[^"]+"|[^"]+)$`)
	hbaHostName = regexp.MustCompile(`^\.?(?:[\w-]+\.)*[A-Za-z][\w-]*$`)
	hbaSecret   = regexp.MustCompile(`"(ldapbindpasswd|radiussecrets?)=(?:[^"]|"")*"|\b(ldapbindpasswd|radiussecrets?)=(?:"[^"]*"|\S)*`)
)

// RedactHBARule replaces the secrets in a rule with Hidden, and normalizes the rule if ParseHBARule accepts the result.
func RedactHBARule(line string) string {
	line = hbaSecret.ReplaceAllString(line, "${1}${2}="+Hidden)
	if r, err := ParseHBARule(line); err == nil {
		return r.String()
	}
	return line
}

// ParseHBARule parses a rule for applications, and drops its comment. It rejects rules that xpd does not allow, and
// leaves the validation of the method's options to PostgreSQL. Errors contain no option values.
func ParseHBARule(line string) (HBARule, error) {
	fields, err := splitHBARule(strings.TrimSpace(line))
	if err != nil {
		return HBARule{}, err
	}
	if len(fields) > 0 && fields[0][0] == "local" {
		return HBARule{}, errors.New("local rules are not allowed, because the socket is private to xpd: use a host rule for 127.0.0.1/32")
	}
	if len(fields) > 4 && len(fields[3])+len(fields[4]) == 2 && isIP(fields[3][0]) && isIP(fields[4][0]) {
		fields = slices.Replace(fields, 3, 5, []string{fields[3][0] + " " + fields[4][0]})
	}
	if len(fields) < 5 {
		return HBARule{}, errors.New("a rule needs the fields TYPE DATABASE USER ADDRESS METHOD, as in: hostssl shop shop 10.0.0.0/24 scram-sha-256")
	}
	r := HBARule{
		Type: strings.Join(fields[0], ","), Databases: fields[1], Users: fields[2],
		Address: strings.Join(fields[3], ","), Method: strings.Join(fields[4], ","), Options: slices.Concat(fields[5:]...),
	}
	return r, cmp.Or(
		r.checkSecrets(), checkKeyword("connection type", r.Type, "host, hostssl, hostnossl, hostgssenc, hostnogssenc"), r.checkNames(), r.checkAddress(),
		checkKeyword("method", r.Method, "scram-sha-256, reject, cert, md5, password, ldap, radius, gss, pam, ident, trust"))
}

// splitHBARule returns the comma-separated values of each field.
func splitHBARule(line string) (fields [][]string, err error) {
	if strings.ContainsFunc(line, func(c rune) bool { return c != '\t' && !unicode.IsPrint(c) }) {
		return nil, errors.New("a rule must be one line, without control characters or no-break spaces")
	}
	for continues := false; continues || line != "" && line[0] != '#'; {
		m := hbaToken.FindStringSubmatch(line)
		switch {
		case m == nil:
			return nil, errors.New("the rule has an unclosed quote or a misplaced comma")
		case m[1][0] == '@':
			return nil, errors.New("a rule cannot include a file with @: list the names, or use +GROUP")
		case strings.HasSuffix(m[1], `\`):
			return nil, errors.New("a rule cannot continue with a backslash: write the rule on one line")
		case continues:
			fields[len(fields)-1] = append(fields[len(fields)-1], m[1])
		default:
			fields = append(fields, []string{m[1]})
		}
		line, continues = line[len(m[0]):], m[2] != ""
	}
	return fields, nil
}

func isIP(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

func checkKeyword(field, value, allowed string) error {
	if slices.Contains(strings.Split(allowed, ", "), value) {
		return nil
	}
	return fmt.Errorf("unknown %s %q: use one of %s", field, value, allowed)
}

func (r HBARule) checkSecrets() error {
	for _, m := range hbaSecret.FindAllStringSubmatch(r.String(), -1) {
		if name := m[1] + m[2]; m[0] != name+"="+Hidden {
			return fmt.Errorf("the option %s is not allowed, because rules are stored and shown in plain text: use a method without a secret, such as an LDAP simple bind", name)
		}
	}
	return nil
}

func (r HBARule) checkNames() error {
	for _, name := range slices.Concat(r.Databases, r.Users) {
		if !hbaName.MatchString(name) { // PostgreSQL would drop the quotes, and could read the rest as a keyword.
			return fmt.Errorf("invalid name %s: put quotes around the whole name", name)
		}
	}
	if slices.Contains(r.Databases, "replication") {
		return errors.New("rules for physical replication are not allowed, because only cluster members may stream: for logical replication, name the database")
	}
	for _, name := range r.Users {
		if IsOwnRole(strings.Trim(name, `"`)) {
			return fmt.Errorf("xpd manages the rules for the role %s: remove that role from the rule", name)
		}
	}
	return nil
}

func (r HBARule) checkAddress() error {
	if ip, err := netip.ParseAddr(r.Address); err == nil {
		return fmt.Errorf("the address %s needs a prefix length: for a single host, write %s/%d", ip, ip, ip.BitLen())
	}
	address := strings.Trim(r.Address, `"`)
	ip, mask, _ := strings.Cut(address, " ")
	if _, err := netip.ParsePrefix(address); err == nil || isIP(ip) && isIP(mask) || hbaHostName.MatchString(address) {
		return nil
	}
	return fmt.Errorf("invalid address %q: use one network such as 10.0.0.0/24, a host name, or all", r.Address)
}

// Covers reports whether r certainly matches every connection that o matches. It does not resolve groups or host names.
func (r HBARule) Covers(o HBARule) bool {
	coversNames := func(wide, narrow []string) bool {
		return slices.Contains(wide, "all") || !slices.ContainsFunc(narrow, func(name string) bool { return !slices.Contains(wide, name) })
	}
	wide, _ := netip.ParsePrefix(r.Address) // An invalid prefix overlaps nothing.
	narrow, _ := netip.ParsePrefix(o.Address)
	coversAddress := r.Address == "all" || r.Address == o.Address || wide.Overlaps(narrow) && wide.Bits() <= narrow.Bits()
	return (r.Type == "host" || r.Type == o.Type) && coversNames(r.Databases, o.Databases) && coversNames(r.Users, o.Users) && coversAddress
}

// IsCatchAll reports whether the rule matches every database, role and address.
func (r HBARule) IsCatchAll() bool {
	everywhere := r.Address == "all" || strings.HasSuffix(r.Address, "/0")
	return everywhere && slices.Contains(r.Databases, "all") && slices.Contains(r.Users, "all")
}
