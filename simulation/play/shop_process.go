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

// ShopCommand returns the xpd command line that runs ServeShop. The arguments caFile and tokenFile may be "".
func ShopCommand(xpd string, servers []string, caFile, tokenFile string) []string {
	return []string{xpd, "simulate-shop", "--server=" + strings.Join(servers, ","), "--ca=" + caFile, "--token-file=" + tokenFile}
}

// ServeShop runs a simulated application with local evaluation. It serves JSON-RPC on in and out, and shuts down when
// in is closed.
func ServeShop(ctx context.Context, c *client.Client, o local.Options, in io.Reader, out io.Writer) error {
	o.Logger, o.Timeout = slog.New(slog.DiscardHandler), requestTimeout // Every request must outlast a failover.
	shop, err := local.NewWith(ctx, c, o)
	if err != nil {
		return err
	}
	server := rpc.NewServer()
	if err := server.RegisterName("Shop", &shopService{ctx, shop, o.Lease}); err != nil {
		return err
	}
	server.ServeCodec(jsonrpc.NewServerCodec(pipes{in, out, io.NopCloser(nil)}))
	closing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_ = shop.Close(closing) // the oracle detects losses
	return nil
}

// pipes combines the two directions of a connection into an io.ReadWriteCloser.
type pipes struct {
	io.Reader
	io.Writer
	io.Closer
}

// shopService implements the RPC methods of an application process.
type shopService struct {
	ctx   context.Context //nolint:containedctx // net/rpc does not pass a context
	shop  *local.Client
	lease time.Duration
}

// ShopAnswer is an application's response to a treatment request, with the state of its SDK.
type ShopAnswer struct {
	client.Answer

	Shop oracle.Shop
}

// ShopExposure is the argument of the RPC that records a unit's exposures.
type ShopExposure struct {
	Unit client.Unit
	Seen []client.Treatment
}

// Ask assigns treatments by local evaluation, and reports the state of the SDK during the request.
func (c *shopService) Ask(q client.Question, out *ShopAnswer) (err error) {
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	now := time.Now()
	before := c.shop.Status()
	out.Answer, err = c.shop.Ask(ctx, q)
	after := c.shop.Status()
	// Heard is the time up to which the SDK knew the stored data, Lapsed means that its lease had expired, and Asked that it
	// forwarded a request to a node.
	out.Shop = oracle.Shop{Heard: now.Add(-before.Age), Stored: after.Stored, Lapsed: before.Age+time.Since(now) >= c.lease, Asked: after.Asked > before.Asked}
	return err
}

func (c *shopService) Expose(x ShopExposure, _ *bool) error { return c.shop.Expose(x.Unit, x.Seen...) }

func (c *shopService) Record(e client.Event, _ *bool) error { return c.shop.Record(e) }

func (c *shopService) Flush(_ bool, _ *bool) error { return c.shop.FlushAssignments(c.ctx) }

// CatchUp waits until the SDK knows all data that was stored before the call, and evaluates all layers locally.
func (c *shopService) CatchUp(_ bool, _ *bool) error {
	for began := time.Now(); sleepUntil(c.ctx, time.Now().Add(50*time.Millisecond)); {
		since := time.Since(began)
		if s := c.shop.Status(); s.Age < since && len(s.Asking) == 0 && !s.Alone {
			return nil
		}
	}
	return c.ctx.Err()
}
