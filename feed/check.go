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
		return errors.New("a feed name must be 1 to 40 characters from a-z, 0-9, _ and -, and start with a letter or a digit")
	}
	return nil
}

// require returns a validation error (*Mistake) for field unless ok is true.
func (f Feed) require(ok bool, field, format string, args ...any) error {
	if ok {
		return nil
	}
	return f.Wrong(field, format, args...)
}

// requireOneOf returns a validation error for field unless value is empty or in known.
func (f Feed) requireOneOf(field, value string, known ...string) error {
	return f.require(value == "" || slices.Contains(known, value), field, "must be one of %s", strings.Join(known, ", "))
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
		f.checkQuery(),
		f.require(errZone == nil, "read.time_zone", "%v", errZone),
		f.requireOneOf("read.date_order", f.Read.DateOrder, "dmy", "mdy", "ymd"),
		f.requireOneOf("read.decimal_mark", f.Read.DecimalMark, "point", "comma"),
		f.checkTo(),
		f.require(!endsTransaction.MatchString(f.After), "after", "already runs in one transaction: remove BEGIN, COMMIT and ROLLBACK"),
		f.require(f.Schedule.text != "", "schedule", "is missing: the schedule %v", errSchedule),
		f.require(*f.Retries >= 0 && *f.Retries <= 100, "retries", "must be from 0 to 100, but is %d", *f.Retries),
	)
}

func (f Feed) checkFrom() error {
	from, kind := f.From, f.From.Kind()
	noHTTPSettings := from.Headers == nil && from.Expect == nil && from.Body+from.Next == "" && !Placeholder.MatchString(from.Address)
	errs := []error{
		f.require(kind != "", "from",
			"must be an absolute path on the cluster's hosts such as /srv/orders/*.csv, sftp://USER@HOST/DIRECTORY, "+
				"s3://BUCKET/DIRECTORY, postgresql://USER@HOST/DATABASE or https://…"),
		f.require(!credentialInAddress.MatchString(from.Address), "from",
			"must not contain credentials, which belong in each host's credentials file: store a password as %s, or write {{key.token}} to use %s",
			f.KeyName("password"), f.KeyName("token")),
		f.require(kind == SFTP || from.HostKey == "", "from.host_key", "applies only to SFTP sources"),
		f.require(kind != HTTP && kind != PostgreSQL || from.Marker == "" && from.Settle == nil, "from",
			"marker and settle apply only to file sources, not to HTTP or PostgreSQL sources"),
		f.require(kind == HTTP || noHTTPSettings, "from", "headers, body, next, expect and {{…}} placeholders apply only to HTTP sources"),
		f.require(!from.Uses("cursor") || from.Next != "", "from.next", "is missing: give the path of the cursor in the response, such as meta.next"),
		f.require(kind == PostgreSQL || from.Uses("since") == !from.Start.IsZero(), "from.start",
			"must be set if, and only if, the request has {{since}}: it is the time at which the first run begins, such as 2026-01-01"),
		f.require(kind == PostgreSQL || from.Overlap == 0 || from.Uses("since") && from.Overlap != Never, "from.overlap",
			"requires {{since}} in the request, and must be a duration such as 10m"),
		f.require(!from.Uses("since") || !f.To.IsSnapshot(), "to.table.snapshot", "cannot be used with {{since}}, which fetches only recent changes: remove one of the two"),
		f.require(!from.Uses("since") || f.To.Table == nil || len(f.To.Table.Key) > 0, "to.table.key",
			"is missing: with {{since}} a row can be fetched twice, so the table needs a key"),
	}
	for _, h := range from.Headers {
		errs = append(errs, f.require(!credentialHeader.MatchString(h.Name) || strings.Contains(h.Value, "{{"), "from.headers."+h.Name,
			"must not contain credentials, which belong in each host's credentials file: write {{key.token}} to use %s", f.KeyName("token")))
	}
	for _, m := range Placeholder.FindAllStringSubmatch(strings.Join(from.templates(), "\n"), -1) {
		name, part := m[1], m[2]
		isCredential := name == "key" && part != ""
		isPosition := slices.Contains([]string{"page", "offset", "cursor"}, name) && part == ""
		isTime := (name == "since" || name == "until") && slices.Contains([]string{"", "date", "unix"}, part)
		known := isCredential || isPosition || isTime
		errs = append(errs, f.require(known, "from",
			"unknown placeholder %s: use {{key.NAME}}, {{page}}, {{offset}}, {{cursor}}, {{since}} or {{until}}; the last two also accept .date or .unix", m[0]))
	}
	return firstError(errs...)
}

