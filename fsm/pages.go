package fsm

import (
	"bytes"
	"reflect"

	"go.etcd.io/bbolt"
)

// The memory, in bytes, with which bbolt describes a changed page and each record on it. A new record doubles the list of records.
const (
	pageCost      = 512
	neighbourCost = 128
)

// touchedPages is the set of the leaf pages of the state file that a flush will write again. The zero value is empty.
type touchedPages struct {
	bytes int // memory that bbolt needs for them
	ids   map[uint64]bool
	gaps  map[string]*gap // by the prefix of the key that was searched last
	key   []byte          // reused memory
}

// gap is the space between two neighbouring keys in the file. All new keys in it go to the same page, so most
// records need no search. A key is empty at an end of the file.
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
	switch { // a new record joins the page of the one before it
	case next == nil:
		previous, _ := c.Last()
		p.noteGap(prefix, previous, nil)
	case !bytes.Equal(next, p.key):
		previous, _ := c.Prev()
		p.noteGap(prefix, previous, next)
	}
	page := pageAt(c)
	if id := page.FieldByName("id").Uint(); !p.ids[id] {
		p.ids[id] = true
		size := int(1+page.FieldByName("overflow").Uint()) * c.Bucket().Tx().DB().Info().PageSize
		p.bytes += size + pageCost + neighbourCost*int(page.FieldByName("count").Uint())
	}
}

func (p *touchedPages) noteGap(prefix string, previous, next []byte) {
	g := p.gaps[prefix]
	if g == nil {
		g = &gap{}
		p.gaps[prefix] = g
	}
	g.previous = append(g.previous[:0], previous...)
	g.next = append(g.next[:0], next...)
}

// pageAt returns the header of the page at which the cursor of a read transaction stands. bbolt has no method for it.
// TestFlushIsBounded fails if another version of bbolt renames the fields.
func pageAt(c *bbolt.Cursor) reflect.Value {
	path := reflect.ValueOf(c).Elem().FieldByName("stack")
	return path.Index(path.Len() - 1).FieldByName("page").Elem()
}
