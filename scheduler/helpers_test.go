package scheduler

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// plainRecords is the short name of the records that most tests use.
type plainRecords = record.MapRecords

func mustLoad(r record.Records) *State {
	s, err := Load(r)
	if err != nil {
		panic(err)
	}
	return s
}

// settled returns the records of a state after Settle.
func (s *State) settled() plainRecords {
	s.Settle()
	return maps.Clone(s.rec.(plainRecords))
}

// describe returns an effect as text.
func describe(e record.Effect) string {
	names := [...]string{"", "assigned", "ended", "stop", "voided", "settled", "forgotten", "job ended", "dismissed", "resumed", "stopped", "sprint began", "sprint dropped"}
	var b strings.Builder
	b.WriteString(names[e.Kind])
	if t := e.Task; t != nil {
		fmt.Fprintf(&b, " %s", t.ID)
		if e.Kind == record.TaskEnded {
			fmt.Fprintf(&b, " %s", t.State)
		}
	}
	if e.Attempt > 0 {
		fmt.Fprintf(&b, " attempt %d", e.Attempt)
	}
	if e.Worker != "" && e.Kind != record.NamespaceRemoved {
		fmt.Fprintf(&b, " on %s/%d", e.Worker, e.Incarnation)
	}
	if e.Kind == record.Assigned && e.Task.Home() != "" {
		fmt.Fprintf(&b, " epoch %d", e.Task.Epoch)
	}
	if e.Namespace != "" {
		fmt.Fprintf(&b, " in %s", e.Namespace)
	}
	if e.Version > 0 {
		fmt.Fprintf(&b, " version %d", e.Version)
	}
	if j := e.Job; j != nil {
		fmt.Fprintf(&b, " %s: %d of %d succeeded, %d failed, %d of %d folded", j.ID, j.Succeeded, j.Total, j.Failed, j.Folded, j.Folds)
	}
	return b.String()
}

// take returns the new effects as text.
func (s *State) take() (out []string) {
	for _, e := range s.Effects() {
		out = append(out, describe(e))
	}
	return out
}

// traffic creates random commands for a state. Most of them are valid.
type traffic struct {
	rnd  *rand.Rand
	s    *State
	ids  int
	jobs int
	now  int64

	oldCancels map[string]bool // jobs that it has cancelled below SpanlessFailures

	nodes   bool // includes full disks and starts of nodes
	starves bool // commands often find the work budgets of their entry used up

	reads  map[record.AttemptRef][]record.ContentVersion // of running transactions; nil without transactions, see share
	series bool                                          // see shareInSeries
}

func newTraffic(seed uint64, s *State) *traffic {
	return &traffic{rnd: rand.New(rand.NewPCG(seed, 1)), s: s, oldCancels: map[string]bool{}}
}

func (g *traffic) one(in int) bool { return g.rnd.IntN(in) == 0 }

func (g *traffic) advance() int64 {
	if g.one(200) {
		g.now += 2 * record.Retention / 3
	}
	g.now += int64(g.rnd.IntN(int(record.Second)))
	if g.one(10) {
		return g.now - record.Second // from a leader whose clock is behind
	}
	return g.now
}

func (g *traffic) worker() string { return fmt.Sprint("w", g.rnd.IntN(3)) }
func (g *traffic) task() string   { return fmt.Sprint("t", g.rnd.IntN(g.ids+1)) }

// partPool contains the chunks of all random values.
var partPool = func() (pool [6]chunk.Chunk) {
	for i := range pool {
		b := []byte(strings.Repeat(string(rune('A'+i)), i+1))
		pool[i] = chunk.Chunk{Hash: chunk.HashOf(b), Bytes: b}
	}
	return pool
}()

// fromPool returns a chunk of the pool.
func fromPool(h chunk.Hash) []byte {
	for _, p := range partPool {
		if p.Hash == h {
			return p.Bytes
		}
	}
	return nil
}

