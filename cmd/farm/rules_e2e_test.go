package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// ruledProgram fails for negative inputs. Its fold depends on the order of the results, and on an
// argument.
const ruledProgram = `
import ("errors"; "farm"; "strconv"; "time")

func F(n int) (int, error) {
	time.Sleep(time.Duration(n*n%7) * time.Millisecond)
	if n < 0 {
		return 0, errors.New("negative")
	}
	return n, nil
}

var seen = "^"

func Add(n int) string {
	seen += farm.Arg("gap") + strconv.Itoa(n)
	return seen
}
`

// ruledFarm is a farm whose folder has ruledProgram as f.go.
type ruledFarm struct {
	*tasks.Client
	dir string
}

func TestRulesOfJobs(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := ruledFarm{dir: t.TempDir()}
	f.Client = dialNewFarm(t, f.dir)
	if err := os.WriteFile(filepath.Join(f.dir, "f.go"), []byte(ruledProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Run("one outcome", f.testOneOutcome)
	t.Run("another limit", f.testAnotherLimit)
	t.Run("signals", f.testSignals)
	t.Run("expired inputs", f.testExpiredInputs)
	t.Run("retry of a fold that rejects a result", f.testRefoldSkipsRejectedResult)
	t.Run("fold that cannot begin", f.testFailedBegin)
	t.Run("fold that cannot run yet", f.testWaitingFold)
}

func (f ruledFarm) run(t *testing.T, stdin, line string) commandResult {
	t.Helper()
	return runProcess(t, f.dir, stdin, strings.Fields(line)...)
}

// start starts a map, and gives it inputs but not their end. It returns when the job is as ready
// wants it.
func (f ruledFarm) start(t *testing.T, id, stdin, line string, ready func(*tasks.Job) bool) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()
	cmd, errs := farmProcess(t.Context(), f.dir, strings.Fields(line)...), &bytes.Buffer{}
	cmd.Stderr = errs
	in, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(in, stdin)
	await(t, "job "+id+" is ready", func() bool {
		j, err := f.JobHandle(id).Get(t.Context())
		return err == nil && ready(j)
	})
	return cmd, errs
}

// generatedJob is a map of ruledProgram.
type generatedJob struct {
	lines       []string
	maxFailures int
	folds       bool
}

// jobOutcome is what must not depend on the client of a job.
type jobOutcome struct {
	State     string
	StoppedAt uint64
	Results   string // up to the input at which the job stops
	Fold      string
}

func generateJob(rnd *rand.Rand) (g generatedJob, want jobOutcome) {
	g = generatedJob{maxFailures: rnd.IntN(4) - 1, folds: rnd.IntN(3) > 0}
	n, bad := 1+rnd.IntN(40), map[int]bool{}
	for range rnd.IntN(5) {
		bad[rnd.IntN(n)] = true
	}
	want = jobOutcome{State: "succeeded", Fold: "^"}
	if failed := slices.Sorted(maps.Keys(bad)); g.maxFailures >= 0 && len(failed) > g.maxFailures {
		want.State, want.StoppedAt = "cancelled", uint64(failed[g.maxFailures])
	} else if len(failed) > 0 {
		want.State = "failed"
	}
	for i := range n {
		value, result := i+1, strconv.Itoa(i+1)
		if bad[i] {
			value, result = -value, "null"
		}
		g.lines = append(g.lines, fmt.Sprintln(value))
		if want.State == "cancelled" && uint64(i) >= want.StoppedAt {
			continue
		}
		want.Results += result + "\n"
		if g.folds && !bad[i] {
			want.Fold += "," + result
		}
	}
	return g, want
}

// command returns the command line of the job, with a random size of batches.
func (g generatedJob) command(rnd *rand.Rand, id, flags string) string {
	if g.folds {
		flags += " --fold " + id + ":Add --arg gap=,"
	}
	return fmt.Sprintf("map --id %s --call F --max-failures %d --chunk %d %s f.go", id, g.maxFailures, []int{0, 1, 3, 16}[rnd.IntN(4)], flags)
}

func (f ruledFarm) outcome(t *testing.T, g generatedJob, id string) jobOutcome {
	t.Helper()
	await(t, "job "+id+" has ended", func() bool {
		j, err := f.JobHandle(id).Get(t.Context())
		return err == nil && !j.Finished.IsZero()
	})
	j, err := f.JobHandle(id).Get(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	o := jobOutcome{State: j.State, StoppedAt: j.StoppedAt, Fold: "^"}
	o.Results = f.run(t, "", fmt.Sprint("job results --max-failures ", g.maxFailures, " ", id)).out
	if g.folds {
		if err := json.Unmarshal([]byte(f.run(t, "", "get "+id+" seen").out), &o.Fold); err != nil {
			t.Errorf("the fold of job %s: %v", id, err)
		}
	}
	return o
}

// A job has the same outcome whether it is attached or detached, and whenever its client is killed
// and continued.
func (f ruledFarm) testOneOutcome(t *testing.T) {
	for seed := range seeds.Range(3, 10) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		g, want := generateJob(rnd)
		for _, way := range []string{"attached", "detached", "killed"} {
			id, flags := fmt.Sprint(way, seed), ""
			if way == "killed" {
				sent := rnd.IntN(len(g.lines) + 1)
				ended := uint64(rnd.IntN(sent/16*16 + 1)) // the last batch can wait for more inputs
				cmd, _ := f.start(t, id, strings.Join(g.lines[:max(sent, 1)], ""), g.command(rnd, id, []string{"", "--detach --chunk 1"}[rnd.IntN(2)]), func(j *tasks.Job) bool {
					return j.Inputs >= ended || j.Stopped != ""
				})
				_ = cmd.Process.Kill()
				_ = cmd.Wait()
			}
			if way == "detached" {
				flags = "--detach"
			}
			line := g.command(rnd, id, flags)
			r := f.run(t, strings.Join(g.lines, ""), line)
			if got := f.outcome(t, g, id); got != want {
				t.Errorf("%s with %q: %+v\n got %+v\nwant %+v", line, g.lines, r, got, want)
			}
			if way != "detached" && ((r.code == 0) != (want.State == "succeeded") || !g.folds && r.out != want.Results) {
				t.Errorf("%s with %q: %+v; want %+v", line, g.lines, r, want)
			}
		}
	}
}

func (f ruledFarm) testAnotherLimit(t *testing.T) {
	const inputs, rest = "1\n-2\n3\n-4\n5\n", " --id limits --call F f.go"
	f.run(t, inputs, "map"+rest).has(t, exitFailed, "input 1 (the 2nd) failed")
	f.run(t, "", "job wait limits").has(t, exitFailed, "stopped at input 1 (the 2nd)", "--max-failures 0")
	f.run(t, "", "job show limits").printsPart(t, "0 inputs (--max-failures)")
	if r := f.run(t, inputs, "map --max-failures 1"+rest); r.code != exitFailed || r.out != "1\nnull\n3\n" || !strings.Contains(r.err, "earlier result") {
		t.Errorf("with a higher limit: %+v", r)
	}
	f.run(t, inputs, "map --detach"+rest).has(t, 0, "submitted job limits")
	f.run(t, "", "job wait limits").has(t, exitFailed, "job limits failed")
	f.run(t, "", "job retry limits").has(t, 0)
	f.run(t, "", "job wait limits").has(t, exitFailed, "job limits failed")
	f.run(t, "", "job retry --max-failures 1 limits").has(t, 0)
	f.run(t, "", "job wait limits").has(t, exitFailed, "stopped at input 3")
	f.run(t, inputs, "map --detach --max-failures 100000 --call F f.go").has(t, exitUsage, "lower --max-failures")
	f.run(t, inputs, "map --max-failures 100000 --call F f.go").has(t, exitFailed, "2 inputs failed")
}

func (f ruledFarm) testSignals(t *testing.T) {
	for i, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		if signal.Ignored(sig) { // the command would inherit that
			continue
		}
		id := fmt.Sprint("signal", i)
		line := "map --chunk 1 --call F --id " + id + " f.go"
		cmd, errs := f.start(t, id, "1\n2\n", line, func(j *tasks.Job) bool { return j.Done == 2 })
		_ = cmd.Process.Signal(sig)
		_ = cmd.Wait()
		commandResult{cmd.ProcessState.ExitCode(), "", errs.String()}.has(t, exitInterrupted, "continues", "--id "+id)
		f.run(t, "", "job show -o {{.state}} "+id).prints(t, "open\n")
		f.run(t, "1\n2\n3\n", line).prints(t, "1\n2\n3\n")
	}
}

