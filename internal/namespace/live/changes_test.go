package live

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"weak"

	"farm/internal/base/wire/changes"
	"farm/internal/engine/vm/gonum"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/testutil/seeds"
)

// usualBlockBytes is the setting outside tests.
var usualBlockBytes = changes.BlockBytes

// inPlace has the options of a worker's child.
var inPlace = LoadOptions{Storing: changes.Storing{InPlace: true}}

// setTracking changes the settings of trackers until the test ends.
func setTracking(t *testing.T, blockBytes int, verifying bool) {
	oldBytes, oldVerifying := changes.BlockBytes, changes.Verifying
	t.Cleanup(func() { changes.BlockBytes, changes.Verifying = oldBytes, oldVerifying })
	changes.BlockBytes, changes.Verifying = blockBytes, verifying
}

// writeFamily is a namespace with statements that write to it, one on each line. In a statement, I
// and J are random numbers below 20, and N is a positive number that differs each time.
type writeFamily struct {
	name, setup, writes string
	vmOnly              bool
}

const writeImports = `import ("encoding/json"; "fmt"; "maps"; "math/big"; "net/url"; "runtime"; "slices"; "sort"; "strings"; "sync"; "time")
var I, J, N int
func key(i int) string { return fmt.Sprint("k", i*7) }
`

