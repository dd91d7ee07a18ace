package tasks

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// Peek is like Variable, but never runs a task, so it changes nothing and needs only RoleRead. It
// ignores the JSON methods that cells have declared, and writes the fields of such types instead.
// The error is ErrLimit if the JSON has more than maxBytes bytes; 0 means MaxJSON. Another
// maxBytes also replaces the limit of Variable.Shown.
func (n *Namespace) Peek(ctx context.Context, key string, maxBytes int) (v *Variable, err error) {
	err = n.readVariable(ctx, key, func(r *api.Reply) error {
		stored := r.GetVariable()
		unit, err := n.encodedValue(ctx, stored)
		if err != nil {
			return err
		}
		root := int(stored.GetRoot())
		v = &Variable{Type: stored.GetType(), Version: stored.GetVersion(), Age: time.Duration(r.Age)}
		v.JSON, _, err = variableJSON(unit, root, valuejson.MarshalOptions{MaxBytes: maxBytes})
		v.Shown = string(valuejson.Display(unit, root, v.JSON, cmp.Or(maxBytes, valuejson.DefaultViewBytes)))
		if err == nil {
			// ForeignJSON warns if the JSON differs from what the methods of its types would write.
			v.Warning = gotypes.ForeignJSON(unit, root, marshalOptions(stored).Methods)
		}
		return valueError(err)
	})
	if err != nil {
		return nil, fmt.Errorf("get %s in %s: %w", key, n.name, err)
	}
	return v, nil
}

// PeekStatus is like Status, but omits NodeStatus.Hash, for which each node must write its state
// to disk. Use it to poll a busy farm.
//
// With stale, the node to which the client is connected answers, even without a leader. Only the
// leader knows the State and Busy of workers.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) PeekStatus(ctx context.Context, stale bool) (*Status, error) {
	r, err := c.do(ctx, &api.Call{Stale: stale, Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}})
	if err != nil {
		return nil, fmt.Errorf("status: %w", err)
	}
	return newStatus(r.GetStatus()), nil
}
