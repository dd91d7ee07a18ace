package compat

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// changedWork is work whose outcome depends on a rule of one level. begin leaves it open, and finish
// returns the outcome. Its namespaces, IDs and paused queue begin with the given name.
type changedWork struct {
	what   string
	begin  func(m *mixed, name string)
	finish func(m *mixed, name string) string

	// The outcomes at the level before, with an upgrade between the two functions, and at the new level.
	before, across, after string
}

// worksOfLevel11 has the work that release 0.10 does differently, and work that must stay the same.
var worksOfLevel11 = []changedWork{
	{
		what: "the sum of a loop with --store-every", begin: beginStretchedSum, finish: finishStretchedSum,
		before: "15", across: "15", after: "15",
	},
	{
		what: "the arguments of messages after the end of --store-every", begin: beginLentArgument, finish: finishLentArgument,
		before: `"x"`, across: `"xxx"`, after: `"xxx"`,
	},
	{
		what: "the series of a loop", begin: beginSeries, finish: finishSeries,
		before: "[{1 1} {2 4} {3 9}]", across: "[{1 1} {2 4} {3 9}]", after: "[{1 1} {2 4} {3 9}]",
	},
	{
		what: "the files of a loop, and its cells after its removal", begin: beginFilm, finish: finishFilm,
		before: "3 files, 1 cells", across: "3 files, 0 cells", after: "3 files, 0 cells",
	},
	{
		what: "the cancelled tasks after a dropped stretch", begin: func(*mixed, string) {}, finish: countDroppedTasks,
		before: "true", across: "false", after: "false",
	},
	{
		what: "a loop whose variables do not fit into its worker", begin: beginTooLarge, finish: finishTooLarge,
		before: "3, names --memory: false", across: "3, names --memory: true", after: "3, names --memory: true",
	},
	{
		what: "the losses of a loop whose node is drained", begin: func(*mixed, string) {}, finish: drainDuringStretch,
		before: "1", across: "0", after: "0",
	},
	{
		what: "the messages of a loop with --store-every", begin: beginRing, finish: finishRing,
		before: ringInTheLog, across: ringInMemory, after: ringInMemory,
	},
	{
		what: "those messages on a worker of the release", begin: func(*mixed, string) {}, finish: runRingOnOldWorker,
		before: ringInTheLog, across: ringInTheLog, after: ringInTheLog,
	},
	{
		what: "the rows of a second map after a removal", begin: beginRemovedRow, finish: finishRemovedRow,
		before: "0", across: "1", after: "1",
	},
	{
		what: "the rows of a second map after the retry of a cancelled subtask is removed", begin: beginCancelledRow, finish: finishCancelledRow,
		before: "1", across: "2", after: "2",
	},
	{
		what: "the answer to a request of a loop", begin: beginDeclinedRequest, finish: finishDeclinedRequest,
		before: `"attempt 3"`, across: `"attempt 3"`, after: `"attempt 1"`,
	},
	{
		what:  "a part that runs at most once, with the old command",
		begin: onceStep{ofRelease: true}.begin, finish: onceStep{ofRelease: true}.finish,
		before: "1 runs, fails: false", across: "0 runs, fails: true", after: "0 runs, fails: true",
	},
	{
		what: "a part that runs at most once", begin: onceStep{}.begin, finish: onceStep{}.finish,
		before: "0 runs, fails: true", across: "0 runs, fails: true", after: "0 runs, fails: true",
	},
	{
		what: "the first to finish of a loop and a later job", begin: beginLoopAndJob, finish: finishLoopAndJob,
		before: "job", across: "loop", after: "loop",
	},
	{
		what: "the start of a task with a lower priority than a loop", begin: beginLoopAboveTask, finish: finishLoopAboveTask,
		before: "during the loop", across: "after the loop", after: "after the loop",
	},
	{
		what: "a script that starts again", begin: beginScript, finish: finishScript,
		before: "3 skips, warns: true, names the rate: false, refuses: true",
		across: "3 skips, warns: true, names the rate: true, refuses: true",
		after:  "3 skips, warns: false, names the rate: true, refuses: false",
	},
	{
		what: "the cautions of a message that a later one has overtaken", begin: beginFailedMessage, finish: finishFailedMessage,
		before: "[]", across: "[]", after: "[overtaken]",
	},
}

