package jupyter

import (
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestPushAndPull(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	for _, engine := range []string{"vm", "yaegi"} {
		ns := "push-" + tasks.NewID()
		for _, name := range []string{ns, ns + ".px0", ns + ".px1"} {
			must(sharedFarm(t).Run(t.Context(), tasks.Task{Namespace: name, Engine: engine, Source: `dt := "old"`}))(t)
		}
		c.run("%ns " + ns)
		c.run("const size = 2\ntype setup struct{ weights [size]float64 }\nvar held any = int8(3)\nvar none []int")
		c.run("dt, xs, s := 1.0, []float64{1, 2}, &setup{[size]float64{0, 10}}")
		c.run("%scatter xs 2\n%push dt\n%push s\n%push held\n%push none")
		c.run("%%px\nsum := xs[0]*s.weights[1] + dt/2 + float64(held.(int8))\ntype result struct{ isNil bool }\nr := result{none == nil}")
		c.shows("%pull sums = sum\nsums", "[13.5, 23.5]")
		c.shows("%pull results = r\nresults[1].isNil", "true")
		c.shows("%pull parts = xs\nparts[1][0]", "2")
	}
	c.fails("%push nothing", "no variable nothing")
	c.fails("%pull sums = sum 3", "[2]", "no variable sum")
	c.fails("%pull sums sum 2", "= must come first")
	c.run("%%px 1\nsum := 1")
	c.fails("%pull sums = sum 2", "int in one namespace, and float64 in another")
	c.shows("sums", "[13.5, 23.5]")
}

func TestScatterDeclaresMissingTypes(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.write("rows.csv", "day,price\n2026-01-02,1.5\n2026-01-03,2.5\n")
	c.run("%load rows rows.csv\n%scatter rows 2\n%scatter rows 3")
	c.run("%%px 2\nrows[0].Price + float64(rows[0].Day.Day())", "[0] 3.5", "[1] 5.5")

	c.run("type cents int\nfunc (cents) String() string { return `c` }\nprices := []cents{1, 2}")
	c.fails("%scatter prices", "only types without methods", `"%%px 2"`)

	c.run("%%px\ntype point struct{ name string }")
	c.fails("type point struct{ x int }\npoints := []point{{1}, {2}}\n%scatter points", "in the same way")
}

func TestMapOnYaegiNamesARemedy(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	ns := "yaegi-" + tasks.NewID()
	must(sharedFarm(t).Run(t.Context(), tasks.Task{Namespace: ns, Engine: "yaegi", Source: "xs := []int{1}\nfunc same(n int) int { return n }"}))(t)
	c.run("%ns " + ns)
	c.fails("%map ys = same xs", "%map needs the engine vm", "%scatter")
	if left := must(sharedFarm(t).Namespaces(t.Context(), ns+".pxmap*"))(t); len(left) > 0 {
		t.Errorf("the namespace %s is left", left[0].Name)
	}
}
