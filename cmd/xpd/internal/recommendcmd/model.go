package recommendcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/recommend"
)

// Model manages recommendation models and their exclusion rules.
type Model struct {
	List    listModelsCmd  `cmd:"" default:"withargs" help:"List models with their state and quality." detail:"Quality is measured against recommending the most popular items."`
	Set     setModelCmd    `cmd:"" aliases:"create,add" help:"Create or update models, and train them." detail:"Settings that you omit keep their current values."`
	Show    showModelCmd   `cmd:"" help:"Show a model's settings and its two stored versions."`
	Train   trainModelCmd  `cmd:"" help:"Train a model now."`
	Back    revertModelCmd `cmd:"" name:"revert" aliases:"back" help:"Revert a model to its previous version." detail:"Scheduled training stays suspended until you run xpd model train."`
	Remove  deleteModelCmd `cmd:"" name:"delete" aliases:"remove" help:"Delete a model."`
	Rules   listRulesCmd   `cmd:"" name:"list-rules" aliases:"rules" help:"List the rules that exclude items from recommendations."`
	Exclude excludeCmd     `cmd:"" aliases:"create-rule" help:"Create or replace a rule that excludes items."`
	Include deleteRuleCmd  `cmd:"" name:"delete-rule" aliases:"include" help:"Delete an exclusion rule."`
}

// modelSession bundles the API client, flags and streams of a model command.
type modelSession struct {
	client.Models
	command.ServiceFlags
	command.Streams
}

// withModels calls do with a modelSession and a context that --timeout limits. It converts API errors to messages for
// the user.
func withModels(ctx context.Context, c command.ServiceFlags, s command.Streams, do func(context.Context, modelSession) error) error {
	conn, cl, err := command.OpenService(c.Flags, s)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	err = do(ctx, modelSession{cl.Models(), c, s})
	p, refused := errors.AsType[*client.Problem](err)
	_, reported := errors.AsType[command.ExitError](err)
	switch {
	case refused && p.Status == http.StatusUnprocessableEntity:
		return errors.New(p.Field + " " + p.Detail)
	case refused && p.Type == client.ProblemNotFound:
		return errors.New(p.Detail)
	case err == nil || reported:
		return err
	}
	return conn.Explain(err)
}

// ModelTable has a row for each model, and notes about their quality and training.
func ModelTable(models []client.Model) *output.Table {
	t := output.NewTable("NAME", "KIND", "STATE", "VERSION", "TRAINED", "USERS", "ITEMS", "NEXT TRAINING")
	t.IfEmpty = "No models exist. Run xpd model set most_popular bought_together als to create one model of each kind."
	for _, m := range models {
		v := cmp.Or(m.Serving, &client.ModelVersion{})
		t.AddRow(m.Name, m.Settings.Kind, m.State, v.Version, display.FormatRelativeTime(v.TrainedAt),
			words.Count(v.People), words.Count(v.Items), display.FormatRelativeTime(m.NextTraining))
		if m.Serving != nil {
			t.AddNotes(m.Name, recommend.SayCheck(*v))
			t.AddNotes(m.Name, v.Remarks...)
		}
		switch {
		case m.Progress != "":
			t.AddNotes(m.Name, "training: "+m.Progress)
		case m.Error != "":
			t.AddNotes(m.Name, "the last training failed: "+m.Error)
		}
		if m.State == "held" {
			t.AddNotes(m.Name, "the model was reverted, so training is suspended until you run xpd model train "+m.Name)
		}
	}
	return t
}

func (m modelSession) print(models ...client.Model) error {
	return output.Print(m.Out, m.JSON, client.ModelList{Models: models}, ModelTable(models).Write)
}

type listModelsCmd struct{ command.ServiceFlags }

// Run lists the models.
func (c *listModelsCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		models, err := m.List(ctx)
		if err != nil {
			return err
		}
		return m.print(models...)
	})
}

