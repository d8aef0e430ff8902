package console

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/console/internal/tables"
)

// releasedHeaders lists the header row of each table's download, by template file. Users' scripts and spreadsheets
// depend on these names. If you reword a heading, keep its old text in a data-header attribute.
var releasedHeaders = map[string][]string{
	"cluster.html":    {"Node,State,Behind,Commits wait for it,Heard,If it dies now", "Standby site,Active site,State,Relay,Replication lag"},
	"customer.html":   {"Experiment,Treatment,Why,First seen", "Flag,Value,Reason", "Order,When,Paid,Discount,State"},
	"domains.html":    {"Domain,Share,Held out,A start needs,Experiments"},
	"excluded.html":   {"Id,Of a,Why,Since"},
	"experiment.html": {"Treatment,Share", "Treatment,Should be,Is,Assigned,Saw it"},
	"experiments.html": {
		"Experiment,Status,Traffic,Result,Lift,Health,Owner", // only on the page; a download gets the table with one fact per column
		"In common,Experiments,What it means",
		"Experiment,State,Share,Result,Key,Owner,Description,Units,Treatments,Started,Stopped,Exposed,Change,Metric,Harmed guardrails,Result as of,Health,Tags",
		"Experiment,Running for,Health,Took part,Result,Change,Metric,An answer,As of",
	},
	"feed.html":    {"File,When,State,Lines,New rows,There already,Rejected", "File,Line,Reason"},
	"feeds.html":   {"Feed,State,Last run,Last load,Its rows,Rejects kept,Next run"},
	"flags.html":   {"Flag,Status,Default,Rules,Experiments,Last evaluated,Owner,Tags", "Flag,Description,Owner,Last version saved", "Experiment,Shipped treatment,Last change"},
	"leases.html":  {"Process,Last heard,Ends,A change waits for it"},
	"lessons.html": {"Result,Count,Share", "Experiment,Ended,Took part,Result,Change,Metric,Shipped,Guardrails,Data as of"},
	"links.html":   {"For,Shows,Made,Ends"},
	"metrics.html": {"Metric,What it measures,In every new experiment,Experiments,With an older definition"},
	"models.html":  {"Model,State,Trained,People,Items,Finds a hidden item,Most popular does"},
	"people.html":  {"Person,Roles,From", "User,Groups,Roles,Last sign-in", "Group,Roles"},
	"power.html":   {"If you,People in all,Takes,Smallest lift", "After,People,At any time,Judged once"},
	"reach.html":   {"From,to"},
	"result-parts.html": {
		"Treatment,Value,Currency,Units,Converted,Weighted,Control in the same periods,Against the control,Change in,Verdict,Likely better",
		"Factor,Level,Difference,Change in,Verdict",
		"Came as far as",
		"Analysis,Units,Outcomes up to,Goal,Treatment,Value,Currency,Against the control,Change in,Verdict",
	},
	"segments.html": {"Segment,Rule,On its list,Experiments,Flags"},
	"setup.html":    {"Event type,Last seen", "Attribute,Type,Last seen"},
	"sinks.html":    {"Sink,State,Place,Lag,Kept for it"},
	"testers.html":  {"Tester,Gets,Since"},
	"tokens.html":   {"Token,Roles,Valid,From"},
	"top.html": {
		"Node,A second,Of them failed,Under way,Half take,95 % take,99 % take,Pool in use,Processors busy",
		"Part",
		"Node,Sessions,Who,Waits for,Statement",
	},
}

// This test removes all template actions, so it checks both branches of a condition and ignores computed headings.
func TestTemplates_keepReleasedHeaders(t *testing.T) {
	t.Parallel()
	action, tableHead := regexp.MustCompile(`\{\{.*?\}\}`), regexp.MustCompile(`(?s)<thead>.*?</thead>`)
	plainTable := regexp.MustCompile(`(?s)<table[^>]* data-plain.*?</table>`) // A plain table has no download.
	files, err := pageFiles.ReadDir("pages")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{}
	for _, file := range files {
		text, err := pageFiles.ReadFile("pages/" + file.Name())
		if err != nil {
			t.Fatal(err)
		}
		for _, head := range tableHead.FindAllString(plainTable.ReplaceAllString(action.ReplaceAllString(string(text), ""), ""), -1) {
			if header := downloadHeader(t, head); header != "" {
				got[file.Name()] = append(got[file.Name()], header)
			}
		}
	}
	if diff := cmp.Diff(releasedHeaders, got); diff != "" {
		t.Errorf("headers of downloads (-want +got):\n%s", diff)
	}
}

// downloadHeader returns the nonempty column names that a table with the given <thead> has in a download.
func downloadHeader(t *testing.T, head string) string {
	t.Helper()
	var names []string
	_, err := tables.Rewrite([]byte("<table>"+head+"<tbody><tr><td></td></tr></tbody></table>"), func(_ *bytes.Buffer, parsed tables.Table) error {
		for _, cell := range parsed.Cells()[0] {
			if cell.Text != "" {
				names = append(names, cell.Text)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(names, ",")
}
