package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend"
)

// modelCmd shows and changes what recommends.
type modelCmd struct {
	List    listModelsCmd  `cmd:"" default:"withargs" help:"Show how each stands, and how it does beside most popular."`
	Set     setModelCmd    `cmd:"" aliases:"add" help:"Make or change models, and train them."`
	Show    showModelCmd   `cmd:"" help:"Show one with its settings and both versions."`
	Train   trainModelCmd  `cmd:"" help:"Train one now."`
	Back    modelBackCmd   `cmd:"" help:"Let the version before answer, and train nothing until somebody asks."`
	Remove  removeModelCmd `cmd:"" help:"Forget one."`
	Rules   listRulesCmd   `cmd:"" help:"Show what is not recommended."`
	Exclude excludeCmd     `cmd:"" help:"Make or replace a rule that keeps items from being recommended."`
	Include includeCmd     `cmd:"" help:"Remove such a rule."`
}

// modelling is a command's way to the models.
type modelling struct {
	client.Models
	service
	streams
}

// onModels words the errors of do, whose context ends with the command's timeout.
func onModels(ctx context.Context, c service, s streams, do func(context.Context, modelling) error) error {
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	err = do(ctx, modelling{client.Models{Client: cl}, c, s})
	p, refused := errors.AsType[*client.Problem](err)
	_, said := errors.AsType[exitError](err)
	switch {
	case refused && p.Status == http.StatusUnprocessableEntity:
		return errors.New(p.Field + " " + p.Detail)
	case refused && p.Type == client.ProblemNotFound:
		return errors.New(p.Detail)
	case err == nil || said:
		return err
	}
	return way.Explain(err)
}

func printModels(out io.Writer, all []client.Model) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "There is no model: xpd model set most_popular bought_together als makes one of each kind.")
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tKIND\tSTATE\tVERSION\tTRAINED\tPEOPLE\tITEMS\tNEXT TRAINING")
	for _, m := range all {
		v := cmp.Or(m.Serving, &client.ModelVersion{})
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\n",
			m.Name, m.Settings.Kind, m.State, v.Version, fromNow(v.TrainedAt), words.Count(v.People), words.Count(v.Items), fromNow(m.NextTraining))
	}
	err := w.Flush()
	for _, m := range all {
		var remarks []string
		if m.Serving != nil {
			remarks = append([]string{recommend.SayCheck(*m.Serving)}, m.Serving.Remarks...)
		}
		switch {
		case m.Progress != "":
			remarks = append(remarks, "its training "+m.Progress)
		case m.Error != "":
			remarks = append(remarks, "its last training has failed: "+m.Error)
		}
		if m.State == "held" {
			remarks = append(remarks, "it went back, and is not trained until xpd model train "+m.Name)
		}
		for _, remark := range remarks {
			fmt.Fprintf(out, "%s: %s\n", m.Name, printable(remark))
		}
	}
	return err
}

func (m modelling) print(all ...client.Model) error {
	if m.JSON {
		return printJSON(m.out, client.ModelList{Models: all})
	}
	return printModels(m.out, all)
}

type listModelsCmd struct{ service }

// Run prints a line for each.
func (c *listModelsCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		all, err := m.List(ctx)
		if err != nil {
			return err
		}
		return m.print(all...)
	})
}

type namedModel struct {
	Name string `arg:"" help:"Name of the model."`

	service
}

type showModelCmd struct{ namedModel }

// Run prints one.
func (c *showModelCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		one, err := m.Get(ctx, c.Name)
		if err != nil {
			return err
		} else if c.JSON {
			return printJSON(s.out, one)
		}
		fmt.Fprintln(s.out, recommend.SaySettings(one.Settings))
		if v := one.Serving; v != nil && v.Factors > 0 {
			fmt.Fprintf(s.out, "Version %d has %s and a regularization of %s.\n", v.Version, words.Counted(v.Factors, "factor"), words.Significant(v.Regularization, 3))
		}
		if v := one.Other; v != nil {
			fmt.Fprintf(s.out, "Version %d is kept, trained %s from %s; %s.\n", v.Version, fromNow(v.TrainedAt), words.Counted(v.People, "unit"), recommend.SayCheck(*v))
		}
		return m.print(one)
	})
}

// trained waits for the trainings that were asked for, however long they take, and prints the models.
func (m modelling) trained(ctx context.Context, w waiting, all []client.Model) error {
	var failed error
	for i, one := range all {
		if w.NoWait || one.Asked <= one.Answered {
			continue
		}
		var err error
		if all[i], err = m.await(ctx, one); err != nil {
			return err
		}
		if all[i].Error != "" || all[i].State == "held" {
			failed = exitError{1}
		}
	}
	return cmp.Or(m.print(all...), failed)
}