// namedModel holds the argument and the flags that all commands for one model share.
type namedModel struct {
	Name string `arg:"" help:"Name of the model."`

	command.ServiceFlags
}

type showModelCmd struct{ namedModel }

// Run prints a model's settings and versions.
func (c *showModelCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		model, err := m.Get(ctx, c.Name)
		if err != nil {
			return err
		} else if c.JSON {
			return output.JSON(s.Out, model)
		}
		fmt.Fprintln(s.Out, recommend.SaySettings(model.Settings))
		if v := model.Serving; v != nil && v.Factors > 0 {
			fmt.Fprintf(s.Out, "Version %d has %s and a regularization of %s.\n", v.Version, words.CountNoun(v.Factors, "factor"), words.Significant(v.Regularization, 3))
		}
		if v := model.Other; v != nil { // Other is the stored version that is not being served.
			fmt.Fprintf(s.Out, "Version %d is also stored, and was trained %s on %s; %s.\n",
				v.Version, display.FormatRelativeTime(v.TrainedAt), words.CountNoun(v.People, "unit"), recommend.SayCheck(*v))
		}
		return m.print(model)
	})
}

// awaitAndPrint waits for the requested trainings, and prints the models. The exit code is 1 if a training failed or outlasted
// --timeout, or if a model was reverted in the meantime (the state "held").
func (m modelSession) awaitAndPrint(ctx context.Context, w command.WaitFlags, models []client.Model) error {
	var failed error
	timedOut, err := w.Wait(ctx, m.Timeout, func(ctx context.Context) (err error) {
		for i, model := range models {
			if w.NoWait || model.Asked <= model.Answered { // Asked counts the requested trainings, and Answered those that have finished.
				continue
			}
			if models[i], err = m.awaitTraining(ctx, model); err != nil {
				return err
			}
			if models[i].Error != "" || models[i].State == "held" {
				failed = command.ExitError{Code: 1}
			}
		}
		return nil
	})
	if timedOut {
		fmt.Fprintf(m.Err, "The training did not finish within --timeout (%s), and continues in the cluster.\n"+
			"xpd model list shows its progress.\n", words.PreciseDuration(m.Timeout))
		return command.ExitError{Code: 1}
	}
	if err != nil {
		return err
	}
	return cmp.Or(m.print(models...), failed)
}

// awaitTraining shows the model's progress until all trainings that were requested so far have finished.
func (m modelSession) awaitTraining(ctx context.Context, model client.Model) (client.Model, error) {
	var bar display.ProgressBar
	defer bar.Erase(m.Err)
	name, requestedTrainings, lastPrinted := model.Name, model.Asked, time.Now()
	err := poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (_ bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, m.Timeout)
		defer cancel()
		if model, err = m.Get(ctx, name); err != nil || model.Answered >= min(requestedTrainings, model.Asked) {
			return true, err
		}
		if text := name + ": " + model.Progress; display.IsTerminal(m.Err) {
			bar.Draw(m.Err, text, 0, 0)
		} else if time.Since(lastPrinted) >= display.ProgressInterval {
			lastPrinted = time.Now()
			fmt.Fprintln(m.Err, text)
		}
		return false, nil
	})
	return model, err
}

type setModelCmd struct {
	Names []string `arg:"" name:"name" help:"Names of the models."`

	Kind           string             `placeholder:"KIND" help:"Algorithm: als, bought_together or most_popular (default: the model's name)."`
	Days           *int               `placeholder:"N" help:"Number of days of events to train on (default: 90)."`
	Every          string             `placeholder:"INTERVAL" help:"Training interval, such as 6h, or never."`
	Weights        map[string]float64 `mapsep:"," placeholder:"TYPE=WEIGHT,..." help:"Weight of each event type as a signal of preference, such as viewed=1,basket=2,bought=4."`
	From           []string           `placeholder:"TYPE" help:"Event types to train on (default: all weighted types for als, otherwise bought)."`
	AgainDays      *int               `placeholder:"N" help:"Days after which a purchased item can be recommended again. 0 means never."`
	SkipUnsigned   *bool              `negatable:"" help:"Exclude events from browser clients without a signed user token."`
	Factors        int                `placeholder:"N" help:"Number of latent factors for als (default: 32)."`
	Regularization *float64           `placeholder:"NUMBER" help:"Regularization for als. With 0, each training searches for the best value."`

	command.WaitFlags
	command.ServiceFlags
}

