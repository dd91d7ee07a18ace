package bundle

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
)

// A bundle is the magic text and the number of entries, then the entries, then the contents in the
// same order. An entry is its kind, its size, the length of its name and the name. In the second
// format, its mode and its rank follow the name. Numbers are big-endian.
const (
	magic       = "farmfiles1"
	secondMagic = "farmfiles2"
	headBytes   = len(magic) + 4 // the magic text and the number of entries

	// Offsets in an entry, whose first byte is its kind.
	sizeOffset       = 1
	nameLengthOffset = sizeOffset + 8
	entryHeadBytes   = nameLengthOffset + 2 // the name begins here

	modeBytes = 2
	rankBytes = 4
)

// attributeBytes returns the size of the attributes of each entry.
func attributeBytes(attributed bool) int {
	if attributed {
		return modeBytes + rankBytes
	}
	return 0
}

// bufferBytes is the greatest size of a buffer for copying.
const bufferBytes = 128 << 10

// Write writes the bundle. It calls content for each entry that is a file, with its position and a
// writer for exactly its bytes.
func (x *Index) Write(w io.Writer, content func(i int, w io.Writer) error) (int64, error) {
	out := &counter{w: w}
	buffered := bufio.NewWriterSize(out, int(min(x.Size(), bufferBytes)))
	x.writeHead(buffered)
	for i, e := range x.entries {
		if e.Kind == Folder {
			continue
		}
		end := out.n + int64(buffered.Buffered()) + e.Size
		if err := content(i, buffered); err != nil {
			return out.n, err
		}
		if out.n+int64(buffered.Buffered()) != end {
			return out.n, &ChangedError{e.Name}
		}
	}
	err := buffered.Flush()
	return out.n, err
}

// WriteHead writes the part of the bundle before its contents.
func (x *Index) WriteHead(w io.Writer) error {
	buffered := bufio.NewWriter(w)
	x.writeHead(buffered)
	return buffered.Flush()
}

func (x *Index) writeHead(buffered *bufio.Writer) {
	b := []byte(magic)
	if x.attributed {
		b = []byte(secondMagic)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.entries)))
	_, _ = buffered.Write(b) // Flush returns the errors of all writes
	for _, e := range x.entries {
		b = append(b[:0], byte(e.Kind))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Size))
		b = binary.BigEndian.AppendUint16(b, uint16(len(e.Name)))
		b = append(b, e.Name...)
		if x.attributed {
			b = binary.BigEndian.AppendUint16(b, uint16(e.Mode))
			b = binary.BigEndian.AppendUint32(b, e.Rank)
		}
		_, _ = buffered.Write(b)
	}
}

// ChangedError is the error for a file that changed while it was packed.
type ChangedError struct{ Path string }

// Error implements error.
func (e *ChangedError) Error() string {
	return fmt.Sprintf("the file %q changed while farm read it; try again when nothing writes to it", e.Path)
}

// counter counts the bytes that pass through it.
type counter struct {
	w io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// Reader reads a bundle from a stream. Create it with NewReader.
type Reader struct {
	Entries []Entry
	// Offset is the position in the bundle of the next byte of content.
	Offset int64

	r    *bufio.Reader
	left int64   // unread bytes of the current file
	all  []Entry // the entries of the bundle, including those that Omit has taken out of Entries
}

// NewReader reads and checks the index of a bundle. Errors are those of r, or contain ErrInvalid.
func NewReader(r io.Reader) (*Reader, error) {
	br := bufio.NewReader(r)
	b := make([]byte, MaxNameBytes)
	if _, err := io.ReadFull(br, b[:headBytes]); err != nil {
		return nil, tooShort(err)
	}
	attributed := string(b[:len(magic)]) == secondMagic
	if !attributed && string(b[:len(magic)]) != magic {
		return nil, fmt.Errorf("%w: it starts with %q", ErrInvalid, b[:len(magic)])
	}
	var index Index
	count := binary.BigEndian.Uint32(b[len(magic):])
	for range count {
		if _, err := io.ReadFull(br, b[:entryHeadBytes]); err != nil {
			return nil, tooShort(err)
		}
		e := Entry{Kind: Kind(b[0]), Size: int64(binary.BigEndian.Uint64(b[sizeOffset:]))}
		nameLength := int(binary.BigEndian.Uint16(b[nameLengthOffset:]))
		if nameLength > len(b) {
			b = make([]byte, nameLength) // Add refuses so long a name, but its error shows the name
		}
		if _, err := io.ReadFull(br, b[:nameLength]); err != nil {
			return nil, tooShort(err)
		}
		e.Name = string(b[:nameLength])
		if attributed {
			if _, err := io.ReadFull(br, b[:modeBytes+rankBytes]); err != nil {
				return nil, tooShort(err)
			}
			e.Mode = fs.FileMode(binary.BigEndian.Uint16(b))
			e.Rank = binary.BigEndian.Uint32(b[modeBytes:])
		}
		if err := index.Add(e); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	if attributed != index.attributed {
		return nil, fmt.Errorf("%w: it has the second format, but no attributes", ErrInvalid)
	}
	return &Reader{Entries: index.entries, all: index.entries, Offset: index.Size() - index.bytes, r: br}, nil
}

// tooShort turns the end of the stream into ErrInvalid. It keeps errors that only wrap io.EOF, such
// as those of a connection.
func tooShort(err error) error {
	if errors.Unwrap(err) == nil && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
		return fmt.Errorf("%w: it ends too early", ErrInvalid)
	}
	return err
}

// Omit lets the bundle appear without some entries. The names must be sorted.
func (r *Reader) Omit(names [][]byte) {
	if len(names) == 0 {
		return
	}
	r.Entries = slices.DeleteFunc(slices.Clone(r.Entries), func(e Entry) bool {
		_, found := slices.BinarySearchFunc(names, []byte(e.Name), bytes.Compare)
		return found
	})
}

// Each calls visit for each entry, with its content. It fails if the bundle is too short or too
// long. Call it only once.
func (r *Reader) Each(visit func(e Entry, content io.Reader) error) error {
	wanted := r.Entries
	for _, e := range r.all {
		r.left = e.Size
		if len(wanted) > 0 && wanted[0].Name == e.Name {
			wanted = wanted[1:]
			if err := visit(e, content{r}); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, content{r}); err != nil {
			return err
		}
	}
	switch _, err := r.r.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: it has bytes after its last file", ErrInvalid)
	case errors.Is(tooShort(err), ErrInvalid): // the stream ends here, as it must
		return nil
	default:
		return err
	}
}

// content reads the current file of a Reader.
type content struct{ *Reader }

func (c content) Read(p []byte) (int, error) {
	if c.left == 0 {
		return 0, io.EOF
	}
	n, err := c.r.Read(p[:min(int64(len(p)), c.left)])
	c.left -= int64(n)
	c.Offset += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		return n, nil // the next read gets io.EOF again
	}
	return n, tooShort(err)
}
