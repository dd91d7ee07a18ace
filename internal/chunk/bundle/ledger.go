package bundle

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"slices"
	"sync"

	"farm/internal/base/disk"
	"farm/internal/base/wire"
)

// The ledger in the user's cache folder lists the files that an OutDir may replace: those that farm
// has written, and those that it has sent to a task. Each entry is a fact, the hash of a statement
// such as "farm wrote this content to this path". The facts are in two files, and when the newer
// file is full, it replaces the older one. If a fact is lost, an OutDir only keeps the old file and
// reports a conflict, so errors do not matter.

const (
	factBytes = 8
	// maxLedgerBytes is the size of each file of the ledger. It has room for two million facts.
	maxLedgerBytes = 16 << 20
	// maxOwnFacts is the number of its own facts that a process remembers.
	maxOwnFacts = 1 << 19
)

// The names of the files of the ledger.
const (
	newerLedger = "newer"
	olderLedger = "older"
)

func ledgerFolder() disk.UserCache { return disk.UserCache{Name: "files", Files: 4} }

// fact is an entry of the ledger: the hash of a statement that lets an OutDir replace a file, such
// as "farm wrote this content to this path".
type fact uint64

func factOf(description []byte) fact {
	sum := sha256.Sum256(description)
	return fact(binary.BigEndian.Uint64(sum[:]))
}

// writtenFact returns the entry of the ledger for "farm wrote this content to this path". The path
// has no symbolic links.
func writtenFact(path string, content checksum) fact {
	b := wire.AppendInt(wire.AppendString([]byte("written"), path), content.size)
	return factOf(wire.AppendUint(wire.AppendUint(b, uint64(content.ieee)), uint64(content.castagnoli)))
}

// sentFact returns the entry of the ledger for "this task or job got this version of a file under
// this name".
func sentFact(receiver, name string, v version) fact {
	b := wire.AppendString(wire.AppendString([]byte("sent"), receiver), name)
	b = wire.AppendInt(wire.AppendUint(b, v.inode), v.size)
	return factOf(wire.AppendInt(wire.AppendInt(b, v.modified), v.changed))
}

// ownFacts has the recent facts of this process, so that a command also works without a cache
// folder.
var ownFacts struct {
	sync.Mutex
	set map[fact]bool
}

// addToLedger remembers facts in this process, and appends them to the ledger in the user's cache
// folder.
func addToLedger(facts []fact) {
	ownFacts.Lock()
	defer ownFacts.Unlock()
	var added []byte
	for _, f := range facts {
		if ownFacts.set == nil || len(ownFacts.set) == maxOwnFacts {
			ownFacts.set = map[fact]bool{}
		}
		if !ownFacts.set[f] {
			ownFacts.set[f] = true
			added = binary.BigEndian.AppendUint64(added, uint64(f))
		}
	}
	if len(added) == 0 {
		return
	}
	folder := ledgerFolder()
	info, err := os.Stat(folder.Path(newerLedger))
	// Begin a new file if the newer one is full, or if a full disk has cut its last fact short.
	if err == nil && (info.Size() >= maxLedgerBytes || info.Size()%factBytes != 0) {
		_ = os.Rename(folder.Path(newerLedger), folder.Path(olderLedger)) // Append copes with a full file
	}
	folder.Append(newerLedger, added, maxLedgerBytes)
}

// ledger looks up which files an OutDir may replace. It reads the files of the ledger only once, and
// only for a fact that this process has not recorded.
type ledger struct {
	stored []fact // sorted; nil before they are read
}

func (l *ledger) has(f fact) bool {
	ownFacts.Lock()
	isOwn := ownFacts.set[f]
	ownFacts.Unlock()
	if isOwn {
		return true
	}
	if l.stored == nil {
		l.stored = []fact{}
		for _, name := range []string{newerLedger, olderLedger} {
			for b := ledgerFolder().Read(name); len(b) >= factBytes; b = b[factBytes:] {
				l.stored = append(l.stored, fact(binary.BigEndian.Uint64(b)))
			}
		}
		slices.Sort(l.stored)
	}
	_, found := slices.BinarySearch(l.stored, f)
	return found
}

// Sent collects the files that tasks and jobs have received, so that their results may replace
// those files. An OutDir looks them up by the IDs in Origin.
type Sent struct{ facts []fact }

// Add adds the files on disk of a list, which can be nil. receiver is the ID of a task or job.
func (s *Sent) Add(receiver string, l *List) {
	if l == nil {
		return
	}
	for _, f := range l.files {
		if f.isFileOnDisk() {
			s.facts = append(s.facts, sentFact(receiver, f.Name, f.version))
		}
	}
}

// Record stores the added files. Call it when the farm has accepted them.
func (s *Sent) Record() { addToLedger(s.facts) }
