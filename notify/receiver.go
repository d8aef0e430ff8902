package notify

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/mail"
	"regexp"
	"slices"
	"strings"
)

// Topic is a category of messages to which a receiver can subscribe.
type Topic string

// Topics.
const (
	TopicCluster     Topic = "cluster"  // failovers and critical findings
	TopicWarnings    Topic = "warnings" // warnings of pgctl doctor
	TopicExperiments Topic = "experiments"
	TopicFlags       Topic = "flags"
)

// Way is the transport by which messages reach a receiver.
type Way string

// The supported transports.
const (
	WayWebhook   Way = "webhook"
	WaySlack     Way = "slack"
	WayMail      Way = "mail"
	WayCommand   Way = "command"
	WayHeartbeat Way = "heartbeat" // receives only heartbeats, for a dead man's switch
)

// Receiver is a destination for notifications, as defined in a host's configuration. It holds the names of credentials,
// never their values.
type Receiver struct {
	Name  string
	Way   Way
	About []Topic // the topics to which the receiver subscribes

	Address               string // the URL of a webhook or heartbeat, unless AddressKey names a credential that holds the URL
	AddressKey            string // the name of the credential that holds the URL, or ""
	Secret, Authorization string // names of credentials

	To                 []string // the recipients of mail; the fields of this group apply only to mail
	From, Server, User string
	Password           string // the name of a credential
	TLS                string // starttls, implicit or off
	CA                 string // the path of a CA certificate

	Command []string // the program and its arguments
}

// Keys returns the names of the credentials that r needs.
func (r Receiver) Keys() []string {
	return slices.DeleteFunc([]string{r.AddressKey, r.Secret, r.Authorization, r.Password}, func(name string) bool { return name == "" })
}

const maxReceivers = 20

var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// allowedFields returns the additional configuration fields that each transport accepts.
func allowedFields() map[Way][]string {
	return map[Way][]string{
		WayWebhook: {"secret", "authorization", "about"}, WaySlack: {"about"}, WayCommand: {"about"}, WayHeartbeat: {"authorization"},
		WayMail: {"from", "server", "user", "password", "tls", "ca", "about"},
	}
}

// ParseReceivers parses receivers from decoded YAML or JSON. Its errors never quote a value, because the value could be
// a misplaced secret.
func ParseReceivers(value any) ([]Receiver, error) {
	byName, ok := value.(map[string]any)
	if !ok || len(byName) > maxReceivers {
		return nil, fmt.Errorf("expected a mapping of up to %d receivers by name, such as ops: {slack: CREDENTIAL-NAME}", maxReceivers)
	}
	var receivers []Receiver
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if !plainName.MatchString(name) {
			return nil, errors.New("a receiver's name must consist of 1 to 63 letters, digits, dots, dashes or underscores, and begin with a letter or digit")
		}
		fields, ok := byName[name].(map[string]any)
		if !ok {
			return nil, fmt.Errorf("%s: expected a name for the receiver, with one of webhook, slack, mail, command or heartbeat nested below the name", name)
		}
		r, err := (&receiverParser{fields: fields}).parseReceiver(name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		receivers = append(receivers, r)
	}
	return receivers, nil
}

// receiverParser parses the fields of one receiver, and remembers the first error.
type receiverParser struct {
	fields map[string]any
	err    error
}

func (p *receiverParser) fail(field, reason string) {
	if p.err == nil {
		p.err = fmt.Errorf("%s: %s", field, reason)
	}
}

// text returns a field as a trimmed string, or "" if the field is absent. It records an error for any other type.
func (p *receiverParser) text(field string) string {
	text, ok := p.fields[field].(string)
	if !ok && p.fields[field] != nil {
		p.fail(field, "expected a single string")
	}
	return strings.TrimSpace(text)
}

// list returns a field as a list of strings. It also accepts a single string.
func (p *receiverParser) list(field string) []string {
	items, ok := p.fields[field].([]any)
	if !ok {
		return slices.DeleteFunc([]string{p.text(field)}, func(s string) bool { return s == "" })
	}
	var out []string
	for _, item := range items {
		text, ok := item.(string)
		if !ok {
			p.fail(field, "expected a list of strings")
		}
		out = append(out, text)
	}
	return out
}

// credentialName returns a field that names a credential. It records an error if the field looks like the secret itself.
func (p *receiverParser) credentialName(field string) string {
	name := p.text(field)
	if name != "" && (!plainName.MatchString(name) || strings.HasPrefix(name, "whsec_")) {
		p.fail(field, "expected the name of a credential, not its value: add the value as NAME = KEY to the credentials file (keys, next to the cluster secret)")
	}
	return name
}

