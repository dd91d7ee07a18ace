package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// A journal holds the bundle of each part or message that has created files. A client writes the bundles in
// their order, and so gets the newest file of each name. The scheduler cannot look into a bundle, but
// the worker reports a hash of its names. A bundle replaces the earlier one of its namespace with
// the same names, so a checkpoint that each round writes again needs its space only once.
//
// Beyond the limits, the oldest bundles go. A file is therefore the newest of its name or missing,
// but never outdated.

// Limits of the files of one loop. The files of its newest stored round stay in any case.
const (
	maxJournalFileBytes = 4 << 30
	maxJournalBundles   = 100_000
	// fileReserve is the part of MaxFileBytes that earlier rounds leave to the files of other work.
	fileReserve = MaxFileBytes / 4
	// extraRemovals is the number of old bundles that a store can remove, besides one for each new bundle.
	extraRemovals = 1024
)

// JournalBundle has the files that a part or message of a loop has created.
type JournalBundle struct {
	Number    uint64 // for JournalQuery.FromBundle; only a query sets it
	Round     uint64
	Namespace string
	Files     chunk.Manifest
	loop      string // its ID, for ChunkUsers
	names     string // as in outcomeParts.fileNames
	created   int64  // log time; 0 below the level yieldingFiles
}

func readBundleRecord(record []byte) *JournalBundle {
	b := &JournalBundle{}
	readJournalRecord(record, func(r *wire.Reader) {
		b.Round, b.Namespace, b.loop, b.names = r.Uint(), r.String(), r.String(), r.String()
		b.Files = chunk.ReadManifest(r)
		if len(r.Rest()) > 0 {
			b.created = r.Int()
		}
	})
	return b
}

func (j *journal) bundle(n uint64) *JournalBundle {
	return readBundleRecord(j.rec.Get(j.numberedKey(journalFilesPrefix, n)))
}

func (j *journal) namesKey(b *JournalBundle) string {
	return string(wire.AppendString([]byte(j.key(journalNamesPrefix)), b.names)) + b.Namespace
}

// addBundle holds the files of a round that is not stored yet.
func (j *journal) addBundle(b *JournalBundle, byDefault bool) {
	record := wire.AppendString(wire.AppendUint([]byte{recordVersion}, b.Round), b.Namespace)
	record = wire.AppendString(wire.AppendString(record, b.loop), b.names)
	record = b.Files.AppendTo(record)
	if b.created != 0 {
		record = wire.AppendInt(record, b.created)
	}
	j.rec.Put(j.numberedKey(journalFilesPrefix, j.nextBundle), record)
	j.files.holdCreated(&b.Files, byDefault)
	j.nextBundle++
}

// storeBundles lets the pending bundles up to a round count, and then applies the limits.
func (j *journal) storeBundles(round uint64) {
	removals := extraRemovals
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		b := j.bundle(j.firstPending)
		if b.Round > round {
			break
		}
		j.replaceNamesake(b, j.firstPending)
		j.bundles++
		j.fileBytes += b.Files.Size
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

// replaceNamesake removes the bundle whose files all have a newer version in the bundle with number n.
func (j *journal) replaceNamesake(b *JournalBundle, n uint64) {
	if b.names == "" {
		return
	}
	if record := j.rec.Get(j.namesKey(b)); record != nil {
		var earlier uint64
		readJournalRecord(record, func(r *wire.Reader) { earlier = r.Uint() })
		j.removeStored(j.bundle(earlier), earlier)
	}
	j.rec.Put(j.namesKey(b), wire.AppendUint([]byte{recordVersion}, n))
}

func (j *journal) hasTooManyFiles() bool {
	isFarmCrowded := j.files.wantedBytes() > MaxFileBytes-fileReserve
	exceedsOwnLimit := j.fileBytes > maxJournalFileBytes || j.bundles > maxJournalBundles
	return j.bundles > 0 && (exceedsOwnLimit || isFarmCrowded)
}

// oldestBundle returns the number of the oldest bundle. The journal must have one.
func (j *journal) oldestBundle() (n uint64) {
	j.rec.Scan(j.key(journalFilesPrefix), j.numberedKey(journalFilesPrefix, max(j.lostBundles, j.gaveWay)), func(key string, _ []byte) bool {
		n = numberInKey(key)
		return false
	})
	return n
}

func (j *journal) removeStored(b *JournalBundle, n uint64) {
	j.rec.Delete(j.numberedKey(journalFilesPrefix, n))
	j.rec.Delete(j.namesKey(b))
	j.files.release(&b.Files, 0)
	j.bundles--
	j.fileBytes -= b.Files.Size
}

func (j *journal) dropPendingBundles() {
	for ; j.firstPending < j.nextBundle; j.firstPending++ {
		j.files.release(&j.bundle(j.firstPending).Files, 0)
		j.rec.Delete(j.numberedKey(journalFilesPrefix, j.firstPending))
	}
}
