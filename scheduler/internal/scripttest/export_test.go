package scripttest

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
)

type export struct {
	items    []record.Item
	receipts []byte
}

// export reads the receipts in small pages. It returns nil if the namespace does not exist.
func (f *farm) export(namespace string) *export {
	const pageBytes = 300
	e := &export{}
	f.StoredItems(namespace, 0, func(it record.Item, _ uint64) { e.items = append(e.items, it) })
	if len(e.items) == 0 {
		return nil
	}
	for page, next, _ := f.Ledgers().ExportPage(namespace, nil, pageBytes, nil); ; {
		e.receipts = append(e.receipts, page...)
		if next == nil {
			return e
		}
		page, next, _ = f.Ledgers().ExportPage(namespace, next, pageBytes, nil)
	}
}

func (f *farm) importInto(namespace string, e *export) bool {
	change := record.Delta{At: 1, Put: slices.Clone(e.items)}
	if len(e.receipts) == 0 {
		return f.change(namespace, record.Patch, change.Encode())
	}
	m, chunks := chunk.Salt{}.Split(e.receipts)
	for _, c := range chunks {
		f.do(&record.Upload{Hash: c.Hash, Bytes: c.Bytes})
	}
	change.Put = append(change.Put, record.Item{Key: record.ReceiptsItem, Manifest: &m})
	change.Sort()
	return f.change(namespace, record.PatchChunks, change.Encode())
}

// The farm refuses damaged receipts, or works with them. It never panics, and always loads again.
func TestDamagedReceiptsNeverStopAFarm(t *testing.T) {
	accepted := 0
	for seed := range uint64(40) {
		a := &author{Rand: rand.New(rand.NewPCG(seed, 1)), hasMessages: seed%2 == 0}
		original, _ := inEmptyFarm(a.script())
		for range 25 {
			f := newFarm()
			f.script, f.cells = original.script, original.cells
			for _, name := range f.script.namespaces(inGroup) {
				e := original.export(name)
				e.receipts = damage(a, e.receipts)
				if f.importInto(name, e) {
					accepted++
				} else if n := f.Namespace(name); n != nil && n.Exists() {
					t.Fatalf("seed %d: a refused import has created %s", seed, name)
				}
			}
			_, end, err := f.start()
			if err != nil && f.script.isGuard(f.script.all()[end]) {
				_, _ = f.exec(f.script.all()[end], true) // any answer will do
			}
			f.change("c0", record.Restore, record.RestoreBody(1))
			f.change("copy", record.Fork, record.ForkBody("c0"))
			f.remove(f.script.allNamespaces()...)
			f.load()
			if err := f.CheckRecords(func() error { return nil }); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
	}
	if accepted == 0 {
		t.Error("no damage has passed the checks, so the test shows nothing")
	}
}

// damage replaces some bytes. Most keep their highest bit, and so the lengths of numbers.
func damage(a *author, b []byte) []byte {
	b = bytes.Clone(b)
	for range 1 + a.IntN(3) {
		at := a.IntN(len(b))
		b[at] = pick(a, b[at]^1, b[at]^2, b[at]&0x80, b[at]|0x7f, byte(a.IntN(256)))
	}
	return b
}

func TestEditInForksNeverAdvisesToRemoveTheOriginals(t *testing.T) {
	setup := command{id: "setup", cell: cell{{action: define, name: "x", operand: "0"}}}
	loop := command{id: "grow", cell: cell{{action: update, name: "x", operand: "0", k: 1}}, rounds: 2}
	f, _ := inEmptyFarm(script{prefix: "c", members: 2, commands: []command{setup, loop}})
	originals, forks := []string{"c0", "c1"}, []string{"f0", "f1"}
	for i, name := range forks {
		f.change(name, record.Fork, record.ForkBody(originals[i]))
	}
	for _, id := range []string{setup.id, loop.id} {
		if a := f.Ledgers().RestartAdvice(id, forks); !slices.Equal(a.Remove, forks) || !a.NeedsNewIDs {
			t.Errorf("advice for %s in the forks: %+v", id, a)
		}
		if a := f.Ledgers().RestartAdvice(id, originals); !slices.Equal(a.Remove, originals) || a.NeedsNewIDs {
			t.Errorf("advice for %s in the originals: %+v", id, a)
		}
	}
}
