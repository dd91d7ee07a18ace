package ledger

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// mapRecords is like record.MapRecords, which these tests cannot use: record imports this package.
type mapRecords map[string][]byte

func (m mapRecords) Get(key string) []byte        { return m[key] }
func (m mapRecords) Put(key string, value []byte) { m[key] = value }
func (m mapRecords) Delete(key string)            { delete(m, key) }

func (m mapRecords) Scan(prefix, from string, fn func(string, []byte) bool) {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(m)), func(key string) bool { return !strings.HasPrefix(key, prefix) || key < from })
	slices.Sort(keys)
	for _, key := range keys {
		if !fn(key, m[key]) {
			return
		}
	}
}

func add(l *Ledger, key string, kind Kind, w Work) {
	r := &Receipt{Key: key, Kind: kind, Order: l.next, HasRun: true}
	l.Begin(r, &w, 1)
	l.Put(r)
	l.Trim(false)
}

func TestSingleTasksDisplaceOnlyEachOther(t *testing.T) {
	records := mapRecords{}
	s := NewStore(records)
	l := s.Create("a", nil, 0)
	add(l, "setup", Single, Work{Cell: Cell{Defines: []string{"x"}}})
	add(l, "step/", Step, Work{Lasts: true})
	for i := range MaxPassing + 2*displacedAtOnce {
		add(l, fmt.Sprint("task", i), Single, Work{})
	}
	s.Settle()
	loaded := NewStore(records)
	if err := loaded.Load(); err != nil || loaded.Memory != s.Memory {
		t.Fatalf("the loaded store counts %d bytes instead of %d: %v", loaded.Memory, s.Memory, err)
	}
	l = loaded.Of("a")
	for key, stays := range map[string]bool{"setup": true, "step/": true, "task0": false, fmt.Sprint("task", 3*displacedAtOnce): true} {
		if (l.Find(key) != nil) != stays {
			t.Errorf("the receipt of %s stays: %v, want %v", key, !stays, stays)
		}
	}
	if l.passing.count >= MaxPassing || !l.MayHaveDisplaced(3) || l.MayHaveDisplaced(l.next-1) {
		t.Errorf("the ledger has %d passing receipts, and has displaced those up to %d", l.passing.count, l.displacedOrder)
	}
}

func TestFullLedgerKeepsItsSteps(t *testing.T) {
	l := NewStore(mapRecords{}).Create("a", nil, 0)
	steps := 0
	for ; !l.IsFull(); steps++ {
		add(l, fmt.Sprint(steps, "/"), Step, Work{Lasts: true})
	}
	if steps != MaxLasting || l.Find("0/") == nil {
		t.Errorf("the ledger is full after %d steps, and has the first one: %v", steps, l.Find("0/") != nil)
	}
}

func TestRemovedLedgerLeavesNoRecord(t *testing.T) {
	records := mapRecords{}
	s := NewStore(records)
	for _, name := range []string{"a", "b"} {
		l := s.Create(name, nil, 0)
		for i := range sweptAtOnce {
			add(l, fmt.Sprint(i), Single, Work{})
		}
	}
	add(s.Of("a"), "step/", Step, Work{Lasts: true})
	add(s.Of("b"), Author("step/", "a"), Outside, Work{Lasts: true})
	s.Extend(Author("step/", "a"), "b")
	s.Settle()
	s.Clear("b")
	s.Clear("a")
	portions := 0
	for ; s.NeedsSweep(); portions++ {
		s.Sweep()
	}
	s.Settle()
	if portions < 4 || s.Memory != 0 || len(records) != 1 { // the counter stays
		t.Errorf("after %d portions, %d records and %d bytes of memory are left", portions, len(records), s.Memory)
	}
}

func TestImportEntersOnlyTheReachOfPermittedHomes(t *testing.T) {
	own, foreign := Author("count/", "mine"), Author("count/", "theirs")
	original := NewStore(mapRecords{}).Create("tally", nil, 0)
	add(original, own, Outside, Work{})
	add(original, foreign, Outside, Work{})
	original.RecordMissingEffect(foreign)
	c, err := DecodeCopy(original.Export(1, func(*Receipt) {}))
	if err != nil {
		t.Fatal(err)
	}
	s := NewStore(mapRecords{})
	s.Import("tally", c, func(namespace string) bool { return namespace != "theirs" })
	if mine, theirs := s.Receivers("mine"), s.Reach(foreign); !slices.Equal(mine, []string{"tally"}) || theirs != nil {
		t.Errorf("the commands have reached %q and %q", mine, theirs)
	}
	if _, home := SplitAuthor(s.Of("tally").Lacks); home != "tally" {
		t.Errorf("a refusal would name the receivers of %s", home)
	}
}
