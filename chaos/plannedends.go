package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"farm/tasks"
)

// A planned end is a drain or a SIGTERM, before which farm lets its loops store. The scenarios
// "ends" and "restarts" run a loop that stores only rarely through such ends. At each end the loop
// has rounds that are not stored yet, and it must lose none of them.

// These are the planned ends for a loop that runs on machines, and for one that runs on nodes.
var (
	endsOfMachines = []faultFunc{stopMachinesInTurn, drainMachines, stopMachinesTogether, rollingRestart}
	endsOfNodes    = []faultFunc{rollingRestart, drainNodes, stopNodesTogether}
)

// throughPlannedEnds returns the fault that runs the loop of storeIntervalSource, and lets it meet
// each of the given ends. The duration "every" is the loop's StoreEvery.
func throughPlannedEnds(code storeIntervalCode, every time.Duration, ends []faultFunc) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		s, err := prepareStoreIntervals(ctx, h, code, every)
		if err != nil {
			return "", err
		}
		for _, end := range ends {
			if err := s.compareAhead(ctx); err != nil { // waits until the loop has unstored rounds
				return "", err
			}
			evidence, err := end(ctx, h, r)
			if err != nil {
				return "", err
			}
			if err := s.awaitProgress(ctx); err != nil {
				return "", err
			}
			if s.loop.Losses > 0 { // lost store intervals, which messages call stretches
				h.violate(promiseDurable, "loop %s has lost a stretch at a planned end (%s): %s", s.task.ID, evidence, s.loop.LastLoss)
				break
			}
		}
		if _, err := s.client.StopLoop(ctx, s.task.ID); err != nil {
			return "", err
		}
		if err := s.compareEnd(ctx, tasks.Cancelled); err != nil {
			return "", err
		}
		h.recordCheck("loop %s: no planned end has cost a round, and %d stored states are exact", s.task.ID, s.compared)
		return fmt.Sprintf("%d losses in %d rounds", s.loop.Losses, s.loop.Done), nil
	}
}

func stopMachinesInTurn(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	for _, m := range h.cluster.runningMachines() {
		if err := errors.Join(h.endMachine(ctx, m, syscall.SIGTERM), h.cluster.spawnMachine(m.name)); err != nil {
			return "", err
		}
		if err := h.cluster.awaitHealthy(ctx); err != nil {
			return "", err
		}
	}
	return "one machine after the other has stopped", nil
}

func stopMachinesTogether(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	machines := h.cluster.runningMachines()
	err := forEachInParallel(machines, func(m *machine) error { return h.endMachine(ctx, m, syscall.SIGTERM) })
	for _, m := range machines {
		err = errors.Join(err, h.cluster.spawnMachine(m.name))
	}
	return "all machines have stopped together", errors.Join(err, h.cluster.awaitHealthy(ctx))
}

func stopNodesTogether(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	nodes := h.cluster.members()
	err := forEachInParallel(nodes, func(n *node) error { return h.stopNode(ctx, n) })
	for _, n := range nodes {
		err = errors.Join(err, h.cluster.spawn(n))
	}
	return "all nodes have stopped together", errors.Join(err, h.cluster.awaitHealthy(ctx))
}

func forEachInParallel[T any](list []T, do func(T) error) error {
	errs := make([]error, len(list))
	var running sync.WaitGroup
	for i, element := range list {
		running.Go(func() { errs[i] = do(element) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// drainMachines drains each machine, and kills it as soon as it has no attempts left.
func drainMachines(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	for _, m := range h.cluster.runningMachines() {
		err := h.whileDrained(ctx, m.name, func() error {
			return errors.Join(h.endMachine(ctx, m, syscall.SIGKILL), h.cluster.spawnMachine(m.name))
		})
		if err != nil {
			return "", err
		}
	}
	return "each machine was drained and killed", nil
}

// drainNodes is like drainMachines, but stops the leader in order. A drain moves only the tasks of a
// node, so the kill of a drained leader would still cost the rounds on the fast path.
func drainNodes(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	for _, n := range h.cluster.members() {
		err := h.whileDrained(ctx, n.id, func() error {
			if h.cluster.leader(ctx) == n {
				return errors.Join(h.stopNode(ctx, n), h.cluster.spawn(n))
			}
			return errors.Join(h.kill(n), h.cluster.spawn(n))
		})
		if err != nil {
			return "", err
		}
	}
	return "each node was drained, and then killed or, as the leader, stopped", nil
}

// whileDrained drains a worker as "farm worker drain" does, lets restart replace it, and ends the
// drain.
func (h *harness) whileDrained(ctx context.Context, name string, restart func() error) error {
	farm := h.client()
	if _, err := farm.DrainWorker(ctx, name, false /* undo */); err != nil {
		return err
	}
	err := h.waitUntil(ctx, name+" has no attempts left", func() bool {
		w, _ := h.cluster.listedWorker(ctx, name)
		return w.GetState() == "draining" && w.GetAssigned() == 0
	})
	if err != nil {
		return err
	}
	if err := restart(); err != nil {
		return err
	}
	if _, err := farm.DrainWorker(ctx, name, true /* undo */); err != nil {
		return err
	}
	return h.cluster.awaitHealthy(ctx)
}
