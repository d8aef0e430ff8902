package feed

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular/cells"
)

var (
	feedName        = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,39}$`)
	sqlName         = regexp.MustCompile(`^[a-z][a-z0-9_]{0,59}$`)
	attributeName   = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)
	keyInAddress    = regexp.MustCompile(`(?i)^[a-z0-9]+://[^/@]*:[^/@]*@|[?&][a-z_-]*(key|token|secret|password)=[^{&]`)
	endsTransaction = regexp.MustCompile(`(?im)(^|;)\s*(commit|rollback)( work| transaction)?\s*(;|$)`)
	keyHeader       = regexp.MustCompile(`(?i)authorization|cookie|key|token|secret`)

	// Placeholder finds {{name}} and {{name.part}} in a request.
	Placeholder = regexp.MustCompile(`\{\{ *([^.{} ]*)(?:\.([^{} ]*))? *\}\}`)
)

// CheckName returns an error for what no feed can be called.
func CheckName(name string) error {
	if !feedName.MatchString(name) {
		return errors.New("the name of a feed is 1 to 40 of a-z, 0-9, _ and -")
	}
	return nil
}

// must returns a Mistake unless ok.
func (f Feed) must(ok bool, field, format string, args ...any) error {
	if ok {
		return nil
	}
	return f.Wrong(field, format, args...)
}

func (f Feed) oneOf(field, value string, known ...string) error {
	return f.must(value == "" || slices.Contains(known, value), field, "want one of %s", strings.Join(known, ", "))
}

// check also fills in the defaults.
func (f *Feed) check() error {
	f.Retries, f.MaxRejects = cmp.Or(f.Retries, new(3)), cmp.Or(f.MaxRejects, new(Share(0.01)))
	if f.From.Settle == nil && f.From.Marker == "" && (f.From.Kind() == Folder || f.From.Kind() == SFTP) {
		f.From.Settle = new(Span(30 * time.Second))
	}
	_, errZone := cells.Zone(f.Read.TimeZone)
	return firstOf(
		f.must(CheckName(f.Name) == nil, "name", "%v", CheckName(f.Name)),
		f.checkFrom(),
		f.must(errZone == nil, "read.time_zone", "%v", errZone),
		f.oneOf("read.date_order", f.Read.DateOrder, "dmy", "mdy", "ymd"),
		f.oneOf("read.decimal_mark", f.Read.DecimalMark, "point", "comma"),
		f.checkTo(),
		f.must(!endsTransaction.MatchString(f.After), "after", "runs in one transaction: leave out BEGIN and COMMIT"),
		f.must(f.Schedule.text != "", "schedule", "is missing: %v", errSchedule),
		f.must(*f.Retries >= 0 && *f.Retries <= 100, "retries", "want 0 to 100"),
	)
}

func (f Feed) checkFrom() error {
	from, kind := f.From, f.From.Kind()
	errs := []error{
		f.must(kind != "", "from", "want /a/folder/*.csv on the cluster's hosts, sftp://USER@HOST/FOLDER, s3://BUCKET/FOLDER or https://…"),
		f.must(!keyInAddress.MatchString(from.Address), "from", "keys stand in each host's file of keys, not here: %s for a password, or write {{key.token}} for %s",
			f.KeyName("password"), f.KeyName("token")),
		f.must(kind == SFTP || from.HostKey == "", "from.host_key", "is for SFTP"),
		f.must(kind != HTTP || from.Marker == "" && from.Settle == nil, "from", "marker and settle are for files, not for HTTP"),
		f.must(kind == HTTP || from.Headers == nil && from.Expect == nil && from.Body+from.Next == "" && !Placeholder.MatchString(from.Address), "from", "headers, body, next, expect and {{…}} are for HTTP"),
		f.must(!from.Uses("cursor") || from.Next != "", "from.next", "is missing: say where an answer has the cursor, such as meta.next"),
		f.must(from.Uses("since") == !from.Start.IsZero(), "from.start", "goes with {{since}}, and is where the first run begins, such as 2026-01-01"),
		f.must(from.Overlap == 0 || from.Uses("since") && from.Overlap != Never, "from.overlap", "goes with {{since}}, such as 10m"),
		f.must(!from.Uses("since") || f.To.Table == nil || len(f.To.Table.Key) > 0, "to.table.key", "is missing: with {{since}} a row may come twice"),
	}
	for _, h := range from.Headers {
		errs = append(errs, f.must(!keyHeader.MatchString(h.Name) || strings.Contains(h.Value, "{{"), "from.headers."+h.Name,
			"keys stand in each host's file of keys, not here: write {{key.token}} for %s", f.KeyName("token")))
	}
	for _, m := range Placeholder.FindAllStringSubmatch(strings.Join(from.templates(), "\n"), -1) {
		known := m[1] == "key" && m[2] != "" || slices.Contains([]string{"page", "offset", "cursor"}, m[1]) && m[2] == "" ||
			(m[1] == "since" || m[1] == "until") && slices.Contains([]string{"", "date", "unix"}, m[2])
		errs = append(errs, f.must(known, "from", "there is no %s, but {{key.NAME}}, {{page}}, {{offset}}, {{cursor}}, and {{since}} and {{until}}, also with .date or .unix", m[0]))
	}
	return firstOf(errs...)
}

