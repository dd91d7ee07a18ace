package gobuild

import (
	"strings"
	"testing"
)

func TestCheckVariables(t *testing.T) {
	dir := t.TempDir()
	tree{"go.mod": "module lab\n\ngo 1.26.0\n", "dice/dice.go": `package dice
import "math/rand"
var rng *rand.Rand
func init() { rng = rand.New(rand.NewSource(7)) }
func Roll() int { return rng.Intn(6) }
//farm:cache
var memo = map[int]int{}
func Square(n int) int { memo[n] = n * n; return memo[n] }
`, "lab.go": `package main
import ("crypto/sha256"; "database/sql"; "farm"; "fmt"; "lab/dice"; "log/slog"; "net/http"; "os"; "sync"; "time")
var (
	first   = dice.Roll()
	digest  = sha256.New()
	client  = &http.Client{Timeout: time.Second}
	logger  = slog.New(slog.NewTextHandler(os.Stderr, nil))
	db      = sync.OnceValue(func() *sql.DB { return sql.OpenDB(nil) })
	journal, _ = os.Create("journal")
)
func Throw(int) int { return dice.Roll() }
func Hash(b []byte) []byte { digest.Write(b); return digest.Sum(nil) }
func Square(n int) int { return dice.Square(n) + first }
func Fetch(url string) (n int) {
	r, _ := client.Get(url)
	r.Header.Set("a", farm.Arg("a"))
	db().QueryRow("").Scan(&n)
	logger.Info(url)
	fmt.Fprintln(journal, url)
	return n
}
func Broken(n int) (int, int) { a, b := Square(); copy(); struct{}{1}.x++; return append(a, b, c...) }
`}.write(t, dir)
	p := load(t, dir)
	for call, want := range map[string]string{"Throw": "variable dice.rng (in Roll),", "Hash": "variable digest,", "Square": "", "Fetch": "", "Broken": ""} {
		refusal, err := p.CheckVariables(t.Context(), call)
		if err != nil || (refusal == nil) != (want == "") || !strings.Contains(refusal.GetMessage(), want) {
			t.Errorf("%s: got %v, %v, want %q", call, refusal, err, want)
		}
	}
}

// Since Go 1.24, rand.Seed does nothing.
func TestCheckVariablesAfterSeed(t *testing.T) {
	for _, c := range []struct {
		version, atStart, inCall string
		refused                  bool
	}{
		{version: "1.22", atStart: "rand.Seed(42)", refused: true},
		{version: "1.24", atStart: "rand.Seed(42)"},
		{version: "1.22", atStart: "rand.Seed(time.Now().UnixNano())"},
		{version: "1.22", atStart: "rand.Seed(42)", inCall: "rand.Seed(n)"},
	} {
		dir := t.TempDir()
		tree{"go.mod": "module lab\n\ngo " + c.version + "\n", "lab.go": `package main
import ("math/rand"; "time")
func init() { ` + c.atStart + ` }
func Draw(n int64) time.Duration { ` + c.inCall + `; return time.Duration(rand.Int63()) }
`}.write(t, dir)
		refusal, err := load(t, dir).CheckVariables(t.Context(), "Draw")
		if err != nil || strings.Contains(refusal.GetMessage(), "rand.NewSource") != c.refused {
			t.Errorf("%+v: got %v, %v", c, refusal, err)
		}
	}
}

func TestCheckVariablesInGo127(t *testing.T) {
	dir := t.TempDir()
	tree{"go.mod": "module lab\n\ngo 1.27\n", "lab.go": `package main
import "math/rand/v2"
type Base struct{ seen, own map[int]int }
type Mid struct{ Base }
type Top[T any] struct{ Mid }
func (b Base) Note[N ~int](n N) { b.seen[int(n)]++ }
func put[K comparable](m map[K]int, k K) { m[k]++ }
var seen, rng = map[int]int{}, rand.New(rand.NewPCG(1, 2))
func Key(n int) int { t := Top[int]{seen: seen}; t.seen[n]++; return len(seen) }
func OtherKey(n int) int { t := Top[int]{seen: seen, own: map[int]int{}}; t.own[n]++; return len(seen) }
func Method(n int) int { Base{seen: seen}.Note(n); return len(seen) }
func Value(n int) int { note := Mid{Base{seen: seen}}.Note[int]; note(n); return len(seen) }
func Inferred(n int) int { []func(map[int]int, int){put}[0](seen, n); return len(seen) }
func Draw(n int) int { return rng.N(n) }
`}.write(t, dir)
	p := load(t, dir)
	const changed = "variable seen"
	for call, want := range map[string]string{"Key": changed, "OtherKey": "", "Method": changed, "Value": changed, "Inferred": changed, "Draw": "variable rng"} {
		refusal, err := p.CheckVariables(t.Context(), call)
		if err != nil || (refusal == nil) != (want == "") || !strings.Contains(refusal.GetMessage(), want) {
			t.Errorf("%s: got %v, %v, want %q", call, refusal, err, want)
		}
	}
}
