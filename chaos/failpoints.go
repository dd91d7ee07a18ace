package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"farm/internal/base/failpoint"
	"farm/tasks"
)

// A failpoint is a named place in farm's code at which an environment variable can make the process
// die, hang or fail. The setting NAME:N acts when the process passes that place for the Nth time.

// crashAt returns a fault that makes a node die at one of the named failpoints.
func crashAt(points ...string) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		point := points[r.IntN(len(points))]
		all := x.cluster.members()
		n := all[r.IntN(len(all))]
		at := 1 + r.IntN(20)
		if point == "snapshot.write" || point == "vote.before-write" {
			at = 1 + r.IntN(2) // a node rarely passes these two
		}
		if err := x.kill(n); err != nil {
			return "", err
		}
		if err := x.cluster.spawn(n, fmt.Sprintf("%s=%s:%d", failpoint.Variable, point, at)); err != nil {
			return "", err
		}
		if err := x.awaitCrash(ctx, n, point); err != nil {
			return "", err
		}
		return fmt.Sprintf("%s died at failpoint %s, pass %d", n.id, point, at), x.cluster.spawn(n)
	}
}

// awaitCrash waits until a node has died at its failpoint. Meanwhile it moves the leadership,
// because some failpoints are only reached by a leader or during an election.
func (x *run) awaitCrash(ctx context.Context, n *node, point string) error {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	for {
		_, sig, err := x.cluster.awaitExit(ctx, n, 2*time.Second)
		switch {
		case err == nil && sig == syscall.SIGKILL:
			return nil
		case err == nil:
			return fmt.Errorf("%s ended before it reached failpoint %s: %s", n.id, point, x.cluster.exitDescription(n))
		case ctx.Err() != nil:
			return fmt.Errorf("%s did not reach failpoint %s", n.id, point)
		}
		if x.cluster.leader(ctx) != n {
			_ = x.handOver(ctx) // fails if the next leader dies at its failpoint
		}
	}
}

// crashSuccessor makes a transfer of the leadership fail. The leader refuses all proposals
// meanwhile, and then goes on in the same term. Tasks that end in that time must not stay running.
func crashSuccessor(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
	leader, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	followers := slices.DeleteFunc(x.cluster.members(), func(n *node) bool { return n == leader })
	armed := leader.dir + ".successor" // the failpoint is active only while this file exists
	if err := x.restartInTurn(ctx, followers, failpoint.Variable+"=vote.before-write:1:kill:"+armed); err != nil {
		return "", err
	}
	short := x.load.withEngine(tasks.Task{Source: "import \"time\"\ntime.Sleep(100 * time.Millisecond)"})
	running, err := x.load.clients[0].SubmitMany(ctx, slices.Repeat([]tasks.Task{short}, 30))
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(armed, nil, 0o600); err != nil {
		return "", err
	}
	err = x.waitUntil(ctx, "a follower dies at its vote", func() bool {
		_ = x.handOver(ctx)
		return slices.ContainsFunc(followers, func(n *node) bool { return n.proc.hasExited() })
	})
	if err := errors.Join(err, os.Remove(armed)); err != nil {
		return "", err
	}
	// Restart each dead follower. An election at the same time can kill more than one.
	var died []string
	err = x.waitUntil(ctx, "the dead nodes run again", func() bool {
		followers = slices.DeleteFunc(followers, func(n *node) bool {
			if !n.proc.hasExited() || x.cluster.spawn(n) != nil {
				return false
			}
			died = append(died, n.id)
			return true
		})
		return x.cluster.problem(ctx) == nil
	})
	if err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	// Check now, because a restart or an election would make the workers repeat their reports.
	for _, h := range running {
		if info, err := h.Wait(limited); info == nil && ctx.Err() == nil {
			x.violate(promiseLive, "task %s did not end after a failed transfer of the leadership: %v", h.ID, err)
			break
		}
	}
	evidence := fmt.Sprintf("%v died; %s still leads: %v", died, leader.id, x.cluster.leader(ctx) == leader)
	return evidence, x.restartInTurn(ctx, followers) // the survivors still have the failpoint
}
