package loops

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A bundle has the files that one part or message has created, and the loop history holds these
// bundles. They are numbered, and pending until their round is stored. A client writes the bundles
// in their order, and so gets the newest file of each name. The scheduler cannot look into a
// bundle, but the worker reports a hash of its names. A bundle replaces the earlier one of its
// namespace with the same names, so a checkpoint that each round writes again needs its space only
// once.
//
// Beyond the limits, the oldest bundles go. A file is therefore the newest of its name or missing,
// but never outdated.
//
// When the disks are full, EvictBundle removes the bundles that a client has received. Only a client
// whose token may change the loop counts as having received its files.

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

// releaseAtOnce is the time for FileStore.Release with which files do not stay for a later reuse.
const releaseAtOnce = 0

// AddBundle holds the files of a round that is not stored yet. byDefault means that nobody has
// asked to keep them.
func (h *History) AddBundle(bundle *record.LoopHistoryBundle, byDefault bool) {
	encoded := wire.AppendString(wire.AppendUint([]byte{record.RecordVersion}, bundle.Round), bundle.Namespace)
	encoded = wire.AppendString(wire.AppendString(encoded, bundle.Loop), bundle.Names)
	encoded = bundle.Files.AppendTo(encoded)
	if bundle.Created != 0 {
		encoded = wire.AppendInt(encoded, bundle.Created)
	}
	h.records.Put(h.numberedKey(HistoryFilesPrefix, h.nextBundle), encoded)
	h.Files.HoldCreated(&bundle.Files, byDefault)
	h.nextBundle++
}

// StoreBundles turns the pending bundles up to a round into stored bundles. If there were any, it
// then removes the oldest bundles beyond the limits.
func (h *History) StoreBundles(round uint64) {
	added := 0
	for ; h.firstPending < h.nextBundle; h.firstPending++ {
		bundle := h.bundle(h.firstPending)
		if bundle.Round > round {
			break
		}
		h.removeSuperseded(bundle, h.firstPending)
		h.storedBundles++
		h.FileBytes += bundle.Files.Size
		added++
	}
	if added == 0 {
		return
	}
	for removals := added + extraRemovals; removals > 0 && h.hasTooManyFiles(); removals-- {
		number := h.oldestBundle()
		bundle := h.bundle(number)
		if bundle.Round >= round { // the newest stored round keeps its files
			return
		}
		h.removeStored(bundle, number)
		h.lostBelow = number + 1
		h.lostRound = bundle.Round
	}
}

// removeSuperseded removes the earlier bundle with the same namespace and file names as a new
// bundle. It then records the number of the new bundle under these names.
func (h *History) removeSuperseded(bundle *record.LoopHistoryBundle, number uint64) {
	// Names is the hash of the file names. Without it, no earlier bundle is known to be outdated.
	if bundle.Names == "" {
		return
	}
	if encoded := h.records.Get(h.namesKey(bundle)); encoded != nil {
		var earlier uint64
		readHistoryRecord(encoded, func(r *wire.Reader) { earlier = r.Uint() })
		h.removeStored(h.bundle(earlier), earlier)
	}
	h.records.Put(h.namesKey(bundle), wire.AppendUint([]byte{record.RecordVersion}, number))
}

func (h *History) hasTooManyFiles() bool {
	isFarmCrowded := h.Files.WantedBytes() > record.MaxFileBytes-fileReserve
	exceedsOwnLimit := h.FileBytes > maxLoopHistoryFileBytes || h.storedBundles > maxLoopHistoryBundles
	return h.storedBundles > 0 && (exceedsOwnLimit || isFarmCrowded)
}

func (h *History) removeStored(bundle *record.LoopHistoryBundle, number uint64) {
	h.records.Delete(h.numberedKey(HistoryFilesPrefix, number))
	h.records.Delete(h.namesKey(bundle))
	h.Files.Release(&bundle.Files, releaseAtOnce)
	h.storedBundles--
	h.FileBytes -= bundle.Files.Size
}

func (h *History) dropPendingBundles() {
	for ; h.firstPending < h.nextBundle; h.firstPending++ {
		h.Files.Release(&h.bundle(h.firstPending).Files, releaseAtOnce)
		h.records.Delete(h.numberedKey(HistoryFilesPrefix, h.firstPending))
	}
}

// ReceiveFiles records that a client has written the bundles of a loop up to some number. EvictBundle
// may then remove them.
func (s *Store) ReceiveFiles(cmd *record.ReceiveFiles, level uint64) record.Result {
	if level < since.YieldingFiles {
		return record.Refuse(record.Invalid, "the farm records received files only from feature level %d on", since.YieldingFiles)
	}
	var history *History
	if step := s.Find(cmd.Loop); step != nil {
		history = s.Histories.OfStep(step)
	}
	// The client names the history by its encoded historyID, which is its key without a prefix.
	switch {
	case history == nil || history.key("") != cmd.LoopHistory:
		return record.Refuse(record.NotFound, "there is no loop %.200s with these files", cmd.Loop)
	case cmd.NextBundle > history.firstPending:
		return record.Refuse(record.Invalid, "loop %s has stored only %d bundles of files", cmd.Loop, history.firstPending)
	case cmd.NextBundle <= history.received:
		return record.Result{Code: record.Duplicate}
	}
	history.Loop, history.received = cmd.Loop, cmd.NextBundle
	history.Save()
	return record.Result{Code: record.OK}
}

// OldestReceived returns the oldest bundle if a client has received it, and otherwise nil.
func (h *History) OldestReceived() *record.LoopHistoryBundle {
	// The bundles below gaveWay are evicted, and a client has received those below received.
	if h.storedBundles == 0 || h.gaveWay >= h.received {
		return nil
	}
	number := h.oldestBundle()
	if number >= h.received {
		return nil
	}
	bundle := h.bundle(number)
	bundle.Number = number
	return bundle
}

// EvictBundle removes the result of OldestReceived, because the disks are full.
func (h *History) EvictBundle(bundle *record.LoopHistoryBundle) {
	h.removeStored(bundle, bundle.Number)
	h.gaveWay = bundle.Number + 1
	h.gaveWayRound = bundle.Round
	h.Save()
}

// oldestBundle returns the number of the oldest bundle. The loop history must have one.
func (h *History) oldestBundle() (number uint64) {
	from := h.numberedKey(HistoryFilesPrefix, max(h.lostBelow, h.gaveWay)) // all earlier bundles are gone
	h.records.Scan(h.key(HistoryFilesPrefix), from, func(key string, _ []byte) bool {
		number = numberInKey(key)
		return false
	})
	return number
}

func (h *History) bundle(number uint64) *record.LoopHistoryBundle {
	return ReadBundleRecord(h.records.Get(h.numberedKey(HistoryFilesPrefix, number)))
}

// namesKey returns the key of the record that has the number of the newest bundle with the same
// namespace and file names.
func (h *History) namesKey(bundle *record.LoopHistoryBundle) string {
	return string(wire.AppendString([]byte(h.key(historyNamesPrefix)), bundle.Names)) + bundle.Namespace
}

// ReadBundleRecord reads a record with HistoryFilesPrefix. It panics if the record is damaged.
func ReadBundleRecord(entry []byte) *record.LoopHistoryBundle {
	bundle := &record.LoopHistoryBundle{}
	readHistoryRecord(entry, func(r *wire.Reader) {
		bundle.Round, bundle.Namespace, bundle.Loop, bundle.Names = r.Uint(), r.String(), r.String(), r.String()
		bundle.Files = chunk.ReadManifest(r)
		if len(r.Rest()) > 0 {
			bundle.Created = r.Int()
		}
	})
	return bundle
}
