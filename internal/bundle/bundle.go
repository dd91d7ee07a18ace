// Package bundle packs files into one value and unpacks them. Equal files always give the same bytes: a
// bundle has names, contents and executable bits, but no times, owners or links.
//
// The package never holds the content of a bundle in memory, and never trusts one. No name leads outside the
// folder into which a bundle is unpacked. docs/develop/format.md describes the bytes.
package bundle

import (
	"io"
)

// Limits of a bundle.
const (
	MaxBytes      = 1 << 30                  // contents of all files
	MaxFiles      = 100_000                  // files and empty folders
	MaxNameBytes  = 1000                     // one name with its folders
	MaxIndexBytes = 32 << 20                 // the list of the names
	MaxSize       = MaxBytes + MaxIndexBytes // the whole value
)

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
}

// CheckName returns an error if a bundle cannot contain the name.
func CheckName(name string) error { panic("later") }

// Source is a file or a folder on disk.
type Source struct {
	Path string
	Name string // in the bundle; "." puts the content of a folder at the top
}

// List is a bundle whose files are still on disk.
type List struct{}

// Scan lists files and the content of folders, without reading the files. It follows links. It refuses
// special files, names that clash, and more than the limits allow. The same file twice counts once.
func Scan(sources ...Source) (*List, error) { panic("later") }

// Entries returns the entries in the order of the bundle.
func (l *List) Entries() []Entry { panic("later") }

// Size returns the number of bytes that WriteTo writes.
func (l *List) Size() int64 { panic("later") }

// WriteTo writes the bundle. It fails if a file has changed since Scan.
func (l *List) WriteTo(w io.Writer) (int64, error) { panic("later") }

// Reader reads a bundle from a stream.
type Reader struct {
	Entries []Entry
}

// NewReader reads and checks the index of a bundle.
func NewReader(r io.Reader) (*Reader, error) { panic("later") }

// Each calls visit for each entry, with its content. It fails if the bundle is too short or too long.
func (r *Reader) Each(visit func(e Entry, content io.Reader) error) error { panic("later") }

// CheckApart returns an error if the files of an input and the shared files cannot be in one folder.
func CheckApart(input, shared []Entry) error { panic("later") }

// OutDir writes the bundles of many inputs into one folder. It is safe for concurrent use.
type OutDir struct{}

// OpenOutDir creates the folder if necessary, and removes what a killed process has left in it.
func OpenOutDir(path string) (*OutDir, error) { panic("later") }

// Write reads a bundle. Its files appear soon afterwards, each as a whole, and replace existing ones. input
// describes the input in errors, as in `input 3 ("a.jpg")`. Write fails without an effect if another input has
// written one of the names.
func (d *OutDir) Write(input string, r *Reader) error { panic("later") }

// Flush returns when all files of earlier calls of Write are in the folder.
func (d *OutDir) Flush() error { panic("later") }

// Close flushes, makes the names durable, and removes the temporary files.
func (d *OutDir) Close() error { panic("later") }
