package bundle

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
)

// Layer is a bundle with the entries of its index.
type Layer struct {
	Entries []Entry
	Bundle  *io.SectionReader
}

// Overlay merges bundles into one. If several layers have a name, the last layer wins. Overlay
// reads and copies nothing, so the layers must stay readable. It fails like Index.Add.
func Overlay(layers []Layer) (Layer, error) {
	type located struct {
		Entry
		content *io.SectionReader
	}
	byName := map[string]located{}
	for _, layer := range layers {
		end := layer.Bundle.Size() // the contents are the end of a bundle
		for _, e := range slices.Backward(layer.Entries) {
			end -= e.Size
			byName[e.Name] = located{Entry: e, content: io.NewSectionReader(layer.Bundle, end, e.Size)}
		}
	}
	var index Index
	var contents []*io.SectionReader
	names := slices.SortedFunc(maps.Keys(byName), Compare)
	for i, name := range names {
		e := byName[name]
		// Only an empty folder is an entry, so drop a folder that another layer has filled.
		if isFilled := i+1 < len(names) && inside(names[i+1], name); isFilled && e.Kind == Folder {
			continue
		}
		if err := index.Add(e.Entry); err != nil {
			return Layer{}, err
		}
		contents = append(contents, e.content)
	}
	var head bytes.Buffer
	_ = index.WriteHead(&head) // a buffer has no errors
	var merged joined
	merged.add(io.NewSectionReader(bytes.NewReader(head.Bytes()), 0, int64(head.Len())))
	for _, content := range contents {
		merged.add(content)
	}
	return Layer{Entries: index.Entries(), Bundle: io.NewSectionReader(&merged, 0, merged.size)}, nil
}

// joined reads some sections as one.
type joined struct {
	parts  []*io.SectionReader
	starts []int64 // the offset of each part
	size   int64
}

func (j *joined) add(part *io.SectionReader) {
	if part.Size() > 0 {
		j.parts, j.starts = append(j.parts, part), append(j.starts, j.size)
		j.size += part.Size()
	}
}

// ReadAt implements io.ReaderAt.
func (j *joined) ReadAt(p []byte, offset int64) (n int, err error) {
	first := sort.Search(len(j.parts), func(i int) bool { return j.starts[i]+j.parts[i].Size() > offset })
	for i := first; i < len(j.parts) && n < len(p); i++ {
		skipped := offset + int64(n) - j.starts[i]
		length := int(min(int64(len(p)-n), j.parts[i].Size()-skipped))
		if got, err := j.parts[i].ReadAt(p[n:n+length], skipped); got < length {
			return n + got, err
		}
		n += length
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// HashOfNames returns a hash of the names in a bundle. A loop compares these hashes to recognize a
// bundle that replaces all files of an earlier bundle.
func HashOfNames(entries []Entry) []byte {
	h := sha256.New()
	for _, e := range entries {
		fmt.Fprintf(h, "%t %q\n", e.Kind == Folder, e.Name)
	}
	return h.Sum(nil)[:16]
}
