package jupyter

import (
	"fmt"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// Generated values that JSON would change return unchanged from %map, and from %scatter and
// %gather.
func TestListsTravelExactly(t *testing.T) {
	tier.Nightly(t)
	const declarations = `import ("errors"; "fmt"; "math"; "math/rand/v2"; "time")
type mark struct{ n int }
type Row struct { time.Time; text string; Skipped float64 "json:\"-\""; Held any; Err error }
func show(rows []Row) (s string) {
	for _, r := range rows { s += fmt.Sprintf("%v %q %v %#v %v;", r.AddDate(0, 6, 0), r.text, r.Skipped, r.Held, r.Err) }
	return s
}
func generate(seed uint64) (rows []Row) {
	r := rand.New(rand.NewPCG(seed, 1))
	zone, _ := time.LoadLocation("America/New_York")
	for i := range 5 + r.IntN(5) {
		held := []any{mark{i}, int8(i), nil, []float64{math.Inf(1)}}[i%4]
		rows = append(rows, Row{time.Unix(r.Int64N(2e9), 0).In(zone), string([]byte{0xff, byte(r.IntN(256))}), math.Log(r.NormFloat64()), held, errors.New(fmt.Sprint(i))})
	}
	return rows
}
func same(r Row) Row { return r }`
	c := open(t)
	c.run(declarations)
	c.run("%%px 2\n" + declarations)
	for seed := range seeds.Range(1, 3) {
		c.run(fmt.Sprintf("rows := generate(%d)\nwant := show(rows)", seed))
		c.run("%map mapped = same rows")
		c.shows("show(mapped) == want", "true")
		c.run("%scatter rows\n%gather rows")
		c.shows("show(rows) == want", "true")
	}
}
