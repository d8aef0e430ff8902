package recommendcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/recommend"
)

// Recommend requests recommendations in the same way as an application.
type Recommend struct {
	ID    string   `arg:"" help:"ID of the unit."`
	Type  string   `default:"user" name:"unit-type" aliases:"type" placeholder:"TYPE" help:"Type of the unit."`
	Model string   `default:"most_popular" placeholder:"NAME" help:"Name of the model."`
	Limit int      `default:"10" placeholder:"N" help:"Number of items to recommend."`
	Item  []string `sep:"none" placeholder:"ID" help:"Base the recommendations on this item instead of the unit's events. Repeatable."`

	command.ServiceFlags
}

// Run prints the recommendations. It stores nothing.
func (c *Recommend) Run(ctx context.Context, s command.Streams) error {
	if c.Limit < 1 { // The server would treat 0 as the default.
		return fmt.Errorf("--limit must be at least 1, got %d", c.Limit)
	}
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		query := client.RecommendQuery{Unit: client.Unit{Type: c.Type, ID: c.ID}, Model: c.Model, Limit: c.Limit, Items: c.Item}
		response, err := m.Client.Models().Recommend(ctx, query)
		if err != nil {
			return err
		}
		return output.Print(s.Out, c.JSON, response, RecommendationTable(response).Write)
	})
}

// RecommendationTable lists the recommended items, each with the reason for its recommendation.
func RecommendationTable(response client.Recommendations) *output.Table {
	t := output.NewTable("ITEM", "REASON")
	t.IfEmpty = fmt.Sprintf("No recommendations: every item that model %s knows was already bought or is excluded by a rule.", response.Model)
	if response.Version == 0 {
		t.IfEmpty = fmt.Sprintf("No recommendations: model %[1]s has not been trained yet. Run xpd model show %[1]s to see why.", response.Model)
	}
	for _, item := range response.Items {
		reason := "popular item"
		if !item.Popular {
			reason = "because of “" + strings.Join(item.Because, "”, “") + "”"
		}
		t.AddRow(item.Item, reason)
	}
	if response.Stale {
		t.Notes = []string{"The unit's latest events could not be read in time. Run the command again to include them."}
	}
	return t
}

type listRulesCmd struct{ command.ServiceFlags }

// Run lists the exclusion rules.
func (c *listRulesCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error { return m.listRules(ctx) })
}

func (m modelSession) listRules(ctx context.Context) error {
	rules, err := m.Rules(ctx)
	if err != nil {
		return err
	}
	return m.printRuleTable(rules...)
}

func (m modelSession) printRuleTable(rules ...client.ItemRule) error {
	t := output.NewTable("RULE", "EXCLUDES")
	t.IfEmpty = "No exclusion rules exist. Run xpd model exclude NAME ITEM… to create a rule."
	for _, r := range rules {
		t.AddRow(r.Name, recommend.SayRule(r))
	}
	return output.Print(m.Out, m.JSON, client.ItemRuleList{Rules: rules}, t.Write)
}

type excludeCmd struct {
	Name   string   `arg:"" help:"Name of the rule, such as sold_out."`
	Items  []string `arg:"" optional:"" sep:"none" help:"IDs of the items to exclude."`
	File   string   `placeholder:"FILE" help:"Also exclude the items in this file, one per line. Use - for standard input."`
	Column string   `placeholder:"COLUMN" help:"Read --file as a table or workbook, and take the items from this column."`
	Prefix []string `sep:"none" placeholder:"PREFIX" help:"Also exclude all items whose IDs start with this prefix. Repeatable."`
	Only   bool     `help:"Invert the rule: exclude all other items."`
	Models []string `placeholder:"NAME" help:"Apply the rule only to these models."`

	AllowEmpty bool `help:"Accept a file without items. Without this flag, an empty file is an error, because it usually comes from a failed export."`

	command.ServiceFlags
}

// Run creates or replaces the named exclusion rule.
func (c *excludeCmd) Run(ctx context.Context, s command.Streams) error {
	rule := client.ItemRule{Name: c.Name, Items: c.Items, Prefixes: c.Prefix, Only: c.Only, Models: c.Models}
	if c.File != "" {
		fileItems, err := c.readFileItems(s.In)
		if err != nil {
			return fmt.Errorf("%s: %w", c.File, err)
		}
		if len(fileItems) == 0 && !c.AllowEmpty {
			return fmt.Errorf("%s has no items, so the rule %s is unchanged: check the export, or pass --allow-empty if the list is really empty", c.File, c.Name)
		}
		rule.Items = append(rule.Items, fileItems...)
	} else if len(c.Items)+len(c.Prefix) == 0 {
		return errors.New("no items to exclude: after the rule's name, list the items or pass --file or --prefix")
	}
	if i := slices.IndexFunc(c.Items, func(item string) bool { return strings.Contains(item, ",") }); i >= 0 {
		fmt.Fprintf(s.Err, "xpd: %q is treated as one item: separate several items with spaces, not commas\n", c.Items[i])
	}
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		for _, name := range c.Models {
			if _, err := m.Get(ctx, name); err != nil {
				return err
			}
		}
		if err := m.SetRule(ctx, rule); err != nil {
			return err
		}
		return m.printRuleTable(rule)
	})
}

func (c *excludeCmd) readFileItems(in io.Reader) ([]string, error) {
	if c.File != "-" {
		f, err := os.Open(c.File)
		if err != nil {
			return nil, errors.Unwrap(err) // The caller adds the file name.
		}
		defer f.Close()
		in = f
	}
	if c.Column != "" {
		return readColumnItems(in, c.Column)
	}
	return readLineItems(in)
}

type deleteRuleCmd struct {
	Name string `arg:"" help:"Name of the rule."`

	command.ChangeFlags
	command.ServiceFlags
}

// Run deletes the rule and prints the remaining rules.
func (c *deleteRuleCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		rules, err := m.Rules(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(rules, func(r client.ItemRule) bool { return r.Name == c.Name }) {
			fmt.Fprintln(s.Err, "xpd: exclusion rule "+strconv.Quote(c.Name)+" does not exist: run xpd model list-rules to see the rules")
			return command.ExitError{Code: 1}
		}
		if c.DryRun {
			return output.DryRun(s.Out, c.JSON, "delete the rule "+c.Name)
		}
		if err := m.RemoveRule(ctx, c.Name); err != nil {
			return err
		}
		return m.listRules(ctx)
	})
}
