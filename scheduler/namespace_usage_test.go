package scheduler

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"farm/scheduler/internal/sorted"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestFullestAgainstAMap(t *testing.T) {
	rnd, f, model := rand.New(rand.NewPCG(1, 2)), record.Fullest{Limit: 10}, map[string]uint64{}
	token := &record.Token{Grant: record.Grant{Namespaces: []string{"b*"}}}
	for range 5000 {
		name, to := []string{"a1", "a2", "b1", "b2"}[rnd.IntN(4)], rnd.Uint64N(1+rnd.Uint64N(11))
		f.Move(name, model[name], to)
		model[name] = to

		whole, seen := record.Usage("l", 0, 10), record.Usage("l", 0, 10)
		for name, used := range model {
			whole.Add(name, used)
			if name[0] == 'b' && used > 5 {
				seen.Add(name, used)
			}
		}
		if whole.Used <= 5 {
			whole.Object = ""
		}
		if got := f.Usage("l", nil); got != whole {
			t.Fatalf("the usage of %v is %+v, want %+v", model, got, whole)
		}
		if got := f.Usage("l", token); got != seen {
			t.Fatalf("a token sees the usage of %v as %+v, want %+v", model, got, seen)
		}
	}
}

// checkIndexes compares the list and the usages of the namespaces with a visit of all of them.
func checkIndexes(s *State) error {
	want := map[string]uint64{}
	add := func(limit string, used uint64) { want[limit] = max(want[limit], used) }
	var existing []*record.Namespace
	for _, name := range slices.Sorted(maps.Keys(s.namespaces.TableForTests())) {
		n := s.Namespace(name)
		add("namespace_tasks", uint64(n.Queue()))
		add("namespace_items", n.Items)
		add("namespace_bytes", n.Bytes)
		add("namespace_unchunked_bytes", n.Bytes-n.ChunkedBytes)
		if n.Exists() {
			existing = append(existing, n)
		}
	}
	for _, name := range s.blocked.Namespaces() {
		list := s.blocked.In(name)
		add("namespace_blocked_tasks", uint64(len(list)))
	}
	for _, l := range s.namespaceUsages(nil) {
		if l.Used != want[l.Name] {
			return fmt.Errorf("the usage of %s is %d, want %d", l.Name, l.Used, want[l.Name])
		}
	}
	if listed := s.Namespaces("", math.MaxInt); !slices.Equal(listed, existing) {
		return fmt.Errorf("the list has the namespaces %v, want %v", listed, existing)
	}
	return nil
}

func TestIndexesOfNamespaces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.share()
		s.Step(&record.RaiseLevel{Level: rapid.Uint64Range(since.Transactions, record.NewestLevel).Draw(t, "level")})
		for i := range 200 {
			s.Advance(g.advance())
			c := g.command()
			s.Step(c)
			if err := checkIndexes(s); err != nil {
				t.Fatalf("step %d, %T: %v", i, c, err)
			}
			if g.one(50) {
				if err := checkIndexes(s.twin().state); err != nil {
					t.Fatalf("loaded after step %d: %v", i, err)
				}
			}
		}
	})
}

// orderedRecords are Records whose scans do not visit all keys.
type orderedRecords struct{ values sorted.Map[string, []byte] }

func (r *orderedRecords) Get(key string) []byte        { return sorted.Get(&r.values, key) }
func (r *orderedRecords) Put(key string, value []byte) { sorted.Put(&r.values, key, value) }
func (r *orderedRecords) Delete(key string)            { sorted.Delete(&r.values, key) }

func (r *orderedRecords) Scan(prefix, from string, fn func(string, []byte) bool) {
	for keys := sorted.Keys(&r.values, max(prefix, from), 8); len(keys) > 0; keys = sorted.Keys(&r.values, keys[len(keys)-1]+"\x00", 256) {
		for _, key := range keys {
			if !strings.HasPrefix(key, prefix) || !fn(key, r.Get(key)) {
				return
			}
		}
	}
}

func orderName(i int) string { return fmt.Sprintf("order-%07d", i) }

// recordsOfOrders returns the records of a state whose worker holds many namespaces. Their items
// are left out.
func recordsOfOrders(count int) *orderedRecords {
	rec := &orderedRecords{}
	s := mustLoad(rec)
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 1})
	s.Settle()
	for i := range count {
		n := record.Namespace{Name: orderName(i), Version: 1, Worker: "n1", Incarnation: 1, Items: 3, Bytes: uint64(100 + i%1000)}
		rec.Put("n/"+n.Name, n.Append(nil))
	}
	return rec
}

// operationsAmongOrders are the queries and commands whose time must not depend on the number of
// namespaces. Each can be repeated.
var operationsAmongOrders = []struct {
	name string
	do   func(s *State)
}{
	{"status", func(s *State) { s.LimitUsages() }},
	{"status-with-patterns", func(s *State) { s.LimitUsagesSeenBy(&record.Token{Grant: record.Grant{Namespaces: []string{"x*"}}}) }},
	{"list-1000", func(s *State) { s.Namespaces(orderName(0), 1000) }},
	{"remove-and-create", func(s *State) {
		s.Step(dropOf(orderName(0)).CommitTask(fmt.Sprint("t", s.Order)))
		s.Step((&record.Access{Writes: []record.Write{writeOf(orderName(0), 1)}}).CommitTask(fmt.Sprint("t", s.Order)))
	}},
	{"lose-and-return", func(s *State) {
		s.Step(&record.WorkerLost{Worker: "n1", Incarnation: 1})
		s.Step(&record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 1})
	}},
	{"drain", func(s *State) {
		s.Step(&record.DrainWorker{Worker: "n1", Drain: true})
		s.Step(&record.DrainWorker{Worker: "n1"})
	}},
	{"tick", func(s *State) {
		s.Advance(s.Clock + record.Second)
		s.NextDeadline()
	}},
}

// The state has a namespace without a record, so a visit of all namespaces panics.
func TestNothingVisitsAllNamespaces(t *testing.T) {
	s := mustLoad(recordsOfOrders(2000))
	s.namespaces.TableForTests()[orderName(1999)] = nil
	for _, op := range operationsAmongOrders {
		s.Settle()
		op.do(s)
		if n := s.namespaces.Unsettled(); n > 2 {
			t.Errorf("%s has changed %d namespaces", op.name, n)
		}
	}
	if n := s.Namespace(orderName(0)); n.Items != 1 {
		t.Errorf("the first order was not made again: %+v", n)
	}
}

func heapBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func BenchmarkManyNamespaces(b *testing.B) {
	for _, count := range []int{10_000, 1_000_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			rec := recordsOfOrders(count)
			before, began := heapBytes(), time.Now()
			s := mustLoad(rec)
			took := time.Since(began)
			b.Logf("Load takes %v, and %d bytes of heap for each namespace", took, (heapBytes()-before)/int64(count))
			for _, op := range operationsAmongOrders {
				b.Run(op.name, func(b *testing.B) {
					for b.Loop() {
						op.do(s)
						s.Effects()
						s.Settle()
					}
				})
			}
		})
	}
}
