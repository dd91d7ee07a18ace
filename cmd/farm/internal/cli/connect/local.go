package connect

import (
	"context"
	"errors"

	"farm/localfarm"
)

// ConnectLocal connects to the local farm in dir, and starts that farm if it is not running.
func (f *Connector) ConnectLocal(ctx context.Context, dir string) (*Connection, error) {
	for {
		attached, err := localfarm.Attach(ctx, dir)
		if err == nil {
			return dialAttached(ctx, attached)
		}
		if !errors.Is(err, localfarm.ErrNotRunning) {
			return nil, err
		}
		conn, err := f.startLocal(ctx, dir)
		if !errors.Is(err, localfarm.ErrInUse) { // another command has started the farm: use it
			return conn, err
		}
	}
}
