package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/remote/tunnel"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/worker"
)

// This file is the side of --ssh and --slurm that runs on a host. The user's command, the client,
// starts a worker there, which reaches the farm through a tunnel to that client.

// defaultAbsence is the time for which a worker of --ssh waits for its client, unless it has a
// --patience.
const defaultAbsence = 5 * time.Minute

// runWorkerRole runs "farm worker" as the user's command, or as one of the two programs that --ssh
// starts on a host.
func (a *actions) runWorkerRole(c *cli.Context, opts *workerOptions) error {
	if c.Bool(tunnel.AttachFlag) { // connects the ssh session to the worker of this host
		return tunnel.Attach(os.Stdin, os.Stdout, os.Stderr)
	}
	processErrs := prepareProcess(c.Context)
	if c.Bool(tunnel.WorkerFlag) {
		return a.runBehindTunnel(c, opts, processErrs)
	}
	return a.checkOrRunWorker(c, opts, processErrs)
}

// runBehindTunnel runs a worker that gets its token and its orders from the client, and sends it
// all output.
func (a *actions) runBehindTunnel(c *cli.Context, opts *workerOptions, processErrs []error) (err error) {
	if opts.tunnel, err = tunnel.Inherit(); err != nil {
		return usage.Errorf("%v", err)
	}
	if opts.tunnel.Token != "" {
		if err := c.Set("token", opts.tunnel.Token); err != nil {
			return err
		}
	}
	a.io.Out = opts.tunnel.Lines(tunnel.Output)
	a.io.Err = concealingWriter{opts.tunnel.Lines(tunnel.Logged)}
	ctx, stop := context.WithCancelCause(c.Context)
	defer stop(nil)
	context.AfterFunc(opts.tunnel.Draining, func() { stop(cmdline.ErrInterrupted) })
	c.Context = ctx
	err = a.checkOrRunWorker(c, opts, processErrs)
	opts.tunnel.Leave(lastEvent(err))
	return err
}

// lastEvent returns the event that tells the client how the worker has ended.
func lastEvent(err error) tunnel.Event {
	switch {
	case err == nil:
		return tunnel.Event{Kind: tunnel.Ended}
	case errors.Is(err, cmdline.ErrSilent):
		return tunnel.Event{Kind: tunnel.Failed}
	}
	return tunnel.Event{Kind: tunnel.Failed, Text: err.Error()}
}

// dialer returns the function with which the worker reaches nodes through its tunnel, or nil
// without a tunnel.
func (o *sshOptions) dialer() func(context.Context, string) (net.Conn, error) {
	if o.tunnel == nil {
		return nil
	}
	return o.tunnel.Dial
}

// followTunnel ends a worker of --ssh at once when its client has ended, or has been away for too
// long.
func (o *workerOptions) followTunnel(w *worker.Worker) {
	if o.tunnel == nil {
		return
	}
	o.tunnel.EndAfterAbsence(cmp.Or(o.patience, defaultAbsence))
	context.AfterFunc(o.tunnel.Ending, func() { w.EndBy(time.Now()) })
}
