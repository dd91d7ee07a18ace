package jupyter

import (
	"encoding/base64"
	"errors"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/internal/testutil/tier"
	"farm/internal/work/names"
	"farm/tasks"
)

func TestSplitCell(t *testing.T) {
	for cell, want := range map[string][]piece{
		" \n":                  nil,
		"a\n %who\nb":          {{"", "a\n"}, {"%who", ""}, {"", "\n\nb"}},
		"s := `\n%who\n`":      {{"", "s := `\n%who\n`"}},
		"/*\n%who\n*/":         {{"", "/*\n%who\n*/"}},
		"a\n%%px 2\nb\n%who\n": {{"", "a\n"}, {"%%px 2", "\n\nb\n%who\n"}},
	} {
		if got := must(splitCell(cell))(t); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", cell, got, want)
		}
	}
}

func TestMistakesInMagics(t *testing.T) {
	for cell, want := range map[string]string{
		"%":                                  "no magic",
		"%reset now":                         "usage: %reset",
		"%load rows":                         "usage: %load",
		"%load rows a.csv --sheet x":         `"--sheet" cannot stand here`,
		"%plot --colour red line y":          "not defined: -colour",
		"%plot --title 'a line y":            "closing ' is missing",
		strings.Repeat("%who\n", maxSteps+1): "more than 100",
		"`" + strings.Repeat("x", 1<<20) + strings.Repeat("\n%", 100): "too many lines",
	} {
		if _, err := parseCell(cell); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", cell, err, want)
		}
	}
}

func TestEachFileNameGivesAValidNamespace(t *testing.T) {
	seen := map[string]bool{}
	for _, path := range []string{"/a/x.ipynb", "/b/x.ipynb", "/größe 1*.ipynb", "/größe 1?.ipynb", "/.ipynb", strings.Repeat("long", 100)} {
		name := strings.Repeat("p", MaxPrefix) + ownName(protocol.Config{Notebook: path}) + engineInfix + "255"
		if !names.Name.Valid(name) || seen[name] {
			t.Errorf("%s has the namespace %s", path, name)
		}
		seen[name] = true
	}
}

func TestUndoAndReset(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("a := 1")
	c.run("a = 2")
	c.run("a = 3\n%who\na = 4", "var a int")
	c.shows("a", "4")
	c.run("%undo\na", "\n2")
	c.run("%undo\na", "\n1")
	c.fails("%undo", "no earlier version")
	c.run("a = 5")
	c.run("%undo\na", "\n1")
	c.run("%%px 1\nb := 1")
	c.fails("%reset\na", "undefined: a")
	c.fails("%%px\nb", "undefined: b")
	c.run("%ns", "0 variables")
	c.fails("%ns a/b", "contains '/'")
}

func (c *client) reopen() {
	c.shutDown(false)
	c.start()
}

func TestUndoInANewKernel(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("a, b := 0, 0")
	c.run("a = 1")
	c.run("a = 2\n%who\na = 3\nfunc f() {}")
	c.reopen()
	c.run("%undo\na", "Took back the change of a, f.", "farm ns restore --version 4 notebook-", "\n1")
	c.reopen()
	c.run("%undo\na", "Took back the change of a.", "\n0")

	c.run("xs := []int{1}")
	for magic, cell := range map[string]string{"%%px": "%%px 1\ny := 1", "%scatter": "%scatter xs 1"} {
		c.run("a = 7")
		c.run(cell)
		c.fails("%undo", "cannot take back "+magic)
		c.shows("a", "7")
		c.run("%undo\na", "\n0")
	}
}

func TestGatherFindsAllParts(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("a := []int{1, 2, 3, 4, 5, 6}\nb := []int{7, 8}\n%scatter a 6\n%%px\nold := []int{a[0]}")
	c.run("%scatter a 5")
	c.reopen()
	c.run("%gather a\na", "[1, 2, 3, 4, 5, 6]")
	c.run("%%px\nlen(a)", "[4] 1")
	c.fails("%gather old", "also exists in [5]", `"%gather old 5"`)
	c.fails("%gather a 6", "[5]", "no variable a")
	c.run("%scatter b 2\n%gather a\na", "[1, 2, 3, 4, 5, 6]")
	c.run("%%px\na[0] = 0")
	c.fails("%gather a", "also exists in [2] [3] [4]")

	c.run("%%px 3\nfunc first() int { return a[0] }")
	c.run("%scatter a 2\n%gather a 3\na", "[1, 2, 3, 4, 5, 6]")

	c.run("%scatter a part{0..2}\n%scatter b part{0..1}\n%gather a\na", "[1, 2, 3, 4, 5, 6]")
	c.run("%%px\na[0] = 0")
	c.fails("%gather a", "also exists in [part2]")
}

