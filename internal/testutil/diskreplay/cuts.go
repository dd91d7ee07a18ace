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
		cut := func(before string, torn, powerFailed bool) bool {
			return yield(&Cut{slices.Clone(marks), before, torn, powerFailed, d})
		}
		for _, c := range r.changes {
			switch c.kind {
			case mark:
				marks = append(marks, string(c.data))
				continue
			case syncFile, syncFolder:
				if !cut(c.String(), false, true) { // the power fails
					return
				}
			default:
				if !cut(c.String(), false, false) { // the process is killed
					return
				}
			}
			for _, part := range torn(c) {
				undo := d.undoWrite(part)
				d.apply(part)
				ok := cut(fmt.Sprintf("the end of %v, of which %d bytes are written", c, len(part.data)), true, false)
				undo()
				if !ok {
					return
				}
			}
			d.apply(c)
		}
		_ = cut("the end", false, false) && cut("the end", false, true)
	}
}

// frame is the size in bytes of the smallest unit that is written completely. File formats
// with records rely on it.
const frame = 8

// torn returns the parts of a write that can be complete when a process is killed: half of
// it, and all but its last frame.
func torn(c change) []change {
	if c.kind != write || len(c.data) <= 2*frame {
		return nil
	}
	half, most := c, c
	half.data = c.data[:len(c.data)/2/frame*frame]
	most.data = c.data[:len(c.data)-frame]
	return []change{half, most}
}

// undoWrite returns a function that reverts the write c.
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
