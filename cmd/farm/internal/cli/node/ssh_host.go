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

// defaultAbsence is the time for which a worker of --ssh waits for its client, unless it has a
// --patience.
const defaultAbsence = 5 * time.Minute

// runWorkerRole runs "farm worker" as the user's command, or as one of the two programs that --ssh
// starts on a host.
func (a *actions) runWorkerRole(c *cli.Context, o *workerOptions) error {
	if c.Bool(tunnel.AttachFlag) {
		return tunnel.Attach(os.Stdin, os.Stdout, os.Stderr)
	}
	unprepared := prepareProcess(c.Context)
	if c.Bool(tunnel.WorkerFlag) {
		return a.runBehindTunnel(c, o, unprepared)
	}
	return a.checkOrRunWorker(c, o, unprepared)
}

// runBehindTunnel runs a worker that gets its token and its orders from the client, and sends it
// all output.
func (a *actions) runBehindTunnel(c *cli.Context, o *workerOptions, unprepared []error) (err error) {
	if o.tunnel, err = tunnel.Inherit(); err != nil {
		return usage.Errorf("%v", err)
	}
	if o.tunnel.Token != "" {
		if err := c.Set("token", o.tunnel.Token); err != nil {
			return err
		}
	}
	a.io.Out, a.io.Err = o.tunnel.Lines(tunnel.Output), concealingWriter{o.tunnel.Lines(tunnel.Logged)}
	ctx, stop := context.WithCancelCause(c.Context)
	defer stop(nil)
	context.AfterFunc(o.tunnel.Draining, func() { stop(cmdline.ErrInterrupted) })
	c.Context = ctx
	err = a.checkOrRunWorker(c, o, unprepared)
	o.tunnel.Leave(lastEvent(err))
	return err
}

// lastEvent describes the end of a worker.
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
