package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"farm/internal/api"
	"farm/internal/released"
)

// This file has the faults that change nodes between the last release and this build. Nodes can
// return to the release only while the farm's feature level is held at the level of that release.
// Once the level has risen, the release must refuse their data.

// build is the version of farm that a node runs.
type build int

const (
	currentBuild build = iota
	heldBuild          // the current one, with --hold-level
	releasedBuild
)

func (b build) String() string {
	if b == releasedBuild {
		return released.Last.Version
	}
	return "the current build"
}

// other returns the build to which a node changes while the level is held.
func (b build) other() build {
	if b == releasedBuild {
		return heldBuild
	}
	return releasedBuild
}

// command returns the program of a node's build, and its additional arguments.
func (c *cluster) command(n *node) (binary string, args []string) {
	switch n.build {
	case releasedBuild:
		return c.options.oldBinary, nil
	case heldBuild:
		return c.options.binary, []string{"--hold-level", strconv.Itoa(released.Last.Level)}
	}
	return c.options.binary, nil
}

// swapNode stops a follower, and starts it with the other version.
func swapNode(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	to := n.build.other()
	return fmt.Sprintf("%s runs %v", n.id, to), x.changeBuild(ctx, to, n)
}

// swapLeader kills the leader, so that the other version must recover its files.
func swapLeader(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	n.build = n.build.other()
	evidence, err := x.killAndRestart(ctx, r, n)
	return fmt.Sprintf("%s runs %v; %s", n.id, n.build, evidence), err
}

// upgradeAndReturn upgrades all nodes while the level is held, and takes them back to the release.
func upgradeAndReturn(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	nodes := x.cluster.members()
	for _, to := range []build{heldBuild, releasedBuild} {
		r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		if err := x.changeBuild(ctx, to, nodes...); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("all nodes ran %v, and run %v again", heldBuild, releasedBuild), nil
}

// finishUpgrade upgrades all nodes for good. The feature level then rises, so the release must
// refuse the data of a node, and leave it usable.
func finishUpgrade(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	if err := x.changeBuild(ctx, currentBuild, x.cluster.members()...); err != nil {
		return "", err
	}
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	err = x.waitUntil(ctx, "the feature level rises on "+n.id, func() bool {
		ask, cancel := context.WithTimeout(ctx, askLimit)
		defer cancel()
		// Stale asks for the node's own state. Without an answer, the level reads as 0.
		own, _ := api.NewFarmClient(n.conn).One(ask, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}})
		return own.GetStatus().GetLevel() > uint64(released.Last.Level)
	})
	if err != nil {
		return "", err
	}
	from := x.cluster.logSize(n) // search the log file only from here on
	if err := x.restartAs(ctx, releasedBuild, n); err != nil {
		return "", err
	}
	if _, _, err := x.cluster.awaitExit(ctx, n, healthLimit); err != nil {
		return "", err
	}
	if !x.cluster.logged(n, from, "written by a newer farm") {
		return "", fmt.Errorf("%v does not explain why it refuses the data of %s: %s", releasedBuild, n.id, x.cluster.exitDescription(n))
	}
	n.build = currentBuild
	return fmt.Sprintf("the level has risen, and %v refuses the data of %s", releasedBuild, n.id), x.cluster.spawn(n)
}

// changeBuild takes nodes to a build one by one. Clients must be served after each step.
func (x *run) changeBuild(ctx context.Context, to build, nodes ...*node) error {
	for _, n := range nodes {
		if n.build == to {
			continue
		}
		if err := x.restartAs(ctx, to, n); err != nil {
			return err
		}
		if err := x.cluster.awaitHealthy(ctx); err != nil {
			return x.reportUnhealthy(ctx, fmt.Sprintf("after %s changed to %v", n.id, to), err)
		}
		if err := x.awaitAcknowledgement(ctx, x.history.nextAck()); err != nil {
			return err
		}
	}
	return nil
}

func (x *run) restartAs(ctx context.Context, b build, n *node) error {
	if err := x.stop(ctx, n); err != nil {
		return err
	}
	n.build = b
	return x.cluster.spawn(n)
}
