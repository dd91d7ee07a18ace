// Package bundle packs files into one value and unpacks them. Equal files always give the same
// bytes: a bundle has names, contents, permissions and the order of the times, but no times, owners
// or links.
//
// Scan lists files on disk as a List, which writes the bundle. A Reader reads a bundle, and an
// OutDir unpacks the bundles of a job into one folder of the user.
//
// The package never holds the content of a bundle in memory, and never trusts one. No name leads
// outside the folder into which a bundle is unpacked. docs/develop/format.md describes the bytes.
package bundle

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"farm/internal/work/warning/advice"
)

// Limits of a bundle.
const (
	MaxBytes      = 16 << 30                 // contents of all files
	MaxFiles      = 100_000                  // files and empty folders
	MaxFolders    = 100_000                  // folders that are not empty
	MaxNameBytes  = 1000                     // one name with its folders
	MaxPartBytes  = 255                      // a part of a name between slashes
	MaxIndexBytes = 32 << 20                 // the list of the names
	MaxSize       = MaxBytes + MaxIndexBytes // the whole value
)

// Limits of a small bundle, such as the files of a checkpoint. A task with a larger bundle runs
// only on workers of feature level 5 or higher.
const (
	MaxSmallBytes = 1 << 30
	MaxSmallSize  = MaxSmallBytes + MaxIndexBytes
)

// InHome is the prefix for the name of a file below HOME in the stored outcomes of release 0.12, which
// has discarded such files.
const InHome = "$HOME/"

// ErrLimit is wrapped by the errors about more files or bytes than a bundle can have.
var ErrLimit = errors.New("the files exceed a limit")

// ErrInvalid is wrapped by the errors about bytes that are not a bundle.
var ErrInvalid = errors.New("invalid bundle of files")

// Kind is the kind of an entry.
type Kind byte

// Kinds of entries. A folder is an entry only if it is empty.
const (
	File Kind = iota
	Executable
	Folder
)

// Entry describes a file or an empty folder of a bundle.
type Entry struct {
	Name string // relative, with slashes
	Kind Kind
	Size int64
	Attributes
}

// CheckName returns an error if a bundle cannot contain the name.
func CheckName(name string) error {
	if len(name) > MaxNameBytes {
		return advice.Add(fmt.Errorf("the file name %.100q… has %d bytes", name, len(name)), fmt.Sprint("the limit is ", MaxNameBytes))
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "" || part == "." || part == ".." || strings.IndexByte(part, 0) >= 0:
			return fmt.Errorf(`invalid file name %q: it must be a relative path without NUL and without the parts "", "." and ".."`, name)
		case len(part) > MaxPartBytes:
			return advice.Add(fmt.Errorf("a part of the file name %q has %d bytes", name, len(part)), fmt.Sprint("the limit is ", MaxPartBytes))
		}
	}
	return nil
}

// Compare orders names as a bundle does: part by part, so the content of a folder directly follows
// its name.
func Compare(a, b string) int {
	switch n := commonPrefix(a, b); {
	case n == len(a) || n == len(b):
		return cmp.Compare(len(a), len(b))
	case a[n] == '/':
		return -1
	case b[n] == '/':
		return 1
	default:
		return cmp.Compare(a[n], b[n])
	}
}

func commonPrefix(a, b string) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// inside reports whether name is below folder.
func inside(name, folder string) bool {
	return len(name) > len(folder) && name[len(folder)] == '/' && strings.HasPrefix(name, folder)
}

// Parents returns the folders of a name, the outermost first.
func Parents(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(name) {
			if name[i] == '/' && !yield(name[:i]) {
				return
			}
		}
	}
}

// Index is the list of the entries of a bundle. The zero value is empty.
type Index struct {
	Small bool // Add applies MaxSmallBytes

	entries    []Entry
	bytes      int64 // of the contents
	indexBytes int   // of the encoded entries, without their attributes
	attributed bool  // an entry has attributes
	folders    int   // number of folders that are not empty
}

