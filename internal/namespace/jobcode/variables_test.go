package jobcode

import (
	"regexp"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/warning"
)

// A case has the changed variables, the imports and the source. A semicolon before a declaration
// stands for a new line.
type variablesCase struct{ want, imports, source string }

const (
	seeded = "var rng = rand.New(rand.NewPCG(1, 2)); "
	lcg    = "type lcg struct{ x uint64 }; func (l *lcg) Uint64() uint64 { l.x++; return l.x }; "
	grid   = "type grid struct{ n int; rows [][]int }; var base = &grid{rows: [][]int{{1}}}; "
	queue  = "type queue struct{ sort.IntSlice; all []*int }; func (q *queue) Push(x any) { q.all = append(q.all, x.(*int)) }; " +
		"func (q *queue) Pop() any { return q.all[0] }; "
	distuv = "gonum.org/v1/gonum/stat/distuv math/rand/v2"
)

var changing = []variablesCase{
	{"rng", "math/rand", `var rng = rand.New(rand.NewSource(7)); func F() int { return rng.Int() }`},
	{"rng", "math/rand/v2", seeded + `func draw(r *rand.Rand) int { return r.Int() }; func F() int { return draw(rng) }`},
	{"rng", "math/rand/v2", seeded + `type walk struct{ r *rand.Rand; n int }; func F() int { w := &walk{r: rng}; w.n++; return w.r.Int() }`},
	{"rng", "math/rand/v2", seeded + `func F() int { w := struct{ *rand.Rand }{rng}; return w.Int() }`},
	{"rng", "math/rand/v2", seeded + `func F() int { next := rng.Int; return next() }`},
	{"rng", "math/rand/v2", seeded + `func F() int { return (*rand.Rand).Int(rng) }`},
	{"rng", "math/rand/v2", seeded + `var same = rng; func F() int { return same.Int() }`},
	{"rng", "math/rand/v2", seeded + `func F() int { var r interface{ Int() int } = rng; return r.Int() }`},
	{"rng", "math/rand/v2", seeded + `func draw[R interface{ Int() int }](all ...R) int { return all[0].Int() }; func F() int { return draw(rng) }`},
	{"rng", "math/rand/v2", seeded + `func draw(r *rand.Rand) int { if r == nil { r = rng }; return r.Int() }; func F() int { return draw(nil) }`},
	{"rng", "math/rand/v2", seeded + `func F(n uint64) int { r := rng; if n > 0 { r = rand.New(rand.NewPCG(1, n)) }; return r.Int() }`},
	{"rng", "math/rand/v2", seeded + `func get() (r *rand.Rand, err error) { r = rng; return }; func F() int { r, _ := get(); return r.Int() }`},
	{"rng", "math/rand/v2", seeded + `func F() int { c := make(chan int); go func() { c <- rng.Int() }(); return <-c }`},
	{"rng", "math/rand/v2 sync", "var rng *rand.Rand\nvar once sync.Once; func F() int { once.Do(func() { rng = rand.New(rand.NewPCG(1, 2)) }); return rng.Int() }"},
	{"rng", "math/rand/v2", "package main\nvar rng *rand.Rand; func init() { rng = rand.New(rand.NewPCG(1, 2)) }; func main() {}; func F() int { return rng.Int() }"},
	{"rng", "math/rand/v2 ns/data", "rng := rand.New(rand.NewPCG(1, 2)); var size = data.N; func F() int { return rng.Int() }"},
	{"rng", "math/rand/v2 ns/data", seeded + "func F(data.Row) int { return rng.Int() }"},
	{"next", "math/rand/v2", `var next = rand.New(rand.NewPCG(1, 2)).Int; func F() int { return next() }`},
	{"get", "math/rand/v2 sync", `var get = sync.OnceValue(func() *rand.Rand { return rand.New(rand.NewPCG(1, 2)) }); func F() int { return get().Int() }`},
	{"seed", "math/rand", `var seed = rand.NewSource(7); func F() int { return rand.New(seed).Int() }`},
	{"seed", "math/rand/v2", lcg + `var seed lcg; func F() int { return rand.New(&seed).Int() }`},
	{"noise", distuv, `var noise = distuv.Normal{Sigma: 1, Src: rand.NewPCG(1, 2)}; func F() float64 { return noise.Rand() }`},
	{"kinds", distuv, `var kinds = distuv.NewCategorical([]float64{1}, rand.NewPCG(1, 2)); func F() float64 { return kinds.Rand() }`},
	{"rng", distuv, seeded + `func F() float64 { return distuv.Normal{Sigma: 1, Src: rng}.Rand() }`},
	{"a, b", "", `var a, b, c int; func F() int { a++; b = c; return a }`},
	{"seen", "", `var seen = map[int]bool{}; func F(n int) { m := seen; m[n] = true }`},
	{"seen", "", `var seen = map[int]bool{}; func get() map[int]bool { return seen }; func F(n int) { delete(get(), n) }`},
	{"table", "", `var table []int; func F() int { if table == nil { table = []int{1} }; return table[0] }`},
	{"g", "", lcg + `var g lcg; func F() uint64 { return g.Uint64() }`},
	{"g", "", lcg + `var g any = new(lcg); func F() { switch x := g.(type) { case *lcg: x.Uint64() } }`},
	{"g", "", `type count int; func (c *count) next() { *c++ }; var g interface{ next() } = new(count); func F() { g.next() }`},
	{"n", "", `var n int; func add[T ~int](p *T) { *p++ }; func F() { add[int](&n) }`},
	{"s", "", `type stack[T any] struct{ all []T }; func (s *stack[T]) push(x T) { s.all = append(s.all, x) }; var s stack[int]; func F() { s.push(1) }`},
	{"n", "", `var n int; var steps = map[string]func(){"a": func() {}, "b": func() { n++ }}; func F(s string) { steps[s]() }`},
	{"next", "", `func counter() func() int { n := 0; return func() int { n++; return n } }; var next = counter(); func F() int { return next() }`},
	{"rows", "", `var rows [][]int; func F() { for _, r := range rows { r[0]++ } }`},
	{"rows", "slices", `var rows = [][]int{{1}}; func F() { slices.Clone(rows)[0][0]++ }`},
	{"rows", "", `var rows = [][]int{{1}}; func all(yield func([]int) bool) { yield(rows[0]) }; func F() { for r := range all { r[0]++ } }`},
	{"base", "", grid + `func F() { g := *base; g.rows[0][0]++ }`},
	{"first", "", `var first = []int{1}; func F() { a, b := first, []int{0}; for range 9 { b[0] = a[0] + 1; a, b = b, a } }`},
	{"xs", "", `var xs = []int{1, 2}; func F(n int) []int { kept := xs[:0]; return append(kept, n) }`},
	{"xs", "", `var xs [4]int; func F(n int) { copy(xs[:], []int{n}) }`},
	{"xs", "sort", `var xs []int; func F() { sort.Sort(sort.Reverse(sort.IntSlice(xs))) }`},
	{"xs", "math/rand/v2", `var xs = []int{1, 2}; func F() { rand.Shuffle(2, func(i, j int) { xs[i], xs[j] = xs[j], xs[i] }) }`},
	{"next", "iter slices", `var next, stop = iter.Pull(slices.Values([]int{1})); func F() int { n, _ := next(); return n }`},
	{"ids", "", `var ids = make(chan int, 9); func F() int { return <-ids }`},
	{"n", "sync/atomic", `var n atomic.Int64; func F() int64 { return n.Add(1) }`},
	{"m", "sync", `var m sync.Map; func F(n int) { m.Store(n, n) }`},
	{"h", "crypto/sha256", `var h = sha256.New(); func F(b []byte) []byte { h.Write(b); return h.Sum(nil) }`},
	{"b", "fmt strings", `var b strings.Builder; func F(s string) int { fmt.Fprint(&b, s); return b.Len() }`},
	{"in", "bufio strings", `var in = bufio.NewScanner(strings.NewReader("a")); func F() bool { return in.Scan() }`},
	{"sum", "math/big", `var sum = new(big.Int); func F(n int64) { sum.Add(sum, big.NewInt(n)) }`},
	{"last", "encoding/json", `var last struct{ N int }; func F(b []byte) int { json.Unmarshal(b, &last); return last.N }`},
	{"m", "gonum.org/v1/gonum/mat", `var m = mat.NewDense(1, 1, nil); func F() { m.RawRowView(0)[0]++ }`},
	{"rng", "math/rand/v2", seeded + `func F(n *uint64) int { r := rng; if n != nil { r = rand.New(rand.NewPCG(1, *n)) }; return r.Int() }`},
	{"base", "encoding/json", `var base = struct{ M map[string]int }{map[string]int{}}; func F(b []byte) { c := base; json.Unmarshal(b, &c) }`},
	{"m", "maps", `var m = map[int][]int{1: {1}}; func F() { own := map[int][]int{}; maps.Copy(own, m); own[1][0]++ }`},
	{"all", "slices", `var all = []*int{new(int)}; func F() { *slices.MinFunc(all, func(a, b *int) int { return *a - *b })++ }`},
	{"root", "container/heap sort", queue + `var root int; func F() { var q queue; heap.Push(&q, &root); *heap.Pop(&q).(*int)++ }`},
	{"q", "container/heap sort", queue + `var q queue; func F() { heap.Push(&q, new(int)) }`},
	{"rng", "gonum.org/v1/gonum/optimize math/rand/v2", seeded +
		`func F() { optimize.Minimize(optimize.Problem{Func: func([]float64) float64 { return rng.Float64() }}, nil, nil, nil) }`},
	{"n", "ns/gate", `var n int; func F() bool { n++; return gate.open }`},
	{"n", "", "//farm:cache\nvar memo = map[int]int{}\nvar n int; func F() { memo[1]++; n++ }"},
	{"n", "", "var memo = map[int]int{} //farm:cache\nvar n int; func F() { memo[1]++; n++ }"},
	{"n", "", "var (\n//farm:cache\n// More text.\na, b int\nn int\n); func F() { a++; b++; n++ }"},
	{"n", "", "//farm:cache\nvar (\na = len([]int{})\nb int\n)\nvar n int; func F() { a++; b++; n++ }"},
}

