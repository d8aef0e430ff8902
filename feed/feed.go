package feed

import (
	"strings"
	"time"
)

// Feed is what its file says.
type Feed struct { //nolint:recvcheck // only Parse changes one
	Name    string `yaml:"name"`
	From    From   `yaml:"from"`
	Read    Read   `yaml:"read"`
	Columns Pairs  `yaml:"columns"` // formulas, by the names of the columns that they make
	Where   string `yaml:"where"`
	To      To     `yaml:"to"`
	After   string `yaml:"after"` // SQL

	Schedule   Schedule `yaml:"schedule"`
	Retries    *int     `yaml:"retries"`
	MaxRejects *Share   `yaml:"max_rejects"`
	Late       Span     `yaml:"late"`

	Test Test `yaml:"test"`

	Text  string         `yaml:"-"` // of the file
	lines map[string]int // of its fields
}

// From says where the files are.
type From struct {
	Address string `yaml:"address"`
	CA      string `yaml:"ca"`
	HostKey string `yaml:"host_key"`
	Settle  *Span  `yaml:"settle"`
	Marker  string `yaml:"marker"`

	Headers Pairs     `yaml:"headers"`
	Body    string    `yaml:"body"`
	Next    string    `yaml:"next"`
	Expect  Pairs     `yaml:"expect"` // values that each page has, by their paths
	Start   time.Time `yaml:"start"`
	Overlap Span      `yaml:"overlap"`
}

// Kind is a kind of source.
type Kind string

// Kinds.
const (
	Folder Kind = "folder"
	SFTP   Kind = "sftp"
	S3     Kind = "s3"
	HTTP   Kind = "http"
)

// Kind returns "" for an address that is none.
func (f From) Kind() Kind {
	for start, kind := range map[string]Kind{"/": Folder, "sftp://": SFTP, "s3://": S3, "http://": HTTP, "https://": HTTP} {
		if strings.HasPrefix(f.Address, start) {
			return kind
		}
	}
	return ""
}

// Uses reports whether a request has the placeholder of that name.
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

func (f From) templates() []string {
	all := []string{f.Address, f.Body}
	for _, h := range f.Headers {
		all = append(all, h.Value)
	}
	return all
}

// Read says what files leave open.
type Read struct {
	Rows        string   `yaml:"rows"`
	Sheet       string   `yaml:"sheet"`
	Separator   string   `yaml:"separator"`
	Encoding    string   `yaml:"encoding"`
	TimeZone    string   `yaml:"time_zone"`
	DateOrder   string   `yaml:"date_order"`
	DecimalMark string   `yaml:"decimal_mark"`
	ExactIDs    bool     `yaml:"exact_ids"`
	Optional    []string `yaml:"optional"` // columns that a file may lack
}

// To has one of its fields.
type To struct {
	Events      *Events      `yaml:"events"`
	Assignments *Assignments `yaml:"assignments"`
	Attributes  *Attributes  `yaml:"attributes"`
	Table       *Table       `yaml:"table"`
}

// Units says whom a line is about.
type Units struct {
	Unit     string `yaml:"unit"` // a column
	UnitType string `yaml:"unit_type"`
}

// Events names columns, but for Type, Currency and Amounts.
type Events struct {
	Units `yaml:",inline"`

	OccurredAt string   `yaml:"occurred_at"`
	ID         string   `yaml:"id"`
	Type       string   `yaml:"type"`
	TypeColumn string   `yaml:"type_column"`
	Value      string   `yaml:"value"`
	Item       string   `yaml:"item"`
	Properties []string `yaml:"properties"`

	ItemsTotal     string `yaml:"items_total"`
	Discounts      string `yaml:"discounts"`
	Amounts        string `yaml:"amounts"`
	Currency       string `yaml:"currency"`
	CurrencyColumn string `yaml:"currency_column"`
	Order          string `yaml:"order"`
	SumLines       bool   `yaml:"sum_lines"`
	OwnRefunds     bool   `yaml:"own_refunds"`
}

// Assignments names columns, but for Experiment.
type Assignments struct {
	Units `yaml:",inline"`

	Experiment string `yaml:"experiment"`
	Treatment  string `yaml:"treatment"`
	AssignedAt string `yaml:"assigned_at"`
	NoExposure bool   `yaml:"no_exposure"`
}

// Attributes has the type of each.
type Attributes struct {
	Units `yaml:",inline"`

	Values Pairs `yaml:"values"`
}

// Table is one in the feeds' schema.
type Table struct {
	Name    string   `yaml:"name"`
	Columns Pairs    `yaml:"columns"` // with their types
	Key     []string `yaml:"key"`
}

// Test says what a sample must come to.
type Test struct {
	Files      []string `yaml:"files"`
	Treatments []string `yaml:"treatments"`
	Before     string   `yaml:"before"` // SQL
	Rows       *int64   `yaml:"rows"`
	Rejects    *int64   `yaml:"rejects"`
	Checks     []Check  `yaml:"checks"`
}

// Check is a query with the rows that it must give.
type Check struct {
	Query string     `yaml:"query"`
	Gives [][]string `yaml:"gives"`
}

// String says where rows go.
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

// Unit returns the column with the ids of units, if there is one.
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

// Overwrites reports whether a row takes the place of one from another file, so that their order matters.
func (t To) Overwrites() bool { return t.Attributes != nil || t.Table != nil && len(t.Table.Key) > 0 }

// Schema and Role are the feeds' own in PostgreSQL.
const (
	Schema = "feeds"
	Role   = "xpd_feed"
)

// KeyName returns what one of its keys is called in the file of keys.
func (f Feed) KeyName(part string) string { return "feed." + f.Name + "." + part }