// checkTo validates the feed's destination and fills in its default unit type.
func (f *Feed) checkTo() error {
	var errs []error
	if e := f.To.Events; e != nil {
		errs = append(errs, firstError(f.checkUnits("to.events", &e.Units), f.checkEvents(e)))
	}
	if a := f.To.Assignments; a != nil {
		errs = append(errs, firstError(f.checkUnits("to.assignments", &a.Units),
			f.require(a.Experiment != "", "to.assignments.experiment", "is missing: give the key of the experiment"),
			f.require(a.Treatment != "", "to.assignments.treatment", "is missing: name the column with the treatments")))
	}
	if a := f.To.Attributes; a != nil {
		errs = append(errs, firstError(f.checkUnits("to.attributes", &a.Units),
			f.checkTypes("to.attributes.values", a.Values, attributeName, "text", "number", "bool")))
	}
	if t := f.To.Table; t != nil {
		errs = append(errs, firstError(
			f.require(sqlName.MatchString(t.Name), "to.table.name",
				"must be 1 to 60 characters from a-z, 0-9 and _, and start with a letter; the table is always in the schema %s", Schema),
			f.checkTypes("to.table.columns", t.Columns, sqlName, "text", "integer", "number", "bool", "date", "time", "json"),
			f.require(!slices.ContainsFunc(t.Key, func(k string) bool { return !slices.Contains(t.Columns.Names(), k) }),
				"to.table.key", "must list only names from to.table.columns")))
	}
	if len(errs) != 1 {
		return f.Wrong("to", "must have exactly one of events, assignments, attributes and table")
	}
	return errs[0]
}

// checkUnits validates the unit settings of the destination whose path is field, and sets u.UnitType to "user" if it is empty.
func (f Feed) checkUnits(field string, u *Units) error {
	u.UnitType = cmp.Or(u.UnitType, "user")
	_, err := experiment.ParseUnit(u.UnitType, "any")
	return firstError(
		f.require(u.Unit != "", field+".unit", "is missing: name the column with the unit IDs"),
		f.require(err == nil, field+".unit_type", "%q is not a valid unit type: use a-z, 0-9, _ and -", u.UnitType))
}

func (f Feed) checkEvents(e *Events) error {
	const prefix = "to.events."
	hasTotal := e.ItemsTotal != ""
	code, err := cells.Currency(e.Currency)
	noPurchaseSettings := e.Discounts+e.Amounts+e.Currency+e.CurrencyColumn+e.Order == "" && e.Type != experiment.EventPurchase
	return firstError(
		f.require(e.OccurredAt != "", prefix+"occurred_at", "is missing: name the column with the event times"),
		f.require(hasTotal || e.Type+e.TypeColumn != "", prefix+"type", "is missing: give an event type such as return, or set type_column, or set items_total for purchases"),
		f.require(e.Type == "" || e.TypeColumn == "", prefix+"type", "cannot be used with type_column: remove one of the two"),
		f.require(!hasTotal || e.Type == "" || e.Type == experiment.EventPurchase || slices.Contains(e.RefundTypes, e.Type), prefix+"type",
			"must be purchase, or one of refund_types, if items_total is set"),
		f.require(len(e.PurchaseTypes) == 0 || hasTotal && e.TypeColumn != "", prefix+"purchase_types", "requires type_column and items_total"),
		f.require(len(e.RefundTypes) == 0 || hasTotal && e.Type+e.TypeColumn != "", prefix+"refund_types", "requires items_total, and type_column or type"),
		f.require(!slices.ContainsFunc(e.RefundTypes, func(t string) bool { return slices.Contains(e.PurchaseTypes, t) }), prefix+"refund_types",
			"must not have a type that purchase_types lists too"),
		f.require(hasTotal || noPurchaseSettings, prefix+"items_total", "is missing: name the column with the purchase totals"),
		f.require(!hasTotal || e.Amounts != "", prefix+"amounts", "is missing: write major if 20 means twenty euros, or minor if 20 means twenty cents"),
		f.requireOneOf(prefix+"amounts", e.Amounts, "major", "minor"),
		f.require(!hasTotal || (e.Currency == "") != (e.CurrencyColumn == ""), prefix+"currency", "set exactly one of currency, such as EUR, and currency_column"),
		f.require(e.Currency == "" || err == nil && experiment.IsCurrency(code), prefix+"currency",
			"must be a currency code such as EUR; to read the currency from a column, use currency_column"),
		f.require(e.ChangedAt == "" || e.Order != "", prefix+"changed_at", "requires order, because it dates the versions of an order"),
		f.require(!e.SumLines || e.Order != "" && e.ID == "", prefix+"sum_lines", "requires order, and cannot be used with id"),
		f.require(e.Value == "" || !hasTotal || e.TypeColumn != "", prefix+"value", "applies only to events that are not purchases"),
	)
}

// suggestColumnName returns advice on how to load a source column whose name the destination does not accept.
// valid matches the names that the destination accepts.
func suggestColumnName(column string, valid *regexp.Regexp) string {
	if name := strings.Trim(nameSeparators.ReplaceAllString(strings.ToLower(column), "_"), "_"); valid.MatchString(name) {
		return fmt.Sprintf("write %s, which matches the source column %q", name, column)
	}
	return fmt.Sprintf("choose a name of up to 60 characters from a-z, 0-9 and _ that starts with a letter, and define it under columns as row[%q]", column)
}

// checkTypes validates the NAME: TYPE pairs of a field. Each name must match the pattern name, and each type must be in types.
func (f Feed) checkTypes(field string, columns Pairs, name *regexp.Regexp, types ...string) error {
	errs := []error{f.require(len(columns) > 0 && len(columns) <= 200, field, "must have 1 to 200 lines of the form NAME: TYPE")}
	for _, c := range columns {
		errs = append(errs,
			f.require(name.MatchString(c.Name), field+"."+c.Name, "is not a valid name in the destination: %s", suggestColumnName(c.Name, name)),
			f.requireOneOf(field+"."+c.Name, cmp.Or(c.Value, "none"), types...))
	}
	return firstError(errs...)
}