// valueOf returns the value of an item, whose chunks must be in the pool.
func valueOf(it record.Item) string {
	if it.Manifest == nil {
		return string(it.Value)
	}
	b, err := chunk.Join(*it.Manifest, it.Manifest.Size, fromPool)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// manifest returns a random manifest with one to three chunks, which the state may lack.
func (g *traffic) manifest() *chunk.Manifest {
	m := &chunk.Manifest{}
	for range 1 + g.rnd.IntN(3) {
		p := partPool[g.rnd.IntN(len(partPool))]
		m.Chunks, m.Size = append(m.Chunks, p.Hash), m.Size+uint64(len(p.Bytes))
	}
	return m
}

func (g *traffic) upload() record.Command {
	p := partPool[g.rnd.IntN(len(partPool))]
	return &record.Upload{Owner: []string{"", "w0", "w1"}[g.rnd.IntN(3)], Hash: p.Hash, Bytes: p.Bytes}
}

func (g *traffic) command() record.Command {
	if g.reads != nil {
		return g.sharingCommand()
	}
	return g.plainCommand()
}

func (g *traffic) plainCommand() record.Command {
	if len(g.s.workers.All()) == 0 && !g.one(4) {
		return g.workerUp()
	}
	switch k := g.rnd.IntN(54); {
	case k < 14:
		return g.submit()
	case k < 28:
		return g.complete()
	case k < 30:
		return &record.Cancel{ID: g.task()}
	case k < 32:
		return g.giveBack()
	case k < 34:
		return g.workerUp()
	case k < 35:
		return g.lost()
	case k < 36 && g.one(3):
		return g.slots()
	case k < 36 && g.s.Level >= since.ReturningWorkers && g.one(2):
		return &record.OrderWorker{Worker: g.worker(), Order: record.WorkerOrder(g.rnd.IntN(5))}
	case k < 36:
		return &record.DrainWorker{Worker: g.worker(), Drain: g.one(3)}
	case k < 39:
		return g.job()
	case k < 41:
		if g.one(3) {
			return g.schedule()
		}
		return g.retryOrDiscard()
	}
	if !g.one(3) {
		return g.upload()
	}
	if g.one(2) {
		return g.setQueue()
	}
	if g.one(4) {
		return &record.FoundCluster{Cluster: fmt.Sprint("c", g.ids)}
	}
	if g.one(4) {
		return &record.RaiseLevel{Level: 1 + g.rnd.Uint64N(record.NewestLevel)}
	}
	if g.s.Level >= since.Calendar && g.one(2) {
		return &record.SetShift{Shift: g.rnd.Int64N(6*record.Second) - 3*record.Second}
	}
	if g.nodes && g.s.Level >= since.CountedMemory && g.one(2) {
		return &record.SetMemory{Bytes: g.rnd.Uint64N(8) * 2000, Node: "n1"}
	}
	if g.nodes && g.s.Level > record.FirstLevel && g.one(2) {
		return &record.SetFull{Reason: []string{"", "", "n1"}[g.rnd.IntN(3)]}
	}
	if g.nodes && g.s.Level > record.FirstLevel && g.one(2) {
		n := g.rnd.Uint64N(3)
		return &record.NodeStarted{Node: "n1", Instance: "i", Last: record.Start{Number: n, Mark: "a"}, New: record.Start{Number: n + 1, Mark: "a"}}
	}
	return &record.Tick{}
}

func (g *traffic) submit() record.Command {
	c := &record.Submit{ID: fmt.Sprint("t", g.ids+1), Kind: record.Run, Retries: g.rnd.Uint32N(3), Priority: int32(g.rnd.IntN(3)), Body: g.body("body")}
	if g.one(10) {
		c.ID = g.task()
	} else {
		g.ids++
	}
	if !g.one(3) {
		c.Namespace = fmt.Sprint("n", g.rnd.IntN(3))
	}
	if g.one(6) {
		c.Delay = int64(g.rnd.IntN(int(3 * record.Second)))
	}
	if g.one(4) {
		c.Job = fmt.Sprint("j", g.jobs)
		if g.jobs%3 > 0 { // the other jobs do not count their inputs
			c.Inputs = 1 + g.rnd.Uint64N(3)
		}
	}
	if g.one(3) {
		c.Options = &record.TaskOptions{Timing: g.timing(), Needs: g.selection("handler:h", "label:a=1", "label:b=1")}
	}
	if g.one(2) {
		g.addQueueOptions(c)
	}
	if c.Namespace != "" && g.one(4) {
		c.Kind, c.Options = record.Patch, nil
		if g.one(4) {
			c.Options = &record.TaskOptions{Unique: g.unique()}
		}
		x := g.change()
		if g.one(3) {
			x.Require = []record.Item{{Key: "a", Value: [][]byte{nil, {}, {1}}[g.rnd.IntN(3)]}}
		}
		c.Body = x.Encode()
		if x.HasChunks() {
			c.Kind = record.PatchChunks
		}
		switch g.rnd.IntN(12) {
		case 0, 1:
			c.Kind, c.Body = record.Drop, nil
		case 2, 3, 4:
			c.Kind, c.Body = record.Restore, record.RestoreBody(g.version(c.Namespace))
		case 5, 6:
			c.Kind, c.Body = record.Fork, record.ForkBody(fmt.Sprint("n", g.rnd.IntN(3)))
		}
	}
	if j := g.s.jobs.FindOpen(c.Job); j != nil && j.Ordered && c.Kind == record.Run && !g.one(5) {
		if c.Options == nil {
			c.Options = &record.TaskOptions{}
		}
		c.Options.Span = record.Span{First: j.Inputs, Count: c.Inputs}
	}
	return c
}

// selection returns a random selection.
func (g *traffic) selection(all ...string) (some []string) {
	for _, t := range all {
		if g.one(2) {
			some = append(some, t)
		}
	}
	return some
}

// version returns a random version of a namespace. The namespace may not have it any more.
func (g *traffic) version(ns string) uint64 {
	n := g.s.namespaces.Get(ns)
	if n == nil {
		return uint64(g.rnd.IntN(2))
	}
	return uint64(max(0, int(n.Version)+1-g.rnd.IntN(record.HistoryVersions+3)))
}

func (g *traffic) change() (c record.Delta) {
	for _, k := range []string{"a", "b", "c"} {
		switch n := g.rnd.IntN(9); {
		case n < 2:
			c.Put = append(c.Put, record.Item{Key: k, Value: []byte{byte(g.rnd.IntN(3))}})
		case n < 4:
			c.Delete = append(c.Delete, k)
		case n < 5:
			c.Put = append(c.Put, record.Item{Key: k, Manifest: g.manifest()})
		case n < 6: // like a task that puts an item
			c.Delete = append(c.Delete, k)
			c.Put = append(c.Put, record.Item{Key: k})
		}
	}
	return c
}

func (g *traffic) complete() record.Command {
	w := g.s.Worker(g.worker())
	if w == nil || len(w.Tasks) == 0 {
		return &record.Tick{}
	}
	tasks := w.AssignedTasks()
	t := tasks[g.rnd.IntN(len(tasks))]
	if n := g.s.namespaces.Get(t.Home()); n != nil && !g.one(10) {
		t = n.Tasks[0]
	}
	if t.InAdvance() && !g.one(10) {
		t = t.Series()[0]
	}
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success, Outcome: []byte("out"),
		Duration: int64(g.rnd.IntN(int(record.Second / 10)))}
	if g.one(2) {
		c.Duration /= 100
	}
	if n := g.s.namespaces.Get(t.Home()); n != nil {
		c.Epoch, c.BaseVersion, c.Delta = n.Epoch, n.Version, g.change()
	}
	switch g.rnd.IntN(12) {
	case 0, 1:
		c.Status, c.Cause = record.Failure, "failed"+strings.Repeat(".", int(t.Order%2)*record.MaxCauseBytes)
	case 2:
		c.Status, c.Cause = record.Permanent, "wrong"
	case 3:
		c.Status = record.Stopped
	case 4:
		g.spoil(c)
	case 5:
		c.Status, c.Wait = record.Snoozed, int64(g.rnd.IntN(int(2*record.Second)))
		c.Delta = record.Delta{}
	case 6:
		if g.s.Level >= since.SickWorkers {
			c.Status, c.Cause = []record.Status{record.Unfit, record.Unfit, record.Disturbed}[g.rnd.IntN(3)], "sick"
		}
	}
	for range g.rnd.IntN(8) - 4 {
		child := g.child(t, len(c.Submits)+1)
		if g.one(3) {
			g.addDependencies(child, t, c.Submits)
		}
		c.Submits = append(c.Submits, child)
	}
	if j := g.s.jobs.FindOpen(t.Job); j != nil && j.Counted() && g.one(2) {
		c.InputsDone = 1
	}
	if (g.s.Level >= since.LargeResults && g.one(4)) || g.one(60) {
		c.LargeResult = g.manifest()
	}
	return c
}

