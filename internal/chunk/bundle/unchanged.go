package bundle

import (
	"cmp"
	"io"
	"os"
	"slices"
	"time"
)

// When a job reuses the result of an earlier task, the files of that result are usually in the
// output folder already. They are then left alone and keep their modification times, so that the
// work which depends on them need not run again either.

// hasAllUnchanged reports whether the folder has each staged file of a bundle with its content and
// mode, and whether their modification times are in the order of their ranks.
func (d *OutDir) hasAllUnchanged(files []staged) bool {
	type dated struct {
		rank uint32
		time time.Time
	}
	var existing []dated
	for _, f := range files {
		if f.Kind == Folder {
			continue
		}
		old, err := os.Lstat(inFolder(d.path, f.Name))
		if err != nil || !d.isEqual(f, old) {
			return false
		}
		existing = append(existing, dated{rank: f.Rank, time: old.ModTime()})
	}
	// Sorted by rank, the times must ascend.
	slices.SortFunc(existing, func(a, b dated) int { return cmp.Or(cmp.Compare(a.rank, b.rank), a.time.Compare(b.time)) })
	return slices.IsSortedFunc(existing, func(a, b dated) int { return a.time.Compare(b.time) })
}

// isEqual reports whether a staged file equals the old one with its name.
func (d *OutDir) isEqual(f staged, old os.FileInfo) bool {
	temp, err := d.staging.root.Lstat(f.temp)
	if err != nil || temp.Mode() != old.Mode() || temp.Size() != old.Size() {
		return false
	}
	content, err := os.Open(inFolder(d.path, f.Name))
	if err != nil {
		return false
	}
	defer content.Close()
	hash := newSum()
	_, err = io.Copy(hash, content)
	return err == nil && contentSum(hash.Sum64()) == f.sum
}