var harmless = []variablesCase{
	{"", "math/rand/v2", `func F(n int) int { rng := rand.New(rand.NewPCG(7, uint64(n))); return rng.Int() + rand.Int() }`},
	{"", "math/rand/v2", seeded + `var table = rng.Perm(9); func F(n int) int { return table[n] }`},
	{"", "math/rand/v2", seeded + `func draw(r *rand.Rand) int { if r == nil { r = rng }; return r.Int() }; func F(n uint64) int { return draw(rand.New(rand.NewPCG(1, n))) }`},
	{"", distuv, `var noise = distuv.Normal{Sigma: 1}; func F() float64 { return noise.Rand() }`},
	{"", distuv, `var noise = distuv.Normal{Src: rand.NewPCG(1, 2)}; func F(n uint64) float64 { d := noise; d.Src = rand.NewPCG(1, n); return d.Rand() + noise.Prob(1) }`},
	{"", "", "//farm:cache\nvar memo = map[int]int{}; func F(n int) int { if n > 1 && memo[n] == 0 { memo[n] = F(n-1) + F(n-2) }; return memo[n] }"},
	{"", "", "func table() func(int) { m := map[int]int{}; return func(n int) { m[n]++ } }\n//farm:cache\nget := table(); func F(n int) { get(n) }"},
	{"", "", `var total int; func Add(n int) { total += n }; func F(n int) int { return n + total }`},
	{"", "", "const debug = false; var calls int; func F() { if debug { calls++ } }"},
	{"", "regexp", `var word = regexp.MustCompile("a+"); func F(s string) []string { all := word.FindAllString(s, -1); all[0] = ""; return all }`},
	{"", "strings encoding/base64", `var r, e = strings.NewReplacer("a", "b"), base64.StdEncoding.Strict(); func F(s string, b []byte) { r.Replace(s); e.Decode(b, b) }`},
	{"", "bytes text/template", `var page = template.Must(template.New("").Parse("")); func F() { var b bytes.Buffer; page.Execute(&b, page) }`},
	{"", "math/big", `var one = big.NewInt(1); func F(n int64) int { x := new(big.Int).Set(one); x.Add(x, one); return one.Cmp(x) + int(one.Uint64()) }`},
	{"", "gonum.org/v1/gonum/mat", `var m = mat.NewDense(1, 1, nil); func F() float64 { c := mat.DenseCopyOf(m); c.Mul(m, m.T()); return m.At(0, 0) }`},
	{"", "fmt io log os", "var out io.Writer = os.Stderr; func F() { log.Println(1); fmt.Fprintln(out, 1) }"},
	{"", "bytes", `var data = []byte("a"); func F() { bytes.NewReader(data).ReadByte(); b := []byte(string(data)); b[0]++ }`},
	{"", "sync", `var mu sync.RWMutex; func F() { mu.Lock(); defer mu.Unlock() }`},
	{"", "", `var turns = make(chan bool, 1); func F() { turns <- true; defer func() { <-turns }() }`},
	{"", "bytes sync", `var pool = sync.Pool{New: func() any { return new(bytes.Buffer) }}; func F() { b := pool.Get().(*bytes.Buffer); b.Reset(); pool.Put(b); b.Reset() }`},
	{"", "sync", `var calls int; var table = sync.OnceValue(func() []int { calls++; return []int{1} }); func F() int { return table()[0] }`},
	{"", "sync", "var once sync.Once\nvar table []int; func fill() { table = make([]int, 1); table[0]++ }; func F() int { once.Do(fill); return table[0] }"},
	{"", "sync", `type lazy struct{ sync.Once; xs []int }; func (l *lazy) get() []int { l.Do(func() { l.xs = []int{1} }); return l.xs }; var l lazy; func F() int { return l.get()[0] }`},
	{"", "", "package main\nvar table [9]int; func fill(xs []int) { xs[0]++ }; func init() { fill(table[:]) }; func main() {}; func F() int { own := table; fill(own[:]); return own[0] }"},
	{"", "", `var xs = []int{1}; func same(xs []int) []int { return xs }; func F() { same(make([]int, 1))[0] = same(xs)[0] }`},
	{"", "slices", `var xs = []int{2, 1}; func median(xs []int) int { xs = slices.Clone(xs); slices.Sort(xs); return xs[0] }; func F() int { return median(xs) }`},
	{"", "sort", `var xs = []int{2, 1}; func F() { ys := append([]int(nil), xs...); sort.Ints(ys); for _, x := range xs { x++ }; sort.IsSorted(sort.IntSlice(xs)) }`},
	{"", "maps slices", `var m = map[int]int{}; func F() { own := maps.Clone(m); own[1]++; slices.Reverse(slices.Sorted(maps.Keys(m))) }`},
	{"", "slices", grid + `func (g grid) clone() *grid { g.rows = slices.Clone(g.rows); for i, r := range g.rows { if r != nil { g.rows[i] = slices.Clone(r) } }; return &g }; ` +
		`func F(n int) { if n > 0 { base.clone().rows[0][0]++ } }`},
	{"", "", grid + `func F() { a, b := *base, grid{rows: [][]int{{0}}}; a.n++; b.rows[0][0] = a.rows[0][0] }`},
	{"", "", `type conf struct{ m map[int]int }; var base conf; func F() { c := base; if c.m == nil { c.m = map[int]int{} }; c.m[1]++ }`},
	{"", "", `type node struct{ next *node }; var root = &node{}; func F() { queue := []*node{root}; for len(queue) > 0 { queue[0] = queue[0].next; queue = append(queue[1:], root) } }`},
	{"", "", lcg + `type fixed struct{}; func (*fixed) Uint64() uint64 { return 1 }; var g interface{ Uint64() uint64 } = &fixed{}; func F() uint64 { return g.Uint64() }`},
	{"", "", `var table = []int{1}; func F(n int) int { table := []int{table[n]}; table[0]++; return table[0] }`},
	{"", "", `var first = []int{1}; func F() { states := [][]int{first}; states = append(states, make([]int, 1)); states[1][0]++ }`},
	{"", "encoding/json time", `var base = struct{ At time.Time; m map[int]int }{time.Now(), map[int]int{}}; func F(b []byte) { c := base; json.Unmarshal(b, &c) }`},
	{"", "maps", `var m = map[int]int{}; func F() { own := map[int]int{}; maps.Copy(own, m); own[1]++ }`},
	{"", "container/heap sort", queue + `var root int; func F() int { var q queue; heap.Push(&q, &root); return *heap.Pop(&q).(*int) }`},
	{"", "slices", `var xs = []int{1}; func F() { own := xs; if len(own) > 0 { own = slices.Clone(own) }; clear(own) }`},
	{"", "ns/gate", `func F() { gate.n++ }`},
}

