package httpapi

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// The command, the library, HTTP and the notebook are the oracles of each other, and a loop is the
// oracle of their totals. interfaces_ways_test.go starts the jobs.

// The parts of generated jobs. The function returns its input in some form, and the fold takes it
// from there.
var (
	someResults = [...]struct{ declaration, typ, value string }{
		{"", "int", "n"},
		{"", "float64", "float64(n)"},
		{"type Row struct{ N, Spare int }", "Row", "Row{N: n}"},
	}
	someFolds = []struct {
		declaration, typ, value string
		findings                [len(someResults)]string
	}{
		{"", "int", "x", [...]string{"", "", "fold-types"}},
		{"", "string", "len(x)", [...]string{"fold-types", "fold-types", "fold-types"}},
		{"type Part struct{ N int }", "Part", "x.N", [...]string{"fold-types", "fold-types", ""}},
		{"type Part struct{ Count int }", "Part", "x.Count", [...]string{"fold-types", "fold-types", "fold-types"}},
		{"type Part struct{ N, Count int }", "Part", "x.N", [...]string{"fold-types", "fold-types", "fold-types"}},
	}
	someMistakes = []struct{ old, text, finding string }{
		{"total = ", "sum = ", "compile"},
		{"func F(", "func G(", "no-function"},
		{"func Add(", "func Sum(", "no-function"},
		{"var total", "import \"os/exec\"\nvar _ = exec.Command\nvar total", "not-allowed"},
	}
)

// generatedJob is a map of F with the fold Add.
type generatedJob struct {
	id           string // also of the fold's namespace
	result, fold int    // indexes in someResults and someFolds
	mistake      *strings.Replacer
	numbers      []int // different from each other, and positive
	last         any   // a further input, or nil
	records      []any // if not nil, the inputs that stand for the numbers
	chunk        int
	queue        string
	flaky        int // F fails for this number until it is retried
	unfoldable   int // Add fails for the multiples of this number
}

func (j generatedJob) source() string {
	result, fold := someResults[j.result], someFolds[j.fold]
	source := fmt.Sprintf(`import ("farm"; "strings")
var total int
%s
%s
func F(n int) %s {
	if n == %d && !strings.Contains(farm.TaskID(), "/") { panic("flaky") }
	return %s
}
func Add(x %s) int {
	n, divisor := %s, %d
	total = (total*31 + n) %% 1000003
	if divisor > 0 && n%%divisor == 0 { panic("unfoldable") }
	return total
}`, result.declaration, fold.declaration, result.typ, j.flaky, result.value, fold.typ, fold.value, j.unfoldable)
	if j.mistake != nil {
		return j.mistake.Replace(source)
	}
	return source
}

func (j generatedJob) inputs() (all []any) {
	if j.records != nil {
		return j.records
	}
	for _, n := range j.numbers {
		all = append(all, n)
	}
	if j.last != nil {
		all = append(all, j.last)
	}
	return all
}

// total returns the total of a fold that takes the numbers in their order, and the positions at
// which it fails.
func (j generatedJob) total() (total int, failed []uint64) {
	for position, n := range j.numbers {
		if j.unfoldable > 0 && n%j.unfoldable == 0 {
			failed = append(failed, uint64(position))
			continue
		}
		total = (total*31 + n) % 1000003
	}
	return total, failed
}

// trial has the interfaces of one farm, and generates their jobs.
type trial struct {
	user
	random   *rand.Rand
	notebook *notebook
	jobs     *int
}

func TestInterfacesAgree(t *testing.T) {
	tier.Gate(t)
	f := startFarm(t, localfarm.ClusterOptions{Nodes: 1})
	book, jobs := openNotebook(t, f), 0
	run := func(name string, seed uint64, test func(trial)) {
		t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
			test(trial{f.user(t, 0), rand.New(rand.NewPCG(seed, 0)), book, &jobs})
		})
	}
	run("types", seeds.Chosen(), trial.types)
	run("records", seeds.Chosen(), trial.sameRecords)
	run("unfit input", seeds.Chosen(), trial.unfitInput)
	run("own inputs", seeds.Chosen(), trial.ownInputs)
	run("similar keys", seeds.Chosen(), trial.similarKeys)
	run("unconverted job", seeds.Chosen(), trial.unconvertedJob)
	run("unread results", seeds.Chosen(), trial.unreadResults)
	run("hidden field", seeds.Chosen(), trial.hiddenField)
	run("detached table", seeds.Chosen(), trial.detachedTable)
	run("source", seeds.Chosen(), trial.badSource)
	for seed := range seeds.Range(1, 3) {
		run("values", seed, trial.generatedValues)
		run("last input", seed, trial.badLastInput)
		run("failure", seed, trial.stoppedByFailure)
		run("cancelled", seed, trial.cancelled)
		run("shared namespace", seed, trial.sharedNamespace)
		run("failing fold", seed, trial.failingFold)
	}
}