// child returns a task that another task submits: its n-th one, one that others submit too, or
// sometimes an invalid one.
func (g *traffic) child(t *record.Task, n int) *record.Submit {
	c := &record.Submit{ID: fmt.Sprintf("%s/%d", t.ID, n), Kind: record.Run, Retries: g.rnd.Uint32N(2), Body: g.body("body")}
	if root, rest, _ := strings.Cut(c.ID, "/"); len(rest) > record.MaxDerived {
		c.ID = fmt.Sprintf("%s/h%d", root, g.rnd.Uint64())
	}
	if g.one(3) {
		c.ID = fmt.Sprint("named", g.rnd.IntN(6))
	}
	if g.one(3) {
		c.Namespace = fmt.Sprint("n", g.rnd.IntN(3))
	}
	if g.one(4) {
		c.Options = &record.TaskOptions{Needs: g.selection("handler:h", "label:a=1", "label:b=1")}
	}
	if g.one(4) {
		g.addQueueOptions(c)
	}
	switch g.rnd.IntN(30) {
	case 0, 1, 2:
		c.Delay = int64(g.rnd.IntN(int(3 * record.Second)))
	case 3, 4, 5, 6:
		c.Job = t.Job
	case 7:
		c.Job = fmt.Sprint("j", g.jobs)
	case 8:
		c.Kind = record.Drop
	case 9:
		c.ID = t.ID + "/"
	}
	return c
}