func TestTablesPicturesAndCharts(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	check(t, os.WriteFile(filepath.Join(c.dir, "my rows.csv"), []byte("name,x,y\n<b>,1,2.5\nc,2,NA\n"), 0o600))
	table := c.run("type Row struct{ Name string; X int; Y *float64 }\nvar rows []Row\n%load --missing NA rows 'my rows.csv'\nrows").form("text/html")
	contains(t, table, "<table", "&lt;b&gt;", "2.5")
	c.fails("%load rows 'my rows.csv'", "line 3", "NA")

	encoded := c.run(`import "image"; image.NewGray(image.Rect(0, 0, 3, 2))`).form("image/png")
	if picture := must(png.Decode(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded))))(t); picture.Bounds().Dx() != 3 {
		t.Errorf("the picture has the bounds %v", picture.Bounds())
	}
	for _, line := range []string{"line rows.X", "scatter rows.X rows.Y", "hist rows.Y"} {
		contains(t, c.run("%plot --title '<my> title' "+line).form("image/svg+xml"), "<svg", "&lt;my&gt; title")
	}
	c.fails("%plot line rows.Name", "no column Name with numbers; it has X, Y")
	c.fails("%plot line rows rows.X", "X must be one")
	c.fails("%plot pie rows.X", "not line, scatter, bar or hist")

	c.run("import \"time\"\ntype Sale struct{ Day time.Time; Shop string `json:\"shop\"`; Price float64 `json:\"unit price\"` }\n" +
		"type Noted struct{ Sale; note int }\n" +
		`sales := []Sale{{time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC), "north", 2}, {time.Date(2024, 1, 5, 0, 0, 0, 0, time.UTC), "south", 3}}
noted, sums := []Noted{{sales[0], 1}}, map[string]int{"east": 1, "west": -2}`)
	for line, want := range map[string]string{
		"line sales.Price": "2 points", "line 'sales.unit price'": "2 points", "line noted.Day noted.Price": ">Jan 1 00:00<",
		"line sales.Day sales.Price": ">2024-01-03<", "bar sales.Shop sales.Price": ">south<", "bar sums": ">west<", "bar rows.X rows.Y": "1 bar",
	} {
		contains(t, c.run("%plot "+line).form("image/svg+xml"), want)
	}
	c.fails("%plot line sales.unit price", `needs quotes, as in "sales.unit price"`)
	c.fails("%plot bar sales.Price", "needs a map of numbers")

	c.run(`byDay, lastSale := map[time.Time]int{sales[0].Day: 4, sales[1].Day: 7}, map[time.Time]Sale{sales[0].Day: sales[0], sales[1].Day: sales[1]}
byHour := map[int]float64{200: 1, 1000: 2}`)
	for line, want := range map[string]string{
		"line byDay": ">2024-01-03<", "scatter byDay byDay": ">2024-01-03<", "line 'lastSale.unit price'": ">2024-01-03<",
		"line byHour": ">600<", "hist byDay": "byDay",
	} {
		contains(t, c.run("%plot "+line).form("image/svg+xml"), want)
	}
	c.fails("%plot line byDay byHour", "the keys of all maps must be times, or all must be numbers")
	c.fails("%plot line byDay sales.Price", "beside a map")
}

