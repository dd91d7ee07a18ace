package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file adds transactions and blocked tasks to the random traffic, the invariants and the
// transcripts.

func (s *State) contentVersions(names []string) (list []record.ContentVersion) {
	for _, name := range names {
		list = append(list, s.ContentVersion(name))
	}
	return list
}

func sumOfVersions(s *State, t *record.Task) (sum uint64) {
	for _, r := range s.contentVersions(t.Namespaces()) {
		sum += r.Version
	}
	return sum
}

// contentVersionsInSeries returns the reads of a transaction whose worker has passed the namespaces
// on correctly.
func contentVersionsInSeries(s *State, t *record.Task) []record.ContentVersion {
	reads := s.contentVersions(t.Namespaces())
	for i := range reads {
		reads[i].Changed = 0
	}
	return reads
}

// importing returns the Sharing of a submission, or nil without imports.
func importing(reads, writes []string) *record.Sharing {
	if len(reads)+len(writes) == 0 {
		return nil
	}
	x := &record.Sharing{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(reads, writes)))) {
		x.Imports = append(x.Imports, record.Import{Name: name, Written: slices.Contains(writes, name)})
	}
	return x
}

// ---- random traffic ----

// share adds transactions and waits to the traffic. Most states get the necessary level at once.
func (g *traffic) share() {
	g.reads = map[record.AttemptRef][]record.ContentVersion{}
	if !g.one(8) {
		g.s.Step(&record.RaiseLevel{Level: since.Transactions})
	}
}

// shareInSeries makes most transactions use the same namespaces, on workers that know series.
func (g *traffic) shareInSeries() {
	g.series = true
	g.s.Step(&record.RaiseLevel{Level: since.TransactionSeries})
}

// others returns random namespaces, which rarely include own.
func (g *traffic) others(own string) []string {
	return slices.DeleteFunc(g.selection("n0", "n1", "n2", "n3"), func(name string) bool { return name == own && !g.one(20) })
}

func (g *traffic) sharingCommand() record.Command {
	for _, t := range liveTasks(g.s) {
		if a := (record.AttemptRef{Task: t.ID, Number: t.Attempt}); t.State == record.Running && t.IsTransaction() && g.reads[a] == nil {
			g.reads[a] = g.s.contentVersions(t.Namespaces())
		}
	}
	var c record.Command
	switch {
	case g.one(25):
		g.ids++
		return g.access(g.s.contentVersions(g.others(""))).CommitTask(fmt.Sprint("t", g.ids))
	case g.s.Level == since.Transactions && g.one(100):
		return &record.RaiseLevel{Level: record.NewestLevel}
	case g.s.Level >= since.Reservations && g.one(15):
		return g.reservation()
	case g.s.workers.Running() > 0 && g.one(2):
		c = g.complete()
	default:
		c = g.plainCommand()
	}
	switch c := c.(type) {
	case *record.WorkerUp:
		if g.series {
			c.Node = c.Worker
		}
	case *record.Submit:
		g.addImports(c)
	case *record.PutSchedule:
		g.addImports(c.Task)
	case *record.Complete:
		g.addAccess(c)
	}
	return c
}

// reservation returns a command that creates, renews or completes a reservation.
func (g *traffic) reservation() record.Command {
	open := g.s.live.Where((*record.Task).IsOpenReservation)
	if len(open) == 0 || g.one(4) {
		g.ids++
		return record.Reserve(fmt.Sprint("t", g.ids), g.others(""))
	}
	t := open[g.rnd.IntN(len(open))]
	if g.one(3) {
		return record.Reserve(t.ID, t.Namespaces())
	}
	return g.access(g.s.contentVersions(t.Namespaces())).CommitTask(t.ID)
}

