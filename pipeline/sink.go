package pipeline

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Kind is the type of a sink's destination.
type Kind string

// The kinds of sinks.
const (
	KindParquet    Kind = "parquet"
	KindKafka      Kind = "kafka"
	KindClickHouse Kind = "clickhouse"
	KindWebhook    Kind = "webhook"
)

// Sink is the user-supplied definition of an export destination. It contains no credentials. Those are stored as
// sink.NAME.… in each host's credentials file, so a sink definition cannot make xpd send any other credential to its
// address.
type Sink struct {
	Name string `json:"name"`
	To   string `json:"to"`           // A directory, an s3://, kafka:// or clickhouse:// URL, or a webhook's URL, without credentials.
	CA   string `json:"ca,omitempty"` // PEM certificates to trust instead of the host's.

	Tables     []string `json:"tables,omitempty"`            // The tables to export. The default is all tables.
	Every      int64    `json:"every_seconds,omitempty"`     // The interval between batches, unless the sink lags. The default is 1, or 60 for Parquet.
	MaxBacklog int64    `json:"max_backlog_bytes,omitempty"` // The largest backlog that PostgreSQL keeps for the sink. The default is 1 GB.
	Reports    bool     `json:"reports,omitempty"`           // Whether reports may be computed in this ClickHouse sink.
}

// Keys returns one of a sink's credentials by the last part of its name, such as "password", or "" if the credential is
// not set.
type Keys func(part string) string

// KeyName returns the full name of one of the sink's credentials.
func (s Sink) KeyName(part string) string { return "sink." + s.Name + "." + part }

// Kind returns the kind of sink that the address denotes, or "" for an unsupported address.
func (s Sink) Kind() Kind {
	scheme, _, _ := strings.Cut(s.To, "://")
	switch {
	case strings.HasPrefix(s.To, "/"), scheme == "s3":
		return KindParquet
	case scheme == "kafka":
		return KindKafka
	case scheme == "clickhouse":
		return KindClickHouse
	case scheme == "http", scheme == "https":
		return KindWebhook
	}
	return ""
}

// Where returns the sink's address for display. It adds a note if the sink serves reports or receives only some tables.
func (s Sink) Where() string {
	switch {
	case s.Reports:
		return s.To + " (serves reports)"
	case len(s.Tables) > 0:
		return s.To + " (" + strings.Join(s.Tables, ", ") + ")"
	}
	return s.To
}

// SameAddress reports whether two sinks have the same destination, judging by their normalized addresses.
func (s Sink) SameAddress(other Sink) bool { return s.normalizedAddress() == other.normalizedAddress() }

func (s Sink) normalizedAddress() string {
	u, err := url.Parse(s.To)
	switch {
	case strings.HasPrefix(s.To, "/"):
		return path.Clean(s.To)
	case err != nil || s.Kind() == KindWebhook:
		return s.To
	}
	return u.Scheme + " " + strings.ToLower(u.Host) + path.Clean("/"+u.Path) + " " + u.Query().Get("endpoint")
}

// Wants reports whether the sink receives a table.
func (s Sink) Wants(table string) bool { return len(s.Tables) == 0 || slices.Contains(s.Tables, table) }

// Limits and defaults of sinks.
const (
	MaxSinks = 8

	defaultBacklog = 1 << 30  // bytes
	minBacklog     = 1 << 20  // bytes
	maxEvery       = 3600     // seconds
	maxText        = 16 << 10 // bytes of an address, or of CA certificates
)

var sinkName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,39}$`)

// CheckName returns an error if name is not a valid sink name.
func CheckName(name string) error {
	if !sinkName.MatchString(name) {
		return errors.New("name: must be 1 to 40 lowercase letters, digits, dashes and underscores, starting with a letter or digit")
	}
	return nil
}

// Checked returns s with its defaults applied, and runs the validation that is common to all kinds. Errors never include
// the address, because it may contain a credential by mistake.
func (s Sink) Checked() (Sink, error) {
	s.To = strings.TrimPrefix(strings.TrimSpace(s.To), "file://")
	if s.MaxBacklog == 0 {
		s.MaxBacklog = defaultBacklog
	}
	if s.Every == 0 {
		s.Every = 1
		if s.Kind() == KindParquet {
			s.Every = 60 // each batch creates new files
		}
	}
	var known []string
	for _, t := range Tables() {
		known = append(known, t.Name)
	}
	if err := CheckName(s.Name); err != nil {
		return s, err
	}
	switch {
	case s.Kind() == "" || len(s.To) > maxText || strings.ContainsFunc(s.To, func(r rune) bool { return r < ' ' }):
		return s, errors.New("to: must be the absolute path of a directory, s3://BUCKET/PREFIX, kafka://HOST:PORT/TOPIC, " +
			"clickhouse://HOST:PORT/DATABASE, or a webhook URL (https://…)")
	case s.containsCredentials():
		return s, fmt.Errorf("to: the address must not contain credentials: put them in each host's credentials file, under names such as %s",
			s.KeyName("password"))
	case len(s.CA) > maxText || strings.Contains(s.CA, "PRIVATE KEY"):
		return s, errors.New("ca: must be at most 16 kB of PEM certificates, without a private key")
	case slices.ContainsFunc(s.Tables, func(name string) bool { return !slices.Contains(known, name) }):
		return s, fmt.Errorf("tables: each table must be one of %s", strings.Join(known, ", "))
	case s.Every < 1 || s.Every > maxEvery:
		return s, fmt.Errorf("every: must be from 1s to %s", maxEvery*time.Second)
	case s.MaxBacklog < minBacklog:
		return s, errors.New("max backlog: must be at least 1 MB")
	case s.Reports && (s.Kind() != KindClickHouse || len(s.Tables) > 0):
		return s, errors.New("reports: only a ClickHouse sink that receives all tables can serve reports")
	}
	return s, nil
}

func (s Sink) containsCredentials() bool {
	_, rest, remote := strings.Cut(s.To, "://")
	if !remote || strings.HasPrefix(s.To, "/") {
		return false
	}
	if user, _, hasUser := strings.Cut(rest, "@"); hasUser && strings.Contains(user, ":") {
		return true
	}
	_, query, _ := strings.Cut(rest, "?")
	values, _ := url.ParseQuery(query) // the package for the sink's kind rejects a malformed query
	return values.Has("password") || values.Has("secret") || values.Has("token")
}
