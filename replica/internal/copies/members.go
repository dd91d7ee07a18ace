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

// A member is complete if it has all chunks of the state. A chunk that every answering member lacks
// does not count, because no wait would bring it back, and the farm could never replace a node
// again.

const (
	// completeWait limits the time for which uploads pause while the leader waits for members to
	// become complete.
	completeWait  = 3 * time.Second
	completeEvery = 50 * time.Millisecond
	// A new member is worth that pause if it lacks at most fewChunks, and none for longer than
	// completeWait.
	fewChunks = 64
)

// ErrIncomplete means that a change of the voters would leave chunks with too few copies.
var ErrIncomplete = errors.New("chunks would have too few copies")

func nearlyComplete(r *api.CopiesReport) bool {
	return r.GetLacking() <= fewChunks && time.Duration(r.GetLackingFor()) <= completeWait
}

// CheckBackupSource returns an error if this node lacks chunks, and another member is a better
// source of a backup. A backup keeps only the files of its own node, so it would fail if the farm
// removed one of the lacking chunks meanwhile.
func (k *Keeper) CheckBackupSource(ctx context.Context) error {
	own := k.Report()
	if nearlyComplete(own) {
		return nil
	}
	c := k.census(ctx, 0) // 0: accept reports for any log index
	for _, s := range c.voters {
		if r := c.reports[s]; r != nil && s.ID != k.store.ID && nearlyComplete(r) {
			return fmt.Errorf("node %s lacks %d chunks, so the backup must come from another node, such as %s", k.store.ID, own.Lacking, s.ID)
		}
	}
	return nil
}

// Promote runs the callback at a moment at which a new member is complete. report is the member's
// latest report. This node must lead.
func (k *Keeper) Promote(ctx context.Context, member logtypes.Server, report *api.CopiesReport, promote func() error) error {
	if !nearlyComplete(report) && !k.census(ctx, 0).complete(member) { // 0: accept reports for any log index
		return fmt.Errorf("%w: node %s lacks %d", ErrIncomplete, member.ID, report.GetLacking())
	}
	return k.changeVoters(ctx, func() ([]logtypes.Server, int) { return []logtypes.Server{member}, 1 }, promote)
}

// Remove runs the callback that removes a member, at a moment at which a majority of the remaining
// voters is complete. This node must lead.
func (k *Keeper) Remove(ctx context.Context, id string, remove func() error) error {
	return k.changeVoters(ctx, func() ([]logtypes.Server, int) {
		rest := slices.DeleteFunc(votersOf(k.store.Raft.Servers()), func(s logtypes.Server) bool { return s.ID == id })
		return rest, majorityOf(len(rest))
	}, remove)
}

// changeVoters pauses uploads, waits until enough nodes are complete, and calls change.
func (k *Keeper) changeVoters(ctx context.Context, nodes func() (list []logtypes.Server, needed int), change func() error) error {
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
	list, needed := nodes()
	if err := k.awaitComplete(ctx, list, needed); err != nil {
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
	// The callback fails for any chunk, so nil means that there is none.
	if k.store.FSM.EachChunkFile(func([]chunk.Hash) error { return ErrIncomplete }) == nil {
		return nil // the state has no chunks in files
	}
	for end := time.Now().Add(completeWait); ; {
		c := k.census(ctx, index)
		incomplete := slices.DeleteFunc(slices.Clone(nodes), c.complete)
		if len(nodes)-len(incomplete) >= needed {
			return nil
		}
		if time.Now().After(end) || !background.Sleep(ctx, completeEvery) {
			return fmt.Errorf("%w: %s", ErrIncomplete, c.describe(incomplete))
		}
	}
}

// census has the reports of the members that answer.
type census struct {
	index   uint64 // the reports must cover the log up to here
	voters  []logtypes.Server
	reports map[logtypes.Server]*api.CopiesReport
}

func (k *Keeper) census(ctx context.Context, index uint64) *census {
	members := k.store.Raft.Servers()
	c := &census{index, votersOf(members), map[logtypes.Server]*api.CopiesReport{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range members {
		wg.Go(func() {
			_, _, instance := consensus.SplitAddress(s.Address)
			info, err := k.peers.Info(ctx, peers.Member(s))
			if err != nil || info.Instance != instance || info.Copies == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			c.reports[s] = info.Copies
		})
	}
	wg.Wait()
	return c
}

// complete reports whether a member has all chunks, or lacks only those that every answering member
// lacks too. Equal digests mean equal sets of lacking chunks.
func (c *census) complete(member logtypes.Server) bool {
	own := c.reports[member]
	if own == nil || own.Checked < c.index {
		return false
	}
	if own.Lacking == 0 {
		return true
	}
	answering := 0 // voters
	for s, other := range c.reports {
		if other.Checked < c.index || !bytes.Equal(other.Digest, own.Digest) {
			return false
		}
		if s.Voter {
			answering++
		}
	}
	return answering >= majorityOf(len(c.voters))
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
