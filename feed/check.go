package feed

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular/cells"
)

var (
	feedName            = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,39}$`)
	sqlName             = regexp.MustCompile(`^[a-z][a-z0-9_]{0,59}$`)
	attributeName       = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)
	credentialInAddress = regexp.MustCompile(`(?i)^[a-z0-9]+://[^/@]*:[^/@]*@|[?&][a-z_-]*(key|token|secret|password)=[^{&]`)
	endsTransaction     = regexp.MustCompile(`(?im)(^|;)\s*(commit|rollback)( work| transaction)?\s*(;|$)`)
	nameSeparators      = regexp.MustCompile(`[^\pL\pN]+`)
	credentialHeader    = regexp.MustCompile(`(?i)authorization|cookie|key|token|secret`)

	// Placeholder matches {{name}} and {{name.part}} in a request template.
	Placeholder = regexp.MustCompile(`\{\{ *([^.{} ]*)(?:\.([^{} ]*))? *\}\}`)
)

// CheckName returns an error if name is not a valid feed name.
func CheckName(name string) error {
	if !feedName.MatchString(name) {
		return errors.New("the name of a feed is 1 to 40 of a-z, 0-9, _ and -")
	}
	return nil
}

// require returns a *Mistake for field unless ok is true.
func (f Feed) require(ok bool, field, format string, args ...any) error {
	if ok {
		return nil
	}
	return f.Wrong(field, format, args...)
}

func (f Feed) requireOneOf(field, value string, known ...string) error {
	return f.require(value == "" || slices.Contains(known, value), field, "want one of %s", strings.Join(known, ", "))
}

// check validates the feed and fills in its defaults.
func (f *Feed) check() error {
	f.Retries, f.MaxRejects = cmp.Or(f.Retries, new(3)), cmp.Or(f.MaxRejects, new(Share(0.01)))
	if f.From.Settle == nil && f.From.Marker == "" && (f.From.Kind() == Folder || f.From.Kind() == SFTP) {
		f.From.Settle = new(Span(30 * time.Second))
	}
	_, errZone := cells.Zone(f.Read.TimeZone)
	return firstError(
		f.require(CheckName(f.Name) == nil, "name", "%v", CheckName(f.Name)),
		f.checkFrom(),
		f.checkPagination(),
		f.require(errZone == nil, "read.time_zone", "%v", errZone),
		f.requireOneOf("read.date_order", f.Read.DateOrder, "dmy", "mdy", "ymd"),
		f.requireOneOf("read.decimal_mark", f.Read.DecimalMark, "point", "comma"),
		f.checkTo(),
		f.require(!endsTransaction.MatchString(f.After), "after", "runs in one transaction: leave out BEGIN and COMMIT"),
		f.require(f.Schedule.text != "", "schedule", "is missing: %v", errSchedule),
		f.require(*f.Retries >= 0 && *f.Retries <= 100, "retries", "want 0 to 100"),
	)
}

func (f Feed) checkFrom() error {
	from, kind := f.From, f.From.Kind()
	errs := []error{
		f.require(kind != "", "from", "want /a/folder/*.csv on the cluster's hosts, sftp://USER@HOST/FOLDER, s3://BUCKET/FOLDER or https://…"),
		f.require(!credentialInAddress.MatchString(from.Address), "from", "keys stand in each host's file of keys, not here: %s for a password, or write {{key.token}} for %s",
			f.KeyName("password"), f.KeyName("token")),
		f.require(kind == SFTP || from.HostKey == "", "from.host_key", "is for SFTP"),
		f.require(kind != HTTP || from.Marker == "" && from.Settle == nil, "from", "marker and settle are for files, not for HTTP"),
		f.require(kind == HTTP || from.Headers == nil && from.Expect == nil && from.Body+from.Next == "" && !Placeholder.MatchString(from.Address), "from", "headers, body, next, expect and {{…}} are for HTTP"),
		f.require(!from.Uses("cursor") || from.Next != "", "from.next", "is missing: say where an answer has the cursor, such as meta.next"),
		f.require(from.Uses("since") == !from.Start.IsZero(), "from.start", "goes with {{since}}, and is where the first run begins, such as 2026-01-01"),
		f.require(from.Overlap == 0 || from.Uses("since") && from.Overlap != Never, "from.overlap", "goes with {{since}}, such as 10m"),
		f.require(!from.Uses("since") || !f.To.IsSnapshot(), "to.table.snapshot", "cannot be used with {{since}}, which fetches only recent changes: remove one of the two"),
		f.require(!from.Uses("since") || f.To.Table == nil || len(f.To.Table.Key) > 0, "to.table.key", "is missing: with {{since}} a row may come twice"),
	}
	for _, h := range from.Headers {
		errs = append(errs, f.require(!credentialHeader.MatchString(h.Name) || strings.Contains(h.Value, "{{"), "from.headers."+h.Name,
			"keys stand in each host's file of keys, not here: write {{key.token}} for %s", f.KeyName("token")))
	}
	for _, m := range Placeholder.FindAllStringSubmatch(strings.Join(from.templates(), "\n"), -1) {
		name, part := m[1], m[2]
		isCredential := name == "key" && part != ""
		isPosition := slices.Contains([]string{"page", "offset", "cursor"}, name) && part == ""
		isTime := (name == "since" || name == "until") && slices.Contains([]string{"", "date", "unix"}, part)
		known := isCredential || isPosition || isTime
		errs = append(errs, f.require(known, "from", "there is no %s, but {{key.NAME}}, {{page}}, {{offset}}, {{cursor}}, and {{since}} and {{until}}, also with .date or .unix", m[0]))
	}
	return firstError(errs...)
}

