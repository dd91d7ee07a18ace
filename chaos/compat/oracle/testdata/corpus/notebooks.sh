## closure
# A function literal uses a parameter, whose cell runs again. The user must get the new value, or hear of the old one.
notes() { grep -qw price "$ROOT/notes" && echo 'a note names price' || echo 'no note names price'; }
notebook a.ipynb 2>"$ROOT/notes" <<'CELLS' && notes
%reset
--
rate := 0.25
--
price := func(x float64) float64 { return x * (1 + rate) }
--
rate := 0.5
--
price(100)
CELLS

## cells
notebook a.ipynb <<'CELLS'
import ("fmt"; "strings")
type City struct { Name string; People int }
cities := []City{{"Oslo", 7}, {"Rome", 28}}
fmt.Println(strings.Repeat("-", 3))
cities
--
func people(c City) int { return c.People }
%map counts = people cities
counts
--
counts[0] = 0; panic("boom")
--
counts
--
counts = nil
--
%undo
--
counts
--
%plot bar cities.Name cities.People
CELLS
notebook a.ipynb <<<'len(cities)'
notebook <<<'cities'

## changed-declarations
notebook a.ipynb <<'CELLS'
%reset
--
func size() int { return 1 }
func twice() int { return 2 * size() }
--
func size() string { return "large" }
--
size()
--
calls := 0
func count(n int) int { calls++; return n }
list := []int{1, 2, 3}
%map same = count list
calls
CELLS
farm exec pointers 'x := 1; p := &x'
farm exec pointers 'x := 2; *p'
farm submit -c 'x := 1; p := &x; x := 2; *p' # exits 0 1

## load
printf 'name,n\nann,1\nbob,2\n' >people.csv
notebook a.ipynb <<'CELLS'
%reset
--
%load rows people.csv
--
rows[0].(map[string]any)["name"]
--
var maps []map[string]any
%load maps people.csv
maps[1]["n"]
CELLS

## renamed
notebook "old$ROUND.ipynb" <<<'x := 1'
mv "old$ROUND.ipynb" "new$ROUND.ipynb"
notebook "new$ROUND.ipynb" <<<'x'

## variables
farm set v list '[1, 2.5]'
farm set v record '{"name": "ann", "tags": ["a"]}'
farm get --type v list
farm get v record
farm get v missing # exits 1
farm exec v 'import "time"; d := 90 * time.Second; b := []byte("hi"); d'
farm get v d
farm get v b
farm exec --engine yaegi y 'func f(n int) int { return n + 1 }; f(1)'
printf 'k := 2\nk * k\n' | farm repl v
