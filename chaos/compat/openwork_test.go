package compat

import "farm/tasks"

// changedWork is work whose outcome can depend on a rule of the open feature level. begin leaves it
// unfinished, and finish returns the outcome. Its namespaces, IDs and queues begin with the given
// name.
type changedWork struct {
	what   string
	begin  func(m *mixed, name string)
	finish func(m *mixed, name string) string
	want   outcomesByPhase
}

// phase says when work runs.
type phase int

const (
	beforeTheUpgrade phase = iota // at the level of the release, with a leader of either version
	acrossTheUpgrade              // the level rises between begin and finish
	afterTheUpgrade
)

type outcomesByPhase map[phase]string

// worksOfTheOpenLevel has an entry for each rule that the last release lacks, and for work that
// must stay the same. TestRollingUpgrade runs each entry in each phase. A new release removes the
// entries whose outcomes differ. A rule that only decides a race between two log entries has no
// outcome that a client could provoke, so it has only a transcript in the scheduler.
var worksOfTheOpenLevel = []changedWork{
	{
		what: "the sum of a loop with --store-every", begin: beginSumWithIntervals, finish: finishSumWithIntervals,
		want: outcomesByPhase{beforeTheUpgrade: "15", acrossTheUpgrade: "15", afterTheUpgrade: "15"},
	},
}

func (m *mixed) beginChangedWork(name string) {
	for _, w := range worksOfTheOpenLevel {
		w.begin(m, name)
	}
}

func (m *mixed) finishChangedWork(name string, p phase) {
	for _, w := range worksOfTheOpenLevel {
		m.expectOutput(name+": "+w.what, w.finish(m, name), w.want[p])
	}
	m.compare()
}

func (m *mixed) runChangedWork(name string, p phase) {
	m.beginChangedWork(name)
	m.finishChangedWork(name, p)
}

// holdBack lets the later tasks of a namespace wait until the queue with its name is resumed.
func (m *mixed) holdBack(namespace string) {
	m.t.Helper()
	m.must(m.PauseQueue(m.ctx, namespace))
	_, err := m.Submit(m.ctx, tasks.Task{Namespace: namespace, Queue: namespace, Source: "0"})
	m.must(err)
}

// beginSumWithIntervals starts a loop that adds the numbers 1 to 5, and holds back its first round.
func beginSumWithIntervals(m *mixed, name string) {
	adder := name + "-adder"
	m.output(current, "exec", adder, "n, sum := 0, 0")
	m.holdBack(adder)
	m.output(current, "exec", "--detach", "--id", name+"-add", "--rounds", "5", "--store-every", "1h", adder, "n++; sum += n")
}

func finishSumWithIntervals(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-adder"))
	m.output(current, "task", "wait", name+"-add")
	return m.output(current, "get", name+"-adder", "sum")
}
