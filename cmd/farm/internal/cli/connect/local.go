package connect

import (
	"context"
	"errors"
	"fmt"
	"os"

	"farm/localfarm"
)

// ConnectLocal connects to the local farm in dir, and starts that farm if it is not running.
func (c *Connector) ConnectLocal(ctx context.Context, dir string) (*Connection, error) {
	for {
		attached, err := localfarm.Attach(ctx, dir)
		if err == nil {
			return dialAttached(ctx, attached)
		}
		if !errors.Is(err, localfarm.ErrNotRunning) {
			return nil, err
		}
		conn, err := c.startLocal(ctx, dir)
		if !errors.Is(err, localfarm.ErrInUse) {
			return conn, err
		}
		// Another command has started the farm meanwhile, so connect again.
	}
}

// dialAttached connects to a local farm that another process runs.
func dialAttached(ctx context.Context, attached *localfarm.Attachment) (*Connection, error) {
	conn, err := dialOrRelease(ctx, attached.Addrs, attached.Release)
	if err == nil {
		// Gated marks a farm that was started with BeforeWork, which only startLocal sets.
		conn.temporary = attached.Gated
		conn.lacks = attached.LacksByKind
	} else if thisHost, _ := os.Hostname(); attached.Host != "" && attached.Host != thisHost {
		err = fmt.Errorf("the farm of this folder runs on the machine %s, so use it from there: %w", attached.Host, err)
	}
	return conn, err
}
