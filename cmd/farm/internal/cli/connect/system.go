package connect

import (
	"context"
	"errors"
	"fmt"
	"os"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/kinds"
	"farm/localfarm"
)

// TellOfSystem tells the user what a farm that has just started cannot do on this system.
func TellOfSystem(streams *console.Streams, c *localfarm.Cluster) {
	tellOfSandbox(streams, c)
	for _, lack := range c.Lacks() {
		streams.Message("%v", lack)
	}
}

func tellOfSandbox(streams *console.Streams, c *localfarm.Cluster) {
	if missing := c.MissingSandbox(); missing != nil {
		streams.Message("this farm runs only your own programs and commands, and without the sandbox, because %v", missing)
	}
}

// dialAttached connects to a local farm that another process runs.
func dialAttached(ctx context.Context, attached *localfarm.Attachment) (*Connection, error) {
	conn, err := dialOr(ctx, attached.Addrs, attached.Release)
	if err == nil {
		// Gated marks a farm that ends with the command that has started it.
		conn.lacks, conn.temporary = attached.LacksByKind, attached.Gated
	} else if own, _ := os.Hostname(); attached.Host != "" && attached.Host != own {
		err = fmt.Errorf("the farm of this folder runs on the machine %s, so use it from there: %w", attached.Host, err)
	}
	return conn, err
}

// Lack returns the reason why the nodes of a local farm cannot run a kind of work. It returns nil
// for other farms.
func (c *Connection) Lack(kind kinds.Name) error {
	if text, ok := c.lacks[string(kind)]; ok {
		return errors.New(text)
	}
	return nil
}
