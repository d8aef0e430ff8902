package play

import (
	"context"
	"errors"
	"fmt"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"os/exec"
	"syscall"

	"github.com/xpd-platform/xpd/client"
)

// rpcApplication is a process that runs ServeShop.
type rpcApplication struct {
	rpc *rpc.Client
	cmd *exec.Cmd
}

func startRPCApplication(ctx context.Context, command []string) (*rpcApplication, error) {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), command[0], command[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start an application process: %w", err)
	}
	return &rpcApplication{jsonrpc.NewClient(pipes{out, in, in}), cmd}, nil
}

// call calls a method of shopService. After an error, the response may still be written to out.
func (a rpcApplication) call(ctx context.Context, method string, in, out any) error {
	select {
	case done := <-a.rpc.Go("Shop."+method, in, out, nil).Done:
		if done.Error == nil || errors.As(done.Error, new(rpc.ServerError)) {
			return done.Error
		}
		return errors.Join(errNoResponse, done.Error)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a rpcApplication) ask(ctx context.Context, q client.Question) (ShopAnswer, error) {
	out := new(ShopAnswer)
	if err := a.call(ctx, "Ask", q, out); err != nil {
		return ShopAnswer{}, err
	}
	return *out, nil
}

func (a rpcApplication) expose(ctx context.Context, u client.Unit, seen []client.Treatment) error {
	return a.call(ctx, "Expose", ShopExposure{u, seen}, new(bool))
}

func (a rpcApplication) record(ctx context.Context, e client.Event) error {
	return a.call(ctx, "Record", e, new(bool))
}

func (a rpcApplication) flush(ctx context.Context) error {
	return a.call(ctx, "Flush", true, new(bool))
}

func (a rpcApplication) catchUp(ctx context.Context) error {
	return a.call(ctx, "CatchUp", true, new(bool))
}

// Signal implements application.
func (a rpcApplication) Signal(s os.Signal) error { return a.cmd.Process.Signal(s) }

// Kill implements application.
func (a rpcApplication) Kill() {
	_ = a.cmd.Process.Kill() // It fails only if the process has already exited.
	_ = a.cmd.Wait()         // The error only reports the kill.
}

// Stop implements application.
func (a rpcApplication) Stop(ctx context.Context) error {
	_ = a.rpc.Close() // The process exits even if Close fails.
	defer context.AfterFunc(ctx, func() { _ = a.cmd.Process.Kill() })()
	return a.cmd.Wait()
}
