package diskreplay

import (
	"fmt"
	"iter"
	"os"
	"slices"
	"testing"
)

// Recording contains all changes that a process made to a folder.
type Recording struct {
	start   func() (*disk, error) // returns the folder before the first change
	changes []change
}

// Cut is a moment at which the process can die or the power can fail.
type Cut struct {
	// Marks has the texts that the recorded code has passed to its parameter "mark" before the cut.
	Marks []string
	// Before describes the next change, which is missing or incomplete.
	Before string
	// Torn reports whether the process died during a write.
	Torn bool
	// PowerFailed reports whether all data that was not synced is lost.
	PowerFailed bool

	disk *disk
}

func (c *Cut) String() string {
	how := "killed"
	if c.PowerFailed {
		how = "power failed"
	}
	return fmt.Sprintf("%s before %s, after %d marks", how, c.Before, len(c.Marks))
}

// Store writes the folder to a new temporary folder and returns its path.
func (c *Cut) Store(t testing.TB) string {
	t.Helper()
	root, err := os.MkdirTemp(t.TempDir(), "cut-")
	if err == nil {
		err = c.disk.store(root, c.PowerFailed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// Cuts returns every moment at which a crash leaves a different state on disk. A process
// can be killed before each change and during each write. A power failure matters only
// before each sync. A Cut is valid until the next one.
func (r *Recording) Cuts(t testing.TB) iter.Seq[*Cut] {
	return func(yield func(*Cut) bool) {
		d, err := r.start()
		if err != nil {
			t.Fatal(err)
		}
		var marks []string
		// emit completes a cut with the present state, and yields it.
		emit := func(cut Cut) bool {
			cut.Marks, cut.disk = slices.Clone(marks), d
			return yield(&cut)
		}
		for _, c := range r.changes {
			if c.kind == mark {
				marks = append(marks, string(c.data))
				continue
			}
			isSync := c.kind == syncFile || c.kind == syncFolder
			if !emit(Cut{Before: c.String(), PowerFailed: isSync}) {
				return
			}
			for _, part := range tornWrites(c) {
				undo := d.undoWrite(part)
				d.apply(part)
				ok := emit(Cut{Before: fmt.Sprintf("the end of %v, of which %d bytes are written", c, len(part.data)), Torn: true})
				undo()
				if !ok {
					return
				}
			}
			d.apply(c)
		}
		if emit(Cut{Before: "the end"}) {
			emit(Cut{Before: "the end", PowerFailed: true})
		}
	}
}

// atomicWriteBytes is the size in bytes of the smallest unit that is written completely. File
// formats with records rely on it.
const atomicWriteBytes = 8

// tornWrites returns the parts of a write that can be complete when a process is killed: half of
// it, and all but its last atomicWriteBytes.
func tornWrites(c change) []change {
	if c.kind != write || len(c.data) <= 2*atomicWriteBytes {
		return nil
	}
	half, most := c, c
	half.data = c.data[:len(c.data)/2/atomicWriteBytes*atomicWriteBytes]
	most.data = c.data[:len(c.data)-atomicWriteBytes]
	return []change{half, most}
}

// undoWrite is called before the write c is applied, and returns a function that reverts it.
func (d *disk) undoWrite(c change) (undo func()) {
	f := d.files[c.path]
	if f == nil {
		return func() {}
	}
	size := int64(len(f.data))
	from := min(c.at, size)
	old := slices.Clone(f.data[from:min(c.at+int64(len(c.data)), size)])
	return func() {
		f.data = f.data[:size]
		copy(f.data[from:], old)
	}
}