// parseTransport returns the receiver's only transport, and rejects the fields that this transport does not accept.
func (p *receiverParser) parseTransport() (Way, error) {
	var transports []Way
	for transport := range allowedFields() {
		if _, ok := p.fields[string(transport)]; ok {
			transports = append(transports, transport)
		}
	}
	if len(transports) != 1 {
		return "", errors.New("expected exactly one of webhook, slack, mail, command or heartbeat")
	}
	known := allowedFields()[transports[0]]
	for _, field := range slices.Sorted(maps.Keys(p.fields)) {
		if field != string(transports[0]) && !slices.Contains(known, field) {
			return "", fmt.Errorf("%.40s: unknown field for a %s receiver, which accepts only %s", field, transports[0], strings.Join(known, ", "))
		}
	}
	return transports[0], nil
}

func (p *receiverParser) parseReceiver(name string) (Receiver, error) {
	transport, err := p.parseTransport()
	if err != nil {
		return Receiver{}, err
	}
	r := Receiver{Name: name, Way: transport, About: p.parseTopics(), Secret: p.credentialName("secret"), Authorization: p.credentialName("authorization")}
	if len(p.list(string(transport))) == 0 {
		p.fail(string(transport), "is empty")
	}
	switch transport {
	case WayWebhook:
		if p.parseAddress(&r); r.Secret == "" {
			p.fail("secret", "is missing: specify the name of the credential that signs the messages")
		}
	case WayHeartbeat:
		p.parseAddress(&r)
		r.About = nil
	case WaySlack:
		r.AddressKey = p.credentialName("slack")
	case WayMail:
		p.parseMail(&r)
	case WayCommand:
		if r.Command = p.list("command"); len(r.Command) == 1 {
			if _, isShellLine := p.fields["command"].(string); isShellLine {
				r.Command = []string{"/bin/sh", "-c", r.Command[0]}
			}
		}
	}
	return r, p.err
}

// parseTopics returns the topics in the field about, or all topics if the field lists none.
func (p *receiverParser) parseTopics() []Topic {
	topics := []Topic{TopicCluster, TopicWarnings, TopicExperiments, TopicFlags}
	var chosen []Topic
	for _, name := range strings.FieldsFunc(strings.Join(p.list("about"), ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		if chosen = append(chosen, Topic(name)); !slices.Contains(topics, Topic(name)) {
			p.fail("about", "expected one or more of cluster, warnings, experiments and flags")
		}
	}
	if len(chosen) == 0 {
		return topics
	}
	return chosen
}

// parseAddress sets r.Address if the transport's field holds a URL, or r.AddressKey if the field names a credential.
func (p *receiverParser) parseAddress(r *Receiver) {
	field := string(r.Way)
	scheme, rest, literal := strings.Cut(p.text(field), "://")
	host, _, _ := strings.Cut(rest, "/")
	switch {
	case !literal && plainName.MatchString(scheme):
		r.AddressKey = scheme
	case scheme != "http" && scheme != "https" || host == "":
		p.fail(field, "expected a URL that begins with https:// or http://, or the name of a credential that holds the URL")
	case strings.Contains(host, "@"):
		p.fail(field, "a URL with a password belongs in the credentials file (keys, next to the cluster secret): specify the credential's name here")
	default:
		r.Address = p.text(field)
	}
}

func (p *receiverParser) parseMail(r *Receiver) {
	to, err := mail.ParseAddressList(strings.Join(p.list("mail"), ", "))
	if err != nil {
		p.fail("mail", "expected email addresses such as ops@example.com")
	}
	for _, a := range to {
		r.To = append(r.To, a.String())
	}
	r.From, r.Server, r.User, r.Password, r.TLS, r.CA = p.text("from"), p.text("server"), p.text("user"), p.credentialName("password"), p.text("tls"), p.text("ca")
	if _, err := mail.ParseAddress(r.From); err != nil {
		p.fail("from", "expected the sender's email address, such as xpd@example.com")
	}
	host, port, err := net.SplitHostPort(r.Server)
	if err != nil || host == "" || port == "" || strings.Trim(port, "0123456789") != "" {
		p.fail("server", "expected a host and a port, such as mail.example.com:587 or localhost:25")
	}
	if (r.User == "") != (r.Password == "") {
		p.fail("user", "specify both user and password, or neither")
	}
	local := host == "localhost" || net.ParseIP(host).IsLoopback()
	switch {
	case r.TLS == "" && port == "465":
		r.TLS = "implicit"
	case r.TLS == "" && local && r.CA == "", r.TLS == "false": // YAML 1.1, which Ansible uses, reads off as false
		r.TLS = "off"
	case r.TLS == "":
		r.TLS = "starttls"
	case !slices.Contains([]string{"starttls", "implicit", "off"}, r.TLS):
		p.fail("tls", "expected starttls, implicit or off")
	}
	if r.TLS == "off" && r.User != "" && !local {
		p.fail("tls", "xpd does not send a password to another host without TLS: use starttls or implicit")
	}
}
