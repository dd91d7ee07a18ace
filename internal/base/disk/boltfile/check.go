package boltfile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"os"
)

// ErrDamaged means that bbolt's own data in a file is wrong.
var ErrDamaged = errors.New("the structure of a bbolt file is damaged")

// A bbolt file has two meta pages, a list of free pages, and a B+ tree of branch and leaf pages for
// each bucket. The check reads the meta pages and the free list, and then walks down from the root
// bucket. It claims each page that it meets, and so finds pages that have two purposes.
//
// A page begins with a header: its number, 8 bytes; its kind and the number of its elements, 2
// bytes each; the number of overflow pages that continue it, 4 bytes. The elements follow, and then
// their keys and values without gaps.
//
//	branch element   distance to the key and its size, 4 bytes each; the page of the child, 8 bytes
//	leaf element     flags, distance to the key, size of the key, size of the value, 4 bytes each
//	free list        the number of a page, 8 bytes
//
// The value of a bucket has its root page and a counter, 8 bytes each. If the root page is 0, a
// leaf follows.
const (
	headerBytes  = 16
	elementBytes = 16
	numberBytes  = 8
	bucketBytes  = 16

	branchKind   = 0x01
	leafKind     = 0x02
	freeListKind = 0x10
	bucketFlag   = 0x01

	metaPages    = 2
	noFreeList   = math.MaxUint64 // in a meta page: bbolt computes the free list when it opens the file
	longFreeList = math.MaxUint16 // as a number of elements: the first element is the real number
)

var native = binary.NativeEndian

// Check reads the structure of a whole file, and returns ErrDamaged or ErrShort if bbolt would
// misread the file or damage it further. bbolt trusts its pages: it frees a page under the number
// and length in its header, and overwrites each page on the free list. So one wrong bit can destroy
// other data many commits later.
//
// Check reads the first page of each branch and leaf. It does not read values, and it finds a
// changed key only if the key is out of order. It accepts pages that are neither used nor free,
// because they do no harm. Nothing may write to the file during the call.
func Check(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	c, err := checkHead(f)
	if err != nil {
		return err
	}
	return c.checkTree(ctx, subtree{page: c.root, onlyBuckets: true})
}

// checker has the state of one check.
type checker struct {
	file        *os.File
	pageSize    uint64
	pages       uint64   // number of pages that are used or free
	root        uint64   // page of the bucket that contains all others
	claimed     []uint64 // one bit for each page that is known to be used or free
	freeBuffers [][]byte // memory for pages, for reuse
}

func (c *checker) damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrDamaged, c.file.Name(), fmt.Sprintf(format, args...))
}

func (c *checker) read(b []byte, offset uint64) error {
	_, err := c.file.ReadAt(b, int64(offset))
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %s ends before byte %d", ErrShort, c.file.Name(), offset+uint64(len(b)))
	}
	return err
}

// checkHead checks what bbolt reads to open a file: the meta pages and the free list.
//
// bbolt ignores a meta page with a wrong checksum, and so can silently lose the last transaction. A
// crash does not cause such a page, because its content lies in one sector. checkHead therefore
// requires that both meta pages are intact.
func checkHead(f *os.File) (*checker, error) {
	c := &checker{file: f}
	var newest []byte
	for page := range uint64(metaPages) {
		b := make([]byte, metaBytes+numberBytes)
		// Page 0 is at offset 0, and tells the size of a page.
		if err := c.read(b, page*c.pageSize); err != nil {
			return nil, err
		}
		sum := fnv.New64a()
		sum.Write(b[headerBytes:metaBytes])
		if sum.Sum64() != native.Uint64(b[metaBytes:]) {
			return nil, c.damaged("meta page %d does not match its checksum", page)
		}
		if newest == nil || native.Uint64(b[transactionAt:]) > native.Uint64(newest[transactionAt:]) {
			newest = b
		}
		c.pageSize = uint64(native.Uint32(b[pageSizeAt:]))
	}
	c.pages, c.root = native.Uint64(newest[pagesAt:]), native.Uint64(newest[rootAt:])
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if c.pageSize < headerBytes+elementBytes || c.pages > uint64(info.Size())/c.pageSize {
		return nil, fmt.Errorf("%w: %s has %d bytes and needs %d pages of %d", ErrShort, f.Name(), info.Size(), c.pages, c.pageSize)
	}
	c.claimed = make([]uint64, c.pages/64+1)
	if list := native.Uint64(newest[freeListAt:]); list != noFreeList {
		return c, c.checkFreeList(list)
	}
	return c, nil
}

