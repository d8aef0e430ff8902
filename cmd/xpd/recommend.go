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
	"text/tabwriter"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/recommend"
)

// recommendCmd asks as a shop does.
type recommendCmd struct {
	ID    string   `arg:"" help:"Id of the unit."`
	Type  string   `default:"user" help:"Its type."`
	Model string   `default:"most_popular" help:"Name of the model."`
	Limit int      `default:"10" help:"How many items."`
	Item  []string `sep:"none" help:"Go by this item, not by the unit's events; may be repeated."`

	service
}

// Run stores nothing.
func (c *recommendCmd) Run(ctx context.Context, s streams) error {
	if c.Limit < 1 { // 0 would be the default
		return errors.New("--limit must be at least 1")
	}
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		answer, err := client.Recommend(ctx, m.Client, client.RecommendQuery{Unit: client.Unit{Type: c.Type, ID: c.ID}, Model: c.Model, Limit: c.Limit, Items: c.Item})
		if err != nil {
			return err
		} else if c.JSON {
			return printJSON(s.out, answer)
		}
		return printRecommendations(s.out, answer)
	})
}

func printRecommendations(out io.Writer, answer client.Recommendations) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	switch {
	case answer.Version == 0:
		fmt.Fprintf(w, "Nothing: %[1]s was not trained yet. xpd model show %[1]s says why.\n", answer.Model)
	case len(answer.Items) == 0:
		fmt.Fprintf(w, "Nothing: all that %s knows was bought or is left out by a rule.\n", answer.Model)
	default:
		fmt.Fprintln(w, "ITEM\tWHY")
	}
	for _, one := range answer.Items {
		why := "is popular"
		if !one.Popular {
			why = "because of “" + strings.Join(one.Because, "”, “") + "”"
		}
		fmt.Fprintf(w, "%s\t%s\n", printable(one.Item), printable(why))
	}
	if answer.Stale {
		fmt.Fprintln(w, "The unit's latest events could not be read in time: ask again.")
	}
	return w.Flush()
}

type listRulesCmd struct{ service }

// Run prints a line for each.
func (c *listRulesCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error { return m.printRules(ctx) })
}

func (m modelling) printRules(ctx context.Context) error {
	all, err := m.Rules(ctx)
	if err != nil {
		return err
	}
	return m.printTheseRules(all...)
}

func (m modelling) printTheseRules(all ...client.ItemRule) error {
	if m.JSON {
		return printJSON(m.out, client.ItemRuleList{Rules: all})
	}
	w := tabwriter.NewWriter(m.out, 0, 0, 2, ' ', 0)
	if len(all) == 0 {
		fmt.Fprintln(w, "There is no rule: xpd model exclude NAME ITEM… makes one.")
	} else {
		fmt.Fprintln(w, "RULE\tLEAVES OUT")
	}
	for _, r := range all {
		fmt.Fprintf(w, "%s\t%s\n", r.Name, printable(recommend.SayRule(r)))
	}
	return w.Flush()
}

type excludeCmd struct {
	Name   string   `arg:"" help:"Name of the rule, such as sold_out."`
	Items  []string `arg:"" optional:"" sep:"none" help:"Its items."`
	File   string   `placeholder:"PATH" help:"And those of this file, one a line; - is the standard input."`
	Column string   `help:"The file is a table or a workbook, and this its column with the items."`
	Prefix []string `sep:"none" help:"And all that begin so; may be repeated."`
	Only   bool     `help:"Leave out all other items instead."`
	Models []string `placeholder:"NAME" help:"For these models only."`

	service
}

// Run replaces the rule of that name.
func (c *excludeCmd) Run(ctx context.Context, s streams) error {
	rule := client.ItemRule{Name: c.Name, Items: c.Items, Prefixes: c.Prefix, Only: c.Only, Models: c.Models}
	if c.File != "" {
		more, err := c.itemsOfFile(s.in)
		if err != nil {
			return fmt.Errorf("%s: %w", c.File, err)
		}
		rule.Items = append(rule.Items, more...)
	} else if len(c.Items)+len(c.Prefix) == 0 {
		return errors.New("name the rule first, and then its items, --file or --prefix")
	}
	if i := slices.IndexFunc(c.Items, func(item string) bool { return strings.Contains(item, ",") }); i >= 0 {
		fmt.Fprintf(s.err, "xpd: %q is taken as one item: put blanks between several\n", c.Items[i])
	}
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		for _, name := range c.Models {
			if _, err := m.Get(ctx, name); err != nil {
				return err
			}
		}
		if err := m.SetRule(ctx, rule); err != nil {
			return err
		}
		return m.printTheseRules(rule)
	})
}

func (c *excludeCmd) itemsOfFile(in io.Reader) ([]string, error) {
	if c.File != "-" {
		f, err := os.Open(c.File)
		if err != nil {
			return nil, errors.Unwrap(err) // without the name
		}
		defer f.Close()
		in = f
	}
	if c.Column != "" {
		return itemsOfColumn(in, c.Column)
	}
	return itemsOfLines(in)
}

type includeCmd struct {
	Name string `arg:"" help:"Name of the rule."`

	service
}

// Run prints the rules that are left.
func (c *includeCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		all, err := m.Rules(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(r client.ItemRule) bool { return r.Name == c.Name }) {
			fmt.Fprintln(s.err, "xpd: there is no rule "+strconv.Quote(c.Name)+": xpd model rules lists them")
			return exitError{1}
		}
		if err := m.RemoveRule(ctx, c.Name); err != nil {
			return err
		}
		return m.printRules(ctx)
	})
}
