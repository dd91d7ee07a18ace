package localfarm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/tasks"
)

// This file is the part of Cluster.Chaos that kills and restarts nodes. killNode waits until the
// other nodes can keep a majority, and restartNode brings the killed node back.

const (
	// downTime is the time for which a killed node stays away. It is longer than an election, so
	// the surviving nodes have to do the work.
	downTime = 2 * time.Second
	// statusInterval is the pause between two checks whether a kill is safe.
	statusInterval = 100 * time.Millisecond
	// logDelayAfter is the time after which a delayed kill logs its reason.
	logDelayAfter = 5 * time.Second
)

// killNode waits until the farm can spare a node, kills the leader or a follower, and returns its
// number.
func (r *chaosRun) killNode(ctx context.Context, wantsLeader bool) (int, error) {
	c := r.cluster
	var progress recovery
	begun := time.Now()
	explained := false
	for !c.isStopped() {
		// obstacle is the first reason why no node can be killed now. Only a refused token is final.
		status, obstacle := r.client.Status(ctx)
		if errors.Is(obstacle, tasks.ErrDenied) {
			return 0, obstacle
		}
		if obstacle == nil {
			obstacle = progress.check(status, c.nodes)
		}
		if obstacle == nil {
			victim := chooseVictim(c.nodes, status.Leader, wantsLeader)
			obstacle = c.claimVictim(victim)
			if obstacle == nil {
				return victim, r.killAndLog(victim, status.Leader)
			}
		}
		if err := sleep(ctx, statusInterval); err != nil {
			return 0, err
		}
		if !explained && time.Since(begun) > logDelayAfter {
			r.Logf("the next kill waits: %v", obstacle)
			explained = true
		}
	}
	return 0, errStopped
}

func (r *chaosRun) killAndLog(victim int, leader string) error {
	if err := r.cluster.Kill(victim); err != nil {
		return err
	}
	id := r.cluster.nodes[victim].ID
	role := "a follower"
	if id == leader {
		role = "the leader"
	}
	r.Logf("killed %s, %s (process %d)", id, role, r.cluster.PID(victim))
	return nil
}

// recovery decides from successive statuses whether the farm can spare a node.
//
// A running process is not enough. If n1 still reads the log that it has missed, and n2 dies, then
// n3 can commit nothing. But under load, the followers are always some entries behind. So each node
// only has to reach the newest entry of the first status in which all nodes have answered.
type recovery struct {
	targetIndex uint64 // the log index that all nodes must apply; 0 until all nodes answer
}

// check returns the reason why no node may be killed, or nil.
func (r *recovery) check(status *tasks.Status, localNodes []NodeAddresses) error {
	if err := checkVoters(status, localNodes); err != nil {
		r.targetIndex = 0
		return err
	}
	if r.targetIndex == 0 {
		for _, n := range status.Nodes {
			r.targetIndex = max(r.targetIndex, n.Applied)
		}
	}
	for _, n := range status.Nodes {
		if n.Applied < r.targetIndex {
			return fmt.Errorf("node %s has not caught up", n.ID)
		}
	}
	return nil
}

// checkVoters returns an error unless there is a leader, all nodes answer, and the given nodes
// vote.
func checkVoters(status *tasks.Status, localNodes []NodeAddresses) error {
	if status.Leader == "" {
		return errors.New("the farm has no leader")
	}
	votes := map[string]bool{}
	for _, n := range status.Nodes {
		if !n.Reachable {
			return fmt.Errorf("node %s does not answer", n.ID)
		}
		votes[n.ID] = n.Voter
	}
	for _, n := range localNodes {
		if !votes[n.ID] {
			return fmt.Errorf("node %s does not vote", n.ID)
		}
	}
	return nil
}

// chooseVictim returns the number of the leader or of a random follower. If the leader has joined
// from outside the given nodes, a follower takes its place.
func chooseVictim(localNodes []NodeAddresses, leader string, wantsLeader bool) int {
	var followers []int
	for i, n := range localNodes {
		if n.ID != leader {
			followers = append(followers, i)
		} else if wantsLeader {
			return i
		}
	}
	return followers[rand.N(len(followers))]
}

// claimVictim marks node i as stopping. It returns an error if any node is down, which can have
// happened since the last status. If the user kills node i at the same moment, the mark keeps
// OnExit from being called, so that only Chaos restarts the node.
func (c *Cluster) claimVictim(i int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if down := slices.IndexFunc(c.procs, (*nodeProcess).isDown); down >= 0 {
		return fmt.Errorf("node %s is down", c.nodes[down].ID)
	}
	c.procs[i].stopping = true
	return nil
}

// restartNode starts a killed node after downTime. If another node ends meanwhile, the majority is
// in danger, so the killed node starts at once. Unlike Restart, it has no time limit: a slow start
// only delays the next kill.
func (r *chaosRun) restartNode(ctx context.Context, i int) error {
	c := r.cluster
	killed := time.Now()
	for time.Since(killed) < downTime && c.countDownNodes() == 1 { // only the killed node is down
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	if err := c.startProcess(i, nil); err != nil { // a restart needs no gate
		return err
	}
	p := c.process(i)
	err := c.awaitServing(ctx, i)
	if p.hasExited() && c.opt.OnExit != nil {
		return nil // OnExit hears of this end, as of any other that Chaos has not caused
	}
	if err != nil {
		return err
	}
	r.Logf("%s runs again", c.nodes[i].ID)
	return c.writeReadyFile()
}

// isDown reports whether the process is starting, stopping or gone. The caller holds Cluster.mu.
func (p *nodeProcess) isDown() bool { return !p.wasReady.Load() || p.stopping || p.hasExited() }

func (c *Cluster) countDownNodes() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.procs {
		if p.isDown() {
			n++
		}
	}
	return n
}

func (c *Cluster) isStopped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopped
}