// claim records that a page is used or free. Each page can have only one purpose.
func (c *checker) claim(number uint64) error {
	if number < metaPages || number >= c.pages {
		return c.damaged("there is a reference to page %d, but the data is in pages %d to %d", number, metaPages, c.pages-1)
	}
	word, bit := &c.claimed[number/64], uint64(1)<<(number%64)
	if *word&bit != 0 {
		return c.damaged("there are two references to page %d", number)
	}
	*word |= bit
	return nil
}

// page is a page together with its overflow pages, or the leaf in the value of a small bucket.
type page struct {
	number uint64 // of the page that contains it
	start  []byte // its bytes without the overflow pages
	size   uint64 // in bytes, with the overflow pages
}

// These methods read the header of a page.

func (p page) storedNumber() uint64 { return native.Uint64(p.start) }
func (p page) kind() uint16         { return native.Uint16(p.start[8:]) }
func (p page) count() uint64        { return uint64(native.Uint16(p.start[10:])) }
func (p page) overflow() uint64     { return uint64(native.Uint32(p.start[12:])) }

// load reads a page, and claims it and its overflow pages.
func (c *checker) load(number uint64) (page, error) {
	p := page{number: number}
	if err := c.claim(number); err != nil {
		return p, err
	}
	if n := len(c.freeBuffers); n > 0 {
		p.start, c.freeBuffers = c.freeBuffers[n-1], c.freeBuffers[:n-1]
	} else {
		p.start = make([]byte, c.pageSize)
	}
	if err := c.read(p.start, number*c.pageSize); err != nil {
		return p, err
	}
	if p.storedNumber() != number {
		return p, c.damaged("page %d has the number %d", number, p.storedNumber())
	}
	for i := range p.overflow() {
		if err := c.claim(number + 1 + i); err != nil {
			return p, err
		}
	}
	p.size = (1 + p.overflow()) * c.pageSize
	return p, nil
}

// bytesAt returns n bytes of a page. It reads the file if they reach into the overflow pages.
func (c *checker) bytesAt(p page, offset, n uint64) ([]byte, error) {
	if offset+n > p.size {
		return nil, c.damaged("the content of page %d is longer than the page", p.number)
	}
	if offset+n <= uint64(len(p.start)) {
		return p.start[offset : offset+n], nil
	}
	b := make([]byte, n)
	return b, c.read(b, p.number*c.pageSize+offset)
}

// checkFreeList claims the pages of the free list, and the free pages that it names.
func (c *checker) checkFreeList(number uint64) error {
	p, err := c.load(number)
	if err != nil {
		return err
	}
	offset, count := uint64(headerBytes), p.count()
	if count == longFreeList {
		count = native.Uint64(p.start[offset:])
		offset += numberBytes
	}
	if p.kind() != freeListKind || count > c.pages {
		return c.damaged("page %d is not a free list", number)
	}
	list, err := c.bytesAt(p, offset, count*numberBytes)
	for ; err == nil && len(list) > 0; list = list[numberBytes:] {
		err = c.claim(native.Uint64(list))
	}
	return err
}

// subtree describes what the parent of a page expects from it.
type subtree struct {
	page uint64
	// first is the first key, or nil for the root of a bucket. A lower bound would not do: bbolt
	// finds the element of a changed page in its parent by that key.
	first       []byte
	limit       []byte // all keys are less, unless it is nil
	onlyBuckets bool   // the page belongs to the root bucket, which has no plain values
}

// checkTree loads the top page of a subtree, and checks that page and everything below it.
func (c *checker) checkTree(ctx context.Context, want subtree) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	p, err := c.load(want.page)
	if err != nil {
		return err
	}
	_, err = c.checkPage(ctx, p, want)
	c.freeBuffers = append(c.freeBuffers, p.start)
	return err
}

