package localfarm

import (
	"context"
	"os"
	"os/exec"

	"farm/tasks"
)

// gate keeps the nodes of a starting farm from admitting workers, until ClusterOptions.BeforeWork
// has returned. It is a pipe to the standard input of all nodes, from which each reads one byte. If
// this process dies, they get none.
type gate struct{ nodes, ours *os.File }

func newGate() (*gate, error) {
	nodes, ours, err := os.Pipe()
	return &gate{nodes, ours}, err
}

// add makes a node wait for the gate, which can be nil.
func (g *gate) add(node *exec.Cmd) {
	if g != nil {
		node.Stdin = g.nodes
		node.Env = append(node.Env, "FARM_NODE_AWAIT_INPUT=true")
	}
}

func (g *gate) close() {
	_, _ = g.nodes.Close(), g.ours.Close() // a pipe has nothing to flush
}

// openGate calls BeforeWork, and then lets the nodes admit workers.
func (c *Cluster) openGate(ctx context.Context, g *gate, client *tasks.Client) error {
	if g == nil {
		return nil
	}
	if err := c.opt.BeforeWork(ctx, client); err != nil {
		return err
	}
	_, err := g.ours.Write(make([]byte, len(c.nodes)))
	return err
}
