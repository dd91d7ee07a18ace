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

// The library parquet-go allocates as much as the sizes in a file claim, so one wrong byte can
// exhaust the memory. This file checks these sizes before the library sees them: checkFooter when a
// file is opened, and pageChecker before each row group. The footer and the headers of pages are
// encoded with Thrift.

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

// A Parquet file begins with magic. It ends with the footer and a trailer, which has the length of
// the footer and magic again.
const (
	magic             = "PAR1"
	footerLengthBytes = 4
	trailerBytes      = footerLengthBytes + 4
	emptyFileBytes    = 4 + trailerBytes
)

// checkedThrift refuses lists and texts that are longer than the data that holds them.
type checkedThrift struct {
	thriftReader
	size  int64
	items int // structures in the lists so far
}

// thriftReader has this name to avoid a clash with the method Reader.
type thriftReader = thrift.Reader

func (c *checkedThrift) bytesLeft() int64 { return c.size - int64(c.BytesRead()) }

func (c *checkedThrift) ReadList() (thrift.List, error) {
	list, err := c.thriftReader.ReadList()
	if list.Type == thrift.STRUCT {
		c.items += int(list.Size)
	}
	switch {
	case int64(list.Size) > c.bytesLeft():
		return list, io.ErrUnexpectedEOF
	case c.items > maxFooterItems:
		return list, fmt.Errorf("describes more than %d columns, row groups and pages: %w", maxFooterItems, records.ErrLimit)
	}
	return list, err
}

