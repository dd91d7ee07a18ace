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
func swapNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	to := n.build.other()
	return fmt.Sprintf("%s runs %v", n.id, to), h.changeBuild(ctx, to, n)
}

// swapLeader kills the leader, so that the other version must recover its files.
func swapLeader(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	n.build = n.build.other()
	evidence, err := h.killAndRestart(ctx, r, n)
	return fmt.Sprintf("%s runs %v; %s", n.id, n.build, evidence), err
}

// upgradeAndReturn upgrades all nodes while the level is held, and takes them back to the release.
func upgradeAndReturn(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	nodes := h.cluster.members()
	for _, to := range []build{heldBuild, releasedBuild} {
		shuffle(r, nodes)
		if err := h.changeBuild(ctx, to, nodes...); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("all nodes ran %v, and run %v again", heldBuild, releasedBuild), nil
}

// finishUpgrade upgrades all nodes for good. The feature level then rises, so the release must
// refuse the data of a node, and leave it usable.
func finishUpgrade(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	if err := h.changeBuild(ctx, currentBuild, h.cluster.members()...); err != nil {
		return "", err
	}
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	err = h.waitUntil(ctx, "the feature level rises on "+n.id, func() bool {
		ask, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		// Stale asks for the node's own state. Without an answer, the level reads as 0.
		reply, _ := api.NewFarmClient(n.conn).One(ask, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}})
		return reply.GetStatus().GetLevel() > uint64(released.Last.Level)
	})
	if err != nil {
		return "", err
	}
	logOffset := h.cluster.logSize(n)
	if err := h.restartAs(ctx, releasedBuild, n); err != nil {
		return "", err
	}
	if _, _, err := h.cluster.awaitExit(ctx, n, healthTimeout); err != nil {
		return "", err
	}
	if !h.cluster.logContains(n, logOffset, "written by a newer farm") {
		return "", fmt.Errorf("%v does not explain why it refuses the data of %s: %s", releasedBuild, n.id, h.cluster.exitDescription(n))
	}
	n.build = currentBuild
	return fmt.Sprintf("the level has risen, and %v refuses the data of %s", releasedBuild, n.id), h.cluster.spawn(n)
}

// changeBuild takes nodes to a build one by one. Clients must be served after each step.
func (h *harness) changeBuild(ctx context.Context, to build, nodes ...*node) error {
	for _, n := range nodes {
		if n.build == to {
			continue
		}
		if err := h.restartAs(ctx, to, n); err != nil {
			return err
		}
		if err := h.cluster.awaitHealthy(ctx); err != nil {
			return h.reportUnhealthy(ctx, fmt.Sprintf("after %s changed to %v", n.id, to), err)
		}
		if err := h.awaitAcknowledgement(ctx, h.history.nextAck()); err != nil {
			return err
		}
	}
	return nil
}

func (h *harness) restartAs(ctx context.Context, b build, n *node) error {
	if err := h.stopNode(ctx, n); err != nil {
		return err
	}
	n.build = b
	return h.cluster.spawn(n)
}
