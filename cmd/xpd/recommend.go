package main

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
	"github.com/xpd-platform/xpd/recommend"
)

// recommendCmd requests recommendations in the same way as an application.
type recommendCmd struct {
	ID    string   `arg:"" help:"ID of the unit."`
	Type  string   `default:"user" name:"unit-type" aliases:"type" placeholder:"TYPE" help:"Type of the unit."`
	Model string   `default:"most_popular" placeholder:"NAME" help:"Name of the model."`
	Limit int      `default:"10" placeholder:"N" help:"Number of items to recommend."`
	Item  []string `sep:"none" placeholder:"ID" help:"Base the recommendations on this item instead of the unit's events. Repeatable."`

	serviceFlags
}

// Run prints the recommendations. It stores nothing.
func (c *recommendCmd) Run(ctx context.Context, s streams) error {
	if c.Limit < 1 { // The server would treat 0 as the default.
		return errors.New("--limit must be at least 1")
	}
	return withModels(ctx, c.serviceFlags, s, func(ctx context.Context, m modelSession) error {
		answer, err := m.Client.Models().Recommend(ctx, client.RecommendQuery{Unit: client.Unit{Type: c.Type, ID: c.ID}, Model: c.Model, Limit: c.Limit, Items: c.Item})
		if err != nil {
			return err
		}
		return output.Print(s.out, c.JSON, answer, recommendationTable(answer).Write)
	})
}

func recommendationTable(answer client.Recommendations) *output.Table {
	t := output.NewTable("ITEM", "WHY")
	t.IfEmpty = fmt.Sprintf("Nothing: all that %s knows was bought or is left out by a rule.", answer.Model)
	if answer.Version == 0 {
		t.IfEmpty = fmt.Sprintf("Nothing: %[1]s was not trained yet. xpd model show %[1]s says why.", answer.Model)
	}
	for _, one := range answer.Items {
		why := "is popular"
		if !one.Popular {
			why = "because of “" + strings.Join(one.Because, "”, “") + "”"
		}
		t.AddRow(one.Item, why)
	}
	if answer.Stale {
		t.Notes = []string{"The unit's latest events could not be read in time: ask again."}
	}
	return t
}

type listRulesCmd struct{ serviceFlags }

// Run lists the exclusion rules.
func (c *listRulesCmd) Run(ctx context.Context, s streams) error {
	return withModels(ctx, c.serviceFlags, s, func(ctx context.Context, m modelSession) error { return m.listRules(ctx) })
}

func (m modelSession) listRules(ctx context.Context) error {
	all, err := m.Rules(ctx)
	if err != nil {
		return err
	}
	return m.printRuleTable(all...)
}

func (m modelSession) printRuleTable(all ...client.ItemRule) error {
	t := output.NewTable("RULE", "LEAVES OUT")
	t.IfEmpty = "There is no rule: xpd model exclude NAME ITEM… makes one."
	for _, r := range all {
		t.AddRow(r.Name, recommend.SayRule(r))
	}
	return output.Print(m.out, m.JSON, client.ItemRuleList{Rules: all}, t.Write)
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

	serviceFlags
}

// Run creates or replaces the named exclusion rule.
func (c *excludeCmd) Run(ctx context.Context, s streams) error {
	rule := client.ItemRule{Name: c.Name, Items: c.Items, Prefixes: c.Prefix, Only: c.Only, Models: c.Models}
	if c.File != "" {
		more, err := c.readFileItems(s.in)
		if err != nil {
			return fmt.Errorf("%s: %w", c.File, err)
		}
		if len(more) == 0 && !c.AllowEmpty {
			return fmt.Errorf("%s has no items, so the rule %s is unchanged: check the export, or pass --allow-empty if the list is really empty", c.File, c.Name)
		}
		rule.Items = append(rule.Items, more...)
	} else if len(c.Items)+len(c.Prefix) == 0 {
		return errors.New("name the rule first, and then its items, --file or --prefix")
	}
	if i := slices.IndexFunc(c.Items, func(item string) bool { return strings.Contains(item, ",") }); i >= 0 {
		fmt.Fprintf(s.err, "xpd: %q is taken as one item: put blanks between several\n", c.Items[i])
	}
	return withModels(ctx, c.serviceFlags, s, func(ctx context.Context, m modelSession) error {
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

type includeCmd struct {
	Name string `arg:"" help:"Name of the rule."`

	changeFlags
	serviceFlags
}

// Run removes the rule and prints the remaining rules.
func (c *includeCmd) Run(ctx context.Context, s streams) error {
	return withModels(ctx, c.serviceFlags, s, func(ctx context.Context, m modelSession) error {
		all, err := m.Rules(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(r client.ItemRule) bool { return r.Name == c.Name }) {
			fmt.Fprintln(s.err, "xpd: there is no rule "+strconv.Quote(c.Name)+": xpd model rules lists them")
			return exitError{1}
		}
		if c.DryRun {
			return output.DryRun(s.out, c.JSON, "delete the rule "+c.Name)
		}
		if err := m.RemoveRule(ctx, c.Name); err != nil {
			return err
		}
		return m.listRules(ctx)
	})
}