func (f *Feed) checkTo() error {
	var errs []error
	if e := f.To.Events; e != nil {
		errs = append(errs, firstOf(f.checkUnits("to.events", &e.Units), f.checkEvents(e)))
	}
	if a := f.To.Assignments; a != nil {
		errs = append(errs, firstOf(f.checkUnits("to.assignments", &a.Units),
			f.must(a.Experiment != "", "to.assignments.experiment", "is missing: its key"),
			f.must(a.Treatment != "", "to.assignments.treatment", "is missing: name its column")))
	}
	if a := f.To.Attributes; a != nil {
		errs = append(errs, firstOf(f.checkUnits("to.attributes", &a.Units),
			f.checkTypes("to.attributes.values", a.Values, attributeName, "text", "number", "bool")))
	}
	if t := f.To.Table; t != nil {
		errs = append(errs, firstOf(
			f.must(sqlName.MatchString(t.Name), "to.table.name", "want a-z, 0-9 and _; it will be in the schema %s", Schema),
			f.checkTypes("to.table.columns", t.Columns, sqlName, "text", "integer", "number", "bool", "date", "time", "json"),
			f.must(!slices.ContainsFunc(t.Key, func(k string) bool { return !slices.Contains(t.Columns.Names(), k) }), "to.table.key", "want names of its columns")))
	}
	if len(errs) != 1 {
		return f.Wrong("to", "want just one of events, assignments, attributes and table")
	}
	return errs[0]
}

func (f Feed) checkUnits(field string, u *Units) error {
	u.UnitType = cmp.Or(u.UnitType, "user")
	_, err := experiment.ParseUnit(u.UnitType, "any")
	return firstOf(
		f.must(u.Unit != "", field+".unit", "is missing: name the column with the ids"),
		f.must(err == nil, field+".unit_type", "want a-z, 0-9, _ and -"))
}

func (f Feed) checkEvents(e *Events) error {
	const at = "to.events."
	money := e.ItemsTotal != ""
	code, err := cells.Currency(e.Currency)
	return firstOf(
		f.must(e.OccurredAt != "", at+"occurred_at", "is missing: name the column with the times"),
		f.must(money || e.Type+e.TypeColumn != "", at+"type", "is missing: say what happened, such as return, or name type_column, or items_total for purchases"),
		f.must(e.Type == "" || e.TypeColumn == "", at+"type", "cannot stand beside type_column"),
		f.must(!money || e.Type == "" || e.Type == experiment.EventPurchase, at+"type", "only a purchase has money, and a refund is one with a negative total"),
		f.must(money || e.Discounts+e.Amounts+e.Currency+e.CurrencyColumn+e.Order == "" && e.Type != experiment.EventPurchase, at+"items_total", "is missing: name its column"),
		f.must(!money || e.Amounts != "", at+"amounts", "is missing: major if 20 is twenty euros, minor if it is twenty cents"),
		f.oneOf(at+"amounts", e.Amounts, "major", "minor"),
		f.must(!money || (e.Currency == "") != (e.CurrencyColumn == ""), at+"currency", "want either this, such as EUR, or currency_column"),
		f.must(e.Currency == "" || err == nil && experiment.IsCurrency(code), at+"currency", "want a code such as EUR; a column is named by currency_column"),
		f.must(!e.SumLines || e.Order != "" && e.ID == "", at+"sum_lines", "needs order, and no id"),
		f.must(e.Value == "" || !money || e.TypeColumn != "", at+"value", "is for other events than purchases"),
	)
}

func (f Feed) checkTypes(field string, columns Pairs, name *regexp.Regexp, types ...string) error {
	errs := []error{f.must(len(columns) > 0 && len(columns) <= 200, field, "want 1 to 200 lines of NAME: TYPE")}
	for _, c := range columns {
		errs = append(errs,
			f.must(name.MatchString(c.Name), field+"."+c.Name, `want a name such as order_id, which also finds the column "Order ID"`),
			f.oneOf(field+"."+c.Name, cmp.Or(c.Value, "none"), types...))
	}
	return firstOf(errs...)
}