var writeFamilies = []writeFamily{
	{name: "lists", setup: `x, texts, log := make([]int, 40), make([]string, 20), make([]string, 0, 9)
		var array [20][3]float32
		var part []int
		var p *int
		grid := make([][]float64, 20)
		for i := range grid { grid[i] = make([]float64, 20) }
		func set(s []int) { s[J] = -N }`, writes: `x[I] = N << uint(J)
		set(x[I:])
		copy(x[I:], []int{N, N})
		clear(x[I:I+J])
		x[0] = N; sort.Ints(x)
		x[0] = N; sort.Slice(x, func(a, b int) bool { return x[a] < x[b] })
		x = x[:20+I]; x[I]++
		x = x[:40]
		part = x[I:I+3:I+5]
		part = append(part, N)
		part = nil
		p = &x[J]
		if p != nil { *p = N }
		p = nil
		texts[I] = strings.Repeat("a", N%200)
		log = append(log, key(N))
		array[I][J%3]++
		grid[I][J]++
		grid[I], grid[J] = grid[J], grid[I]
		grid[I] = grid[J]
		grid[I] = make([]float64, 20)
		json.Unmarshal([]byte(fmt.Sprint(N)), &x[I])`},
	{name: "maps", setup: `type Key struct { A int8; B string }
		m, f, k, odd := map[string]int{}, map[int]float64{}, map[Key]string{}, map[float64]int{}
		var alias map[string]int
		func fill() { for i := 0; i < 20; i++ { m[key(i)] = i; f[i*50] = 1; k[Key{int8(i), "b"}] = "c" } }
		fill()`, writes: `m[key(I)] = N
		m[key(N)] = I
		m[""] = N
		{ own, at, n := m, key(I), N; own[at] += n }
		{ own, at := f, I*50; own[at] += 0.5 }
		f[-N] = 2
		k[Key{int8(I), key(J)}] = key(N)
		delete(k, Key{int8(I), "b"})
		delete(m, key(I))
		for i := I; i < I+4; i++ { delete(m, key(i)) }
		for i := 0; i < 130; i++ { f[i*50] = float64(N) }
		clear(f)
		fill()
		odd[float64(I)] = N
		{ zero := 0.0; odd[zero/zero] = 1 }
		alias = m
		if alias != nil { alias[key(J)] = N }
		alias = nil
		json.Unmarshal([]byte(fmt.Sprintf("{%q: %d}", key(I), N)), &m)`},
	{name: "objects", vmOnly: true, setup: `type Account struct { sync.Mutex; n int; at time.Time; next *Account; tags map[string]bool; c chan int }
		func (a *Account) Add() { a.n += N }
		func (a *Account) String() string { a.n++; return "changed" }
		type Adder interface{ Add() }
		accounts, boxes, mixed, sums := map[int]*Account{}, make([]any, 20), map[int]any{}, map[int]*big.Int{}
		byAny, byPointer, nested := map[any]int{}, map[*Account]int{}, []map[int]int{{}, {}, {1: 2}}
		var adder Adder
		var text strings.Builder
		func counter() func() { s := make([]int, 20); return func() { s[I]++ } }
		func one() {}
		func two() {}
		count, steps := counter(), []func(){one, one}
		for i := range 20 { accounts[i] = &Account{n: i, tags: map[string]bool{}}; mixed[i] = i; sums[i] = big.NewInt(1 << 40) }`, writes: `accounts[I].Add()
		_ = fmt.Sprint(accounts[I])
		accounts[I].at = time.Unix(int64(N), 0).UTC()
		accounts[I].next = accounts[J]
		accounts[I].next = nil
		accounts[I].tags[key(J)] = true
		accounts[I], accounts[J] = accounts[J], accounts[I]
		accounts[N+20] = &Account{}
		accounts[N+20] = nil
		accounts[I].Lock()
		accounts[I].c = make(chan int)
		adder = accounts[I]
		if adder != nil { adder.Add() }
		adder = nil
		{ var wg sync.WaitGroup; for i := range 3 { wg.Go(accounts[I].Add); wg.Wait(); wg.Go(func() { nested[i][J] = N }) }; wg.Wait() }
		nested[0], nested[2] = nested[2], nested[0]
		boxes[I] = N
		boxes[I] = key(N)
		clear(boxes)
		mixed[I] = float64(N)
		mixed[I] = N
		mixed[I] = []int{N}
		for _, v := range mixed { if s, ok := v.([]int); ok { s[0]++ } }
		sums[I].SetInt64(int64(N))
		text.WriteString(key(N))
		byAny[I] = N; byAny[key(J)] = N
		byPointer[&Account{n: N}] = I
		for a := range byPointer { a.n = -a.n }
		count()
		steps[0], steps[1] = two, two
		steps[0], steps[1] = one, one`},
	{name: "growth", setup: `type Node struct { Key int; Left, Right *Node; Words []string }
		var tree, spare *Node
		rows, index, queue := map[string]*Node{}, map[int][]int{}, []*Node{}
		func insert(at **Node, n *Node) {
			for *at != nil { if n.Key < (*at).Key { at = &(*at).Left } else { at = &(*at).Right } }
			*at = n
		}
		func find(k int) *Node { n := tree; for k > 0 && n.Left != nil { n = n.Left; k-- }; return n }
		for i := 0; i < 20; i++ { insert(&tree, &Node{Key: i * 7 % 20}); rows[key(i)] = &Node{}; index[i] = []int{i} }`, writes: `insert(&tree, &Node{Key: I})
		find(I%3).Right = nil
		if l := tree.Left; l != nil { tree.Left = l.Right; l.Right = tree; tree = l }
		rows[key(N)] = &Node{Key: N}
		rows[key(I)] = &Node{Words: []string{key(N)}}
		delete(rows, key(I))
		if n := rows[key(I)]; n != nil { n.Left = rows[key(J)]; n.Words = append(n.Words, "w") }
		index[I] = append(index[I], N); index[N] = []int{J}
		if len(index[I]) > 0 { index[I] = index[I][1:] }
		delete(index, J)
		queue = append(queue, &Node{Key: N}, &Node{Key: I})
		if len(queue) > 0 { queue = queue[1:] }
		spare = rows[key(I)]; delete(rows, key(I))
		rows[key(J)] = spare
		spare = nil
		runtime.GC()`},
	{name: "libraries", vmOnly: true, setup: `import "text/template"
		m, query, x := map[string]int{}, url.Values{}, make([]int, 20)
		holder := struct{ M map[string]int }{map[string]int{}}
		for i := range 20 { m[key(i)] = i; query.Set(key(i), "v") }
		func entry() []byte { return fmt.Appendf(nil, "{%q: %d}", key(I), N) }`, writes: `maps.Copy(m, map[string]int{key(I): N})
		maps.DeleteFunc(m, func(k string, _ int) bool { return k == key(I) })
		func() { defer delete(m, key(I)) }()
		func() { defer json.Unmarshal(entry(), &m) }()
		{ list := []func([]byte, any) error{json.Unmarshal}; list[0](entry(), &m) }
		{ var box any = &m; json.NewDecoder(strings.NewReader(string(entry()))).Decode(&box) }
		json.Unmarshal(fmt.Appendf(nil, "{\"M\": %s}", entry()), &holder)
		template.Must(template.New("").Funcs(template.FuncMap{"read": json.Unmarshal}).Parse("{{read .J .M}}")).Execute(new(strings.Builder), map[string]any{"J": entry(), "M": &m})
		query.Del(key(I))
		{ set := query.Set; set(key(I), key(N)) }
		interface{ Add(string, string) }(query).Add(key(N), "v")
		x[I] = N; slices.Reverse(x)
		fmt.Sscan(fmt.Sprint(N), &x[I])`},
	{name: "gonum", vmOnly: true, setup: `import ("gonum.org/v1/gonum/floats"; "gonum.org/v1/gonum/graph/simple"; "gonum.org/v1/gonum/mat")
		x, dense, g := make([]float64, 20), mat.NewDense(20, 20, nil), simple.NewDirectedGraph()`, writes: `floats.AddConst(1, x[I:])
		mat.NewVecDense(20, x).SetVec(I, float64(N))
		dense.Set(I, J, float64(N))
		dense.Scale(2, dense)
		dense.SetRow(I, x)
		g.SetEdge(g.NewEdge(simple.Node(I), simple.Node(20+J)))
		g.RemoveNode(int64(I))`},
}

