package consensus

import (
	"math"
	"time"

	"farm/internal/base/process"
)

// To cut the log is to delete its oldest entries. raft cuts by the number of entries. The node also
// cuts by bytes, because one entry can have megabytes. The state on disk is a snapshot at all
// times, so a cut needs no new snapshot.
//
// Two limits say how much of the log survives a cut. Each node "keeps" its newest entries, for
// followers that were away. A leader "holds" more entries while a follower that is catching up
// needs them.
const (
	// The log keeps keptBytes, or 1/keptStateDivisor of the size of the state if that is more: a
	// large state makes the alternative, a snapshot, expensive.
	keptBytes        = 64 << 20
	keptStateDivisor = 4
	// A leader holds up to heldFactor times keptBytes, or the size of the state if that is more.
	// That is enough for a follower that is faster than the writes: while it receives a snapshot,
	// the log grows by less than the size of that snapshot.
	heldFactor = 4
	// Kept and held entries may fill only these fractions of the spare space of the disk.
	keptSpareDivisor = 4
	heldSpareDivisor = 2
	// Even on a full disk, the log keeps and holds these fractions of keptBytes.
	minKeptDivisor = 16
	minHeldDivisor = 2

	// The node checks the log every cutEvery, and after each cutStep bytes. It cuts when it can
	// delete 1/minCutDivisor of the bytes that it keeps.
	cutEvery      = time.Second
	cutStep       = 4 << 20
	minCutDivisor = 4

	// An open snapshot makes the state file grow with each write. So the unsent rest of a snapshot
	// moves to a file ("is spooled") when the log has grown by 1/spoolDivisor of that rest, or of
	// keptBytes if that is more, since the snapshot began.
	spoolDivisor = 8

	// The file of a boltStore shrinks when it exceeds boltFactor times the kept bytes plus
	// boltSlack. Shrinking copies the file while new entries wait, so the log must be cut to at
	// most maxBoltCopy bytes first.
	boltFactor  = 3
	boltSlack   = 32 << 20
	maxBoltCopy = 4 << 20
)

// logLimits are the sizes of the log, in bytes, that apply at one moment.
type logLimits struct {
	keep uint64 // newest entries that stay
	hold uint64 // newest entries that stay if a follower needs them
}

// limitsFor returns the limits for a state of stateSize bytes. kept equals keptBytes, except in
// tests. spare is the space that the log could fill before the disk counts as full.
func limitsFor(kept, stateSize, spare uint64) logLimits {
	wanted := logLimits{
		keep: max(kept, stateSize/keptStateDivisor),
		hold: max(heldFactor*kept, stateSize),
	}
	affordable := logLimits{
		keep: max(spare/keptSpareDivisor, kept/minKeptDivisor),
		hold: max(spare/heldSpareDivisor, kept/minHeldDivisor),
	}
	return logLimits{keep: min(wanted.keep, affordable.keep), hold: min(wanted.hold, affordable.hold)}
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
		// If the store has failed, guardedStore has already reported that as fatal.
		if err := r.cutLog(); err != nil {
			r.config.Logger.Warn("could not delete old log entries", "error", err)
		}
	}
}

// cutLog deletes the entries that the state on disk contains and that the limits do not keep. It
// also applies the limits to followers that are catching up, and to the file of a boltStore.
func (r *Raft) cutLog() error {
	state, err := newestSnapshot(r.config.Snapshots)
	base, last := r.log.bounds()                     // base is the index before the first entry
	if err != nil || state.Index == 0 || last == 0 { // without a state or a log, there is nothing to cut
		return err
	}
	free, reserve := r.config.Space()
	available := free + r.log.bytesBetween(base, last) // the log's own bytes count as free
	spare := available - min(available, reserve)
	limits := limitsFor(r.config.hooks.keptBytes, uint64(state.Size), spare)
	r.releaseFollowers(limits.hold)
	r.spoolTransfers(spare / heldSpareDivisor)

	// The entry at the index of the state stays, because the message after a snapshot names its
	// term.
	lastDeletable := min(state.Index, last, r.outbound.oldestNeeded()) - 1
	if bolt, ok := r.folder.store.(*boltStore); ok && bolt.fileBytes() > boltFactor*limits.keep+boltSlack {
		bytesToCopy := r.log.bytesAfter(lastDeletable)
		if bytesToCopy <= maxBoltCopy && free > bytesToCopy+maxBoltCopy {
			return r.shrinkBolt(bolt, lastDeletable)
		}
	}
	through := min(lastDeletable, r.log.indexBeforeNewest(limits.keep))
	if r.log.bytesBetween(base, through) < limits.keep/minCutDivisor {
		return nil // too little to be worth a write
	}
	return r.log.cut(through)
}

// releaseFollowers stops holding entries for followers that are more than hold bytes behind, and
// for all followers if another node leads.
//
// A node that has stepped down, but knows no other leader, lets its snapshots continue. The
// election may need their receivers, which do not vote until they have the whole snapshot.
func (r *Raft) releaseFollowers(hold uint64) {
	if leader, _, _ := r.Leader(); leader != "" && leader != r.config.ID {
		r.outbound.release(math.MaxUint64) // every follower is behind this index
		return
	}
	for _, id := range r.outbound.release(r.log.indexBeforeNewest(hold)) {
		r.config.Logger.Warn("a node is too far behind, and will get a new copy of the state: if this repeats, its disk or network is too slow for the writes", "id", id, "bytes", hold)
	}
}

// spoolTransfers moves snapshots to files if the log grows much while they are being sent. spare
// limits the bytes of these files.
func (r *Raft) spoolTransfers(spare uint64) {
	for _, need := range r.outbound.snapshotReceivers() {
		unread := uint64(need.snapshot.unread.Load())
		logGrowth := r.log.bytesAfter(need.index)
		threshold := max(unread, r.config.hooks.keptBytes) / spoolDivisor
		if logGrowth < threshold || unread > spare {
			continue
		}
		spare -= unread
		if wasSpooling := need.snapshot.spooling.Swap(true); !wasSpooling {
			r.loops.Go(func() { need.snapshot.spool(r.config.Dir) })
		}
	}
}

// shrinkBolt cuts the log and returns the free space in its file to the file system.
func (r *Raft) shrinkBolt(bolt *boltStore, through uint64) error {
	if err := r.log.cut(through); err != nil {
		return err
	}
	onSkip := func(err error) { r.config.Logger.Warn("could not make the log file smaller", "error", err) }
	shrink := func() error { return bolt.shrink(onSkip) }
	return r.guarded.write(process.WriteAllowance(maxBoltCopy), shrink, "shrinking %s", bolt.path)
}

// cutAtSnapshot deletes the entries that an installed snapshot replaces. They may differ from the
// committed entries, so this node must never send them as a leader. The entries after the snapshot
// stay, because raft remembers the index of its last entry. If they are wrong, the leader replaces
// them as after any conflict.
func (r *Raft) cutAtSnapshot() error {
	state, err := newestSnapshot(r.config.Snapshots)
	if err != nil {
		return err
	}
	return r.log.cut(state.Index)
}
