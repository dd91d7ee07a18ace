package consensus

import (
	"math"
	"time"

	"farm/internal/base/process"
)

// raft cuts the log by the number of entries. The node also cuts it by bytes, because one entry can
// have megabytes. The state on disk is a snapshot at all times, so a cut needs no new one.
const (
	// The log keeps its newest keptBytes for followers that were away, or 1/keptShare of the size
	// of the state if that is more: a large state makes the alternative, a snapshot, expensive.
	keptBytes = 64 << 20
	keptShare = 4
	// For a follower that is catching up, a leader keeps more ("holds" entries): heldFactor times
	// keptBytes, or the size of the state if that is more. That is enough if the follower is faster
	// than the writes: fewer bytes than a snapshot has are then written while it receives one.
	heldFactor = 4
	// The log uses at most 1/keptSpareShare of the spare space of its disk, and for a follower at
	// most 1/heldSpareShare. On a full disk it keeps 1/leastKeptShare of keptBytes, and holds
	// 1/leastHeldShare of them.
	keptSpareShare = 4
	heldSpareShare = 2
	leastKeptShare = 16
	leastHeldShare = 2

	// The node checks the log every cutEvery, and after each cutStep bytes. It cuts when it can
	// delete 1/cutShare of the bytes that it keeps.
	cutEvery = time.Second
	cutStep  = 4 << 20
	cutShare = 4

	// The unsent rest of a snapshot moves to a file ("is spooled") when 1/spoolShare of its size,
	// or of keptBytes if that is more, has been written to the log since the snapshot began.
	spoolShare = 8

	// A bbolt file shrinks when it has boltFactor times the kept bytes plus boltSlack. New entries
	// wait for the copy, so the log must be cut to at most boltCopy bytes first.
	boltFactor = 3
	boltSlack  = 32 << 20
	boltCopy   = 4 << 20
)

// logLimits are the sizes of the log, in bytes, that apply at one moment.
type logLimits struct {
	keep uint64 // newest entries that stay
	hold uint64 // newest entries that stay if a follower needs them
}

// limitsFor returns the limits for a state of a size. The argument kept equals keptBytes, except in
// tests. spare is the space that the log could fill before the disk counts as full.
func limitsFor(kept, state, spare uint64) logLimits {
	return logLimits{
		keep: min(max(kept, state/keptShare), max(spare/keptSpareShare, kept/leastKeptShare)),
		hold: min(max(heldFactor*kept, state), max(spare/heldSpareShare, kept/leastHeldShare)),
	}
}

// limitLog keeps the log within its limits until the node stops.
func (r *Raft) limitLog() {
	tick := time.NewTicker(cutEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.log.grown:
		case <-r.stopping:
			return
		}
		// If the store has failed, the guard has already reported that as fatal.
		if err := r.cutLog(); err != nil {
			r.config.Logger.Warn("could not delete old log entries", "error", err)
		}
	}
}

// cutLog deletes the entries that the state on disk contains and that the limits do not keep.
func (r *Raft) cutLog() error {
	state, err := newestSnapshot(r.config.Snapshots)
	base, last := r.log.bounds() // base is the index before the first entry
	if err != nil || state.Index == 0 || last == 0 {
		return err
	}
	free, reserve := r.config.Space()
	spare := max(free+r.log.bytes(base, last), reserve) - reserve // the log's own bytes count as free
	limits := limitsFor(r.config.hooks.keptBytes, uint64(state.Size), spare)
	r.releaseFollowers(limits.hold)
	r.spoolTransfers(spare / heldSpareShare)
	// The entry at the index of the state stays, because the message after a snapshot names its
	// term.
	allowed := min(state.Index, last, r.outbound.oldestNeeded()) - 1 // the last entry that may be deleted
	if s, ok := r.folder.store.(*boltStore); ok && s.fileBytes() > boltFactor*limits.keep+boltSlack {
		// unread is the size of the entries that the copy must take over.
		if unread := r.log.bytes(allowed, math.MaxUint64); unread <= boltCopy && free > unread+boltCopy {
			return r.shrinkBolt(s, allowed)
		}
	}
	// before returns the last index outside the newest limits.keep bytes.
	if through := min(allowed, r.log.before(limits.keep)); r.log.bytes(base, through) >= limits.keep/cutShare {
		return r.log.cut(through)
	}
	return nil
}

// releaseFollowers stops holding entries for followers that are more than hold bytes behind, and
// for all followers if another node leads.
//
// A node that has only stepped down lets its snapshots continue. The election may need their
// receivers, which do not vote before the end.
func (r *Raft) releaseFollowers(hold uint64) {
	if leader, _, _ := r.Leader(); leader != "" && leader != r.config.ID {
		r.outbound.release(math.MaxUint64) // releases all followers
		return
	}
	for _, id := range r.outbound.release(r.log.before(hold)) {
		r.config.Logger.Warn("a node is too far behind, and will get a new copy of the state: if this repeats, its disk or network is too slow for the writes", "id", id, "bytes", hold)
	}
}

// spoolTransfers moves snapshots to files if the log grows much while they are being sent. spare
// limits the bytes of these files.
func (r *Raft) spoolTransfers(spare uint64) {
	for _, n := range r.outbound.transfers() {
		unread := uint64(n.snapshot.unread.Load())
		overtaken := r.log.bytes(n.index, math.MaxUint64) >= max(unread, r.config.hooks.keptBytes)/spoolShare
		if !overtaken || unread > spare {
			continue
		}
		spare -= unread
		if !n.snapshot.spooling.Swap(true) {
			r.loops.Go(func() { n.snapshot.spool(r.config.Dir) })
		}
	}
}

// shrinkBolt cuts the log and returns the free space in its file to the file system.
func (r *Raft) shrinkBolt(s *boltStore, through uint64) error {
	if err := r.log.cut(through); err != nil {
		return err
	}
	skipped := func(err error) { r.config.Logger.Warn("could not make the log file smaller", "error", err) }
	return r.guard.write(process.WriteAllowance(boltCopy), func() error { return s.shrink(skipped) }, "shrinking %s", s.path)
}

// cutAtSnapshot deletes the entries that an installed snapshot replaces. They may differ from the
// committed ones, so this node must never send them as a leader. Later entries stay, because raft
// remembers the last one. The leader's entries replace them as after any conflict.
func (r *Raft) cutAtSnapshot() error {
	state, err := newestSnapshot(r.config.Snapshots)
	if err != nil {
		return err
	}
	return r.log.cut(state.Index)
}
