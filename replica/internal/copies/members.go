package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
)

// A change of the voters must leave each chunk on a majority of the new voters. So the leader
// pauses uploads, and makes the change only when enough members are "complete": they have all
// chunks of the state. A chunk that every answering member lacks does not count. No wait would
// bring it back, and the farm could never replace a node again.

const (
	// completeWait limits the time for which uploads pause while the leader waits for members to
	// become complete.
	completeWait = 3 * time.Second
	// completeEvery is the time between two checks during that wait.
	completeEvery = 50 * time.Millisecond
	// A member is nearly complete, and so worth that pause, if it lacks at most fewChunks, and none
	// for longer than completeWait.
	fewChunks = 64
	// anyIndex makes a census accept each report, however little of the log it covers.
	anyIndex = 0
)

// ErrIncomplete means that a change of the voters would leave chunks with too few copies.
var ErrIncomplete = errors.New("chunks would have too few copies")

func isNearlyComplete(r *api.CopiesReport) bool {
	return r.GetLacking() <= fewChunks && time.Duration(r.GetLackingFor()) <= completeWait
}

// CheckBackupSource returns an error if this node lacks chunks, and another member is a better
// source of a backup. A backup keeps only the files of its own node, so it would fail if the farm
// removed one of the lacking chunks meanwhile.
func (k *Keeper) CheckBackupSource(ctx context.Context) error {
	ownReport := k.Report()
	if isNearlyComplete(ownReport) {
		return nil
	}
	c := k.takeCensus(ctx, anyIndex)
	for _, voter := range c.voters {
		if report := c.reports[voter]; report != nil && voter.ID != k.store.ID && isNearlyComplete(report) {
			return fmt.Errorf("node %s lacks %d chunks, so the backup must come from another node, such as %s", k.store.ID, ownReport.Lacking, voter.ID)
		}
	}
	return nil
}

// Promote calls promote, which makes a new member a voter, at a moment at which that member is
// complete. report is the member's latest report. This node must lead.
func (k *Keeper) Promote(ctx context.Context, member logtypes.Server, report *api.CopiesReport, promote func() error) error {
	// Do not pause uploads for a member that is far from complete.
	if !isNearlyComplete(report) && !k.takeCensus(ctx, anyIndex).isComplete(member) {
		return fmt.Errorf("%w: node %s lacks %d", ErrIncomplete, member.ID, report.GetLacking())
	}
	onlyNewMember := func() (nodes []logtypes.Server, needed int) { return []logtypes.Server{member}, 1 }
	return k.changeVoters(ctx, onlyNewMember, promote)
}

// Remove calls remove, which removes a member, at a moment at which a majority of the remaining
// voters is complete. This node must lead.
func (k *Keeper) Remove(ctx context.Context, id string, remove func() error) error {
	majorityOfRemaining := func() (nodes []logtypes.Server, needed int) {
		remaining := slices.DeleteFunc(votersOf(k.store.Raft.Servers()), func(s logtypes.Server) bool { return s.ID == id })
		return remaining, majorityOf(len(remaining))
	}
	return k.changeVoters(ctx, majorityOfRemaining, remove)
}

// changeVoters pauses uploads, waits until enough nodes are complete, and calls change.
// mustBeComplete returns the nodes that count, and how many of them are enough.
func (k *Keeper) changeVoters(ctx context.Context, mustBeComplete func() (nodes []logtypes.Server, needed int), change func() error) error {
	// Taking the whole window waits for the running uploads, and keeps new uploads out.
	if err := k.window.Acquire(ctx, uploadWindow); err != nil {
		return err
	}
	defer k.window.Release(uploadWindow)
	term, _ := k.store.Raft.IsLeader()
	if err := k.store.Barrier(ctx); err != nil {
		return err
	}
	// Raise the low-water mark above all upload indexes so far, so that no earlier upload can
	// commit.
	if err := k.store.Commit(ctx, &record.FenceUploads{Below: k.store.FSM.Applied() + 1}); err != nil {
		return err
	}
	nodes, needed := mustBeComplete()
	if err := k.awaitComplete(ctx, nodes, needed); err != nil {
		return err
	}
	if !k.leadsIn(term) { // another leader may have taken uploads meanwhile
		return errDeposed
	}
	return change()
}

// awaitComplete waits until the needed number of nodes has all chunks of the present state.
func (k *Keeper) awaitComplete(ctx context.Context, nodes []logtypes.Server, needed int) error {
	index := k.store.FSM.Applied()
	failAtFirstChunk := func([]chunk.Hash) error { return ErrIncomplete }
	if k.store.FSM.EachChunkFile(failAtFirstChunk) == nil {
		return nil // the state has no chunks in files
	}
	deadline := time.Now().Add(completeWait)
	for {
		c := k.takeCensus(ctx, index)
		incomplete := slices.DeleteFunc(slices.Clone(nodes), c.isComplete)
		if len(nodes)-len(incomplete) >= needed {
			return nil
		}
		if time.Now().After(deadline) || !background.Sleep(ctx, completeEvery) {
			return fmt.Errorf("%w: %s", ErrIncomplete, c.describe(incomplete))
		}
	}
}

// census has the reports of the members about their lacking chunks. A member that does not answer
// has no report.
type census struct {
	index   uint64 // the reports must cover the log up to here
	voters  []logtypes.Server
	reports map[logtypes.Server]*api.CopiesReport
}

// takeCensus asks all members for their reports, in parallel. It ignores an answer that comes from
// another data folder than that of the member.
func (k *Keeper) takeCensus(ctx context.Context, index uint64) *census {
	members := k.store.Raft.Servers()
	c := &census{index: index, voters: votersOf(members), reports: map[logtypes.Server]*api.CopiesReport{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, member := range members {
		wg.Go(func() {
			_, _, instance := consensus.SplitAddress(member.Address)
			info, err := k.peers.Info(ctx, peers.Member(member))
			if err != nil || info.Instance != instance || info.Copies == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			c.reports[member] = info.Copies
		})
	}
	wg.Wait()
	return c
}

// isComplete reports whether a member has all chunks, or lacks only those that every answering
// member lacks too. In the second case a majority of the voters must have answered. Equal digests
// mean equal sets of lacking chunks.
func (c *census) isComplete(member logtypes.Server) bool {
	report := c.reports[member]
	if report == nil || report.Checked < c.index {
		return false
	}
	if report.Lacking == 0 {
		return true
	}
	answeringVoters := 0
	for server, other := range c.reports {
		if other.Checked < c.index || !bytes.Equal(other.Digest, report.Digest) {
			return false
		}
		if server.Voter {
			answeringVoters++
		}
	}
	return answeringVoters >= majorityOf(len(c.voters))
}

// describe explains why members are not complete.
func (c *census) describe(members []logtypes.Server) string {
	var list []string
	for _, s := range members {
		switch r := c.reports[s]; {
		case r == nil:
			list = append(list, fmt.Sprintf("node %s does not answer", s.ID))
		case r.Lacking > 0:
			list = append(list, fmt.Sprintf("node %s lacks %d of them", s.ID, r.Lacking))
		default:
			list = append(list, fmt.Sprintf("node %s is behind", s.ID))
		}
	}
	return strings.Join(list, ", ")
}
