package feed

import (
	"strings"
	"time"
)

// Feed is a parsed feed definition. docs/data/feeds.md describes its fields.
type Feed struct { //nolint:recvcheck // only Parse modifies a Feed
	Name    string `yaml:"name"`
	From    From   `yaml:"from"`
	Read    Read   `yaml:"read"`
	Columns Pairs  `yaml:"columns"` // computed columns: CEL formulas by column name
	Where   string `yaml:"where"`   // CEL expression that selects the rows to load
	To      To     `yaml:"to"`
	After   string `yaml:"after"` // SQL to run after a load

	Schedule   Schedule `yaml:"schedule"`
	Retries    *int     `yaml:"retries"`     // how often a failed run is retried before the next scheduled run
	MaxRejects *Share   `yaml:"max_rejects"` // the largest share of a file's rows that may be rejected
	Late       Span     `yaml:"late"`        // how long the feed may go without new data before it is reported as late

	Test Test `yaml:"test"`

	Text  string         `yaml:"-"` // source text of the definition
	lines map[string]int // line number of each field, by path
}

// From describes the source of a feed's data.
type From struct {
	Address string `yaml:"address"`
	CA      string `yaml:"ca"`       // certificate, in PEM format, for a server with a private certificate
	HostKey string `yaml:"host_key"` // fingerprint or public key of an SFTP server
	Settle  *Span  `yaml:"settle"`   // how long a file must be unchanged before it is loaded
	Marker  string `yaml:"marker"`   // suffix or name of a file that marks an upload as complete, such as .done

	Headers Pairs     `yaml:"headers"`
	Body    string    `yaml:"body"`
	Next    string    `yaml:"next"`    // path of the next page's cursor or URL in a response
	Expect  Pairs     `yaml:"expect"`  // values that every page must have, by path
	Start   time.Time `yaml:"start"`   // the value of {{since}}, or of a query's cursor, in the first run
	Overlap Span      `yaml:"overlap"` // subtracted from {{since}} or from the cursor, to catch records that appear late

	Pagination `yaml:",inline"`
	SQLQuery   `yaml:",inline"`
}

// Kind is the type of a feed's source.
type Kind string

// The supported types of source.
const (
	Folder Kind = "folder" // a directory that all hosts share
	SFTP   Kind = "sftp"
	S3     Kind = "s3"
	HTTP   Kind = "http"

	PostgreSQL Kind = "postgresql"
)

// Kind returns the type of the source, or "" if the address is not recognized.
func (f From) Kind() Kind {
	for start, kind := range map[string]Kind{
		"/": Folder, "sftp://": SFTP, "s3://": S3, "http://": HTTP, "https://": HTTP, "postgres://": PostgreSQL, "postgresql://": PostgreSQL,
	} {
		if strings.HasPrefix(f.Address, start) {
			return kind
		}
	}
	return ""
}

// Uses reports whether the address, body or headers contain the named placeholder.
func (f From) Uses(name string) bool {
	for _, text := range f.templates() {
		for _, m := range Placeholder.FindAllStringSubmatch(text, -1) {
			if m[1] == name {
				return true
			}
		}
	}
	return false
}

// templates returns the parts of the request that can contain placeholders: the address, the body and the header values.
func (f From) templates() []string {
	templates := []string{f.Address, f.Body}
	for _, h := range f.Headers {
		templates = append(templates, h.Value)
	}
	return templates
}

// Read holds the parsing options that cannot be detected reliably from the files.
type Read struct {
	Rows        string   `yaml:"rows"` // JSON path of the list of rows, or XML element of one row
	Sheet       string   `yaml:"sheet"`
	ColumnNames []string `yaml:"column_names"` // the names of all columns, for files without a header
	Separator   string   `yaml:"separator"`
	Encoding    string   `yaml:"encoding"`
	TimeZone    string   `yaml:"time_zone"`
	DateOrder   string   `yaml:"date_order"`   // dmy, mdy or ymd
	DecimalMark string   `yaml:"decimal_mark"` // point or comma
	ExactIDs    bool     `yaml:"exact_ids"`    // accept IDs that look as if a spreadsheet had reformatted them
	Optional    []string `yaml:"optional"`     // columns that a file may lack
	FillMerged  []string `yaml:"fill_merged"`  // columns of a workbook whose merged cells count for each of their rows
	NullValues  []string `yaml:"null_values"`  // texts that stand for an empty cell
}

// To is the destination of a feed's rows. Exactly one field is set.
type To struct {
	Events      *Events      `yaml:"events"`
	Assignments *Assignments `yaml:"assignments"`
	Attributes  *Attributes  `yaml:"attributes"`
	Table       *Table       `yaml:"table"`
}