// generate returns a job without mistakes.
func (x trial) generate() generatedJob {
	j := generatedJob{numbers: x.random.Perm(60)[:2+x.random.IntN(20)], chunk: []int{0, 1, 3, 7}[x.random.IntN(4)], queue: tasks.DefaultQueue}
	for i := range j.numbers {
		j.numbers[i]++
	}
	return j
}

// named returns the job with a new ID.
func (x trial) named(j generatedJob) generatedJob {
	*x.jobs++
	j.id = fmt.Sprint("job", *x.jobs)
	return j
}

func (x trial) pick(j generatedJob) int { return j.numbers[x.random.IntN(len(j.numbers))] }

func (x trial) types() {
	for f, fold := range someFolds {
		for r, finding := range fold.findings {
			j := x.generate()
			j.result, j.fold = r, f
			x.compareFindings(j, finding)
		}
	}
	j := x.named(x.generate())
	x.wantTotal(j, x.viaNotebook(j))
}

func (x trial) badSource() {
	for _, m := range someMistakes {
		j := x.generate()
		j.mistake = strings.NewReplacer(m.old, m.text)
		x.compareFindings(j, m.finding)
		e := x.viaNotebook(x.named(j))
		if e.succeeded || (m.finding != "no-function" && e.code != m.finding) {
			x.t.Errorf("%s\nthe notebook says %+v, want %s", j.source(), e, m.finding)
		}
	}
}

// compareFindings checks that all ways refuse a job for the same reason, or give it the same
// warning and its total.
func (x trial) compareFindings(j generatedJob, code string) {
	refuses := code != ""
	var reason string
	for _, w := range ways { // the library is the first
		j = x.named(j)
		e := w.run(x, j)
		if w.name == "library" {
			reason = strings.TrimPrefix(e.said, "the source") // the command names the file
		}
		if !strings.Contains(e.said, reason) || (w.name != "command" && e.code != code) {
			x.t.Errorf("%s\n%s says %+v, want %q and %q", j.source(), w.name, e, code, reason)
		}
		if refuses {
			x.wantRefusal(j, e)
		} else {
			x.wantTotal(j, e)
		}
	}
}

// An input that no task can have refuses the job. One of a wrong type fails, after the others are
// folded, except in a file, which the command checks whole.
func (x trial) badLastInput() {
	j := x.generate()
	for _, w := range ways {
		j = x.named(j)
		j.last = strings.Repeat("x", 1<<20)
		x.wantRefusal(j, w.run(x, j))
		j.last = "x"
		if w.name == "command" {
			x.wantRefusal(j, w.run(x, j))
			continue
		}
		x.wantFailure(j, w.run(x, j), "cancelled")
		x.wantVariable(j)
	}
	if e := x.viaNotebook(x.named(j)); e.succeeded || !strings.Contains(e.said, "%map needs") {
		x.t.Errorf("the notebook says %+v about a list of any", e)
	}
}

// Any way continues a job that a failure has stopped, and the fold keeps its order.
func (x trial) stoppedByFailure() {
	j := x.generate()
	j.flaky = x.pick(j)
	for _, w := range ways {
		j = x.named(j)
		x.wantFailure(j, w.run(x, j), "cancelled")
		before := j
		before.numbers = j.numbers[:slices.Index(j.numbers, j.flaky)]
		x.wantVariable(before)
		x.wantTotal(j, x.anyWay().run(x, j))
	}
	j = x.named(j)
	if e := x.viaNotebook(j); e.succeeded || !strings.Contains(e.said, fmt.Sprintf("inputs[%d]", slices.Index(j.numbers, j.flaky))) {
		x.t.Errorf("the notebook says %+v about %d in %v", e, j.flaky, j.numbers)
	}
	x.wantTotal(j, x.mapInNotebook(j))
}

// The total does not depend on the moment at which a job is cancelled, or at which a loop leaves
// its results.
func (x trial) cancelled() {
	j := x.generate()
	stops := []func(generatedJob){x.leaveResults}
	for _, w := range ways {
		stops = append(stops, func(j generatedJob) {
			w.detach(x, j)
			x.send("POST jobs/"+j.id+"/cancel", "", 200)
		})
	}
	for _, stop := range stops {
		j = x.named(j)
		stop(j)
		must(x.farm.JobHandle(j.id).Wait(x.t.Context()))(x.t)
		x.wantTotal(j, x.anyWay().run(x, j))
	}
}