func (g *traffic) addImports(c *record.Submit) {
	if c.Options == nil {
		c.Options = &record.TaskOptions{}
	}
	if !g.one(10) { // a task without a fitting worker stops all of its namespace queues
		c.Options.Needs = nil
	}
	if c.Kind == record.Run && g.one(2) { // long enough to be overtaken meanwhile
		c.Retries, c.Options.Backoff, c.Options.BackoffMax = 3, 4*record.Second, 8*record.Second
	}
	if (c.Kind == record.Run && g.one(2)) || g.one(30) {
		names := g.others(c.Namespace)
		c.Options.Sharing = importing(names, g.selection(names...))
	}
	if g.series && c.Kind == record.Run && !g.one(10) {
		if c.Namespace != "n0" {
			c.Namespace = ""
		}
		c.Options.Sharing = importing(nil, slices.DeleteFunc([]string{"n0", "n1"}, func(name string) bool { return name == c.Namespace }))
	}
}

// access returns an access that writes some of its reads. It is rarely invalid.
func (g *traffic) access(reads []record.ContentVersion) *record.Access {
	a := &record.Access{Reads: reads}
	for _, r := range reads {
		if g.one(2) {
			a.Writes = append(a.Writes, g.write(r.Namespace))
		}
	}
	if g.one(20) {
		a.Writes = append(a.Writes, g.write([]string{"", "a/b", "n0", "n4"}[g.rnd.IntN(4)]))
	}
	slices.SortStableFunc(a.Writes, func(a, b record.Write) int { return strings.Compare(a.Namespace, b.Namespace) })
	return a
}

// write returns a random write. From the level RemovingCommits it can remove its namespace.
func (g *traffic) write(name string) record.Write {
	w := record.Write{Namespace: name, Delta: g.change()}
	if g.s.Level >= since.RemovingCommits && g.one(4) {
		w.Drop = true
		if g.one(2) {
			w.Delta = record.Delta{}
		}
	}
	return w
}

func (g *traffic) addAccess(c *record.Complete) {
	t := g.s.tasks.Live(c.Task)
	reads := g.reads[record.AttemptRef{Task: t.ID, Number: t.Attempt}]
	if t.InAdvance() && !g.one(10) {
		reads, c.BaseVersion = contentVersionsInSeries(g.s, t), sumOfVersions(g.s, t)
	}
	switch k := g.rnd.IntN(20); {
	case k < 4:
		c.Status = record.Blocked
		if g.s.Level >= since.WaitingHandlers && t.Namespace == "" && g.one(2) { // like a handler
			c.Access = &record.Access{Reads: g.s.contentVersions(g.others(""))}
			c.Until = g.s.Today() + g.rnd.Int64N(5*record.Second) - record.Second
			return
		}
	case k < 6:
		c.Status, reads = record.Incomplete, slices.Concat(reads, g.s.contentVersions(g.others(t.Namespace)))
	case k < 7, k < 12 && len(t.Namespaces()) == 0: // like a handler
		reads = g.s.contentVersions(g.others(""))
	case k >= 16:
		c.Status = record.Failure
	}
	if reads != nil && !g.one(30) {
		c.Access = g.access(reads)
	}
	if g.one(2) {
		c.Condition = record.Condition{Channel: g.one(2), Closes: g.one(2), Room: g.one(2), Sent: g.one(2)}
		if in := g.rnd.IntN(4); in > 0 { // a guard names its namespace
			c.Condition.Guard, c.Condition.GuardIn = uint64(2*in+g.rnd.IntN(2)), fmt.Sprint("n", in-1)
		}
	}
	if g.one(2) {
		c.Submits = nil
	}
	for _, child := range c.Submits {
		g.addImports(child)
	}
}

// ---- invariants ----

// followTransaction applies a transaction that has ended to the expected namespaces.
func (h *history) followTransaction(t *record.Task, c record.Command) {
	if t.State != record.Succeeded {
		return
	}
	var a *record.Access
	if t.Kind == record.Commit {
		a = record.ReadAccess(wire.NewReader(t.Body))
	} else {
		a = c.(*record.Complete).Access
		if a == nil {
			return
		}
	}
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.Drop {
			delete(h.namespaces, w.Namespace)
		}
		h.namespace(w.Namespace).change(&w.Delta)
	}
}

