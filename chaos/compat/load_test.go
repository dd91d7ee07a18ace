package compat

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"

	"farm/tasks"
)

// load is work that the command of the last release starts, and that lasts for a whole upgrade: the
// loop "ring", the job "squares" with a fold, and the schedule "tick". A lost, repeated or
// reordered piece of work changes its result.
type load struct {
	*mixed
	job            *exec.Cmd // waits for the job, and prints the result of the fold
	printed, notes bytes.Buffer
}

// ringSource computes valuesAfter, slowly enough to leave the processor to the nodes.
const ringSource = `import ("farm"; "time")
var x int
func turn() {
	names, me := farm.Group()
	time.Sleep(100 * time.Millisecond)
	x += farm.Round() * (me + 1)
	farm.Send(names[me], "Relay", names[(me+1)%len(names)])
	for _, name := range names { farm.Send(name, "Mix", x) }
}
func Relay(to string) { farm.Send(to, "Mix", 1) }
func Mix(n int) { x = (x*31 + n) % 1000003 }`

// squaresSource computes foldedSquares.
const squaresSource = `func Square(n int) int { return n * n }
var total int
func Mix(n int) int { total = (total*31 + n) % 1000003; return total }`

// foldedSquares returns a number that depends on the order of the squares of 1 to count.
func foldedSquares(count int) (total int) {
	for n := 1; n <= count; n++ {
		total = (total*31 + n*n) % 1000003
	}
	return total
}

// loadInputs is the size of the job. Its queue starts one input in a second until the load
// finishes, so the job outlasts mixedLimit.
const loadInputs = 500

func startLoad(m *mixed) *load {
	m.output(m.old, "exec", "ring{0..2}", ringSource)
	m.output(m.old, loopCommand("ring", 1_000_000, "--detach", "--store-every", "1s")...)

	m.output(m.old, "set", "ticks", "n", "0")
	m.output(m.old, "cron", "add", "--ns", "ticks", "-c", "n++", "tick", "@every 1s")

	m.output(m.old, "queue", "set", "--rate", "1/s", "slow")
	m.writeFile("squares.go", squaresSource)
	var inputs strings.Builder
	for n := 1; n <= loadInputs; n++ {
		fmt.Fprintln(&inputs, n)
	}
	l := &load{mixed: m}
	l.job = m.prepare(m.old, strings.Fields("map --id squares --queue slow --chunk 1 --call Square --fold squares:Mix squares.go")...)
	l.job.Stdin, l.job.Stdout, l.job.Stderr = strings.NewReader(inputs.String()), &l.printed, &l.notes
	m.must(l.job.Start())
	m.until("the job does not begin", func() bool {
		_, err := m.JobHandle("squares").Get(m.ctx)
		return err == nil
	})
	l.advance()
	return l
}

// progress counts the stored rounds of the loop, the finished inputs of the job, and the runs of
// the schedule.
type progress struct{ rounds, inputs, runs int }

func (l *load) progress() (p progress) {
	l.t.Helper()
	loop, err := l.Loop(l.ctx, "ring")
	l.must(err)
	if loop.State.Final() {
		l.t.Fatalf("the loop has ended early: %+v", loop)
	}
	job, err := l.JobHandle("squares").Get(l.ctx)
	l.must(err)
	l.must(l.Namespace("ticks").Get(l.ctx, "n", &p.runs))
	p.rounds, p.inputs = loop.Done, int(job.Done)
	return p
}

// advance waits until each part of the load has got further, and compares the states of the nodes.
func (l *load) advance() {
	l.t.Helper()
	before := l.progress()
	l.until(fmt.Sprintf("a part of the load stays at %+v", before), func() bool {
		now := l.progress()
		return now.rounds > before.rounds && now.inputs > before.inputs && now.runs > before.runs
	})
	l.note("the load has passed %+v", before)
	l.compare()
}

// finish ends the load, and checks its results.
func (l *load) finish() {
	l.t.Helper()
	l.advance()

	_, err := l.StopLoop(l.ctx, "ring")
	l.must(err)
	loop, err := l.WaitLoop(l.ctx, "ring", nil)
	if loop == nil || loop.State != tasks.Cancelled {
		l.t.Fatalf("the stopped loop is %+v: %v", loop, err)
	}
	values := hasRounds("the values of the loop", loop.Done, "ring")
	l.expectOutput(values.what, l.output(l.old, values.command...), values.want)

	schedule, err := l.PauseSchedule(l.ctx, "tick")
	l.must(err)
	_, err = l.Wait(l.ctx, schedule.LastTask)
	l.must(err)
	l.expectOutput("the runs of the schedule", l.output(l.old, "get", "ticks", "n"), fmt.Sprint(schedule.Submitted))

	l.output(l.old, "queue", "set", "--rate", "none", "slow")
	if err := l.job.Wait(); err != nil {
		l.must(fmt.Errorf("the command of the job: %w\n%s", err, &l.notes))
	}
	l.expectOutput("the fold", l.printed.String(), fmt.Sprintln(foldedSquares(loadInputs)))
	l.compare()
}
