package tasks

import (
	"context"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// RemoveNode removes a node from the cluster. The node no longer counts for a majority, and its
// data folder stays behind. Use it for a node that will not return; stop a running node first.
//
// Errors include ErrNotFound if the node does not exist, ErrConflict if the remaining nodes could
// not work without it, and ErrUnavailable.
func (c *Client) RemoveNode(ctx context.Context, id string) error {
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	indexOf := func(id string) int {
		return slices.IndexFunc(status.Nodes, func(n NodeStatus) bool { return n.ID == id })
	}
	if indexOf(id) < 0 {
		return fmt.Errorf("remove node: %w: there is no node %s", ErrNotFound, id)
	}
	leader := indexOf(status.Leader)
	if leader < 0 {
		return fmt.Errorf("remove node %s: %w: there is no leader", id, ErrUnavailable)
	}
	client, err := c.conn.Dial(status.Nodes[leader].API)
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.conn.Timeout())
	defer cancel()
	r, err := api.NewPeersClient(client).Remove(c.conn.WithCluster(ctx), &api.RemoveRequest{Id: id})
	if denied := conn.Denial(err); denied != nil {
		return fmt.Errorf("remove node %s: %w", id, denied)
	}
	if err != nil {
		return fmt.Errorf("remove node %s: %w: %w", id, ErrUnavailable, err)
	}
	if e := r.GetError(); e != nil {
		return fmt.Errorf("remove node %s: %w", id, conn.ReplyError(e))
	}
	return nil
}
