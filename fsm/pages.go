package fsm

import (
	"bytes"
	"reflect"

	"go.etcd.io/bbolt"
)

// This file estimates the memory that bbolt needs for a flush. bbolt copies each page on which a
// record changes, so the estimate finds the page of each changed key, and counts each page once.

// The memory, in bytes, with which bbolt describes a changed page and each record on it. The second
// number allows for bbolt's list of a page's records, whose capacity doubles when one is added.
const (
	pageCost      = 512
	neighbourCost = 128
)

// touchedPages is the set of the leaf pages of the state file that a flush will write again. The
// zero value is empty.
type touchedPages struct {
	bytes int             // memory that bbolt needs for them
	ids   map[uint64]bool // of the pages
	gaps  map[string]*gap // for each prefix of keys, the gap that the last search has found
	key   []byte          // reused memory
}

// gap is the space between two neighbouring keys in the file. All new keys in it go to the same
// page, so most records need no search. A key is empty at an end of the file.
type gap struct{ previous, next []byte }

func (g *gap) contains(key []byte) bool {
	isBeforeNext := len(g.next) == 0 || bytes.Compare(key, g.next) < 0
	return isBeforeNext && bytes.Compare(g.previous, key) < 0
}

// touch adds the page that has a key, or will get it. The key consists of prefix and rest.
func (p *touchedPages) touch(c *bbolt.Cursor, prefix, rest string) {
	if p.ids == nil {
		p.ids, p.gaps = map[uint64]bool{}, map[string]*gap{}
	}
	p.key = append(append(p.key[:0], prefix...), rest...)
	if g := p.gaps[prefix]; g != nil && g.contains(p.key) {
		return
	}
	next, _ := c.Seek(p.key)
	// A new record joins the page of the record before it, so move the cursor there.
	switch {
	case next == nil:
		previous, _ := c.Last()
		p.recordGap(prefix, previous, nil)
	case !bytes.Equal(next, p.key):
		previous, _ := c.Prev()
		p.recordGap(prefix, previous, next)
	}
	if page := pageAt(c); !p.ids[page.id] {
		p.ids[page.id] = true
		blockBytes := c.Bucket().Tx().DB().Info().PageSize
		p.bytes += page.blocks*blockBytes + pageCost + page.records*neighbourCost
	}
}

func (p *touchedPages) recordGap(prefix string, previous, next []byte) {
	g := p.gaps[prefix]
	if g == nil {
		g = &gap{}
		p.gaps[prefix] = g
	}
	g.previous = append(g.previous[:0], previous...)
	g.next = append(g.next[:0], next...)
}

// leafPage describes a page with records. Large records make it several blocks of bbolt's page size
// long.
type leafPage struct {
	id              uint64
	records, blocks int
}

// The positions of the fields of bbolt that lead from a cursor to its page, for which bbolt has no
// method. A search by name would take as long as the search for the key. TestFieldsOfBbolt fails if
// another version of bbolt moves them.
const (
	stackField    = 1 // of a cursor
	pageField     = 0 // of an element of that stack
	idField       = 0 // of a page, like the next two
	countField    = 2
	overflowField = 3
)

// pageAt returns the page at which the cursor of a read transaction stands.
func pageAt(c *bbolt.Cursor) leafPage {
	stack := reflect.ValueOf(c).Elem().Field(stackField)
	page := stack.Index(stack.Len() - 1).Field(pageField).Elem()
	return leafPage{
		id:      page.Field(idField).Uint(),
		records: int(page.Field(countField).Uint()),
		blocks:  1 + int(page.Field(overflowField).Uint()),
	}
}