// checkLines checks that transactions stand in the right namespace queues, and only in those.
func checkLines(s *State) error {
	for id, t := range liveTasks(s) {
		var is, want []string
		if t.IsTransaction() && !t.Blocked() && !t.Awaiting && t.NotBefore <= s.delayClock() {
			want = t.PlaceNames()
		}
		// checkMachinesAreUsed knows which tasks the token of a worker keeps from it.
		isBarred := t.Stranded && slices.ContainsFunc(s.workers.All(), func(w *record.Worker) bool { return w.By != "" })
		if s.Level >= since.StrandedTransactions && t.State == record.Queued && t.Kind == record.Run && (isBarred || !hasLivingWorker(s, t)) {
			want = nil
		}
		if t.Granted() && t.BehindIn() != nil {
			return fmt.Errorf("a task has passed reservation %s", id)
		}
		if s.Level < since.Conditions && t.Condition() != (record.Condition{}) {
			return fmt.Errorf("task %s has a condition at level %d", id, s.Level)
		}
		for _, n := range t.Places {
			is = append(is, n.Name)
			if s.namespaces.Get(n.Name) != n || !slices.Contains(n.Tasks, t) {
				return fmt.Errorf("task %s is missing in the line of %s", id, n.Name)
			}
		}
		if !slices.Equal(is, want) {
			return fmt.Errorf("task %s has places in %q, want %q", id, is, want)
		}
		if t.State == record.Queued && (s.WaitsFor(t) == "" || s.WaitReasons().Of(t).Text == "") {
			return fmt.Errorf("task %s waits without a reason", id)
		}
		if s.Level < since.Transactions && t.Options != nil && t.Options.Sharing != nil {
			return fmt.Errorf("task %s has an option that level %d lacks", id, s.Level)
		}
	}
	return checkTasksInNamespaceQueues(s)
}

func hasLivingWorker(s *State, t *record.Task) bool {
	return slices.ContainsFunc(s.workers.All(), func(w *record.Worker) bool {
		return !w.Drain && !w.Silent() && w.Slots > 0 && fitting(w, t) && largeEnough(s, w, t) && (t.IsTransaction() || !avoids(s, w, t))
	})
}

// checkSeries checks a task of a namespace queue together with the one before it.
func checkSeries(t, before *record.Task) error {
	if t.State != record.Running || (!t.IsTransaction() && !before.IsTransaction()) {
		return nil
	}
	names := func(t *record.Task) []string { return slices.Sorted(slices.Values(t.Namespaces())) }
	if !t.InAdvance() || before.State != record.Running || before.Worker != t.Worker || t.Predecessor() != before || !slices.Equal(names(t), names(before)) {
		return fmt.Errorf("task %s runs behind %s, but not in its series", t.ID, before.ID)
	}
	return nil
}

func checkTasksInNamespaceQueues(s *State) error {
	for name, n := range s.namespaces.TableForTests() {
		for i, t := range n.Tasks {
			if t.InAdvance() && t.State != record.Running {
				return fmt.Errorf("task %s is %s, but counts as assigned in advance", t.ID, t.State)
			}
			if i > 0 {
				if err := checkSeries(t, n.Tasks[i-1]); err != nil {
					return err
				}
			}
			if s.tasks.Live(t.ID) != t || (t.Home() != name && !slices.Contains(t.Places, n)) {
				return fmt.Errorf("task %s does not belong in the line of %s", t.ID, name)
			}
		}
	}
	return nil
}

// checkBlocked compares the lists of blocked tasks with the tasks.
func checkBlocked(s *State) error {
	want := map[string][]*record.Task{}
	for _, t := range s.live.Where((*record.Task).Blocked) {
		if t.IsDelayed() != (t.NotBefore > s.delayClock()) {
			return fmt.Errorf("task %s does not wait for its time", t.ID)
		}
		for _, name := range t.Namespaces() {
			want[name] = append(want[name], t)
		}
	}
	for name, list := range want {
		if !slices.Equal(list, s.blocked.In(name)) {
			return fmt.Errorf("%d tasks wait for %s, %d are noted", len(list), name, len(s.blocked.In(name)))
		}
	}
	if len(want) != len(s.blocked.Namespaces()) || s.blocked.HasChanged() || s.blocked.HasHandOver() || len(s.commits)+len(s.seriesToExtend) > 0 {
		return fmt.Errorf("blocked tasks, changes or commits are left over")
	}
	return nil
}

