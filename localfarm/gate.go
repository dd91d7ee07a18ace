package localfarm

import (
	"context"
	"os"
	"os/exec"

	"farm/tasks"
)

// gate keeps the nodes of a starting farm from admitting workers, until ClusterOptions.BeforeWork
// has returned. It is a pipe to the standard input of all nodes, from which each reads one byte. If
// this process dies first, the nodes get no byte, and so admit no worker.
type gate struct{ readEnd, writeEnd *os.File }

func newGate() (*gate, error) {
	r, w, err := os.Pipe()
	return &gate{readEnd: r, writeEnd: w}, err
}

// attach makes a node wait for the gate. It does nothing if g is nil.
func (g *gate) attach(node *exec.Cmd) {
	if g != nil {
		node.Stdin = g.readEnd
		node.Env = append(node.Env, "FARM_NODE_AWAIT_INPUT=true")
	}
}

func (g *gate) close() {
	_, _ = g.readEnd.Close(), g.writeEnd.Close() // a pipe has nothing to flush
}

// openGate calls BeforeWork, and then lets the nodes admit workers. g is nil without BeforeWork.
func (c *Cluster) openGate(ctx context.Context, g *gate, client *tasks.Client) error {
	if g == nil {
		return nil
	}
	if err := c.opt.BeforeWork(ctx, client); err != nil {
		return err
	}
	_, err := g.writeEnd.Write(make([]byte, len(c.nodes)))
	return err
}