func (c *checkedThrift) ReadBytes() ([]byte, error) {
	n, err := c.ReadLength()
	if err != nil || int64(n) > c.bytesLeft() {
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
	var trailer [trailerBytes]byte
	_, err := file.ReadAt(trailer[:], size-trailerBytes)
	isUnreadable := err != nil && !errors.Is(err, io.EOF)
	if size < emptyFileBytes || isUnreadable || string(trailer[footerLengthBytes:]) != magic {
		return nil, errors.New("is not a Parquet file: it has another format or is encrypted, or it is not complete; --format names another format")
	}
	length := int64(binary.LittleEndian.Uint32(trailer[:]))
	if length > size-emptyFileBytes {
		return nil, damaged(errors.New("the footer is larger than the file"))
	}
	if length > MaxFooterBytes {
		return nil, fmt.Errorf("has a footer of %d bytes, and the limit is %d; write it with larger row groups: %w", length, MaxFooterBytes, records.ErrLimit)
	}
	var footer format.FileMetaData
	err = decodeThrift(bufio.NewReader(io.NewSectionReader(file, size-trailerBytes-length, length)), length, &footer)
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
	// The schema lists its tree depth first. childrenLeft is a stack with an entry for each group
	// around the current element.
	var childrenLeft []int32
	leaves := 0
	for _, element := range footer.Schema {
		for len(childrenLeft) > 0 && childrenLeft[len(childrenLeft)-1] == 0 {
			childrenLeft = childrenLeft[:len(childrenLeft)-1]
		}
		if len(childrenLeft) > 0 {
			childrenLeft[len(childrenLeft)-1]--
		}
		if element.NumChildren.V > 0 {
			childrenLeft = append(childrenLeft, element.NumChildren.V)
		} else {
			leaves++
		}
		// farm can add one column with whole records.
		if len(childrenLeft) > maxSchemaDepth || leaves > records.MaxColumns+1 {
			return fmt.Errorf("has more than %d columns, or more than %d levels of nested columns: %w", records.MaxColumns, maxSchemaDepth, records.ErrLimit)
		}
	}
	var rows int64
	for _, group := range footer.RowGroups {
		rows += group.NumRows
		if len(group.Columns) != leaves || group.NumRows < 0 {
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
	memoryLeft       int64 // memory for the further columns of the row group
	packed, unpacked bytes.Buffer
}

// checkChunk checks a chunk, which is one column of a row group. It returns an error if a page is
// not what its header claims, or if the pages need too much memory. Otherwise it returns a patched
// view of the file from which the library can read the pages, and adapts the chunk's size to that
// view.
func (p *pageChecker) checkChunk(chunk *format.ColumnChunk) (io.ReaderAt, error) {
	if chunk.FilePath != "" {
		return nil, fmt.Errorf("only describes other files, such as %.80q; name these instead", chunk.FilePath)
	}
	patched := &patchedFile{file: p.file}
	memory, err := p.checkColumn(&chunk.MetaData, patched)
	p.memoryLeft -= memory
	chunk.MetaData.TotalCompressedSize += patched.growth
	return patched, err
}

// patchBytes is about the memory that the new header of a page needs.
const patchBytes = 128

// valueBytes is about the memory that a decoded value needs besides its content.
const valueBytes = 8

// checkColumn checks the pages of a chunk, and adds to patched the headers that the library would
// refuse. It returns the memory for the dictionary, the largest page and these headers.
func (p *pageChecker) checkColumn(column *format.ColumnMetaData, patched *patchedFile) (int64, error) {
	measure := sizeMeasurers[column.Codec]
	if measure == nil {
		return 0, fmt.Errorf("has the compression %s; write it with snappy, zstd, gzip, brotli or lz4_raw", column.Codec)
	}
	start, size := cmp.Or(column.DictionaryPageOffset, column.DataPageOffset), column.TotalCompressedSize
	if start < 0 || size < 0 || size > p.size-start {
		return 0, damaged(errors.New("a column is outside the file"))
	}
	section := io.NewSectionReader(p.file, start, size)
	r := bufio.NewReader(section)
	position := func() int64 {
		at, _ := section.Seek(0, io.SeekCurrent) // this cannot fail
		return start + at - int64(r.Buffered())
	}
	var dictionaryMemory, pageMemory, patchMemory int64
	for {
		if _, err := r.Peek(1); errors.Is(err, io.EOF) {
			return dictionaryMemory + pageMemory + patchMemory, nil
		}
		var page format.PageHeader
		headerStart := position()
		if err := decodeThrift(r, min(size, MaxFooterBytes), &page); err != nil {
			return 0, damaged(err)
		}
		headerLength := position() - headerStart
		v2 := page.DataPageHeaderV2.V // zero for other kinds of pages
		memory := int64(max(page.UncompressedPageSize, page.CompressedPageSize)) +
			valueBytes*int64(max(page.DataPageHeader.V.NumValues, v2.NumValues, page.DictionaryPageHeader.V.NumValues))
		if page.Type == format.DictionaryPage {
			dictionaryMemory = max(dictionaryMemory, memory)
		} else {
			pageMemory = max(pageMemory, memory)
		}
		if dictionaryMemory+pageMemory+patchMemory > p.memoryLeft {
			return 0, fmt.Errorf("needs more than %d bytes for one page of each column; write it with smaller pages or row groups: %w", MaxPageBytes, records.ErrLimit)
		}
		p.packed.Reset()
		if _, err := io.CopyN(&p.packed, r, int64(page.CompressedPageSize)); err != nil {
			return 0, damaged(err)
		}
		// A page of version 2 begins with its definition and repetition levels, which are never
		// compressed.
		levelBytes := int(v2.DefinitionLevelsByteLength) + int(v2.RepetitionLevelsByteLength)
		if levelBytes < 0 || levelBytes > p.packed.Len() || levelBytes > int(page.UncompressedPageSize) {
			return 0, damaged(errors.New("a page has wrong sizes"))
		}
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			continue
		}
		// The library refuses a page without values unless it is marked as not compressed.
		hasOnlyLevels := levelBytes == p.packed.Len()
		if hasOnlyLevels && page.Type == format.DataPageV2 {
			header, err := uncompressedHeader(page)
			if err != nil {
				return 0, err
			}
			patched.replace(headerStart, headerLength, header)
			patchMemory += patchBytes
		}
		if hasOnlyLevels {
			continue
		}
		claimed := int(page.UncompressedPageSize) - levelBytes
		if n, err := measure(p, p.packed.Bytes()[levelBytes:], claimed); err != nil || n != claimed {
			return 0, damaged(errors.Join(errors.New("a page does not have the size that it claims"), err))
		}
	}
}

// sizeMeasurers return the unpacked size of a page. They give up soon after the size that it
// claims.
var sizeMeasurers = map[format.CompressionCodec]func(p *pageChecker, page []byte, claimed int) (int, error){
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
		return countBytes(r, claimed)
	},
	format.Brotli: func(_ *pageChecker, page []byte, claimed int) (int, error) {
		return countBytes(brotli.NewReader(bytes.NewReader(page)), claimed)
	},
	format.Zstd: func(_ *pageChecker, page []byte, claimed int) (int, error) {
		r, err := zstd.NewReader(bytes.NewReader(page), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(MaxPageBytes/8))
		if err != nil {
			return 0, err
		}
		defer r.Close()
		return countBytes(r, claimed)
	},
}

// countBytes returns the number of bytes in r, or limit+1 if there are more.
func countBytes(r io.Reader, limit int) (int, error) {
	n, err := io.Copy(io.Discard, io.LimitReader(r, int64(limit)+1))
	return int(n), err
}
