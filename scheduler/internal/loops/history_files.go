package loops

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A bundle has the files that one part or message has created, and the loop history holds these
// bundles. A client writes the bundles in their order, and so gets the newest file of each name.
// The scheduler cannot look into a bundle, but the worker reports a hash of its names. A bundle
// replaces the earlier one of its namespace with the same names, so a checkpoint that each round
// writes again needs its space only once.
//
// Beyond the limits, the oldest bundles go. A file is therefore the newest of its name or missing,
// but never outdated.
//
// When the disks are full, the bundles that a client has received can give way (GiveWay). Only a
// client whose token may change the loop counts as having received its files.

// Limits of the files of one loop. The files of its newest stored round stay in any case.
const (
	maxLoopHistoryFileBytes = 4 << 30
	maxLoopHistoryBundles   = 100_000
	// fileReserve is the part of MaxFileBytes that earlier rounds leave to the files of other work.
	fileReserve = record.MaxFileBytes / 4
	// extraRemovals is the number of old bundles that a store can remove, besides one for each new
	// bundle.
	extraRemovals = 1024
)

// AddBundle holds the files of a round that is not stored yet. byDefault means that nobody has
// asked to keep them.
func (j *History) AddBundle(b *record.LoopHistoryBundle, byDefault bool) {
	record := wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, b.Round), b.Namespace)
	record = wire.AppendString(wire.AppendString(record, b.Loop), b.Names)
	record = b.Files.AppendTo(record)
	if b.Created != 0 {
		record = wire.AppendInt(record, b.Created)
	}
	j.rec.Put(j.numberedKey(HistoryFilesPrefix, j.nextBundle), record)
	j.Files.HoldCreated(&b.Files, byDefault)
	j.nextBundle++
}

// StoreBundles lets the pending bundles up to a round count, and then applies the limits.
func (j *History) StoreBundles(round uint64) {
	removals := extraRemovals
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		b := j.bundle(j.firstPending)
		if b.Round > round {
			break
		}
		j.removeSuperseded(b, j.firstPending)
		j.bundles++
		j.FileBytes += b.Files.Size
		removals++
	}
	hasAdded := removals > extraRemovals
	for ; hasAdded && removals > 0 && j.hasTooManyFiles(); removals-- {
		n := j.oldestBundle()
		b := j.bundle(n)
		if b.Round >= round {
			return
		}
		j.removeStored(b, n)
		j.lostBundles, j.lostRound = n+1, b.Round
	}
}

// removeSuperseded removes the bundle whose files all have a newer version in the bundle with
// number n.
func (j *History) removeSuperseded(b *record.LoopHistoryBundle, n uint64) {
	// Names is the hash of the file names. Without it, no earlier bundle is known to be outdated.
	if b.Names == "" {
		return
	}
	if record := j.rec.Get(j.namesKey(b)); record != nil {
		var earlier uint64
		readHistoryRecord(record, func(r *wire.Reader) { earlier = r.Uint() })
		j.removeStored(j.bundle(earlier), earlier)
	}
	j.rec.Put(j.namesKey(b), wire.AppendUint([]byte{record.RecordVersion}, n))
}

func (j *History) hasTooManyFiles() bool {
	isFarmCrowded := j.Files.WantedBytes() > record.MaxFileBytes-fileReserve
	exceedsOwnLimit := j.FileBytes > maxLoopHistoryFileBytes || j.bundles > maxLoopHistoryBundles
	return j.bundles > 0 && (exceedsOwnLimit || isFarmCrowded)
}

func (j *History) removeStored(b *record.LoopHistoryBundle, n uint64) {
	j.rec.Delete(j.numberedKey(HistoryFilesPrefix, n))
	j.rec.Delete(j.namesKey(b))
	j.Files.Release(&b.Files, 0)
	j.bundles--
	j.FileBytes -= b.Files.Size
}

func (j *History) dropPendingBundles() {
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		j.Files.Release(&j.bundle(j.firstPending).Files, 0)
		j.rec.Delete(j.numberedKey(HistoryFilesPrefix, j.firstPending))
	}
}

// ReceiveFiles records that a client has written the bundles of a loop up to some number. They can
// then give way.
func (l *Store) ReceiveFiles(c *record.ReceiveFiles, level uint64) record.Result {
	if level < since.YieldingFiles {
		return record.Refuse(record.Invalid, "the farm records received files only from feature level %d on", since.YieldingFiles)
	}
	var j *History
	if x := l.Find(c.Loop); x != nil {
		j = l.Histories.OfStep(x)
	}
	switch {
	case j == nil || j.key("") != c.LoopHistory:
		return record.Refuse(record.NotFound, "there is no loop %.200s with these files", c.Loop)
	case c.NextBundle > j.firstPending:
		return record.Refuse(record.Invalid, "loop %s has stored only %d bundles of files", c.Loop, j.firstPending)
	case c.NextBundle <= j.received:
		return record.Result{Code: record.Duplicate}
	}
	j.Loop, j.received = c.Loop, c.NextBundle
	j.Save()
	return record.Result{Code: record.OK}
}

// OldestReceived returns the oldest bundle if a client has received it, and otherwise nil.
func (j *History) OldestReceived() *record.LoopHistoryBundle {
	if j.bundles == 0 || j.gaveWay >= j.received {
		return nil
	}
	n := j.oldestBundle()
	if n >= j.received {
		return nil
	}
	b := j.bundle(n)
	b.Number = n
	return b
}

// GiveWay removes the result of OldestReceived, because the disks are full.
func (j *History) GiveWay(b *record.LoopHistoryBundle) {
	j.removeStored(b, b.Number)
	j.gaveWay, j.gaveWayRound = b.Number+1, b.Round
	j.Save()
}

// oldestBundle returns the number of the oldest bundle. The loop history must have one.
func (j *History) oldestBundle() (n uint64) {
	j.rec.Scan(j.key(HistoryFilesPrefix), j.numberedKey(HistoryFilesPrefix, max(j.lostBundles, j.gaveWay)), func(key string, _ []byte) bool {
		n = numberInKey(key)
		return false
	})
	return n
}

func (j *History) bundle(n uint64) *record.LoopHistoryBundle {
	return ReadBundleRecord(j.rec.Get(j.numberedKey(HistoryFilesPrefix, n)))
}

func (j *History) namesKey(b *record.LoopHistoryBundle) string {
	return string(wire.AppendString([]byte(j.key(historyNamesPrefix)), b.Names)) + b.Namespace
}

// ReadBundleRecord reads a record with HistoryFilesPrefix. It panics if that is damaged.
func ReadBundleRecord(entry []byte) *record.LoopHistoryBundle {
	b := &record.LoopHistoryBundle{}
	readHistoryRecord(entry, func(r *wire.Reader) {
		b.Round, b.Namespace, b.Loop, b.Names = r.Uint(), r.String(), r.String(), r.String()
		b.Files = chunk.ReadManifest(r)
		if len(r.Rest()) > 0 {
			b.Created = r.Int()
		}
	})
	return b
}
