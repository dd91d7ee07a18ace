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
// die, hang or fail. With the setting NAME:PASS, the process dies at the pass with that number. The
// longer form NAME:PASS:ACTION:FILE names another action, and limits it to the time in which the
// file exists.

// crashAt returns a fault that makes a node die at one of the named failpoints.
func crashAt(points ...string) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		point := points[r.IntN(len(points))]
		n := h.cluster.randomMember(r)
		pass := 1 + r.IntN(20)
		if point == "snapshot.write" || point == "vote.before-write" {
			pass = 1 + r.IntN(2) // a node rarely passes these two
		}
		if err := h.kill(n); err != nil {
			return "", err
		}
		if err := h.cluster.spawn(n, fmt.Sprintf("%s=%s:%d", failpoint.Variable, point, pass)); err != nil {
			return "", err
		}
		if err := h.awaitCrash(ctx, n, point); err != nil {
			return "", err
		}
		return fmt.Sprintf("%s died at failpoint %s, pass %d", n.id, point, pass), h.cluster.spawn(n)
	}
}

// awaitCrash waits until a node has died at its failpoint. Meanwhile it moves the leadership,
// because some failpoints are only reached by a leader or during an election.
func (h *harness) awaitCrash(ctx context.Context, n *node, point string) error {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for {
		_, sig, err := h.cluster.awaitExit(ctx, n, 2*time.Second)
		switch {
		case err == nil && sig == syscall.SIGKILL:
			return nil
		case err == nil:
			return fmt.Errorf("%s ended before it reached failpoint %s: %s", n.id, point, h.cluster.exitDescription(n))
		case ctx.Err() != nil:
			return fmt.Errorf("%s did not reach failpoint %s", n.id, point)
		}
		if h.cluster.leader(ctx) != n {
			_ = h.transferLeadership(ctx) // fails if the next leader dies at its failpoint
		}
	}
}

// crashSuccessor makes a transfer of the leadership fail. The leader refuses all proposals
// meanwhile, and then goes on in the same term. Tasks that end in that time must not stay running.
func crashSuccessor(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	leader, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	followers := slices.DeleteFunc(h.cluster.members(), func(n *node) bool { return n == leader })
	armed := leader.dir + ".successor" // the failpoint is active only while this file exists
	if err := h.restartInTurn(ctx, followers, failpoint.Variable+"=vote.before-write:1:kill:"+armed); err != nil {
		return "", err
	}
	short := h.load.withEngine(tasks.Task{Source: "import \"time\"\ntime.Sleep(100 * time.Millisecond)"})
	// These tasks end one after the other during the transfer.
	running, err := h.client().SubmitMany(ctx, slices.Repeat([]tasks.Task{short}, 30))
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(armed, nil, 0o600); err != nil {
		return "", err
	}
	err = h.waitUntil(ctx, "a follower dies at its vote", func() bool {
		_ = h.transferLeadership(ctx) // it is meant to fail
		return slices.ContainsFunc(followers, func(n *node) bool { return n.proc.hasExited() })
	})
	if err := errors.Join(err, os.Remove(armed)); err != nil {
		return "", err
	}
	// Restart each dead follower. An election at the same time can kill more than one.
	var died []string
	err = h.waitUntil(ctx, "the dead nodes run again", func() bool {
		// Only the followers that have never died stay in the list.
		followers = slices.DeleteFunc(followers, func(n *node) bool {
			if !n.proc.hasExited() || h.cluster.spawn(n) != nil {
				return false
			}
			died = append(died, n.id)
			return true
		})
		return h.cluster.healthProblem(ctx) == nil
	})
	if err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	// Check now, because a restart or an election would make the workers repeat their reports.
	for _, task := range running {
		if info, err := task.Wait(limited); info == nil && ctx.Err() == nil {
			h.violate(promiseLive, "task %s did not end after a failed transfer of the leadership: %v", task.ID, err)
			break
		}
	}
	evidence := fmt.Sprintf("%v died; %s still leads: %v", died, leader.id, h.cluster.leader(ctx) == leader)
	return evidence, h.restartInTurn(ctx, followers) // the survivors still have the failpoint
}