// Units specifies the unit that each source line refers to.
type Units struct {
	Unit     string `yaml:"unit"` // column with the unit ID
	UnitType string `yaml:"unit_type"`
}

// Events maps source columns to events. Its strings are column names, except for the literal values Type, PurchaseTypes,
// RefundTypes, Currency and Amounts.
type Events struct {
	Units `yaml:",inline"`

	OccurredAt string   `yaml:"occurred_at"`
	ID         string   `yaml:"id"`
	Type       string   `yaml:"type"`
	TypeColumn string   `yaml:"type_column"`
	Value      string   `yaml:"value"`
	Item       string   `yaml:"item"`
	Properties []string `yaml:"properties"`

	PurchaseTypes []string `yaml:"purchase_types"` // the event types whose lines are purchases; by default, purchase
	RefundTypes   []string `yaml:"refund_types"`   // the event types whose lines are refunds

	ItemsTotal     string `yaml:"items_total"`
	Discounts      string `yaml:"discounts"`
	Amounts        string `yaml:"amounts"` // major if 20 means 20 euros, minor if 20 means 20 cents
	Currency       string `yaml:"currency"`
	CurrencyColumn string `yaml:"currency_column"`
	Order          string `yaml:"order"`       // column with the order ID
	ChangedAt      string `yaml:"changed_at"`  // column with the time at which the order got the line's values
	SumLines       bool   `yaml:"sum_lines"`   // add up the lines of each order within one file
	OwnRefunds     bool   `yaml:"own_refunds"` // refunds have their own order numbers, and do not name the refunded order
}

// Assignments maps source columns to assignments. Treatment and AssignedAt are column names, and Experiment is an
// experiment's key.
type Assignments struct {
	Units `yaml:",inline"`

	Experiment string `yaml:"experiment"`
	Treatment  string `yaml:"treatment"`
	AssignedAt string `yaml:"assigned_at"`
	NoExposure bool   `yaml:"no_exposure"` // do not record an exposure with each assignment
}

// Attributes maps source columns to unit attributes. Values gives the type of each attribute.
type Attributes struct {
	Units `yaml:",inline"`

	Values Pairs `yaml:"values"`
}

// Table describes a destination table in the PostgreSQL schema of the feeds.
type Table struct {
	Name    string   `yaml:"name"`
	Columns Pairs    `yaml:"columns"` // column types by name
	Key     []string `yaml:"key"`     // the columns of the primary key
	// Snapshot is true if the files at the source are the full content of the table. If it is nil, the rows
	// of removed files stay, as with false, and the feed warns about them.
	Snapshot *bool `yaml:"snapshot"`
}

// Test specifies sample files and the results that loading them must produce.
type Test struct {
	Files      []string `yaml:"files"`
	Source     string   `yaml:"source"`     // SQL that creates and fills the tables of the feed's query
	Treatments []string `yaml:"treatments"` // treatments of the test's experiment, for a feed of assignments
	Before     string   `yaml:"before"`     // SQL to run before the load
	Rows       *int64   `yaml:"rows"`       // expected number of loaded rows
	Rejects    *int64   `yaml:"rejects"`    // expected number of rejected rows
	Checks     []Check  `yaml:"checks"`
}

// Check is a test query and its expected rows.
type Check struct {
	Query string     `yaml:"query"`
	Gives [][]string `yaml:"gives"` // the expected rows, as text
}

// String describes the destination.
func (t To) String() string {
	switch {
	case t.Events != nil:
		return "events"
	case t.Assignments != nil:
		return "assignments of " + t.Assignments.Experiment
	case t.Attributes != nil:
		return "attributes"
	case t.Table != nil:
		return "table " + Schema + "." + t.Table.Name
	}
	return ""
}

// Unit returns the name of the column with the unit IDs, or "" for a table.
func (t To) Unit() string {
	switch {
	case t.Events != nil:
		return t.Events.Unit
	case t.Assignments != nil:
		return t.Assignments.Unit
	case t.Attributes != nil:
		return t.Attributes.Unit
	}
	return ""
}

// Overwrites reports whether a row can replace a row from another file, in which case the order of the files matters.
func (t To) Overwrites() bool {
	return t.Attributes != nil || t.Table != nil && len(t.Table.Key) > 0 && !t.IsSnapshot()
}

// IsSnapshot reports whether the destination is a table that holds only the rows of the current files.
func (t To) IsSnapshot() bool { return t.Table != nil && t.Table.Snapshot != nil && *t.Table.Snapshot }

// Schema and Role are the PostgreSQL schema and role that are reserved for feeds.
const (
	Schema = "feeds"
	Role   = "xpd_feed"
)

// KeyName returns the name of one of the feed's credentials in the credentials file. part is its last segment, such as password.
func (f Feed) KeyName(part string) string { return "feed." + f.Name + "." + part }