func (f *Feed) checkTo() error {
	var errs []error
	if e := f.To.Events; e != nil {
		errs = append(errs, firstError(f.checkUnits("to.events", &e.Units), f.checkEvents(e)))
	}
	if a := f.To.Assignments; a != nil {
		errs = append(errs, firstError(f.checkUnits("to.assignments", &a.Units),
			f.require(a.Experiment != "", "to.assignments.experiment", "is missing: its key"),
			f.require(a.Treatment != "", "to.assignments.treatment", "is missing: name its column")))
	}
	if a := f.To.Attributes; a != nil {
		errs = append(errs, firstError(f.checkUnits("to.attributes", &a.Units),
			f.checkTypes("to.attributes.values", a.Values, attributeName, "text", "number", "bool")))
	}
	if t := f.To.Table; t != nil {
		errs = append(errs, firstError(
			f.require(sqlName.MatchString(t.Name), "to.table.name", "want a-z, 0-9 and _; it will be in the schema %s", Schema),
			f.checkTypes("to.table.columns", t.Columns, sqlName, "text", "integer", "number", "bool", "date", "time", "json"),
			f.require(!slices.ContainsFunc(t.Key, func(k string) bool { return !slices.Contains(t.Columns.Names(), k) }), "to.table.key", "want names of its columns")))
	}
	if len(errs) != 1 {
		return f.Wrong("to", "want just one of events, assignments, attributes and table")
	}
	return errs[0]
}

func (f Feed) checkUnits(field string, u *Units) error {
	u.UnitType = cmp.Or(u.UnitType, "user")
	_, err := experiment.ParseUnit(u.UnitType, "any")
	return firstError(
		f.require(u.Unit != "", field+".unit", "is missing: name the column with the ids"),
		f.require(err == nil, field+".unit_type", "want a-z, 0-9, _ and -"))
}

func (f Feed) checkEvents(e *Events) error {
	const at = "to.events."
	money := e.ItemsTotal != ""
	code, err := cells.Currency(e.Currency)
	return firstError(
		f.require(e.OccurredAt != "", at+"occurred_at", "is missing: name the column with the times"),
		f.require(money || e.Type+e.TypeColumn != "", at+"type", "is missing: say what happened, such as return, or name type_column, or items_total for purchases"),
		f.require(e.Type == "" || e.TypeColumn == "", at+"type", "cannot stand beside type_column"),
		f.require(!money || e.Type == "" || e.Type == experiment.EventPurchase, at+"type", "only a purchase has money, and a refund is one with a negative total"),
		f.require(money || e.Discounts+e.Amounts+e.Currency+e.CurrencyColumn+e.Order == "" && e.Type != experiment.EventPurchase, at+"items_total", "is missing: name its column"),
		f.require(!money || e.Amounts != "", at+"amounts", "is missing: major if 20 is twenty euros, minor if it is twenty cents"),
		f.requireOneOf(at+"amounts", e.Amounts, "major", "minor"),
		f.require(!money || (e.Currency == "") != (e.CurrencyColumn == ""), at+"currency", "want either this, such as EUR, or currency_column"),
		f.require(e.Currency == "" || err == nil && experiment.IsCurrency(code), at+"currency", "want a code such as EUR; a column is named by currency_column"),
		f.require(!e.SumLines || e.Order != "" && e.ID == "", at+"sum_lines", "needs order, and no id"),
		f.require(e.Value == "" || !money || e.TypeColumn != "", at+"value", "is for other events than purchases"),
	)
}

// suggestColumnName returns advice on how to load a source column whose name the destination does not accept.
func suggestColumnName(column string, valid *regexp.Regexp) string {
	if name := strings.Trim(nameSeparators.ReplaceAllString(strings.ToLower(column), "_"), "_"); valid.MatchString(name) {
		return fmt.Sprintf("write %s, which matches the source column %q", name, column)
	}
	return fmt.Sprintf("choose a name of up to 60 characters from a-z, 0-9 and _ that starts with a letter, and define it under columns as row[%q]", column)
}

func (f Feed) checkTypes(field string, columns Pairs, name *regexp.Regexp, types ...string) error {
	errs := []error{f.require(len(columns) > 0 && len(columns) <= 200, field, "want 1 to 200 lines of NAME: TYPE")}
	for _, c := range columns {
		errs = append(errs,
			f.require(name.MatchString(c.Name), field+"."+c.Name, "is not a valid name in the destination: %s", suggestColumnName(c.Name, name)),
			f.requireOneOf(field+"."+c.Name, cmp.Or(c.Value, "none"), types...))
	}
	return firstError(errs...)
}