func (m modelling) await(ctx context.Context, one client.Model) (client.Model, error) {
	var line bar
	defer line.erase(m.err)
	name, asked, said := one.Name, one.Asked, time.Now()
	err := poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, m.Timeout)
		defer cancel()
		if one, err = m.Get(ctx, name); err != nil || one.Answered >= min(asked, one.Asked) {
			return true, err
		}
		if text := name + ": " + one.Progress; isTerminal(m.err) {
			line.draw(m.err, text, 0, 0)
		} else if time.Since(said) >= progressEvery {
			said = time.Now()
			fmt.Fprintln(m.err, text)
		}
		return false, nil
	})
	return one, err
}

type setModelCmd struct {
	Names []string `arg:"" name:"name" help:"Names of the models. What is not given stays as it is."`

	Kind           string             `help:"als, bought_together or most_popular (default: the name)."`
	Days           *int               `help:"Learn from the events of so many days (default: 90)."`
	Every          string             `placeholder:"6h" help:"Train so often, or never."`
	Weights        map[string]float64 `mapsep:"," placeholder:"viewed=1,basket=2,bought=4" help:"How much each type of event tells of a unit's taste."`
	From           []string           `placeholder:"TYPE" help:"Learn from these of them (default: all for als, else bought)."`
	AgainDays      *int               `placeholder:"N" help:"What was bought may be recommended again after so many days; 0: never."`
	SkipUnsigned   *bool              `negatable:"" help:"Leave out the events of unsigned pages."`
	Factors        int                `help:"Of als (default: 32)."`
	Regularization *float64           `placeholder:"X" help:"Of als; 0: each training looks for the best."`

	waiting
	service
}

// over lays the flags over the settings that a model has.
func (c *setModelCmd) over(s client.ModelSettings) client.ModelSettings {
	if c.Kind != "" && c.Kind != s.Kind {
		s.Kind, s.From, s.Factors, s.Regularization = c.Kind, nil, 0, 0
	}
	if c.Weights != nil {
		s.Weights, s.From = c.Weights, nil
	}
	if c.From != nil {
		s.From = c.From
	}
	s.Days, s.Every, s.Factors = *cmp.Or(c.Days, &s.Days), cmp.Or(c.Every, s.Every), cmp.Or(c.Factors, s.Factors)
	s.AgainDays, s.SkipUnsigned = *cmp.Or(c.AgainDays, &s.AgainDays), *cmp.Or(c.SkipUnsigned, &s.SkipUnsigned)
	s.Regularization = *cmp.Or(c.Regularization, &s.Regularization)
	return s
}

// Run changes none if the settings do not fit all.
func (c *setModelCmd) Run(ctx context.Context, s streams) error {
	if c.Days != nil && *c.Days < 1 { // 0 would be the default
		return errors.New("--days must be at least 1")
	}
	return onModels(ctx, c.service, s, func(brief context.Context, m modelling) error {
		there, err := m.List(brief)
		if err != nil {
			return err
		}
		settings := map[string]client.ModelSettings{}
		for _, one := range there {
			settings[one.Name] = one.Settings
		}
		for _, name := range c.Names {
			if settings[name], err = recommend.Complete(name, c.over(settings[name])); err != nil {
				fmt.Fprintf(s.err, "xpd: %s: %v\n", printable(name), err)
				return exitError{1}
			}
		}
		all := make([]client.Model, len(c.Names))
		for i, name := range c.Names {
			if all[i], err = m.Apply(brief, name, settings[name]); err != nil {
				return err
			}
		}
		return m.trained(ctx, c.waiting, all)
	})
}

type trainModelCmd struct {
	namedModel
	waiting
}

// Run asks for a training.
func (c *trainModelCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(brief context.Context, m modelling) error {
		one, err := m.Train(brief, c.Name)
		if err != nil {
			return err
		}
		return m.trained(ctx, c.waiting, []client.Model{one})
	})
}

type modelBackCmd struct {
	namedModel

	To int `placeholder:"VERSION" help:"Either of the two that are kept (default: the older one)."`
}

// Run changes nothing the second time.
func (c *modelBackCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		one, err := m.Get(ctx, c.Name)
		if err != nil {
			return err
		}
		if one.Other == nil {
			fmt.Fprintln(s.err, "xpd: "+c.Name+" has no version before this one, which is number "+strconv.Itoa(cmp.Or(one.Serving, &client.ModelVersion{}).Version))
			return exitError{1}
		}
		if one, err = m.Serve(ctx, c.Name, cmp.Or(c.To, min(one.Serving.Version, one.Other.Version))); err != nil {
			return err
		}
		return m.print(one)
	})
}

type removeModelCmd struct{ namedModel }

// Run forgets it. The route takes a name that there is not, as it may be asked twice: a typing error is told here.
func (c *removeModelCmd) Run(ctx context.Context, s streams) error {
	return onModels(ctx, c.service, s, func(ctx context.Context, m modelling) error {
		one, err := m.Get(ctx, c.Name)
		if err == nil {
			err = m.Remove(ctx, c.Name)
		}
		if err != nil {
			return err
		} else if c.JSON {
			return printJSON(s.out, one)
		}
		_, err = fmt.Fprintf(s.out, "%s is removed. Whoever asks for it now is refused.\n", one.Name)
		return err
	})
}