func (c variablesCase) cell() string {
	source := strings.NewReplacer("; func ", "\nfunc ", "; var ", "\nvar ", "; type ", "\ntype ").Replace(c.source)
	imports := ""
	for path := range strings.FieldsSeq(c.imports) {
		imports += "import \"" + path + "\"\n"
	}
	if rest, isProgram := strings.CutPrefix(source, "package main\n"); isProgram {
		return "package main\n" + imports + rest
	}
	return imports + source
}

// namedIn returns the variables that a refusal names.
func namedIn(f *api.Finding) string {
	names := regexp.MustCompile(`variables? (.*), so its`).FindStringSubmatch(f.GetMessage())
	if !f.GetRefusesNew() || names == nil {
		return f.GetMessage()
	}
	return regexp.MustCompile(` \(in \w+\)`).ReplaceAllString(names[1], "")
}

func TestChangedVariables(t *testing.T) {
	for _, c := range append(changing, harmless...) {
		report := Check(&api.CheckCode{Source: c.cell(), Call: "F"})
		if report.Refusal.GetCode() == warning.NotAllowedCode && strings.Contains(c.imports, "gonum") { // this build lacks it
			continue
		}
		got := report.Refusal.GetMessage()
		for _, f := range report.Warnings {
			got += namedIn(f)
		}
		if got != c.want {
			t.Errorf("got %q, want %q for\n%s", got, c.want, c.cell())
		}
	}
}

// The source of a namespace does not show the values of its variables.
func TestChangedVariablesOfANamespace(t *testing.T) {
	for _, c := range []variablesCase{
		{"rng", "math/rand/v2", seeded + `func F() int { return rng.Int() }`},
		{"seed", "math/rand", `var seed = rand.NewSource(7); func F() int { return rand.New(seed).Int() }`},
		{"base", "", grid + `func F() { g := *base; g.rows[0][0]++ }`},
		{"g", "", lcg + `var g interface{ Uint64() uint64 } = &lcg{}; func F() uint64 { return g.Uint64() }`},
		{"", "slices", grid + `func F() { g := *base; g.n++; slices.Sort(slices.Clone(g.rows[0])) }`},
		{"", "", `var memo = map[int]int{}; func F() { memo[1]++ }`},
	} {
		unit, err := namespace.Imports(nil).Compile(nil, namespace.EngineVM, c.cell())
		if err != nil {
			t.Fatal(err)
		}
		if got := namedIn(OfStoredVariables(unit.Env, "F", []string{"memo"})); got != c.want {
			t.Errorf("got %q, want %q for\n%s", got, c.want, c.cell())
		}
	}
}