// addDependencies gives a submission random times and dependencies: on its parent, on earlier
// submissions of the report, and sometimes on an unknown task.
func (g *traffic) addDependencies(c *record.Submit, parent *record.Task, before []*record.Submit) {
	if c.Options == nil {
		c.Options = &record.TaskOptions{}
	}
	o := &c.Options.Timing
	*o = g.timing()
	if g.one(2) {
		o.After, o.AfterWhen = nil, 0
	}
	add := func(id string) {
		if !slices.Contains(o.After, id) {
			o.After, o.AfterWhen = append(o.After, id), max(o.AfterWhen, 1)
		}
	}
	for _, b := range before {
		if g.one(2) {
			add(b.ID)
		}
	}
	if g.one(4) {
		add(parent.ID)
	}
	if g.one(20) {
		add("nobody")
	}
}

func (g *traffic) spoil(c *record.Complete) {
	switch g.rnd.IntN(5) {
	case 0:
		c.Attempt--
	case 1:
		c.Worker = "other"
	case 2:
		c.Incarnation++
	case 3:
		c.Epoch++
	case 4:
		c.BaseVersion++
	}
}

func (g *traffic) giveBack() record.Command {
	c := &record.Return{Worker: g.worker(), Incarnation: uint64(g.rnd.IntN(3))}
	if w := g.s.Worker(c.Worker); w != nil {
		c.Incarnation = w.Incarnation
		for _, t := range w.AssignedTasks() {
			if g.one(2) {
				c.Attempts = append(c.Attempts, record.AttemptRef{Task: t.ID, Number: t.Attempt})
			}
		}
	}
	return c
}

func (g *traffic) workerUp() record.Command {
	id, inc := g.worker(), uint64(1)
	if w := g.s.Worker(id); w != nil {
		inc = w.Incarnation + uint64(g.rnd.IntN(3)) - 1
	}
	return &record.WorkerUp{Worker: id, Incarnation: inc, Slots: 1 + g.rnd.Uint32N(3), Has: g.has(), Held: g.held(id)}
}

// held returns the last attempts of the live tasks that a worker has had.
func (g *traffic) held(worker string) (list []record.AttemptRef) {
	for _, t := range g.s.live.Where(func(t *record.Task) bool { return g.s.Level >= since.ReturningWorkers && t.Worker == worker }) {
		list = append(list, record.AttemptRef{Task: t.ID, Number: t.Attempt})
	}
	return list
}

func (g *traffic) has() []string {
	if g.one(4) {
		return g.selection("handler:h", "label:a=1", "label:b=1")
	}
	return g.selection("label:a=1", "label:b=1")
}