// awaitedContentVersions has the content versions of the namespaces of each blocked task before a
// step.
type awaitedContentVersions map[*record.Task][]record.ContentVersion

func (s *State) blockedContentVersions() awaitedContentVersions {
	all := awaitedContentVersions{}
	for _, t := range s.live.Where((*record.Task).Blocked) {
		all[t] = s.contentVersions(t.Namespaces())
	}
	return all
}

// check checks that the step has lost no wake-up. A task with a guard can stay blocked if another
// task with that guard is on its way.
func (all awaitedContentVersions) check(s *State) error {
	for t, was := range all {
		for _, contentVersion := range was {
			willWake := s.pending.Changed.Has(contentVersion.Namespace)
			if t.Blocked() && contentVersion != s.ContentVersion(contentVersion.Namespace) && !willWake && !hasScout(s, t, contentVersion.Namespace) {
				return fmt.Errorf("task %s is still blocked after a change", t.ID)
			}
		}
	}
	return nil
}

func hasScout(s *State, t *record.Task, name string) bool {
	guard := t.GuardIn(name)
	return guard != 0 && len(s.live.Where(func(o *record.Task) bool { return !o.Blocked() && o.Condition().Guard == guard })) > 0
}

// ---- transcripts ----

// take is State.take. It also records what assigned transactions read, and checks the namespace
// queues.
func (p *player) take() []string {
	for _, e := range p.s.effects {
		if e.Kind != record.Assigned {
			continue
		}
		delete(p.reads, e.Task.ID)
		if e.Task.IsTransaction() {
			p.reads[e.Task.ID] = p.s.contentVersions(e.Task.Namespaces())
		}
	}
	for _, check := range []func(*State) error{checkTasks, checkLines, checkBlocked, checkReady} {
		if err := check(p.s); err != nil {
			p.t.Errorf("%v: %v", p.f.words, err)
		}
	}
	return p.s.take()
}

func (p *player) access(id string) *record.Access {
	a := &record.Access{Reads: slices.Clone(p.reads[id])}
	for _, name := range p.f.list("lacks") {
		a.Reads = append(a.Reads, record.ContentVersion{Namespace: name})
	}
	writes, drops := p.f.list("writes"), p.f.list("drops")
	for _, name := range writes {
		a.Writes = append(a.Writes, record.Write{Namespace: name, Delta: record.Delta{Put: []record.Item{{Key: "by", Value: []byte(id)}}}, Drop: slices.Contains(drops, name)})
	}
	for _, name := range drops {
		if !slices.Contains(writes, name) {
			a.Writes = append(a.Writes, record.Write{Namespace: name, Drop: true})
		}
	}
	slices.SortFunc(a.Writes, func(a, b record.Write) int { return strings.Compare(a.Namespace, b.Namespace) })
	return a
}

func (p *player) addAccess(c *record.Complete) {
	if t := p.s.Task(c.Task); t != nil && t.InAdvance() {
		p.reads[t.ID] = contentVersionsInSeries(p.s, t)
	}
	switch {
	case p.f.has("blocked"):
		c.Status = record.Blocked
	case p.f.has("incomplete") || p.f.list("lacks") != nil:
		c.Status = record.Incomplete
	}
	c.Condition = record.Condition{Guard: uint64(p.f.number("guard", 0)), GuardIn: p.f.text("in", ""), Channel: p.f.has("channel"), Closes: p.f.has("closes"), Room: p.f.has("room"), Sent: p.f.has("sent")}
	if a := p.access(c.Task); len(a.Reads)+len(a.Writes) > 0 && !p.f.has("noaccess") {
		c.Access = a
	}
}

func (p *player) lines() (out []string) {
	for _, name := range p.f.words[1:] {
		text := name + ":"
		for _, t := range p.s.namespaces.GetOrEmpty(name).Tasks {
			text += " " + t.ID
			if t.State == record.Running {
				text += " (runs)"
			}
		}
		out = append(out, text)
	}
	return out
}