// element is an element of a branch or leaf.
type element struct {
	key          []byte
	valueAt, end uint64 // offsets in the page
	flags        uint32 // only in a leaf
	child        uint64 // only in a branch
}

// readElement reads the element with index i, whose key must begin at the offset keyAt.
func (c *checker) readElement(p page, i, keyAt uint64) (elem element, err error) {
	offset := headerBytes + i*elementBytes
	b, err := c.bytesAt(p, offset, elementBytes)
	if err != nil {
		return elem, err
	}
	var valueBytes uint64
	if p.kind() == leafKind {
		elem.flags, valueBytes = native.Uint32(b), uint64(native.Uint32(b[12:]))
		b = b[4:] // after its flags, a leaf element begins like a branch element
	} else {
		elem.child = native.Uint64(b[8:])
	}
	distance, keyBytes := uint64(native.Uint32(b)), uint64(native.Uint32(b[4:]))
	elem.valueAt = keyAt + keyBytes
	elem.end = elem.valueAt + valueBytes
	if offset+distance != keyAt || keyBytes == 0 || elem.end > p.size || elem.flags > bucketFlag {
		return elem, c.damaged("element %d of page %d is invalid", i, p.number)
	}
	elem.key, err = c.bytesAt(p, keyAt, keyBytes)
	return elem, err
}

// checkPage checks a branch or leaf and everything below it. It returns the size of the page's
// content.
func (c *checker) checkPage(ctx context.Context, p page, want subtree) (size uint64, err error) {
	if p.kind() != branchKind && p.kind() != leafKind {
		return 0, c.damaged("page %d is neither a branch nor a leaf", p.number)
	}
	// Only the root leaf of an empty bucket may have no elements, and then it is blank.
	if p.count() == 0 {
		if p.kind() != leafKind || want.first != nil || len(bytes.Trim(p.start[headerBytes:], "\x00")) > 0 {
			return 0, c.damaged("page %d has lost its elements", p.number)
		}
		return headerBytes, nil
	}
	elem, err := c.readElement(p, 0, headerBytes+p.count()*elementBytes)
	if err != nil {
		return 0, err
	}
	if want.first != nil && !bytes.Equal(elem.key, want.first) {
		return 0, c.damaged("page %d begins with the key %.100q, but its parent has %.100q", p.number, elem.key, want.first)
	}
	for i := range p.count() {
		// Each key must be less than the next. For the last key, that is the limit from the parent.
		next := element{key: want.limit, end: elem.end}
		if i+1 < p.count() {
			if next, err = c.readElement(p, i+1, elem.end); err != nil {
				return 0, err
			}
		}
		switch {
		case next.key != nil && bytes.Compare(elem.key, next.key) >= 0:
			err = c.damaged("the key %.100q in page %d is not less than the next one, %.100q", elem.key, p.number, next.key)
		case p.kind() == branchKind:
			err = c.checkTree(ctx, subtree{page: elem.child, first: elem.key, limit: next.key, onlyBuckets: want.onlyBuckets})
		case elem.flags == bucketFlag:
			err = c.checkBucket(ctx, p, elem)
		case want.onlyBuckets:
			err = c.damaged("%.100q in page %d is not a bucket", elem.key, p.number)
		}
		if err != nil {
			return 0, err
		}
		elem = next
	}
	return elem.end, nil
}

// checkBucket checks the bucket that is the value of an element.
func (c *checker) checkBucket(ctx context.Context, parent page, elem element) error {
	value, err := c.bytesAt(parent, elem.valueAt, elem.end-elem.valueAt)
	if err != nil {
		return err
	}
	if len(value) == bucketBytes {
		return c.checkTree(ctx, subtree{page: native.Uint64(value)})
	}
	// A small bucket has the root page 0, and its only leaf lies inside the value.
	if len(value) >= bucketBytes+headerBytes && native.Uint64(value) == 0 {
		p := page{number: parent.number, start: value[bucketBytes:], size: uint64(len(value) - bucketBytes)}
		if p.storedNumber() == 0 && p.kind() == leafKind && p.overflow() == 0 {
			if size, err := c.checkPage(ctx, p, subtree{}); err != nil || size == p.size {
				return err
			}
		}
	}
	return c.damaged("the bucket %.100q in page %d is invalid", elem.key, parent.number)
}