func TestMap(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run(`import ("errors"; "math"; clock "time")
type In struct{ N int }
type Out struct{ Wait clock.Duration; Root float64 }
type hidden struct{ n int }
factor, ins, none := 2, make([]In, 1000), []In(nil)
for i := range ins { ins[i].N = i - 1 }
func convert(in In) Out { return Out{clock.Duration(in.N * factor), math.Sqrt(float64(in.N))} }
func picky(in In) (int, error) {
	if in.N == 6 { return 0, errors.New("six") }
	return 1, nil
}
func divide(in In) int {
	return 1 / in.N
}
func hide(In) hidden { return hidden{} }
func vague(In) any { return 1 }
func slow(In) int { clock.Sleep(clock.Hour); return 0 }
outs := "old"`)
	contains(t, c.run("%map outs = convert ins").form("text/html"), `<progress value="1000" max="1000">`)
	c.shows("outs[999].Wait.String()", `"1.996µs"`)
	c.shows("math.IsNaN(outs[0].Root)", "true")
	c.run("%undo\nouts", `"old"`)
	c.run("%map empty = convert none\nlen(empty)", "\n0")

	c.fails("%map outs = picky ins", "picky(ins[7]) failed", "six")
	c.fails("%map outs = divide ins", "divide(ins[1]) failed:\npanic: runtime error: integer divide by zero\nin divide:\n   2 | \treturn 1 / in.N")
	c.run("%map hiddens = hide ins\nlen(hiddens)", "\n1000")
	c.run("%map anys = vague ins\nanys[0].(int)", "\n1")
	c.run(`type Fault struct{ text string }
func (f *Fault) Error() string { return f.text }
func check(n int) *Fault { if n < 0 { return &Fault{"below zero"} }; return nil }
func twice(n int) (int, *Fault) { return 2 * n, check(n) }
good, bad := []int{1, 21}, []int{1, -1}`)
	c.run("%map doubled = twice good\ndoubled[1]", "\n42")
	c.fails("%map doubled = twice bad", "twice(bad[1]) failed", "below zero")
	c.run("%map faults = check good\nfaults[1] == nil", "\ntrue")
	c.fails("%map faults = check bad", "check(bad[1]) failed", "below zero")
	c.fails("%map outs = factor ins", "needs func(In) T")
	c.fails("%map outs = convert factor", "not a list")
	c.fails("%map outs = nope ins", "no function nope")
	c.fails("%map outs = convert ins[:10]", "only a name can stand here")
	c.fails("%map outs = math.Sqrt ins", "only a name can stand here")
	c.run("%scatter ins 2")
	c.run("%%px 2\ntype In struct{ N int }")
	c.run("%scatter ins")

	id := c.submit("%map outs = slow ins")
	f := sharedFarm(t)
	var running []*tasks.Info
	for len(running) == 0 || running[0].Job == "" {
		c.await(id, func(m message) bool { return m.kind == "display_data" })
		running = must(f.List(t.Context(), tasks.Filter{State: tasks.Running}))(t)
	}
	c.send(c.control, "interrupt_request", nil)
	c.ends(id, "error", "interrupted")
	if _, err := f.Wait(t.Context(), running[0].ID); !errors.Is(err, tasks.ErrCancelled) {
		t.Errorf("a task of the map ended with %v", err)
	}
	c.shows("outs", `"old"`)
}

func TestParallel(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("xs := []float64{1, 2, 3, 4}\n%scatter xs 3")
	o := c.run("%%px\nimport \"fmt\"\nfor i := range xs { xs[i] /= 2 }\nfmt.Println(xs)\nlen(xs)")
	printed := ""
	for _, m := range o.outputs {
		printed += m.Text
	}
	if want := "[0] [0.5 1]\n[0] 2\n[1] [1.5]\n[1] 1\n[2] [2]\n[2] 1\n"; printed != want {
		t.Errorf("got\n%swant\n%s", printed, want)
	}
	c.run("%gather xs\nxs[0] + xs[3]", "2.5")
	c.fails("%%px\nxs[1]", "[0] 1", "[1] [2]\npanic", "failed in 2 of 3 namespaces")
	c.fails("%%px\n\nnope", "[0] [1] [2]\n   3 | nope")
	c.run("%%px px{0..1}\na := 1\na", "[px0] 1", "[px1] 1")
	c.fails("%%px 1001", "1 to 1000")
	c.fails("%%px px{0..1000}", "the limit in a notebook is 1000")

	id := c.submit("%%px\n" + endless)
	for len(must(sharedFarm(t).List(t.Context(), tasks.Filter{Namespace: "px1", State: tasks.Running}))(t)) == 0 {
		// Each request waits for the farm.
	}
	c.send(c.control, "interrupt_request", nil)
	c.ends(id, "error", "[px0] [px1]\ninterrupted")
	c.run("%%px\na", "[px0] 1", "[px1] 1")
}
