package bundle

import (
	"io/fs"
	"slices"
	"time"
)

// Attributes are the permissions of a file and its rank in the order of the modification times. For
// example, files from 9:00, 9:00 and 11:30 have the ranks 0, 0 and 1. A bundle never has the times
// themselves, so touching a file changes the bundle only if it changes that order.
//
// If any entry has attributes, the bundle is written in the second version of the format.
type Attributes struct {
	Mode fs.FileMode // permissions, which include reading for the owner; 0: the usual ones of the kind
	Rank uint32      // number of different times in the bundle before that of the file
}

// UsualMode returns the permissions that most files of the kind have.
func (k Kind) UsualMode() fs.FileMode {
	if k == File {
		return 0o644
	}
	return 0o755
}

// ModeOf returns the part of a file's mode that a bundle can have. The owner can always read the
// file.
func ModeOf(mode fs.FileMode) fs.FileMode { return mode.Perm() | 0o400 }

// validFor reports whether an entry of the given kind can have the attributes.
func (a Attributes) validFor(k Kind) bool {
	if k == Folder {
		return a == Attributes{}
	}
	modeFitsKind := a.Mode == ModeOf(a.Mode) && KindOf(a.Mode) == k
	return a.Rank < MaxFiles && (a.Mode == 0 || modeFitsKind)
}

// Order is a sorted list of the distinct modification times of some files.
type Order []int64

// NewOrder returns the order of some times. It changes the slice.
func NewOrder(times []int64) Order {
	slices.Sort(times)
	return slices.Compact(times)
}

// Rank returns the rank of one of the times.
func (o Order) Rank(time int64) uint32 {
	i, _ := slices.BinarySearch(o, time)
	return uint32(i)
}

// Dates gives modification times to the files of a bundle.
type Dates struct {
	oldest time.Time     // the time of rank 0
	step   time.Duration // between two ranks
}

// NewDates returns a time for each rank, all within the given span before the time newest. The
// times are a second apart if they fit, because some programs compare only seconds.
func NewDates(entries []Entry, newest time.Time, span time.Duration) Dates {
	var maxRank uint32
	for _, e := range entries {
		maxRank = max(maxRank, e.Rank)
	}
	step := min(time.Second, span/time.Duration(maxRank+1))
	return Dates{oldest: newest.Add(-step * time.Duration(maxRank)), step: step}
}

// RecentDates returns the times for files that have just been created. They must not look older
// than their sources.
func RecentDates(entries []Entry) Dates {
	return NewDates(entries, time.Now(), time.Duration(len(entries))*time.Microsecond)
}

// Of returns the time of an entry.
func (d Dates) Of(e Entry) time.Time { return d.oldest.Add(d.step * time.Duration(e.Rank)) }

// addAttributes gives the files on disk their ranks, and their modes unless these are the usual
// ones.
func (l *List) addAttributes() {
	var times []int64
	for _, f := range l.files {
		if f.isFileOnDisk() {
			times = append(times, f.version.modified)
		}
	}
	order := NewOrder(times)
	for i := range l.files {
		f := &l.files[i]
		if !f.isFileOnDisk() {
			continue
		}
		f.Rank = order.Rank(f.version.modified)
		if f.mode != f.Kind.UsualMode() {
			f.Mode = f.mode
		}
	}
}

// HasAttributes reports whether the bundle needs the second version of the format.
func (l *List) HasAttributes() bool { return l.index.attributed }