// Add appends an entry. It fails if the entry is invalid, does not follow the last one in the order
// of Compare, or exceeds a limit.
func (x *Index) Add(e Entry) error {
	if err := CheckName(e.Name); err != nil {
		return err
	}
	previous := ""
	if len(x.entries) > 0 {
		previous = x.entries[len(x.entries)-1].Name
	}
	// Each slash after the common prefix with the previous name ends a new folder.
	folders := x.folders + strings.Count(e.Name[commonPrefix(previous, e.Name):], "/")
	indexBytes := x.indexBytes + entryHeadBytes + len(e.Name)
	maxBytes := int64(MaxBytes)
	if x.Small {
		maxBytes = MaxSmallBytes
	}
	attributed := x.attributed || e.Attributes != Attributes{}
	switch {
	case e.Kind > Folder || e.Size < 0 || (e.Kind == Folder && e.Size > 0):
		return fmt.Errorf("%q is neither a file nor a folder", e.Name)
	case !e.validFor(e.Kind):
		return fmt.Errorf("%q has an invalid mode or rank", e.Name)
	case e.Name == previous:
		return fmt.Errorf("the name %q occurs twice", e.Name)
	case inside(e.Name, previous):
		return fmt.Errorf("%q is both a file and the folder of %q", previous, e.Name)
	case Compare(previous, e.Name) > 0:
		return fmt.Errorf("%q is not in the order of the names", e.Name)
	case len(x.entries) == MaxFiles:
		return limitError(e.Name, MaxFiles, "files")
	case folders > MaxFolders:
		return limitError(e.Name, MaxFolders, "folders")
	case e.Size > maxBytes-x.bytes:
		return limitError(e.Name, int(maxBytes>>20), "MiB")
	case headBytes+indexBytes+attributeBytes(attributed)*(len(x.entries)+1) > MaxIndexBytes:
		return limitError(e.Name, MaxIndexBytes>>20, "MiB of names")
	}
	x.entries = append(x.entries, e)
	x.bytes += e.Size
	x.indexBytes = indexBytes
	x.folders = folders
	x.attributed = attributed
	return nil
}

func limitError(name string, limit int, unit string) error {
	return advice.Add(fmt.Errorf("%w: with %q there are more than %d %s", ErrLimit, name, limit, unit), "keep such data in a granted folder")
}

// Entries returns the entries in the order of the bundle.
func (x *Index) Entries() []Entry { return x.entries }

// Size returns the size of the bundle, in bytes.
func (x *Index) Size() int64 {
	return int64(headBytes+x.indexBytes+attributeBytes(x.attributed)*len(x.entries)) + x.bytes
}

// CheckApart returns an error if the files of an input and the shared files cannot be in one
// folder. Both lists are in the order of their bundles. They can have folders in common.
func CheckApart(input, shared []Entry) error {
	find := func(name string) (int, bool) {
		return slices.BinarySearchFunc(shared, name, func(e Entry, name string) int { return Compare(e.Name, name) })
	}
	for _, e := range input {
		for parent := range Parents(e.Name) {
			if i, found := find(parent); found && shared[i].Kind != Folder {
				return clashError(e.Name, parent)
			}
		}
		i, found := find(e.Name)
		isFile := e.Kind != Folder
		sameName := found && (isFile || shared[i].Kind != Folder)
		// The content of a folder directly follows its name, so only shared[i] needs a check.
		isAboveShared := isFile && i < len(shared) && inside(shared[i].Name, e.Name)
		if sameName || isAboveShared {
			return clashError(e.Name, shared[i].Name)
		}
	}
	return nil
}

func clashError(input, shared string) error {
	return advice.Add(fmt.Errorf("the input file %q and the shared file %q need the same place in the task's folder", input, shared),
		"rename one, or leave one out")
}
