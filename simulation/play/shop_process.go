package play

import (
	"context"
	"io"
	"log/slog"
	"net/rpc"
	"net/rpc/jsonrpc"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/simulation/oracle"
)

// ShopCommand returns the command that runs ServeShop in an xpd. The files may be "".
func ShopCommand(xpd string, servers []string, caFile, tokenFile string) []string {
	return []string{xpd, "simulate-shop", "--server=" + strings.Join(servers, ","), "--ca=" + caFile, "--token-file=" + tokenFile}
}

// ServeShop is a shop with a lease whose people come by in and out. It closes when in ends.
func ServeShop(ctx context.Context, c *client.Client, o local.Options, in io.Reader, out io.Writer) error {
	o.Logger = slog.New(slog.DiscardHandler)
	shop, err := local.NewWith(ctx, c, o)
	if err != nil {
		return err
	}
	server := rpc.NewServer()
	if err := server.RegisterName("Shop", &counter{ctx, shop, o.Lease}); err != nil {
		return err
	}
	server.ServeCodec(jsonrpc.NewServerCodec(pipes{in, out, io.NopCloser(nil)}))
	closing, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_ = shop.Close(closing) // the judge finds what is lost
	return nil
}

type pipes struct {
	io.Reader
	io.Writer
	io.Closer
}

// counter has the calls that a shop answers.
type counter struct {
	ctx   context.Context //nolint:containedctx // net/rpc passes none
	shop  *local.Client
	lease time.Duration
}

// ShopAnswer is that of a shop to a question, and how it stood.
type ShopAnswer struct {
	client.Answer

	Shop oracle.Shop
}

// ShopExposure is what a unit has seen in a shop.
type ShopExposure struct {
	Unit client.Unit
	Seen []client.Treatment
}

func (c *counter) Ask(q client.Question, out *ShopAnswer) (err error) {
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	now := time.Now()
	before := c.shop.Status()
	out.Answer, err = c.shop.Ask(ctx, q)
	after := c.shop.Status()
	out.Shop = oracle.Shop{Heard: now.Add(-before.Age), Stored: after.Stored, Lapsed: before.Age+time.Since(now) >= c.lease, Asked: after.Asked > before.Asked}
	return err
}

func (c *counter) Expose(x ShopExposure, _ *bool) error { return c.shop.Expose(x.Unit, x.Seen...) }

func (c *counter) Record(e client.Event, _ *bool) error { return c.shop.Record(e) }

func (c *counter) Flush(_ bool, _ *bool) error { return c.shop.Flush(c.ctx) }

// CatchUp returns once the shop has heard of all that was stored before, and holds all layers.
func (c *counter) CatchUp(_ bool, _ *bool) error {
	for began := time.Now(); until(c.ctx, time.Now().Add(50*time.Millisecond)); {
		since := time.Since(began)
		if s := c.shop.Status(); s.Age < since && len(s.Asking) == 0 && !s.Alone {
			return nil
		}
	}
	return c.ctx.Err()
}
