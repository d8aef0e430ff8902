package conformance

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// longTimeout is the timeout of everything that is expected to succeed.
const longTimeout = time.Minute

var languages = []string{"go", "python", "node"}

// config is the first line that a driver reads.
type config struct {
	Addresses     []string `json:"addresses"`
	Token         string   `json:"token"`
	CAFile        string   `json:"ca_file"`
	TimeoutMS     int64    `json:"timeout_ms"`      // of a request for treatments; the default is longTimeout
	LongTimeoutMS int64    `json:"long_timeout_ms"` // of alias, flush and close

	trust *tls.Config // CAFile, for the Go driver
}

// command is one call of an SDK.
type command struct {
	Op         string         `json:"op"`   // treatment, flag, value, embed, purchase, alias, queue_alias, sign or flush
	User       any            `json:"user"` // a string or an integer
	Experiment string         `json:"experiment"`
	Flag       string         `json:"flag"`
	Attributes map[string]any `json:"attributes"`
	Expose     bool           `json:"expose"`
	Purchase   purchase       `json:"purchase"`
	Account    string         `json:"account"`
	SigningKey string         `json:"signing_key"`
	Token      string         `json:"token"` // of the operation embed

	Fallback    string `json:"fallback"`     // of the operation value, as JSON
	NativeTypes bool   `json:"native_types"` // send the driver's own attributes or properties: account, price and tags
}

type purchase struct {
	EventID    string                      `json:"event_id,omitempty"`
	OrderID    string                      `json:"order_id,omitempty"`
	ItemsTotal int64                       `json:"items_total"`
	Currency   string                      `json:"currency"`
	Properties map[string]experiment.Value `json:"properties,omitempty"`
}

// result has the fields that apply to the command.
type result struct {
	Error     string `json:"error"`
	OK        bool   `json:"ok"`
	Treatment string `json:"treatment"`
	Reason    string `json:"reason"`  // "error" if the request failed
	Color     string `json:"color"`   // a parameter with the default "default"
	Columns   int64  `json:"columns"` // a parameter with the default -1
	Value     string `json:"value"`   // the value of a flag, as JSON
	Token     string `json:"token"`
	HTML      string `json:"html"`
	Lost      int    `json:"lost"`      // the events and exposures that the SDK has reported as lost
	Conflicts int    `json:"conflicts"` // the queued merges that xpd has refused
}

// driver is one application that uses an SDK.
type driver struct {
	execute func(command) result
	close   func() error // closes the SDK's client, which must send the queued events
}

// startDriver starts an application that is closed at the end of the test.
func startDriver(t *testing.T, language string, c config) driver {
	t.Helper()
	c.TimeoutMS, c.LongTimeoutMS = cmp.Or(c.TimeoutMS, longTimeout.Milliseconds()), longTimeout.Milliseconds()
	var d driver
	switch language {
	case "go":
		d = startGoDriver(t, c)
	case "python", "asyncio":
		d = startDriverProcess(t, c, "python3", "-B", "testdata/driver.py", language)
	default:
		d = startDriverProcess(t, c, "node", "testdata/driver.js")
	}
	d.close = sync.OnceValue(d.close)
	t.Cleanup(func() { _ = d.close() }) // The scenarios that depend on the result call close themselves.
	return d
}

func startDriverProcess(t *testing.T, c config, program string, args ...string) driver {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH=../../sdk/python", "PYTHONUTF8=1"), t.Output()
	stdin, err := cmd.StdinPipe()
	testkit.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	testkit.NoError(t, err)
	testkit.NoError(t, cmd.Start())
	commands, results := json.NewEncoder(stdin), json.NewDecoder(stdout)
	testkit.NoError(t, commands.Encode(c))
	return driver{
		execute: func(c command) (r result) {
			if err := errors.Join(commands.Encode(c), results.Decode(&r)); err != nil {
				t.Errorf("the %s driver failed in %+v: %v", program, c, err)
			}
			return r
		},
		close: func() error { return errors.Join(stdin.Close(), cmd.Wait()) },
	}
}

type goDriver struct {
	client   *client.Client
	recorder *client.Recorder
	refused  int // the events for which Record returned an error
}