func (f ruledFarm) testExpiredInputs(t *testing.T) {
	const line = "map --id brief --keep 1s --chunk 1 --call F f.go"
	cmd, _ := f.start(t, "brief", "1\n2\n", line, func(j *tasks.Job) bool { return j.Done == 2 })
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	await(t, "the first task has expired", func() bool {
		_, err := f.Get(t.Context(), "brief.0")
		return errors.Is(err, tasks.ErrNotFound)
	})
	f.run(t, "1\n2\n3\n", line).has(t, exitRefused, "input 0 has expired")
	f.run(t, "", "job show -o {{.state}}:{{.inputs}} brief").prints(t, "open:2\n")
}

func (f ruledFarm) testWaitingFold(t *testing.T) {
	f.run(t, "", "queue pause default").has(t, 0)
	f.run(t, "1\n2\n", "map --detach --id later --call F --fold later:Add --fold-any-order --chunk 2 --arg gap=+ f.go").prints(t, "later\n")
	f.run(t, "", "queue resume default").has(t, 0)
	f.run(t, "", "job wait later").prints(t, "\"^+1+2\"\n")
}

func (f ruledFarm) testRefoldSkipsRejectedResult(t *testing.T) {
	const program = `
import (
	"errors"
	"farm"
	"strings"
)

var folded []int

// F fails for 2 until the job is retried, which gives that input a task with a longer ID.
func F(n int) (int, error) {
	if n == 2 && !strings.Contains(farm.TaskID(), "/") {
		return 0, errors.New("not yet")
	}
	return n, nil
}

func Add(n int) ([]int, error) {
	if n == 5 {
		return nil, errors.New("never")
	}
	folded = append(folded, n)
	return folded, nil
}
`
	if err := os.WriteFile(filepath.Join(f.dir, "refold.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	f.run(t, "1\n2\n3\n4\n5\n6\n", "map --id refold --chunk 3 --max-failures -1 --call F --fold refold:Add refold.go").has(t, exitFailed)
	f.run(t, "", "get refold folded").prints(t, "[1,3,4,6]\n")
	f.run(t, "", "job retry refold").has(t, 0)
	f.run(t, "", "job wait refold").has(t, exitFailed, "never")
	f.run(t, "", "get refold folded").prints(t, "[1,2,3,4,6]\n")
}

func (f ruledFarm) testFailedBegin(t *testing.T) {
	const program = `
import "farm"

func start() int {
	if farm.Job() == "" {
		panic("no start")
	}
	return 0
}

var total = start()

func F(n int) int { return n }

func Add(n int) int { total += n; return total }
`
	if err := os.WriteFile(filepath.Join(f.dir, "begin.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		f.run(t, "1\n2\n", "map --id unbegun --call F --fold unbegun:Add begin.go").has(t, exitFailed, "no start")
		f.run(t, "", "job wait unbegun").has(t, exitFailed, "the code of its fold failed", "no start")
		f.run(t, "", "job show -o {{.folds}} unbegun").prints(t, "0\n")
	}
}
