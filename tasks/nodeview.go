package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/tasks/internal/conn"
)

// NodeView is the cluster as one node sees it. The node answers without a leader or a majority, so
// the views of several nodes can differ.
type NodeView struct {
	Address string  // address to which the question was sent
	ID      string  // ID of the node; empty if it did not answer
	Err     error   // reason why the node did not answer; nil if it did
	Status  *Status // the node's answer; its Nodes are the members, and Reachable reports whether this node reaches them
}

// Views asks each node at addrs, and each member that they name, for its view of the cluster. It
// returns one view for each address when all have answered or ctx has ended.
func Views(ctx context.Context, addrs ...string) []NodeView { return Options{}.Views(ctx, addrs...) }

// Views is like the function Views, with the token of these options.
func (o Options) Views(ctx context.Context, addrs ...string) []NodeView {
	dialer, err := o.newDialer(addrs)
	if err != nil {
		return []NodeView{{Address: strings.Join(addrs, ","), Err: err}}
	}
	var mu sync.Mutex
	var views []NodeView
	var pending sync.WaitGroup
	asked := map[string]bool{}
	var ask func(addr string)
	// ask asks a node in the background, and then the members that it names. The caller holds mu.
	ask = func(addr string) {
		if addr == "" || asked[addr] || len(asked) >= conn.MaxNodes {
			return
		}
		asked[addr] = true
		pending.Go(func() {
			v := askNode(ctx, dialer, addr)
			mu.Lock()
			defer mu.Unlock()
			views = append(views, v)
			if v.Status == nil {
				return
			}
			for _, n := range v.Status.Nodes {
				ask(n.API)
			}
		})
	}
	mu.Lock()
	for _, a := range addrs {
		ask(a)
	}
	mu.Unlock()
	pending.Wait()
	slices.SortFunc(views, func(a, b NodeView) int { return strings.Compare(a.ID+" "+a.Address, b.ID+" "+b.Address) })
	return views
}

func askNode(ctx context.Context, d *conn.Dialer, addr string) NodeView {
	v := NodeView{Address: addr}
	hosts.Await(ctx, addr) // waits for the lookup of the host's name
	client, err := d.Dial(addr)
	if err != nil {
		v.Err = err
		return v
	}
	defer client.Close()
	r, err := api.NewFarmClient(client).One(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}})
	switch {
	case ctx.Err() != nil:
		v.Err = conn.ErrStalled
	case err != nil:
		v.Err = errors.New(status.Convert(client.Explain(err)).Message())
	case r.GetStatus() == nil:
		v.Err = fmt.Errorf("%w: the node did not answer with its status", ErrInvalid)
	default:
		v.ID, v.Status = r.GetStatus().Asked, newStatus(r.GetStatus())
	}
	return v
}

// Addrs returns the addresses of the nodes that the client knows.
func (c *Client) Addrs() []string { return c.conn.Addrs() }