// applyFlags returns a model's settings with the flags applied.
func (c *setModelCmd) applyFlags(s client.ModelSettings) client.ModelSettings {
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

// Run creates or updates the models. It changes none of them if the settings are invalid for any.
func (c *setModelCmd) Run(ctx context.Context, s command.Streams) error {
	if c.Days != nil && *c.Days < 1 { // The server would treat 0 as the default.
		return errors.New("--days must be at least 1")
	}
	return withModels(ctx, c.ServiceFlags, s, func(callCtx context.Context, m modelSession) error {
		existing, err := m.List(callCtx)
		if err != nil {
			return err
		}
		settings := map[string]client.ModelSettings{}
		for _, model := range existing {
			settings[model.Name] = model.Settings
		}
		for _, name := range c.Names {
			if settings[name], err = recommend.Complete(name, c.applyFlags(settings[name])); err != nil {
				fmt.Fprintf(s.Err, "xpd: %s: %v\n", output.OneLine(name), err)
				return command.ExitError{Code: 1}
			}
		}
		models := make([]client.Model, len(c.Names))
		for i, name := range c.Names {
			if models[i], err = m.Apply(callCtx, name, settings[name]); err != nil {
				return err
			}
		}
		return m.awaitAndPrint(ctx, c.WaitFlags, models)
	})
}

type trainModelCmd struct {
	namedModel
	command.WaitFlags
}

// Run requests a training of the model.
func (c *trainModelCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(callCtx context.Context, m modelSession) error {
		model, err := m.Train(callCtx, c.Name)
		if err != nil {
			return err
		}
		return m.awaitAndPrint(ctx, c.WaitFlags, []client.Model{model})
	})
}

type revertModelCmd struct {
	namedModel

	To int `placeholder:"VERSION" help:"Version to serve, one of the two stored versions (default: the older version)."`
}

// Run reverts the model to its older version, or to --to. It is idempotent.
func (c *revertModelCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		model, err := m.Get(ctx, c.Name)
		if err != nil {
			return err
		}
		if model.Other == nil {
			serving := cmp.Or(model.Serving, &client.ModelVersion{}).Version
			fmt.Fprintln(s.Err, "xpd: cannot revert model "+c.Name+": no version before the current version "+strconv.Itoa(serving)+" is stored")
			return command.ExitError{Code: 1}
		}
		if model, err = m.Serve(ctx, c.Name, cmp.Or(c.To, min(model.Serving.Version, model.Other.Version))); err != nil {
			return err
		}
		return m.print(model)
	})
}

type deleteModelCmd struct {
	namedModel
	command.ChangeFlags
}

// Run deletes the model. It fetches the model first to report a mistyped name, because the API's deletion is idempotent
// and accepts unknown names.
func (c *deleteModelCmd) Run(ctx context.Context, s command.Streams) error {
	return withModels(ctx, c.ServiceFlags, s, func(ctx context.Context, m modelSession) error {
		model, err := m.Get(ctx, c.Name)
		if err == nil && !c.DryRun {
			err = m.Remove(ctx, c.Name)
		}
		if err != nil {
			return err
		}
		if c.DryRun {
			return output.DryRun(s.Out, c.JSON, "delete the model "+model.Name)
		}
		return output.Printf(s.Out, c.JSON, model, "Deleted model %s. Requests for this model now fail.\n", model.Name)
	})
}