func (g *traffic) slots() record.Command {
	c := &record.WorkerSlots{Worker: g.worker(), Incarnation: uint64(g.rnd.IntN(3)), Slots: g.rnd.Uint32N(4)}
	if w := g.s.Worker(c.Worker); w != nil && !g.one(5) {
		c.Incarnation = w.Incarnation
	}
	return c
}

func (g *traffic) lost() record.Command {
	c := &record.WorkerLost{Worker: g.worker(), Incarnation: 1, Guess: g.one(2), Cause: "gone"}
	if w := g.s.Worker(c.Worker); w != nil {
		c.Incarnation = w.Incarnation
		for _, t := range w.AssignedTasks() {
			if !c.Guess && g.one(2) {
				c.Began = append(c.Began, record.AttemptRef{Task: t.ID, Number: t.Attempt - g.rnd.Uint32N(2)})
			}
		}
	}
	if g.s.Level >= since.Patience && !g.one(3) {
		return g.silence(c)
	}
	return c
}

// replace returns the next command in the retry of a job, or sometimes a repeated or invalid
// one.
func (g *traffic) replace() record.Command {
	id := fmt.Sprint("j", max(0, g.jobs-g.rnd.IntN(4)))
	c := &record.Replace{Job: id, Round: g.rnd.Uint64N(2), Task: g.task(), Last: g.one(2)}
	j := g.s.Job(id)
	if j == nil {
		return c
	}
	c.Round += j.Round
	list := g.s.Unfinished(id, 0, 5)
	if len(list) == 0 {
		return c
	}
	u := list[g.rnd.IntN(len(list))]
	c.Task = u.Task
	t := g.s.Task(u.Task)
	if t == nil {
		return c
	}
	for i := range g.rnd.IntN(3) {
		if t.State != record.Succeeded && (t.FoldOf == "" || i == 0) {
			c.Items = append(c.Items, record.Replacement{ID: fmt.Sprintf("%s/%d/r%d", t.ID, i, c.Round), Body: g.body("again")})
		}
	}
	return c
}

func (g *traffic) job() record.Command {
	id := fmt.Sprint("j", g.jobs)
	j := g.s.jobs.FindOpen(id)
	switch {
	case j == nil && g.s.Job(id) != nil && g.s.Level >= since.RemovedJobs && g.one(2):
		return &record.RemoveJob{ID: id}
	case j == nil:
		g.jobs++
		c := &record.OpenJob{ID: fmt.Sprint("j", g.jobs)}
		if g.one(2) {
			c.Fold, c.Ordered = "n0", g.s.Level >= since.OrderedFolds && !g.one(3)
		}
		return c
	case g.s.Level >= since.JobLimits && g.one(3):
		return &record.LimitJob{ID: id, Concurrency: g.rnd.Uint32N(3)}
	case g.one(3):
		if g.s.Level < since.SpanlessFailures {
			g.oldCancels[id] = true
		}
		return &record.CancelJob{ID: id}
	case g.one(3):
		return g.replace()
	}
	return &record.SealJob{ID: id, Total: j.Total}
}

// liveTasks yields the tasks that are live now, with their IDs. It skips those that end meanwhile.
func liveTasks(s *State) iter.Seq2[string, *record.Task] {
	return func(yield func(string, *record.Task) bool) {
		for _, t := range slices.Collect(s.live.All()) {
			if s.tasks.Live(t.ID) == t && !yield(t.ID, t) {
				return
			}
		}
	}
}

// filler stands for all tasks of addFiller, so that a million of them need little memory.
var filler struct {
	sync.Mutex
	task record.Task
}

// addFiller raises the number of live tasks by one, without a task that could run.
func addFiller(s *State, id string) {
	filler.Lock()
	defer filler.Unlock()
	filler.task.ID = id
	s.tasks.Add(&filler.task)
}

// setHeldKeys lets the state believe that tasks hold n unique keys.
func setHeldKeys(s *State, n int) {
	s.rec.Put("U", wire.AppendUint([]byte{record.RecordVersion}, uint64(n)))
	if err := s.uniqueKeys.Load(); err != nil {
		panic(err)
	}
}