func startGoDriver(t *testing.T, c config) driver {
	t.Helper()
	api, err := client.NewWith(c.Addresses, client.Options{Token: c.Token, TLS: c.trust, GiveUp: time.Duration(c.TimeoutMS) * time.Millisecond})
	testkit.NoError(t, err)
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	d := &goDriver{client: api, recorder: client.NewRecorder(api, client.RecorderOptions{Logger: logger})}
	return driver{
		execute: func(c command) result {
			ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
			defer cancel()
			r, err := d.execute(ctx, c)
			if err != nil {
				r.Error = err.Error()
			}
			return r
		},
		close: func() error {
			ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
			defer cancel()
			return d.recorder.Close(ctx)
		},
	}
}

func (d *goDriver) execute(ctx context.Context, c command) (result, error) {
	unit := user(c.User)
	switch c.Op {
	case "treatment":
		return d.getTreatment(ctx, c)
	case "flag":
		answer, err := d.client.Ask(ctx, client.Question{Unit: unit, Flags: []string{c.Flag}, Attributes: c.Attributes})
		return result{Color: answer.StringOr(c.Flag, "default")}, err
	case "value":
		return d.readValue(ctx, c)
	case "embed":
		answer, err := d.client.Ask(ctx, client.Question{Unit: unit, Experiments: []string{c.Experiment}})
		element, embedErr := answer.Embed(c.Token, unit)
		return result{HTML: string(element)}, errors.Join(err, embedErr)
	case "purchase":
		p := c.Purchase
		if c.NativeTypes {
			p.Properties = map[string]experiment.Value{"account": experiment.IntValue(1234567890123456789), "price": experiment.FloatValue(19.99)}
		}
		err := d.recorder.Record(client.Event{
			ID: p.EventID, Unit: unit, Type: "purchase", OrderID: p.OrderID, ItemsTotal: &p.ItemsTotal, Currency: p.Currency, Properties: p.Properties,
		})
		if err != nil {
			d.refused++
		}
		return result{OK: err == nil}, err
	case "alias":
		err := d.client.Alias(ctx, unit, user(c.Account))
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Type == client.ProblemNotJoined {
			return result{}, nil
		}
		return result{OK: err == nil}, err
	case "sign":
		token, err := client.SignUnit(c.SigningKey, time.Now().Add(time.Hour), unit)
		return result{Token: token}, err
	default:
		err := d.recorder.Flush(ctx)
		return result{OK: ctx.Err() == nil, Lost: d.refused + int(d.recorder.Stats().Lost)}, err
	}
}

func (d *goDriver) getTreatment(ctx context.Context, c command) (result, error) {
	answer, err := d.client.Ask(ctx, client.Question{Unit: user(c.User), Experiments: []string{c.Experiment}, Attributes: c.Attributes})
	t := answer.Treatment(c.Experiment)
	r := result{Treatment: t.Treatment, Reason: string(t.Reason), Color: t.StringOr("color", "default"), Columns: t.IntOr("columns", -1)}
	if err != nil {
		r.Reason = "error"
	}
	if c.Expose {
		err = errors.Join(err, d.recorder.Expose(user(c.User), t))
	}
	return r, err
}

func (d *goDriver) readValue(ctx context.Context, c command) (result, error) {
	if c.NativeTypes {
		c.Attributes = map[string]any{"account": big.NewInt(1234567890123456789), "price": json.Number("19.99"), "tags": []string{"new"}}
	}
	answer, err := d.client.Ask(ctx, client.Question{Unit: user(c.User), Flags: []string{c.Flag}, Attributes: c.Attributes})
	var value any
	err = errors.Join(err, json.Unmarshal([]byte(c.Fallback), &value))
	switch fallback := value.(type) {
	case map[string]any:
		value = client.JSONOr(answer.Values, c.Flag, fallback)
	case []any:
		value = client.JSONOr(answer.Values, c.Flag, fallback)
	case string:
		value = answer.StringOr(c.Flag, fallback)
	case bool:
		value = answer.BoolOr(c.Flag, fallback)
	case float64:
		if value = answer.FloatOr(c.Flag, fallback); fallback >= 1<<53 {
			value = answer.IntOr(c.Flag, int64(fallback))
		}
	}
	text, encodeErr := json.Marshal(value)
	return result{Value: string(text)}, errors.Join(err, encodeErr)
}

func user(id any) client.Unit { return client.Unit{Type: "user", ID: fmt.Sprint(id)} }