func (x trial) leaveResults(j generatedJob) {
	last := x.pick(j)
	for value, err := range x.libraryRun(j).Results(x.t.Context()) {
		check(x.t, err)
		if string(value) == fmt.Sprint(last) {
			break
		}
	}
}

// A job fails if another one folds into its variables, and that other job is right.
func (x trial) sharedNamespace() {
	j := x.generate()
	j.queue = "late"
	for _, w := range ways {
		j = x.named(j)
		must(x.farm.SetQueue(x.t.Context(), j.queue, tasks.QueueChange{Paused: new(true)}))(x.t)
		w.detach(x, j)
		other := x.generate()
		m := x.libraryMap(other)
		m.FoldNamespace, other.id = j.id, j.id
		run := x.farm.Map(m, tasks.Values(other.numbers))
		must(run.Submit(x.t.Context()))(x.t)
		must(run.Fold(x.t.Context()))(x.t)
		x.wantVariable(other)
		must(x.farm.SetQueue(x.t.Context(), j.queue, tasks.QueueChange{Paused: new(false)}))(x.t)
		x.wantVerdict(j, "failed")
		for _, again := range ways {
			if e := again.run(x, j); e.succeeded || !strings.Contains(e.said, "job "+run.ID+" has used its variables") {
				x.t.Errorf("%s says %+v about a disturbed fold", again.name, e)
			}
		}
	}
}

// A fold that fails skips only those results, whatever the batches are, and names their inputs.
func (x trial) failingFold() {
	j := x.generate()
	j.unfoldable = 2 + x.random.IntN(4)
	j.numbers = slices.Insert(j.numbers, x.random.IntN(len(j.numbers)), 120)
	_, want := j.total()
	for _, w := range ways {
		j = x.named(j)
		x.wantFailure(j, w.run(x, j), "failed")
		x.wantVariable(j)
		var got []uint64
		for _, f := range decode[ResultPage](x.t, x.send("GET jobs/"+j.id+"/results", "", 200)).OtherFailures {
			got = append(got, f.Position)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			x.t.Errorf("%s: the fold of %v has failed at %v, want %v", w.name, j.numbers, got, want)
		}
	}
	if e := x.viaNotebook(x.named(j)); e.succeeded {
		x.t.Errorf("the notebook says %+v about a fold that fails", e)
	}
}

func (x trial) anyWay() way { return ways[x.random.IntN(len(ways))] }

func (x trial) wantRefusal(j generatedJob, e ending) {
	x.t.Helper()
	if e.succeeded {
		x.t.Errorf("%s\nis not refused: %+v", j.source(), e)
	}
	x.send("GET jobs/"+j.id, "", 404)
	x.send("GET tasks?namespace="+j.id, "", 200, `"tasks":[]`)
}

func (x trial) wantTotal(j generatedJob, e ending) {
	x.t.Helper()
	if want, _ := j.total(); !e.succeeded || e.total != want {
		x.t.Errorf("%+v ends with %+v, want the total %d", j, e, want)
	}
	x.wantVariable(j)
}

func (x trial) wantVariable(j generatedJob) {
	x.t.Helper()
	var got int
	check(x.t, x.farm.Namespace(j.id).Get(x.t.Context(), "total", &got))
	if want, _ := j.total(); got != want {
		x.t.Errorf("%+v has left the total %d, want %d", j, got, want)
	}
}

func (x trial) wantFailure(j generatedJob, e ending, state string) {
	x.t.Helper()
	if e.succeeded {
		x.t.Errorf("%+v has succeeded: %+v", j, e)
	}
	x.wantVerdict(j, state)
}

// wantVerdict checks that all views show the state of a job that does not succeed.
func (x trial) wantVerdict(j generatedJob, state string) {
	x.t.Helper()
	library := must(x.farm.JobHandle(j.id).Wait(x.t.Context()))(x.t)
	web := decode[view.JobJSON](x.t, x.send("GET jobs/"+j.id, "", 200))
	out, _, ok := x.command("job", "wait", "--json", j.id)
	var command view.JobJSON
	err := json.Unmarshal([]byte(out), &command)
	if ok || err != nil || library.State != state || web.State != state || command.State != state {
		x.t.Errorf("%+v is %s in the library, %s in HTTP and %s in the command (%v), want %s", j, library.State, web.State, out, ok, state)
	}
}
