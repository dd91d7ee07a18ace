package tablefile

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"

	"farm/internal/tables/records"
)

// The library allocates as much as the sizes in a file claim, so one wrong byte can exhaust the
// memory. The functions in this file check these sizes first.

// Limits of a Parquet file that farm reads.
const (
	// MaxFooterBytes is the largest size of the description of a file's columns and row groups.
	MaxFooterBytes = 64 << 20
	// MaxPageBytes is the largest amount of unpacked data that the reader needs at one time: the
	// dictionary and the largest page of each column of a row group.
	MaxPageBytes = 1 << 30
	// maxFooterItems is the largest number of structures in the lists of a footer.
	maxFooterItems = 1 << 20
	// maxSchemaDepth is the largest depth of nested columns.
	maxSchemaDepth = 100
)

// checkedThrift refuses lists and texts that are longer than the data that holds them.
type checkedThrift struct {
	thriftReader
	size  int64
	items int
}

// thriftReader has this name to avoid a clash with the method Reader.
type thriftReader = thrift.Reader

func (c *checkedThrift) left() int64 { return c.size - int64(c.BytesRead()) }

func (c *checkedThrift) ReadList() (thrift.List, error) {
	list, err := c.thriftReader.ReadList()
	if list.Type == thrift.STRUCT {
		c.items += int(list.Size)
	}
	switch {
	case int64(list.Size) > c.left():
		return list, io.ErrUnexpectedEOF
	case c.items > maxFooterItems:
		return list, fmt.Errorf("describes more than %d columns, row groups and pages: %w", maxFooterItems, records.ErrLimit)
	}
	return list, err
}