// Nodes of the last release and of this version follow the old rules alike, whichever leads. The new
// rules begin with the last upgrade, and the work that is open then finishes.
func TestOpenWorkAcrossAnUpgrade(t *testing.T) {
	m := startOpenWork(t, released.Level10, worksOfLevel11)
	m.runBeforeTheUpgrade(oldNode)
	m.runBeforeTheUpgrade(newNode)
	m.begin("open")
	m.checkLevelHeld()

	m.upgradeAll()
	m.finish("open", func(w changedWork) string { return w.across })
	m.runAfterTheUpgrade()
	m.replay()
}

// openWork is a mixed farm with the work that the level after its release changes.
type openWork struct {
	*mixed
	works []changedWork
}

func startOpenWork(t *testing.T, r released.Release, works []changedWork) openWork {
	needConfinement(t)
	m := startMixed(t, r, "--allow", "programs", "--cpus", "4", "--resource", "licence=1")
	return openWork{mixed: m, works: works}
}

func (m openWork) begin(name string) {
	for _, w := range m.works {
		w.begin(m.mixed, name)
	}
	m.compare()
}

func (m openWork) finish(name string, want func(changedWork) string) {
	for _, w := range m.works {
		m.expectOutput(name+": "+w.what, w.finish(m.mixed, name), want(w))
	}
	m.compare()
}

// runBeforeTheUpgrade runs all work under the given leader, and expects the old outcomes.
func (m openWork) runBeforeTheUpgrade(leader int) {
	m.lead(leader)
	name := fmt.Sprint("led", leader)
	m.begin(name)
	m.finish(name, func(w changedWork) string { return w.before })
}

// runAfterTheUpgrade runs all work, and expects the new outcomes.
func (m openWork) runAfterTheUpgrade() {
	m.begin("new")
	m.finish("new", func(w changedWork) string { return w.after })
}

// mustRun runs a farm command of this version that has to succeed.
func (m *mixed) mustRun(args ...string) {
	m.t.Helper()
	if out, err := m.command(current, args...); err != nil {
		m.must(fmt.Errorf("farm %q: %w\n%s", args, err, out))
	}
}

// mustFail runs a farm command of this version that has to fail, and to name a cause.
func (m *mixed) mustFail(cause string, args ...string) {
	m.t.Helper()
	if out, err := m.command(current, args...); err == nil || !strings.Contains(out, cause) {
		m.t.Fatalf("farm %q must fail with %q, but has ended with %v: %s", args, cause, err, out)
	}
}

// valueOf runs a cell behind the tasks of a namespace, and returns the JSON of its value.
func (m *mixed) valueOf(namespace, source string) string {
	m.t.Helper()
	i, err := m.Run(m.ctx, tasks.Task{Namespace: namespace, Source: source})
	m.must(err)
	return string(i.Value)
}

// holdBack lets the later tasks of a namespace wait until the queue with its name is resumed.
func (m *mixed) holdBack(namespace string) {
	m.t.Helper()
	m.must(m.PauseQueue(m.ctx, namespace))
	_, err := m.Submit(m.ctx, tasks.Task{Namespace: namespace, Queue: namespace, Source: "0"})
	m.must(err)
}

// beginStretchedSum starts a loop that adds the numbers 1 to 5, and holds back its first round.
func beginStretchedSum(m *mixed, name string) {
	adder := name + "-adder"
	m.mustRun("exec", adder, "n, sum := 0, 0")
	m.holdBack(adder)
	m.mustRun("exec", "--detach", "--id", name+"-add", "--rounds", "5", "--store-every", "1h", adder, "n++; sum += n")
}

func finishStretchedSum(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-adder"))
	m.mustRun("task", "wait", name+"-add")
	return m.valueOf(name+"-adder", "sum")
}

// beginTooLarge starts a loop with 600 KiB of variables, which waits for the worker of finishTooLarge.
func beginTooLarge(m *mixed, name string) {
	large := name + "-large"
	m.mustRun("exec", large, "n, pad := 0, make([]byte, 600<<10)")
	m.mustRun("exec", "--detach", "--id", large, "--label", "for="+large, "--rounds", "3", "--store-every", "1h", large, "n++; pad[n]++")
}

