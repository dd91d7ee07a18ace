package deliver

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"

	"farm/internal/base/disk"
	"farm/internal/base/wire"
)

// When its disks are full, the farm removes those files of a loop that a client has already
// received. A script that repeats or extends its loop then asks for files that the farm no longer
// has, but that its folder still has. So the user's cache keeps a memo of what a folder has
// received. Without the memo such a command fails, so a missing or damaged memo causes no wrong
// result.
//
// A memo is a list of records, and each page of bundles appends one: the numbers of its first and
// next bundle, and the name, size and time of each written file.

const (
	maxRoundMemos     = 1024
	maxRoundMemoBytes = 64 << 20 // a longer memo gets no further record
)

func roundMemos() disk.UserCache { return disk.UserCache{Name: "rounds", Files: maxRoundMemos} }

// RoundsMemo records which files of one loop a folder has received.
type RoundsMemo struct {
	dir, key string
	pending  map[string]bool // names of the files that were written since the last record
}

// fileStamp changes when somebody writes a file. It is zero for a missing file.
type fileStamp struct{ size, modified int64 }

// NewRoundsMemo returns the memo of a folder. The source must identify the farm, the history of the
// loop and the layout of the folder.
func NewRoundsMemo(dir, source string) *RoundsMemo {
	// After an error two folders can share a key, but the stamps tell them apart.
	absolute, _ := filepath.Abs(dir)
	sum := sha256.Sum256(wire.AppendString(wire.AppendString(nil, absolute), source))
	return &RoundsMemo{dir: dir, key: hex.EncodeToString(sum[:]), pending: map[string]bool{}}
}

// Add adds a file to the next record. Its name is relative to the folder.
func (m *RoundsMemo) Add(name string) { m.pending[name] = true }

// Record notes that the added files complete the bundles from first up to next.
func (m *RoundsMemo) Record(first, next uint64) {
	record := wire.AppendUint(nil, first)
	record = wire.AppendUint(record, next)
	record = wire.AppendUint(record, uint64(len(m.pending)))
	for name := range m.pending {
		stamp := m.stampOf(name)
		record = wire.AppendString(record, name)
		record = wire.AppendInt(record, stamp.size)
		record = wire.AppendInt(record, stamp.modified)
	}
	clear(m.pending)
	roundMemos().Append(m.key, record, maxRoundMemoBytes)
}

// Next returns the number of the first bundle that the folder may not have received.
func (m *RoundsMemo) Next() uint64 {
	next, _ := m.read()
	return next
}

// IsIntact reports whether the folder has received the bundles below a number, and still has all
// its files as they were written.
func (m *RoundsMemo) IsIntact(below uint64) bool {
	next, stamps := m.read()
	for name, stamp := range stamps {
		if stamp == (fileStamp{}) || stamp != m.stampOf(name) {
			return false
		}
	}
	return next >= below
}

// read replays the records. It returns the result of Next, and the newest stamp of each file. A
// damaged memo counts as empty.
func (m *RoundsMemo) read() (next uint64, stamps map[string]fileStamp) {
	stamps = map[string]fileStamp{}
	for r := wire.NewReader(roundMemos().Read(m.key)); len(r.Rest()) > 0; {
		first, end := r.Uint(), r.Uint()
		for range r.Count() {
			name := r.String()
			stamps[name] = fileStamp{size: r.Int(), modified: r.Int()}
		}
		if r.Err() != nil {
			return 0, nil
		}
		// A record counts only if it leaves no gap. next can fall: a second download replaces files
		// with their older versions, until it has caught up.
		if first <= next {
			next = end
		}
	}
	return next, stamps
}

func (m *RoundsMemo) stampOf(name string) fileStamp {
	info, err := os.Stat(filepath.Join(m.dir, name))
	if err != nil {
		return fileStamp{}
	}
	return fileStamp{size: info.Size(), modified: info.ModTime().UnixNano()}
}