func (c *checkedThrift) ReadBytes() ([]byte, error) {
	n, err := c.ReadLength()
	if err != nil || int64(n) > c.left() {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	b := make([]byte, n)
	_, err = io.ReadFull(c.Reader(), b)
	c.size -= int64(n) // BytesRead does not count them
	return b, err
}

func (c *checkedThrift) ReadString() (string, error) {
	b, err := c.ReadBytes()
	return string(b), err
}

// decodeThrift decodes a structure of at most size bytes.
func decodeThrift(r *bufio.Reader, size int64, v any) error {
	return thrift.NewDecoder(&checkedThrift{thriftReader: new(thrift.CompactProtocol).NewReader(r), size: size}).Decode(v)
}

// checkFooter checks the end of a file, and returns the file in a form that the library accepts.
func checkFooter(file *io.SectionReader) (*io.SectionReader, error) {
	size := file.Size()
	// A file begins with "PAR1", and ends with the footer, its length in 4 bytes, and "PAR1".
	var end [8]byte
	if _, err := file.ReadAt(end[:], size-8); size < 12 || err != nil && !errors.Is(err, io.EOF) || string(end[4:]) != "PAR1" {
		return nil, errors.New("is not a Parquet file: it has another format or is encrypted, or it is not complete; --format names another format")
	}
	length := int64(binary.LittleEndian.Uint32(end[:]))
	if length > size-12 {
		return nil, damaged(errors.New("the footer is larger than the file"))
	}
	if length > MaxFooterBytes {
		return nil, fmt.Errorf("has a footer of %d bytes, and the limit is %d; write it with larger row groups: %w", length, MaxFooterBytes, records.ErrLimit)
	}
	var footer format.FileMetaData
	err := decodeThrift(bufio.NewReader(io.NewSectionReader(file, size-8-length, length)), length, &footer)
	// The library demands a value for each key of the metadata, although the format does not.
	if missing := new(thrift.MissingField); errors.As(err, &missing) {
		footer = format.FileMetaData{}
		file, err = decodeLeanFooter(file, length, &footer)
	}
	if err != nil {
		return nil, damaged(err)
	}
	return file, checkSizes(&footer)
}

// checkSizes checks the numbers of columns and rows in a footer.
func checkSizes(footer *format.FileMetaData) error {
	var open []int32 // for each group around an element, the number of its further children
	leaves := 0
	for _, e := range footer.Schema {
		for len(open) > 0 && open[len(open)-1] == 0 {
			open = open[:len(open)-1]
		}
		if len(open) > 0 {
			open[len(open)-1]--
		}
		if e.NumChildren.V > 0 {
			open = append(open, e.NumChildren.V)
		} else {
			leaves++
		}
		// farm can add one column with whole records
		if len(open) > maxSchemaDepth || leaves > records.MaxColumns+1 {
			return fmt.Errorf("has more than %d columns, or more than %d levels of nested columns: %w", records.MaxColumns, maxSchemaDepth, records.ErrLimit)
		}
	}
	var rows int64
	for _, g := range footer.RowGroups {
		rows += g.NumRows
		if len(g.Columns) != leaves || g.NumRows < 0 {
			return damaged(errors.New("a row group does not fit the columns"))
		}
	}
	if rows != footer.NumRows && footer.NumRows != 0 { // some programs leave the total at 0
		return damaged(fmt.Errorf("the file claims %d rows, and its row groups %d", footer.NumRows, rows))
	}
	return nil
}

// pageChecker checks the pages of row groups.
type pageChecker struct {
	file             io.ReaderAt
	size             int64
	left             int64 // memory for the further columns of the row group
	packed, unpacked bytes.Buffer
}

// checkChunk returns an error if a page in a column of a row group is not what its header claims,
// or if the pages need too much memory. It returns the file from which the library can read them,
// and adapts the chunk to it.
func (p *pageChecker) checkChunk(chunk *format.ColumnChunk) (io.ReaderAt, error) {
	if chunk.FilePath != "" {
		return nil, fmt.Errorf("only describes other files, such as %.80q; name these instead", chunk.FilePath)
	}
	patched := &patchedFile{file: p.file}
	need, err := p.checkColumn(&chunk.MetaData, patched)
	p.left -= need
	chunk.MetaData.TotalCompressedSize += patched.growth
	return patched, err
}

// patchBytes is about the memory that the new header of a page needs.
const patchBytes = 128

// valueBytes is about the memory that a decoded value needs besides its content.
const valueBytes = 8

// checkColumn checks the pages of one column of a row group, and returns the memory that they need.
func (p *pageChecker) checkColumn(c *format.ColumnMetaData, patched *patchedFile) (int64, error) {
	unpack := unpackers[c.Codec]
	if unpack == nil {
		return 0, fmt.Errorf("has the compression %s; write it with snappy, zstd, gzip, brotli or lz4_raw", c.Codec)
	}
	start, size := cmp.Or(c.DictionaryPageOffset, c.DataPageOffset), c.TotalCompressedSize
	if start < 0 || size < 0 || size > p.size-start {
		return 0, damaged(errors.New("a column is outside the file"))
	}
	section := io.NewSectionReader(p.file, start, size)
	r := bufio.NewReader(section)
	position := func() int64 {
		at, _ := section.Seek(0, io.SeekCurrent) // this cannot fail
		return start + at - int64(r.Buffered())
	}
	var dictionary, largest, patches int64
	for {
		if _, err := r.Peek(1); errors.Is(err, io.EOF) {
			return dictionary + largest + patches, nil
		}
		var h format.PageHeader
		headerStart := position()
		if err := decodeThrift(r, min(size, MaxFooterBytes), &h); err != nil {
			return 0, damaged(err)
		}
		headerLength, v2 := position()-headerStart, h.DataPageHeaderV2.V
		need := int64(max(h.UncompressedPageSize, h.CompressedPageSize)) +
			valueBytes*int64(max(h.DataPageHeader.V.NumValues, v2.NumValues, h.DictionaryPageHeader.V.NumValues))
		if h.Type == format.DictionaryPage {
			dictionary = max(dictionary, need)
		} else {
			largest = max(largest, need)
		}
		if dictionary+largest+patches > p.left {
			return 0, fmt.Errorf("needs more than %d bytes for one page of each column; write it with smaller pages or row groups: %w", MaxPageBytes, records.ErrLimit)
		}
		p.packed.Reset()
		if _, err := io.CopyN(&p.packed, r, int64(h.CompressedPageSize)); err != nil {
			return 0, damaged(err)
		}
		levels := int(v2.DefinitionLevelsByteLength) + int(v2.RepetitionLevelsByteLength) // they are never compressed
		if levels < 0 || levels > p.packed.Len() || levels > int(h.UncompressedPageSize) {
			return 0, damaged(errors.New("a page has wrong sizes"))
		}
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			continue
		}
		// The page has only levels and no values. The library refuses it unless it is marked as not
		// compressed.
		if h.Type == format.DataPageV2 && levels == p.packed.Len() {
			header, err := uncompressedHeader(h)
			if err != nil {
				return 0, err
			}
			patched.replace(headerStart, headerLength, header)
			patches += patchBytes
		}
		if levels == p.packed.Len() {
			continue
		}
		claimed := int(h.UncompressedPageSize) - levels
		if n, err := unpack(p, p.packed.Bytes()[levels:], claimed); err != nil || n != claimed {
			return 0, damaged(errors.Join(errors.New("a page does not have the size that it claims"), err))
		}
	}
}

// unpackers return the unpacked size of a page. They give up soon after the size that it claims.
var unpackers = map[format.CompressionCodec]func(p *pageChecker, page []byte, claimed int) (int, error){
	format.Uncompressed: func(_ *pageChecker, page []byte, _ int) (int, error) { return len(page), nil },
	format.Snappy:       func(_ *pageChecker, page []byte, _ int) (int, error) { return snappy.DecodedLen(page) },
	format.Lz4Raw: func(p *pageChecker, page []byte, claimed int) (int, error) {
		p.unpacked.Grow(claimed)
		return lz4.UncompressBlock(page, p.unpacked.AvailableBuffer()[:claimed])
	},
	format.Gzip: func(_ *pageChecker, page []byte, claimed int) (int, error) {
		r, err := gzip.NewReader(bytes.NewReader(page))
		if err != nil {
			return 0, err
		}
		return count(r, claimed)
	},
	format.Brotli: func(_ *pageChecker, page []byte, claimed int) (int, error) {
		return count(brotli.NewReader(bytes.NewReader(page)), claimed)
	},
	format.Zstd: func(_ *pageChecker, page []byte, claimed int) (int, error) {
		r, err := zstd.NewReader(bytes.NewReader(page), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(MaxPageBytes/8))
		if err != nil {
			return 0, err
		}
		defer r.Close()
		return count(r, claimed)
	},
}

// count returns the number of bytes in r, or limit+1 if there are more.
func count(r io.Reader, limit int) (int, error) {
	n, err := io.Copy(io.Discard, io.LimitReader(r, int64(limit)+1))
	return int(n), err
}