func finishTooLarge(m *mixed, name string) string {
	large := name + "-large"
	join := strings.Join(m.nodes.Addrs(), ",")
	stop := startWorker(m.t, m.prepare(current, "worker", "--join", join, "--name", large, "--label", "for="+large, "--memory", "1MiB"))
	m.mustRun("task", "wait", large)
	stop()
	l, err := m.Loop(m.ctx, large)
	m.must(err)
	return fmt.Sprintf("%s, names --memory: %t", m.valueOf(large, "n"), strings.Contains(l.StoresBecause, "--memory of 1 MiB"))
}

// beginLoopAndJob submits three rounds and then six inputs, which wait for the worker of finishLoopAndJob.
// All ask for its only CPU, so that it gets none of them in advance.
func beginLoopAndJob(m *mixed, name string) {
	id := name + "-turns"
	m.mustRun("exec", id, "n := 0")
	m.mustRun("exec", "--detach", "--id", id, "--label", "for="+id, "--cpus", "1", "--rounds", "3", id, "n++")
	job := tasks.Map{ID: id + "-job", Source: "func F(n int) int { return n }", Call: "F", Chunk: 1, CPUs: 1, Labels: map[string]string{"for": id}}
	_, err := m.Map(job, tasks.Values([]int{1, 2, 3, 4, 5, 6})).Submit(m.ctx)
	m.must(err)
}

func finishLoopAndJob(m *mixed, name string) string {
	id := name + "-turns"
	join := strings.Join(m.nodes.Addrs(), ",")
	stop := startWorker(m.t, m.prepare(current, "worker", "--join", join, "--name", id, "--label", "for="+id, "--slots", "1", "--cpus", "1"))
	m.mustRun("task", "wait", id)
	m.mustRun("job", "wait", id+"-job")
	stop()
	loop, err := m.Loop(m.ctx, id)
	m.must(err)
	job, err := m.Job(m.ctx, id+"-job")
	m.must(err)
	if loop.Changed.Before(job.Finished) {
		return "loop"
	}
	return "job"
}

// drainDuringStretch drains the node of a loop that is ahead of its namespace, and returns the loop's losses.
func drainDuringStretch(m *mixed, name string) string {
	counter, id := name+"-counter", name+"-count"
	m.awaitWorkers()
	m.mustRun("exec", counter, "n := 0")
	m.mustRun("exec", "--detach", "--id", id, "--rounds", "1000000", "--store-every", "1h", counter, "n++")
	m.until("the loop has begun no stretch", func() bool {
		l, err := m.Loop(m.ctx, id)
		m.must(err)
		return l.RunningRound > l.Done+2
	})
	holder, err := m.command(current, "ns", "show", "-o", "{{.worker}}", counter)
	m.must(err)
	m.mustRun("node", "drain", strings.TrimSpace(holder))
	_, err = m.StopLoop(m.ctx, id)
	m.must(err)
	l, _ := m.WaitLoop(m.ctx, id, nil) // its error is the stop
	m.mustRun("node", "drain", "--undo", strings.TrimSpace(holder))
	m.must(m.DropLoop(m.ctx, id))
	return fmt.Sprint(l.Losses)
}

// beginLoopAboveTask submits a loop of two members and a task with a lower priority, which wait for the
// worker of finishLoopAboveTask. Each asks for one of its two CPUs, so that it gets nothing in advance.
func beginLoopAboveTask(m *mixed, name string) {
	id := name + "-seats"
	m.mustRun("exec", id+"{0..1}", "n := 0")
	m.mustRun("exec", "--detach", "--id", id, "--label", "for="+id, "--cpus", "1", "--rounds", "3", "--store-every", "1h", id+"{0..1}", "n++")
	m.mustRun("submit", "--detach", "--id", id+"-task", "--label", "for="+id, "--cpus", "1", "--priority", "-1", "-c", "1")
}

func finishLoopAboveTask(m *mixed, name string) string {
	id := name + "-seats"
	join := strings.Join(m.nodes.Addrs(), ",")
	stop := startWorker(m.t, m.prepare(current, "worker", "--join", join, "--name", id, "--label", "for="+id, "--slots", "2", "--cpus", "2"))
	m.mustRun("task", "wait", id)
	m.mustRun("task", "wait", id+"-task")
	stop()
	loop, err := m.Loop(m.ctx, id)
	m.must(err)
	task, err := m.Get(m.ctx, id+"-task")
	m.must(err)
	if task.Started.Before(loop.Changed) {
		return "during the loop"
	}
	return "after the loop"
}
