package cell

import (
	"strings"
	"testing"
)

func TestChangedVars(t *testing.T) {
	for _, c := range []struct{ want, imports, src string }{
		{"rng", "math/rand", `var rng = rand.New(rand.NewSource(7)); func F() int { return rng.Int() }`},
		{"rng", "math/rand/v2", `var rng = rand.New(rand.NewPCG(1, 2)); func draw(r *rand.Rand) int { return r.Int() }; func F() int { return draw(rng) }`},
		{"seed", "math/rand", `var seed = rand.NewSource(7); func F() int { return rand.New(seed).Int() }`},
		{"rng", "math/rand", `var rng = rand.New(rand.NewSource(7)); type walk struct{ r *rand.Rand; n int }; func F() int { w := &walk{r: rng}; w.n++; return w.r.Int() }`},
		{"a b", "", `var a, b, c int; func F() int { a++; b = c; return a }`},
		{"seen", "", `var seen = map[int]bool{}; func F(n int) { m := seen; m[n] = true }`},
		{"seen", "", `var seen = map[int]bool{}; func get() map[int]bool { return seen }; func F(n int) { delete(get(), n) }`},
		{"g", "", `type lcg struct{ x int }; func (l *lcg) next() int { l.x++; return l.x }; var g lcg; func F() int { return g.next() }`},
		{"g", "", `type lcg int; func (l *lcg) next() { *l++ }; var g interface{ next() } = new(lcg); func F() { g.next() }`},
		{"n", "", `var n int; func add[T ~int](p *T) { *p++ }; func F() { add(&n) }`},
		{"n", "", `var n int; var step = func() { n++ }; func F() { step() }`},
		{"next", "", `func counter() func() int { n := 0; return func() int { n++; return n } }; var next = counter(); func F() int { return next() }`},
		{"rows", "", `var rows [][]int; func F() { for _, r := range rows { r[0]++ } }`},
		{"xs", "sort", `var xs []int; func F() { sort.Ints(xs) }`},
		{"n", "sync/atomic", `var n atomic.Int64; func F() int64 { return n.Add(1) }`},
		{"h", "hash/fnv", `var h = fnv.New32(); func F(b []byte) uint32 { h.Write(b); return h.Sum32() }`},
		{"b", "strings", `var b strings.Builder; func F(s string) int { b.WriteString(s); return b.Len() }`},
		{"n", "ns/gate", `var n int; func F() bool { n++; return gate.open }`},

		{"", "math/rand", `func F(n int64) int { rng := rand.New(rand.NewSource(n)); return rng.Int() }`},
		{"", "", `var total int; func Add(n int) { total += n }; func F(n int) int { return n + total }`},
		{"", "regexp", `var word = regexp.MustCompile("a+"); func F(s string) bool { return word.MatchString(s) }`},
		{"", "strings", `var r = strings.NewReplacer("a", "b"); func F(s string) string { return r.Replace(s) }`},
		{"", "math/big", `var one = big.NewInt(1); func F(n int64) int { x := big.NewInt(n); x.Add(x, one); return one.Cmp(x) }`},
		{"", "", `type conf struct{ n int; xs []int }; var base conf; func (c *conf) size() int { return c.n }; func F() int { c := base; c.n++; return c.n + base.size() }`},
		{"", "slices", `var xs = []int{2, 1}; func F() int { ys := slices.Clone(xs); slices.Sort(ys); for _, x := range xs { x++ }; return ys[0] }`},
		{"", "", `var table = fill(); var calls int; func fill() []int { calls++; return []int{1} }; func F(n int) int { table := []int{table[n]}; table[0]++; return table[0] }`},
		{"", "sync", `var once sync.Once; var table []int; func F() int { once.Do(func() { table = []int{1} }); return table[0] }`},
		{"", "ns/gate", `func F() { gate.n++ }`},
		{"", "", `func F( {`},
	} {
		src := strings.NewReplacer("; func ", "\nfunc ", "; var ", "\nvar ", "; type ", "\ntype ").Replace(c.src)
		if c.imports != "" {
			src = "import \"" + c.imports + "\"\n" + src
		}
		for _, head := range []string{"", "package p\n"} {
			if got := strings.Join(NewCompilerFor(VM).ChangedVars(head+src, "F"), " "); got != c.want {
				t.Errorf("got %q, want %q for\n%s", got, c.want, head+src)
			}
		}
	}
}
