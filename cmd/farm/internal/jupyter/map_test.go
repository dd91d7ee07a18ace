package jupyter

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// drawing declares a function whose results name their job. Calls for 5 wait until the job's copy
// has open set.
const drawing = `import ("errors"; "farm"; "fmt")
type Draw struct{ n int; job string }
factor, numbers, open := 2, []int{0, 1, 2, 3, 4, 5}, false
func scale(n int) int { return n * factor }
func draw(n int) (Draw, error) {
	farm.Wait(open || n != 5)
	if n == 9 { return Draw{}, errors.New("nine") }
	return Draw{scale(n), farm.Job()}, nil
}
func show(d []Draw) (s string) { for _, x := range d { s += fmt.Sprint(x.n, " ") }; return s }`

const drawCell = "%map draws = draw numbers"

// runningMap returns the memo of drawCell when its job is another one than before, has all inputs,
// and has begun.
func (c *client) runningMap(notebook string, before mapMemo) mapMemo {
	t, f := c.t, sharedFarm(c.t)
	for {
		memo := must(readMemos(t.Context(), f.Namespace(notebook+memosSuffix)))(t).Maps["draws"]
		if job, _ := f.JobHandle(memo.Job).Get(t.Context()); memo != before && job != nil && job.State == "running" && job.Done > 0 {
			return memo
		}
	}
}

// killDuringMap kills the kernel during drawCell, and starts another one.
func (c *client) killDuringMap(notebook string, before mapMemo) mapMemo {
	c.submit(drawCell)
	memo := c.runningMap(notebook, before)
	c.kill()
	c.start()
	return memo
}

func (n mapMemo) release(t *testing.T) {
	check(t, sharedFarm(t).Namespace(n.Copy).Set(t.Context(), "open", true))
}

func TestMapOutlivesItsKernel(t *testing.T) {
	tier.Nightly(t)
	c, f := open(t), sharedFarm(t)
	c.run(drawing)
	notebook := strings.Fields(c.run("%ns").text())[2]
	showsJob := func(id string) { c.shows("draws[0].job + draws[5].job", fmt.Sprintf("%q", id+id)) }

	// The farm sets the variable, with the values from the start of the job.
	first := c.killDuringMap(notebook, mapMemo{})
	c.run("factor = 100", first.Job+" still runs")
	c.run("%ns "+notebook, first.Job+" still runs")
	first.release(t)
	must(f.JobHandle(first.Job).Wait(t.Context()))(t)
	must(f.Wait(t.Context(), first.storeID()))(t)
	c.shows("show(draws)", `"0 2 4 6 8 10 "`)

	// The same cell takes the results, although the notebook has run from its top and has other new
	// names.
	c.run(drawing)
	c.run("draws := 0\nfunc unrelated() {}")
	c.run(drawCell)
	showsJob(first.Job)

	// A cell that has succeeded computes again. It continues a job that still runs, or that was
	// cancelled.
	second := c.killDuringMap(notebook, first)
	must(f.JobHandle(second.Job).Cancel(t.Context()))(t)
	must(f.JobHandle(second.Job).Wait(t.Context()))(t)
	id := c.submit(drawCell)
	c.runningMap(notebook, first)
	second.release(t)
	c.ends(id, "ok", "lacks results for draws")
	showsJob(second.Job)

	// Each change gets a new job, and ends the earlier one.
	last := c.killDuringMap(notebook, second)
	for _, change := range []string{"factor = 3", "func scale(n int) int { return n*factor + 1 }", "numbers[0] = 7"} {
		c.run(change)
		next := c.killDuringMap(notebook, last)
		if state := must(f.JobHandle(last.Job).Get(t.Context()))(t).State; state != "cancelled" {
			t.Errorf("after %q, the earlier job is %s", change, state)
		}
		last = next
	}
	c.run("%reset")
	if left := must(f.Namespaces(t.Context(), notebook+"*"))(t); len(left) > 0 || must(f.JobHandle(last.Job).Get(t.Context()))(t).State != "cancelled" {
		t.Errorf("%%reset has left the job, or %d namespaces", len(left))
	}
}

func TestGoodResultsOfAFailedMap(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(drawing)
	c.run("numbers = []int{1, 2, 9}")
	c.fails("%partial good, at = draws", "no failed or unfinished")
	for range 2 {
		c.fails(drawCell, "draw(numbers[2]) failed", "%partial values, positions = draws")
	}
	f, notebook := sharedFarm(t), strings.Fields(c.run("%ns").text())[2]
	job := must(readMemos(t.Context(), f.Namespace(notebook+memosSuffix)))(t).Maps["draws"].Job
	if unheard := must(f.List(t.Context(), tasks.Filter{Job: job, State: tasks.Unheard}))(t); len(unheard) > 0 {
		t.Errorf("farm advises a retry of %s, whose failure the notebook has shown", unheard[0].ID)
	}
	c.fails("draws", "undefined")
	c.run("%partial good, at = draws")
	c.shows("fmt.Sprint(show(good), at)", `"2 4 [0 1]"`)
	c.fails("%partial good at = draws", "usage")

	c.run("import \"time\"\nfunc nap(n int) int { time.Sleep(1200 * time.Millisecond); return n }")
	c.fails("%timeout 1s\n%map naps = nap numbers", "timeout")
	c.run("%timeout 2m\n%map naps = nap numbers\nnaps[2]", "\n9")
}

func TestMapOfLargeValues(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`import "strings"
texts, table, calls := make([]string, 40), make([]int, 1<<20), 0
for i := range texts { texts[i] = strings.Repeat(string(rune('A'+i)), 1<<16) }
for i := range table { table[i] = i }
func mark(s string) string { return s + strings.Repeat("!", table[len(table)-1]%7) }
func counted(s string) int { calls++; return 0 }`)
	c.run("%map texts = mark texts")
	c.shows("texts[39][1<<16-1:]", `"h!!!"`)
	c.run("%scatter texts 2\n%gather texts")
	c.shows("texts[39][1<<16-1:]", `"h!!!"`)
	c.run("//farm:cache\ncalls := 0")
	c.run("two := texts[:2]\n%map zeros = counted two", "only in the job's copy")
	c.shows("calls", "0")
	if slices.ContainsFunc(must(sharedFarm(t).Namespaces(t.Context(), strings.Fields(c.run("%ns").text())[2]+"*"))(t), func(ns *tasks.NamespaceInfo) bool {
		return strings.Contains(ns.Name, mapInfix)
	}) {
		t.Error("a namespace of a finished map remains")
	}
}
