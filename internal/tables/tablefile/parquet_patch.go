package tablefile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"sort"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// The library parquet-go refuses two things that the format allows: a key without a value in the
// metadata, and a compressed page without values. So the reader gives the library a patched view of
// the file, which states the same in an accepted form.

// patchedFile is a file in which parts are replaced.
type patchedFile struct {
	file    io.ReaderAt
	patches []patch // in their order
	growth  int64   // bytes that all patches add to the file; can be negative
}

type patch struct {
	at     int64 // position in the patched file
	data   []byte
	growth int64 // bytes that this patch and the earlier ones add
}

func (p patch) end() int64 { return p.at + int64(len(p.data)) }

// replace replaces a part of the original file. The part must come after all parts that were
// replaced earlier.
func (f *patchedFile) replace(at, length int64, data []byte) {
	at += f.growth
	f.growth += int64(len(data)) - length
	f.patches = append(f.patches, patch{at: at, data: data, growth: f.growth})
}

// ReadAt implements io.ReaderAt.
func (f *patchedFile) ReadAt(b []byte, at int64) (done int, err error) {
	for done < len(b) && err == nil {
		var n int
		rest := b[done:]
		next := sort.Search(len(f.patches), func(i int) bool { return f.patches[i].end() > at })
		if next < len(f.patches) && f.patches[next].at <= at {
			n = copy(rest, f.patches[next].data[at-f.patches[next].at:])
		} else {
			// Read the original file, up to the next patch.
			from := at
			if next > 0 {
				from -= f.patches[next-1].growth
			}
			if next < len(f.patches) {
				rest = rest[:min(int64(len(rest)), f.patches[next].at-at)]
			}
			n, err = f.file.ReadAt(rest, from)
		}
		done += n
		at += int64(n)
	}
	return done, err
}

// leanFooter has those parts of a format.FileMetaData that the reader needs. Unlike that type, it
// accepts a key without a value.
type leanFooter struct {
	Version   int32                  `thrift:"1,required"`
	Schema    []format.SchemaElement `thrift:"2,required"`
	NumRows   int64                  `thrift:"3,required"`
	RowGroups []leanGroup            `thrift:"4,required"`
	Metadata  []leanPair             `thrift:"5,optional"`
	CreatedBy string                 `thrift:"6,optional"`
}

type leanPair struct {
	Key   string              `thrift:"1,required"`
	Value thrift.Null[string] `thrift:"2,optional"`
}

type leanGroup struct {
	Columns []leanChunk `thrift:"1,required"`
	Size    int64       `thrift:"2,required"`
	NumRows int64       `thrift:"3,required"`
}

type leanChunk struct {
	FilePath   string     `thrift:"1,optional"`
	FileOffset int64      `thrift:"2,required"`
	Column     leanColumn `thrift:"3,required"`
}

type leanColumn struct {
	Type             format.Type             `thrift:"1,required"`
	Encodings        []format.Encoding       `thrift:"2,required"`
	Path             []string                `thrift:"3,required"`
	Codec            format.CompressionCodec `thrift:"4,required"`
	NumValues        int64                   `thrift:"5,required"`
	UnpackedSize     int64                   `thrift:"6,required"`
	PackedSize       int64                   `thrift:"7,required"`
	DataOffset       int64                   `thrift:"9,required"`
	DictionaryOffset int64                   `thrift:"11,optional"`
}

// decodeLeanFooter decodes a footer whose metadata has keys without a value. It returns the file
// with a footer in which they have an empty one. length is the size of the footer.
func decodeLeanFooter(file *io.SectionReader, length int64, footer *format.FileMetaData) (*io.SectionReader, error) {
	start := file.Size() - trailerBytes - length
	var lean leanFooter
	if err := decodeThrift(bufio.NewReader(io.NewSectionReader(file, start, length)), length, &lean); err != nil {
		return nil, err
	}
	for i := range lean.Metadata {
		lean.Metadata[i].Value.Valid = true
	}
	data, err := thrift.Marshal(new(thrift.CompactProtocol), &lean)
	if err != nil {
		return nil, err
	}
	if err := decodeThrift(bufio.NewReader(bytes.NewReader(data)), int64(len(data)), footer); err != nil {
		return nil, err
	}
	patched := &patchedFile{file: file}
	patched.replace(start, length+footerLengthBytes, binary.LittleEndian.AppendUint32(data, uint32(len(data))))
	return io.NewSectionReader(patched, 0, file.Size()+patched.growth), nil
}

// uncompressedHeader returns the header of a page of version 2 that has no values, marked as not
// compressed.
func uncompressedHeader(h format.PageHeader) ([]byte, error) {
	h.DataPageHeaderV2.V.IsCompressed = thrift.New(false)
	h.DataPageHeaderV2.V.Statistics = format.Statistics{}
	return thrift.Marshal(new(thrift.CompactProtocol), &h)
}