// TestGeneratedWrites has two oracles: the tracker verifies itself, and a second namespace decodes
// and encodes all its variables for each cell.
func TestGeneratedWrites(t *testing.T) {
	onEngines(t, func(t *testing.T, engine string) {
		for _, f := range writeFamilies {
			lacksGonum := f.name == "gonum" && len(gonum.Packages()) == 0
			if lacksGonum || (f.vmOnly && engine != ns.EngineVM) {
				continue
			}
			for seed := range seeds.Range(1, 3) {
				t.Run(fmt.Sprint(f.name, "/", seed), func(t *testing.T) { f.check(t, engine, seed) })
			}
		}
	})
}

func (f writeFamily) check(t *testing.T, engine string, seed uint64) {
	setTracking(t, []int{16, 64, 200}[seed%3], true)
	warm, cold := newOn(t, engine, LoadOptions{Storing: changes.Storing{InPlace: seed != 2}}), newOn(t, engine, LoadOptions{})
	defer warm.Close()
	defer cold.Close()
	reader := New(LoadOptions{})
	defer reader.Close()
	writes := strings.Split(f.writes, "\n")
	for _, l := range []*Loaded{warm, cold} {
		mustRun(t, l, writeImports+"fail := false")
		mustRun(t, l, f.setup)
		mustRun(t, l, "func choose(c [4]int) { I = c[0]; J = c[1]; N = c[2]; fail = c[3] == 0 }")
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for step := range 12 * len(writes) {
		source := writes[random.IntN(len(writes))]
		if random.IntN(12) == 0 {
			source += "\n" + writes[random.IntN(len(writes))]
		}
		choice := fmt.Appendf(nil, "[%d,%d,%d,%d]", random.IntN(20), random.IntN(20), step+1, random.IntN(8))
		forgetValues(cold)
		if random.IntN(10) == 0 {
			forgetValues(warm)
		}
		got, want := runWrite(t, warm, source, choice), ""
		withoutOutlines(func() { want = runWrite(t, cold, source, choice) })
		if got != want {
			t.Errorf("the error is %q, want %q", got, want)
		}
		sameItems(t, encodedAgain(t, reader, warm.Items(), cold.Items()), cold.Items())
		if t.Failed() {
			t.Fatalf("step %d with %s: %s", step, choice, source)
		}
	}
}

// forgetValues makes the next run decode its variables.
func forgetValues(l *Loaded) {
	for _, inst := range l.instances {
		for _, v := range inst.vars {
			v.item = nil
		}
	}
}

// withoutOutlines calls a function while all variables are encoded completely.
func withoutOutlines(f func()) {
	defer func(before int) { changes.BlockBytes = before }(changes.BlockBytes)
	changes.BlockBytes = 1 << 30
	f()
}

// sameValues is like sameItems, but allows other numbers for the objects of variables.
func sameValues(t *testing.T, a, b ns.Items) {
	t.Helper()
	a, b = renumbered(t, a, b)
	sameItems(t, a, b)
}

// renumbered returns two namespaces with complete encodings of the variables whose bytes differ.
func renumbered(t *testing.T, a, b ns.Items) (_, _ ns.Items) {
	t.Helper()
	l := New(LoadOptions{})
	defer l.Close()
	return encodedAgain(t, l, a, b), encodedAgain(t, l, b, a)
}

// encodedAgain returns items after a live namespace has decoded and completely encoded the
// variables that differ from other items.
func encodedAgain(t *testing.T, l *Loaded, items, other ns.Items) ns.Items {
	t.Helper()
	var source []string
	for key := range items {
		if name, isVar := strings.CutPrefix(key, item.VarPrefix); isVar && other[key] != nil && !bytes.Equal(items[key], other[key]) {
			source = append(source, "_ = "+name)
		}
	}
	if len(source) == 0 {
		return items
	}
	slices.Sort(source)
	forgetValues(l)
	if err := l.Restore(items.Clone()); err != nil {
		t.Fatal(err)
	}
	withoutOutlines(func() { mustRun(t, l, strings.Join(source, "\n")) })
	return l.Items().Clone()
}

// runWrite runs statements with a choice of numbers, and returns the text of the error.
func runWrite(t *testing.T, l *Loaded, source string, choice []byte) string {
	defer func() {
		if r := recover(); r != nil {
			t.Fatalf("%s with %s: %v", source, choice, r)
		}
	}()
	if _, err := l.Run(t.Context(), ns.Run{Call: "choose", Inputs: []json.RawMessage{choice}}); err != nil {
		t.Fatal(err)
	}
	_, err := run(t, l, source+"\nif fail { panic(1) }")
	if unkept(err) {
		return "cannot be kept" // the path in the message depends on the order of a map
	}
	if _, panicked := errors.AsType[*ns.PanicError](err); err != nil && !panicked {
		t.Fatalf("%s: %v", source, err)
	}
	return text(err)
}

// The references of the unit keep their order, but the last node is no longer reachable.
func TestMovedReference(t *testing.T) {
	setTracking(t, 64, true)
	l := New(LoadOptions{})
	defer l.Close()
	mustRun(t, l, "type Node struct { next *Node; text string }\nx := Node{next: &Node{text: `"+strings.Repeat("a", 200)+"`}}")
	mustRun(t, l, "x.next.next = x.next; x.next = nil")
	if n := len(l.Items()["v/x"]); n > 200 {
		t.Errorf("the item still has %d bytes", n)
	}
}

// A new string or value in an interface can get the address of a collected one. Memory then looks
// unchanged.
func TestReusedAddresses(t *testing.T) {
	for name, setup := range map[string]string{
		"string":    `x := make([]string, 1); func set(c byte) { x[0] = strings.Repeat(string(rune(c)), 3000) }`,
		"interface": `x := make([]any, 1); func set(c byte) { x[0] = [3000]byte{c} }`,
	} {
		t.Run(name, func(t *testing.T) {
			l := New(LoadOptions{})
			defer l.Close()
			mustRun(t, l, "import \"strings\"\n"+setup)
			mustRun(t, l, "set('a')")
			x := l.instances[0].vars["x"].value
			words := (*[2]*byte)(x.UnsafePointer())
			old := weak.Make(words[map[string]int{"string": 0, "interface": 1}[name]])
			x.Clear()
			runtime.GC()
			runtime.GC() // empties the pool of threads
			if old.Value() == nil {
				t.Error("the outline does not keep the old value alive")
			}
		})
	}
}

// largeShapes has variables of N elements. The benchmark uses the given size.
var largeShapes = []struct {
	name                string
	size                int
	setup, read, change string
}{
	{name: "list", size: 3_125_000, setup: `x := make([]float64, N)`, read: `x[7]`, change: `x[7]++`},
	{name: "map", size: 1_000_000, setup: `x := map[string]int{}; for i := range N { x["key"+strconv.Itoa(i)] = i }`, read: `x["key7"]`, change: `x["key7"]++`},
	{name: "growing map", size: 1_000_000, setup: `x := map[int]int{}; for i := range N { x[i] = i }`, read: `fmt.Sprint(x[7])`, change: `x[len(x)] = 1`},
	{name: "map of structs", size: 1_000_000, setup: `x := map[int]Row{}; for i := range N { x[i] = Row{"a", i} }`, read: `x[7]`, change: `x[7] = Row{"b", x[7].N + 1}`},
	{name: "map of pointers", size: 1_000_000, setup: `x := map[int]*Row{}; for i := range N { x[i] = &Row{"a", i} }`, read: `x[7]`, change: `x[7].N++`},
	{name: "growing table", size: 1_000_000, setup: `x := map[string]*Row{}; for i := range N { x["row"+strconv.Itoa(i)] = &Row{"a", i} }`, read: `x["row7"]`, change: `x["row"+strconv.Itoa(len(x))] = &Row{"b", 1}`},
	{name: "replaced row", size: 1_000_000, setup: `x := map[int]*Row{}; for i := range N { x[i] = &Row{strings.Repeat("a", 100), i} }`, read: `x[7]`, change: `x[7] = &Row{"b", x[7].N + 1}`},
	{name: "tree", size: 1_000_000, setup: `type Node struct { Row; Next [2]*Node }
		var x struct { Root *Node; Size int }
		func insert() { at := &x.Root; x.Size++; for k := x.Size; k > 1; k /= 2 { at = &(*at).Next[k%2] }; *at = &Node{Row: Row{"node", x.Size}} }
		for range N { insert() }`, read: `x.Root.N`, change: `insert()`},
	{name: "matrix", size: 3_125_000, setup: `x := make([][]float64, N/1000); for i := range x { x[i] = make([]float64, 1000) }`, read: `x[7][7]`, change: `x[7][7]++`},
	{name: "struct", size: 3_125_000, setup: `x := &struct{ n int; w []float64 }{w: make([]float64, N)}`, read: `time.Duration(x.w[7])`, change: `x.n++; x.w[7]++`},
	{name: "log", size: 1_000_000, setup: `var x []Row; for i := range N { x = append(x, Row{"line", i}) }`, read: `x[7]`, change: `x = append(x, Row{"new", 1})`},
}

// shapeSource returns a cell that sets up a shape and declares the functions read and change.
func shapeSource(shape, size int) string {
	s := largeShapes[shape]
	return "import (\"fmt\"; \"strconv\"; \"strings\"; \"time\")\ntype Row struct { Name string; N int }\nconst N = " + strconv.Itoa(size) + "\n" +
		s.setup + "\nfunc read() any { return " + s.read + " }\nfunc change() { " + s.change + " }"
}

// A complete encoding allocates at least the size of the item, and twice as much after a change.
func TestSmallStepsEncodeLittle(t *testing.T) {
	setTracking(t, usualBlockBytes, false)
	for i, s := range largeShapes {
		t.Run(s.name, func(t *testing.T) {
			l := New(inPlace)
			defer l.Close()
			mustRun(t, l, shapeSource(i, s.size/16))
			size := len(l.Items()["v/x"])
			for source, limit := range map[string]int{s.read: size / 4, "read()": size / 4, "read(); panic(1)": size / 4, "change()": size / 2} {
				if _, err := run(t, l, source); (err != nil) != strings.Contains(source, "panic") {
					t.Fatalf("%s: the error is %v", source, err)
				}
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				res, _ := run(t, l, source)
				runtime.ReadMemStats(&after)
				if n := int(after.TotalAlloc - before.TotalAlloc); n > limit {
					t.Errorf("%s allocates %d bytes for an item of %d bytes", source, n, size)
				}
				if res.Delta.Empty() == (source == "change()") {
					t.Errorf("%s changes %d items", source, len(res.Delta.Put))
				}
			}
		})
	}
}

func TestPatchesKeepTheLimit(t *testing.T) {
	l := New(LoadOptions{Limits: ns.Limits{Value: 1000}})
	defer l.Close()
	mustRun(t, l, `import "strings"; x := make([]string, 20); x[0] = strings.Repeat("a", 600)`)
	_, err := run(t, l, `x[19] = x[0]`)
	if _, ok := errors.AsType[*ns.LimitError](err); !ok {
		t.Errorf("the error is %v, want a limit", err)
	}
	if got := mustRun(t, l, `len(x[19])`).JSON; string(got) != "0" {
		t.Errorf("the failed cell has left %s bytes", got)
	}
}

// The two declarations of f need different instances, and both instances decode x from the same
// item.
func TestOverwriteReachesOtherInstances(t *testing.T) {
	l := New(inPlace)
	defer l.Close()
	mustRun(t, l, "x := make([]float64, 5000)")
	for i := range 6 {
		got := mustRun(t, l, fmt.Sprintf("func f() float64 { return x[7] + 0*%d }\nf()", i%2)).JSON
		if string(got) != strconv.Itoa(i) {
			t.Fatalf("x[7] is %s, want %d", got, i)
		}
		mustRun(t, l, "x[7] = f() + 1")
	}
	if len(l.instances) != 2 {
		t.Errorf("the test has used %d instances", len(l.instances))
	}
}

func TestRefusedDeltaOverwritesNothing(t *testing.T) {
	options := inPlace
	options.Limits.Delta = 50_000
	l := New(options)
	defer l.Close()
	mustRun(t, l, "x := make([]float64, 5000)")
	mustRun(t, l, "y := make([]float64, 5000)")
	if _, err := run(t, l, "x[7]++; y[7]++"); err == nil {
		t.Fatal("the delta is accepted")
	}
	if got := mustRun(t, l, "x[7] + y[7]").JSON; string(got) != "0" {
		t.Errorf("the failed cell has left %s", got)
	}
}

// BenchmarkLargeSteps reads and changes one element of a large variable.
func BenchmarkLargeSteps(b *testing.B) {
	for i, s := range largeShapes {
		b.Run(s.name, func(b *testing.B) {
			l := New(inPlace)
			defer l.Close()
			benchRun(b, l, shapeSource(i, s.size))
			for _, step := range []string{"read", "change"} {
				b.Run(step, func(b *testing.B) {
					b.ReportAllocs()
					for b.Loop() {
						benchRun(b, l, step+"()")
					}
				})
			}
		})
	}
}

// BenchmarkLargeRewrites measures the steps that encode a whole variable.
func BenchmarkLargeRewrites(b *testing.B) {
	for _, s := range []struct{ name, setup, step string }{
		{"list", "x := make([]float64, 3_125_000)", "x[0]++; for n := 1; n < len(x); n *= 2 { copy(x[n:], x[:n]) }"},
		{"all entries", "x := map[int]int{}; for i := range 200_000 { x[i] = i }", "for k := range x { x[k]++ }"},
		{"all objects", "x := map[int]*int{}; for i := range 200_000 { x[i] = new(int) }", "for k := range x { x[k] = new(int) }"},
	} {
		b.Run(s.name, func(b *testing.B) {
			l := New(inPlace)
			defer l.Close()
			benchRun(b, l, s.setup)
			b.ReportAllocs()
			for b.Loop() {
				benchRun(b, l, s.step)
			}
		})
	}
}
