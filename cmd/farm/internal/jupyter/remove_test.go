package jupyter

import (
	"testing"

	"farm/internal/testutil/tier"
)

func TestEditedNotebookRunsAgain(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("expensive := 42")
	c.run("type Row struct{ N int }\nfunc score(r Row) int { return 2 * r.N }")
	c.run("rows := []Row{{1}, {2}}\nfunc total() int { return score(rows[0]) + score(rows[1]) }")

	c.fails("func score(r Row, weight int) int { return weight * r.N }\ntotal()", "not enough arguments")
	c.run("type Row struct{ N float64 }\nfunc score(r Row, weight float64) float64 { return weight * r.N }", "no longer fits this cell: rows, total.")
	c.run("%undo")
	c.shows("total()", "6")

	c.run("type Row struct{ N float64 }\nfunc score(r Row, weight float64) float64 { return weight * r.N }")
	c.run("rows := []Row{{0.5}, {2}}\nfunc total() float64 { return score(rows[0], 3) + score(rows[1], 3) }")
	c.shows("total() + float64(expensive)", "49.5")
}

func TestRemove(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("type T int\nfunc (t T) M() int { return a() }\nfunc a() int { return x }\nx := 7\np := &x")
	c.fails("%remove x", "x is in use by a", "add these names")
	c.fails("%remove T y", `has no "y"`)
	c.shows("T(0).M()", "7")
	c.run("%remove a x T T.M")
	c.fails("x", "undefined: x")
	c.shows("*p", "7")
	c.run("%undo")
	c.shows("*p++\nT(0).M()", "8")
}

func TestRefusedImportKeepsTheOthers(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.fails("import (\n\"os/exec\"\nstr \"strings\"\n\"net/http\"\n)\nran := true", `"os/exec" is not allowed`, `"net/http" is not allowed`, "other packages of this cell are imported")
	c.shows(`len(str.Fields("a b"))`, "2")
	c.fails("ran", "undefined: ran")
}
