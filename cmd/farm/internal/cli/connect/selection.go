package connect

import (
	"context"
	"fmt"

	"farm/internal/work/group"
	"farm/tasks"
)

// SelectionHelp describes the argument NS in help texts.
const SelectionHelp = "NS may be a list (a,b), a glob ('c*') or a range ('c{0..3}')."

// Select is Client.Select for a command that sends a request for each namespace, and so takes at
// most tasks.MaxView.
func (c *Connection) Select(ctx context.Context, selection string) (*tasks.View, error) {
	v, err := c.Client.Select(ctx, selection)
	if err != nil {
		return nil, err
	}
	return v, v.CheckSize()
}

// SelectNamespaces returns the namespaces of a selection. many reports whether the
// selection could name several. Commands use it to decide whether output lines begin with
// the namespace, so the format does not depend on the current number.
func SelectNamespaces(ctx context.Context, conn *Connection, selection string) (names []string, many bool, err error) {
	v, err := conn.Select(ctx, selection)
	if err != nil {
		return nil, false, err
	}
	return v.Names(), tasks.IsSelection(selection), nil
}

// RefuseGroup returns tasks.ErrInvalid for a list, a pattern or a range. The reason says why the
// command needs one namespace.
func RefuseGroup(selection, reason string) error {
	if err := group.Refuse(selection, reason); err != nil {
		return fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
	}
	return nil
}
