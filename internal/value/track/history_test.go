package track_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"
	"weak"

	"farm/internal/base/wire/changes"
	"farm/internal/testutil/seeds"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/track"
)

// storedReceiver is a receiver with its units, as the process of a method has them.
type storedReceiver[T any] struct {
	*gotypes.Receiver
	t     testing.TB
	state *T
	units map[string]codec.Unit // by their first names

	patched, whole int // units that the last store has changed in each way
}

func newStoredReceiver[T any](t testing.TB, units map[string]codec.Unit) *storedReceiver[T] {
	r, err := gotypes.NewReceiver(reflect.TypeFor[T](), []reflect.Type{reflect.TypeFor[historyRare]()}, []string{"time", "math/big", "sync"}, codec.Limits{MaxBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	s := &storedReceiver[T]{Receiver: r, t: t, state: r.Pointer.Interface().(*T), units: map[string]codec.Unit{}}
	maps.Copy(s.units, units)
	s.load(nil)
	return s
}

// load decodes the units, except for the units of the given variables.
func (s *storedReceiver[T]) load(except []string) {
	for name, u := range s.units {
		if slices.Contains(except, name) {
			continue
		}
		if err := s.Decode(u, false); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *storedReceiver[T]) store() {
	s.patched, s.whole = 0, 0
	err := s.Tracker.Encode(s.Codec, s.Roots, func(u codec.Unit, patch changes.Patch) []byte {
		switch {
		case len(patch) > 0 && !patch.Fits(len(u.Data)):
			s.t.Fatalf("the patch of %v does not fit", u.Names)
		case len(patch) > 0:
			u.Data = patch.Apply(u.Data)
			s.patched++
		case !bytes.Equal(u.Data, s.units[u.Names[0]].Data):
			s.whole++
		}
		for _, name := range u.Names {
			delete(s.units, name)
		}
		s.units[u.Names[0]] = u
		return u.Data
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *storedReceiver[T]) encodeAll() []codec.Unit {
	units, err := s.Codec.Encode(s.Roots)
	if err != nil {
		s.t.Fatal(err)
	}
	return units
}

// check compares the stored units with the complete encoding of the fields.
func (s *storedReceiver[T]) check(want []codec.Unit) error {
	again := newStoredReceiver[T](s.t, s.units).encodeAll()
	if len(s.units) != len(want) || len(again) != len(want) {
		return fmt.Errorf("%d units are stored and %d are loaded, want %d", len(s.units), len(again), len(want))
	}
	for i, u := range want {
		stored := s.units[u.Names[0]].Data
		if !bytes.Equal(again[i].Data, u.Data) {
			return fmt.Errorf("%v has another value after loading", u.Names)
		}
		if got, want := track.CountParts(stored), track.CountParts(u.Data); got != want {
			return fmt.Errorf("%v has %v objects and types, want %v", u.Names, got, want)
		}
		if got, want := bytes.Count(stored, []byte(textMark)), bytes.Count(u.Data, []byte(textMark)); got != want {
			return fmt.Errorf("%v has %d texts, want %d", u.Names, got, want)
		}
	}
	return nil
}

// textMark begins each generated text, so that dropped texts can be counted.
const textMark = "<text>"

type historyNode struct {
	Text        string
	Number      int
	Left, Right *historyNode
	Tags        map[string]bool
	Words       []string
	Held        any
	Field       *int
	At          time.Time
}

type historyRare struct{ N *historyNode }

// historyWide is too large for the slot of a map.
type historyWide struct {
	Text    string
	Numbers [16]int
}

type historyWorld struct {
	Rows   map[string]*historyNode
	Counts map[int]int
	Texts  map[string]string
	Wide   map[historyWide]historyWide
	Index  map[int][]string
	Nested map[int]map[int]*historyNode
	Odd    map[float64]string
	Sums   map[int]*big.Int
	Tree   *historyNode
	Queue  []*historyNode
	Slab   []historyNode
	Array  [30]*historyNode
	Window []string
}

// history changes one of two variables at random.
type history struct {
	*rand.Rand
	*historyWorld
	other *historyWorld
	texts int
}

func (h *history) text() string {
	h.texts++
	return textMark + strconv.Itoa(h.texts)
}

func (h *history) key() string { return "k" + strconv.Itoa(h.IntN(60)) }

func (h *history) newNode() *historyNode { return &historyNode{Text: h.text(), Number: h.IntN(100)} }

// node returns some node, which can be new.
func (h *history) node() *historyNode {
	n := []*historyNode{h.Rows[h.key()], h.Tree, h.Array[h.IntN(len(h.Array))], h.Nested[h.IntN(4)][h.IntN(20)]}[h.IntN(4)]
	for n != nil && h.IntN(3) > 0 {
		next := []*historyNode{n.Left, n.Right}[h.IntN(2)]
		if next == nil {
			break
		}
		n = next
	}
	if n == nil {
		return h.newNode()
	}
	return n
}

// part returns a random slice of a slice, perhaps with less capacity.
func (h *history) part(s []string) []string {
	from := h.IntN(len(s) + 1)
	to := from + h.IntN(len(s)-from+1)
	return s[from:to:[]int{to, cap(s)}[h.IntN(2)]]
}

var historySteps = []func(h *history){
	func(*history) {},
	func(h *history) { h.Rows[h.key()] = h.newNode() },
	func(h *history) { h.Rows[h.key()] = h.node() },
	func(h *history) { delete(h.Rows, h.key()) },
	func(h *history) { h.Counts[h.IntN(3000)]++ },
	func(h *history) { delete(h.Counts, h.IntN(3000)) },
	func(h *history) {
		for from, i := h.IntN(3000), 0; i < 400; i++ { // splits tables
			h.Counts[from+i] = i
		}
	},
	func(h *history) { maps.DeleteFunc(h.Counts, func(k, _ int) bool { return k%7 > 1 }) },
	func(h *history) { h.Texts[h.key()] = h.text() },
	func(h *history) { delete(h.Texts, h.key()) },
	func(h *history) {
		clear(h.Texts)
		h.Texts[h.key()], h.Texts[h.key()] = h.text(), h.text()
	},
	func(h *history) {
		h.Wide[historyWide{Text: "k", Numbers: [16]int{15: h.IntN(12)}}] = historyWide{Text: h.text()}
	},
	func(h *history) { delete(h.Wide, historyWide{Text: "k", Numbers: [16]int{15: h.IntN(12)}}) },
	func(h *history) {
		k := h.IntN(30)
		h.Index[k] = append(h.Index[k], h.text(), h.text())
	},
	func(h *history) {
		k := h.IntN(30)
		h.Index[k] = h.part(h.Index[k])
	},
	func(h *history) { h.Window = h.part(h.Index[h.IntN(30)]) },
	func(h *history) { h.node().Words = h.part(h.Index[h.IntN(30)]) },
	func(h *history) { delete(h.Index, h.IntN(30)) },
	func(h *history) { h.Nested[h.IntN(4)] = map[int]*historyNode{1: h.node(), 2: h.newNode()} },
	func(h *history) { h.Nested[h.IntN(4)] = h.Nested[h.IntN(4)] },
	func(h *history) { h.Nested[h.IntN(4)][h.IntN(20)] = h.node() },
	func(h *history) { clear(h.Nested[h.IntN(4)]) },
	func(h *history) { h.Odd[float64(h.IntN(20))] = h.text() },
	func(h *history) { h.Sums[h.IntN(20)] = big.NewInt(1 << 40) },
	func(h *history) {
		if sum := h.Sums[h.IntN(20)]; sum != nil {
			sum.SetInt64(h.Int64())
		}
	},
	func(h *history) {
		at := &h.Tree
		for depth := 0; *at != nil && depth < 50; depth++ { // the tree can have cycles
			at = []**historyNode{&(*at).Left, &(*at).Right}[h.IntN(2)]
		}
		*at = h.newNode()
	},
	func(h *history) { h.Tree = h.node() },
	func(h *history) { h.node().Left = h.node() },
	func(h *history) { h.node().Right = nil },
	func(h *history) {
		a, b := h.node(), h.newNode()
		a.Right, b.Left, b.Right = b, a, a.Right
	},
	func(h *history) {
		a, b := h.node(), h.node()
		a.Left, b.Left = b.Left, a.Left
	},
	func(h *history) { h.node().Text = h.text() },
	func(h *history) { h.node().Number++ },
	func(h *history) { h.node().At = time.Unix(h.Int64N(1e9), 0).UTC() },
	func(h *history) { h.node().Tags = map[string]bool{h.text(): true} },
	func(h *history) {
		if n := h.node(); n.Tags != nil {
			n.Tags[h.text()] = true
		}
	},
	func(h *history) { h.node().Field = &h.node().Number },
	func(h *history) { h.node().Held = []any{nil, h.text(), h.node(), []string{h.text()}, 7.5}[h.IntN(5)] },
	func(h *history) { h.Array[0] = &historyNode{Held: []any{nil, historyRare{h.node()}}[h.IntN(2)]} },
	func(h *history) { h.Array[1+h.IntN(len(h.Array)-1)] = h.node() },
	func(h *history) { h.Queue = append(h.Queue, h.newNode(), h.node()) },
	func(h *history) { h.Queue = h.Queue[min(len(h.Queue), 1):] },
	func(h *history) { slices.Reverse(h.Queue) },
	func(h *history) { h.Slab = []historyNode{*h.newNode(), *h.node(), *h.newNode()} },
	func(h *history) { h.node().Right = &h.Slab[h.IntN(len(h.Slab))] },
	func(h *history) { h.other.Window, h.Window = h.Window, nil },
	func(h *history) { h.other.Window, h.Window = nil, nil },
	func(h *history) { h.other.Odd, h.Odd = h.Odd, h.other.Odd },
	func(*history) { runtime.GC() },
}

func newHistoryWorld() historyWorld {
	return historyWorld{
		Rows: map[string]*historyNode{}, Counts: map[int]int{}, Texts: map[string]string{}, Wide: map[historyWide]historyWide{},
		Index: map[int][]string{}, Odd: map[float64]string{}, Sums: map[int]*big.Int{}, Slab: make([]historyNode, 1),
		Nested: map[int]map[int]*historyNode{0: {}, 1: {}, 2: {}, 3: {}},
	}
}

func setBlockBytes(t *testing.T, n int) {
	before := changes.BlockBytes
	t.Cleanup(func() { changes.BlockBytes = before })
	changes.BlockBytes = n
}

func TestGeneratedHistories(t *testing.T) {
	for seed := range seeds.Range(3, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkHistory(t, seed) })
	}
}

// With an unknown version of Go, maps are encoded in each step.
func TestHistoryWithoutMapLayout(t *testing.T) {
	track.HideMapLayout(t)
	checkHistory(t, 1)
}

func checkHistory(t *testing.T, seed uint64) {
	const steps, mostChanges = 600, 5
	type state struct{ A, B historyWorld }
	setBlockBytes(t, []int{16, 256, 700}[seed%3])
	s := newStoredReceiver[state](t, nil)
	*s.state = state{newHistoryWorld(), newHistoryWorld()}
	s.store()
	h := history{Rand: rand.New(rand.NewPCG(seed, 0))}
	want, patched := s.encodeAll(), 0
	for step := range steps {
		var chosen []int
		for range 1 + h.IntN(mostChanges) {
			h.historyWorld, h.other = &s.state.A, &s.state.B
			if h.IntN(5) == 0 {
				h.historyWorld, h.other = h.other, h.historyWorld
			}
			chosen = append(chosen, h.IntN(len(historySteps)))
			historySteps[chosen[len(chosen)-1]](&h)
		}
		switch h.IntN(20) {
		case 0: // the step fails
			s.load(s.Tracker.Unchanged(s.Codec, s.Roots))
		case 1: // its process ends
			s = newStoredReceiver[state](t, s.units)
		default:
			want = s.encodeAll()
		}
		s.store()
		patched += min(s.patched, 1)
		if err := s.check(want); err != nil {
			t.Fatalf("step %d with the changes %v: %v", step, chosen, err)
		}
		s.store()
		if s.patched+s.whole > 0 {
			t.Fatalf("step %d with the changes %v: a further step without a change stores %d patches and %d units", step, chosen, s.patched, s.whole)
		}
	}
	if patched < steps/2 {
		t.Errorf("only %d of %d steps have stored a patch", patched, steps)
	}
}

// Two outlines must not keep the same new object, and variables that stop sharing memory must get
// units of their own.
func TestPatchesFollowSharing(t *testing.T) {
	type state struct{ A, B []*int }
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	*s.state = state{make([]*int, 50), make([]*int, 50)}
	for i, step := range []func(){
		func() {},
		func() {
			s.state.A[1] = new(1)
			s.state.B[1] = s.state.A[1]
		},
		func() { s.state.B[1] = nil },
		func() { s.state.B[2] = s.state.A[1] },
	} {
		step()
		s.store()
		if err := s.check(s.encodeAll()); err != nil {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

// A notebook finds its running job by a hash of the variables, also after it has run all its cells
// again.
func TestSameStepsGiveSameBytes(t *testing.T) {
	run := func(loads bool) (data []byte) {
		s := grownReceiver(t, growingShapes[1].add, 3000)
		for step := range 3 {
			if loads {
				s = newStoredReceiver[growingState](t, s.units)
			}
			for name, row := range s.state.Rows { // the order of the addresses differs each time
				if strings.HasSuffix(name, "0"+strconv.Itoa(step)) {
					s.state.Rows[name] = &growingRow{Next: [2]*growingRow{{Name: row.Name}}}
				}
			}
			s.store()
			if s.patched != 1 {
				t.Fatalf("step %d stores %d patches, want 1", step, s.patched)
			}
		}
		return s.units["Rows"].Data
	}
	if !bytes.Equal(run(false), run(true)) {
		t.Error("two runs store different bytes")
	}
}

// The table that had the deleted key is gone when the step ends.
func TestDeleteWhileTablesGrow(t *testing.T) {
	type state struct{ M map[int]int }
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	s.state.M = map[int]int{}
	for _, size := range []int{20, 200, 2000} {
		delete(s.state.M, size/100)
		for i := size / 10; i < size; i++ {
			s.state.M[i] = i
		}
		s.store()
		if err := s.check(s.encodeAll()); err != nil {
			t.Errorf("with %d keys: %v", size, err)
		}
	}
}

// The new object has the bytes of the old one, but belongs to a variable that is loaded again.
func TestFailedStepWithEqualObject(t *testing.T) {
	type state struct {
		A []*int
		B int
	}
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	s.state.A = append(make([]*int, 50), new(0))
	s.store()
	s.state.A[50] = &s.state.B
	if got := s.Tracker.Unchanged(s.Codec, s.Roots); slices.Contains(got, "A") {
		t.Error("A counts as unchanged, although it points to B")
	}
}

// The order of such keys depends on their objects, and equal objects are refused.
func TestObjectsAsKeysAreCheckedAgain(t *testing.T) {
	type state struct{ M map[*[100]int]bool }
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	first := &[100]int{1}
	s.state.M = map[*[100]int]bool{first: true, {2}: true}
	s.store()
	first[0] = 2
	err := s.Tracker.Encode(s.Codec, s.Roots, func(u codec.Unit, _ changes.Patch) []byte { return u.Data })
	if err == nil || !strings.Contains(err.Error(), "equal values as keys") {
		t.Errorf("the error is %v", err)
	}
}

func TestPatchesRefuseUnstorableValues(t *testing.T) {
	type row struct {
		Text string
		Lock sync.Mutex
	}
	type state struct{ Rows []row }
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	s.state.Rows = make([]row, 20)
	s.store()
	s.state.Rows[7].Lock.Lock()
	err := s.Tracker.Encode(s.Codec, s.Roots, func(u codec.Unit, _ changes.Patch) []byte { return u.Data })
	if e := valuetest.Unserializable(t, err); e.Path != "[7].Lock" {
		t.Errorf("the path is %s", e.Path)
	}
}

// A new string can get the address of a collected one. The memory of a map then looks unchanged.
func TestMapsKeepTheirStringsAlive(t *testing.T) {
	for name, entries := range map[string]int{"small": 1, "large": 20} {
		t.Run(name, func(t *testing.T) {
			type state struct{ M map[string]string }
			setBlockBytes(t, 256)
			s := newStoredReceiver[state](t, nil)
			s.state.M = map[string]string{}
			var texts []weak.Pointer[byte]
			for i := range entries {
				key, elem := strings.Repeat("k", 300+i), strings.Repeat("e", 300)
				s.state.M[key] = elem
				texts = append(texts, weak.Make(unsafe.StringData(key)), weak.Make(unsafe.StringData(elem)))
			}
			s.store()
			clear(s.state.M)
			runtime.GC()
			if i := slices.IndexFunc(texts, func(p weak.Pointer[byte]) bool { return p.Value() == nil }); i >= 0 {
				t.Errorf("the outline does not keep text %d alive", i)
			}
			runtime.KeepAlive(s)
		})
	}
}

type historyCached struct {
	N     int
	Cache int `farm:"-"`
}

// Encoding declares the types in interfaces, so a load that replaces it must declare them too.
func TestLoadDeclaresHeldTypes(t *testing.T) {
	type state struct{ List []any }
	setBlockBytes(t, 16)
	s := newStoredReceiver[state](t, nil)
	s.state.List = []any{&historyCached{N: 1, Cache: 2}}
	s.store()
	loaded := newStoredReceiver[state](t, s.units)
	loaded.store()
	if got, want := loaded.Schema(), s.Schema(); !reflect.DeepEqual(got, want) {
		t.Errorf("the schema is %v, want %v", got, want)
	}
}

type growingRow struct {
	Name string
	Next [2]*growingRow
}

type growingState struct {
	Counts map[string]int
	Rows   map[string]*growingRow
	Tree   *growingRow
	Index  map[int][]int32
	Queue  []*growingRow
}

// growingShapes has steps that add the element with a number, and that drop it.
var growingShapes = []struct {
	name      string
	add, drop func(s *growingState, i int)
}{
	{
		"map", func(s *growingState, i int) { s.Counts["key"+strconv.Itoa(i)] = i },
		func(s *growingState, i int) { delete(s.Counts, "key"+strconv.Itoa(i)) },
	},
	{
		"table", func(s *growingState, i int) {
			name := "row" + strconv.Itoa(i)
			s.Rows[name] = &growingRow{Name: name}
		},
		func(s *growingState, i int) { delete(s.Rows, "row"+strconv.Itoa(i)) },
	},
	{
		"tree", func(s *growingState, i int) { *s.place(i) = &growingRow{Name: "node"} },
		func(s *growingState, i int) { *s.place(i) = nil },
	},
	{
		"index", func(s *growingState, i int) { s.Index[i/4] = append(s.Index[i/4], int32(i)) },
		func(s *growingState, i int) { delete(s.Index, i/4) },
	},
	{
		"queue", func(s *growingState, _ int) { s.Queue = append(s.Queue, &growingRow{Name: "job"}) },
		func(s *growingState, _ int) { s.Queue = s.Queue[1:] },
	},
}

// place returns the pointer to a node of a balanced tree.
func (s *growingState) place(i int) **growingRow {
	at := &s.Tree
	for path := i + 1; path > 1; path /= 2 {
		at = &(*at).Next[path%2]
	}
	return at
}

func grownReceiver(t testing.TB, add func(*growingState, int), size int) *storedReceiver[growingState] {
	s := newStoredReceiver[growingState](t, nil)
	*s.state = growingState{Counts: map[string]int{}, Rows: map[string]*growingRow{}, Index: map[int][]int32{}}
	for i := range size {
		add(s.state, i)
	}
	s.store()
	return s
}

// The sizes cross the numbers at which the count of objects gets a further byte, and at which
// tables split.
func TestGrowingStateIsPatched(t *testing.T) {
	for _, shape := range growingShapes {
		t.Run(shape.name, func(t *testing.T) {
			const size, steps = 1<<14 - 20, 40
			s := newStoredReceiver[growingState](t, grownReceiver(t, shape.add, size).units)
			if track.CountOutlines(&s.Tracker) != 1 {
				t.Fatalf("the load has made %d outlines, want 1", track.CountOutlines(&s.Tracker))
			}
			for i := range 2 * steps {
				if i < steps {
					shape.add(s.state, size+i)
				} else {
					shape.drop(s.state, size-1-4*(i-steps))
				}
				s.store()
				if s.whole > 0 || s.patched != 1 {
					t.Fatalf("step %d stores %d units and %d patches, want one patch", i, s.whole, s.patched)
				}
			}
			if err := s.check(s.encodeAll()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestCompleteEncodingAllocatesLittle(t *testing.T) {
	const size, mostForEach = 200_000, 350
	tree := growingShapes[2]
	s := grownReceiver(t, tree.add, size)
	s.Tracker = track.Tracker{}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.store()
	runtime.ReadMemStats(&after)
	if got := (after.TotalAlloc - before.TotalAlloc) / size; got > mostForEach {
		t.Errorf("each node of a %s takes %d bytes, want at most %d", tree.name, got, mostForEach)
	}
}

// BenchmarkGrowingState measures the steps of a method on state of several sizes.
func BenchmarkGrowingState(b *testing.B) {
	for _, shape := range growingShapes {
		for _, size := range []int{1000, 10_000, 100_000, 1_000_000} {
			b.Run(fmt.Sprint(shape.name, "/", size), func(b *testing.B) {
				s, next := grownReceiver(b, shape.add, size), size
				measure := func(name string, step func()) {
					b.Run(name, func(b *testing.B) {
						for b.Loop() {
							step()
							s.store()
						}
					})
				}
				measure("read", func() {})
				measure("insert", func() { shape.add(s.state, next); next++ })
				measure("replace", func() { shape.drop(s.state, size-1); shape.add(s.state, size-1) })
				measure("whole", func() { s.Tracker = track.Tracker{} })
				measure("load", func() { s = newStoredReceiver[growingState](b, s.units) })
			})
		}
	}
}
