package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// This file adds transactions and blocked tasks to the random traffic, the invariants and the
// transcripts.

func (s *State) stamps(names []string) (list []Stamp) {
	for _, name := range names {
		list = append(list, s.Stamp(name))
	}
	return list
}

func sumOfVersions(s *State, t *TaskRecord) (sum uint64) {
	for _, r := range s.stamps(t.Namespaces()) {
		sum += r.Version
	}
	return sum
}

// stampsInSeries returns the reads of a transaction whose worker has passed the namespaces on correctly.
func stampsInSeries(s *State, t *TaskRecord) []Stamp {
	reads := s.stamps(t.Namespaces())
	for i := range reads {
		reads[i].Changed = 0
	}
	return reads
}

// importing returns the Sharing of a submission, or nil without imports.
func importing(reads, writes []string) *Sharing {
	if len(reads)+len(writes) == 0 {
		return nil
	}
	x := &Sharing{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(reads, writes)))) {
		x.Imports = append(x.Imports, Import{Name: name, Written: slices.Contains(writes, name)})
	}
	return x
}

// ---- random traffic ----

// share adds transactions and waits to the traffic. Most states get the necessary level at once.
func (g *traffic) share() {
	g.reads = map[AttemptRef][]Stamp{}
	if !g.one(8) {
		g.s.Step(&RaiseLevel{Transactions})
	}
}

// shareInSeries makes most transactions use the same namespaces, on workers that know series.
func (g *traffic) shareInSeries() {
	g.series = true
	g.s.Step(&RaiseLevel{transactionSeries})
}

// others returns random namespaces, which rarely include own.
func (g *traffic) others(own string) []string {
	return slices.DeleteFunc(g.selection("n0", "n1", "n2", "n3"), func(name string) bool { return name == own && !g.one(20) })
}

func (g *traffic) sharingCommand() Command {
	for _, t := range g.s.tasks.byID {
		if a := (AttemptRef{t.ID, t.Attempt}); t.State == Running && t.IsTransaction() && g.reads[a] == nil {
			g.reads[a] = g.s.stamps(t.Namespaces())
		}
	}
	var c Command
	switch {
	case g.one(25):
		g.ids++
		return g.access(g.s.stamps(g.others(""))).CommitTask(fmt.Sprint("t", g.ids))
	case g.s.Level == Transactions && g.one(100):
		return &RaiseLevel{NewestLevel}
	case g.s.Level >= Reservations && g.one(15):
		return g.reservation()
	case g.s.workers.running > 0 && g.one(2):
		c = g.complete()
	default:
		c = g.plainCommand()
	}
	switch c := c.(type) {
	case *WorkerUp:
		if g.series {
			c.Node = c.Worker
		}
	case *Submit:
		g.addImports(c)
	case *PutSchedule:
		g.addImports(c.Task)
	case *Complete:
		g.addAccess(c)
	}
	return c
}

// reservation returns a command that creates, renews or completes a reservation.
func (g *traffic) reservation() Command {
	open := g.s.live.where((*TaskRecord).Reserves)
	if len(open) == 0 || g.one(4) {
		g.ids++
		return Reserve(fmt.Sprint("t", g.ids), g.others(""))
	}
	t := open[g.rnd.IntN(len(open))]
	if g.one(3) {
		return Reserve(t.ID, t.Namespaces())
	}
	return g.access(g.s.stamps(t.Namespaces())).CommitTask(t.ID)
}

func (g *traffic) addImports(c *Submit) {
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	if !g.one(10) { // a task without a fitting worker stops all of its lines
		c.Options.Needs = nil
	}
	if c.Kind == Run && g.one(2) { // long enough to be overtaken meanwhile
		c.Retries, c.Options.Backoff, c.Options.BackoffMax = 3, 4*second, 8*second
	}
	if c.Kind == Run && g.one(2) || g.one(30) {
		names := g.others(c.Namespace)
		c.Options.Sharing = importing(names, g.selection(names...))
	}
	if g.series && c.Kind == Run && !g.one(10) {
		if c.Namespace != "n0" {
			c.Namespace = ""
		}
		c.Options.Sharing = importing(nil, slices.DeleteFunc([]string{"n0", "n1"}, func(name string) bool { return name == c.Namespace }))
	}
}

// access returns an access that writes some of its reads. It is rarely invalid.
func (g *traffic) access(reads []Stamp) *Access {
	a := &Access{Reads: reads}
	for _, r := range reads {
		if g.one(2) {
			a.Writes = append(a.Writes, g.write(r.Namespace))
		}
	}
	if g.one(20) {
		a.Writes = append(a.Writes, g.write([]string{"", "a/b", "n0", "n4"}[g.rnd.IntN(4)]))
	}
	slices.SortStableFunc(a.Writes, func(a, b Write) int { return strings.Compare(a.Namespace, b.Namespace) })
	return a
}

// write returns a random write. From the level RemovingCommits it can remove its namespace.
func (g *traffic) write(name string) Write {
	w := Write{Namespace: name, Delta: g.change()}
	if g.s.Level >= RemovingCommits && g.one(4) {
		w.Drop = true
		if g.one(2) {
			w.Delta = Delta{}
		}
	}
	return w
}

func (g *traffic) addAccess(c *Complete) {
	t := g.s.tasks.byID[c.Task]
	reads := g.reads[AttemptRef{t.ID, t.Attempt}]
	if t.InAdvance() && !g.one(10) {
		reads, c.BaseVersion = stampsInSeries(g.s, t), sumOfVersions(g.s, t)
	}
	switch k := g.rnd.IntN(20); {
	case k < 4:
		c.Status = Blocked
		if g.s.Level >= WaitingHandlers && t.Namespace == "" && g.one(2) { // like a handler
			c.Access = &Access{Reads: g.s.stamps(g.others(""))}
			c.Until = g.s.Today() + g.rnd.Int64N(5*second) - second
			return
		}
	case k < 6:
		c.Status, reads = Incomplete, slices.Concat(reads, g.s.stamps(g.others(t.Namespace)))
	case k < 7, k < 12 && len(t.Namespaces()) == 0: // like a handler
		reads = g.s.stamps(g.others(""))
	case k >= 16:
		c.Status = Failure
	}
	if reads != nil && !g.one(30) {
		c.Access = g.access(reads)
	}
	if g.one(2) {
		c.Condition = Condition{Channel: g.one(2), Closes: g.one(2), Room: g.one(2), Sent: g.one(2)}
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
func (h *history) followTransaction(t *TaskRecord, c Command) {
	if t.State != Succeeded {
		return
	}
	var a *Access
	if t.Kind == Commit {
		a = readAccess(wire.NewReader(t.Body))
	} else {
		a = c.(*Complete).Access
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

// checkLines checks that transactions stand in the right lines, and only in those.
func checkLines(s *State) error {
	for id, t := range s.tasks.byID {
		var is, want []string
		if t.IsTransaction() && !t.Blocked() && !t.awaiting && t.NotBefore <= s.due() {
			want = t.placeNames()
		}
		// checkMachinesAreUsed knows which tasks the token of a worker keeps from it.
		isBarred := t.stranded && slices.ContainsFunc(s.workers.list, func(w *Worker) bool { return w.By != "" })
		if s.Level >= strandedTransactions && t.State == Queued && t.Kind == Run && (isBarred || !hasLivingWorker(s, t)) {
			want = nil
		}
		if t.Granted() && t.behindIn() != nil {
			return fmt.Errorf("a task has passed reservation %s", id)
		}
		if s.Level < Conditions && t.condition() != (Condition{}) {
			return fmt.Errorf("task %s has a condition at level %d", id, s.Level)
		}
		for _, n := range t.places {
			is = append(is, n.Name)
			if s.namespaces.get(n.Name) != n || !slices.Contains(n.tasks, t) {
				return fmt.Errorf("task %s is missing in the line of %s", id, n.Name)
			}
		}
		if !slices.Equal(is, want) {
			return fmt.Errorf("task %s has places in %q, want %q", id, is, want)
		}
		if t.State == Queued && (s.WaitsFor(t) == "" || s.WaitReasons().Of(t).Text == "") {
			return fmt.Errorf("task %s waits without a reason", id)
		}
		if s.Level < Transactions && t.Options != nil && t.Options.Sharing != nil {
			return fmt.Errorf("task %s has an option that level %d lacks", id, s.Level)
		}
	}
	return checkTasksInLines(s)
}

func hasLivingWorker(s *State, t *TaskRecord) bool {
	return slices.ContainsFunc(s.workers.list, func(w *Worker) bool {
		return !w.Drain && !w.Silent() && w.Slots > 0 && fitting(w, t) && largeEnough(s, w, t) && (t.IsTransaction() || !avoids(s, w, t))
	})
}

// checkSeries checks a task of a line together with the one before it.
func checkSeries(t, before *TaskRecord) error {
	if t.State != Running || !t.IsTransaction() && !before.IsTransaction() {
		return nil
	}
	names := func(t *TaskRecord) []string { return slices.Sorted(slices.Values(t.Namespaces())) }
	if !t.InAdvance() || before.State != Running || before.Worker != t.Worker || t.Predecessor() != before || !slices.Equal(names(t), names(before)) {
		return fmt.Errorf("task %s runs behind %s, but not in its series", t.ID, before.ID)
	}
	return nil
}

func checkTasksInLines(s *State) error {
	for name, n := range s.namespaces.byName {
		for i, t := range n.tasks {
			if t.InAdvance() && t.State != Running {
				return fmt.Errorf("task %s is %s, but counts as assigned in advance", t.ID, t.State)
			}
			if i > 0 {
				if err := checkSeries(t, n.tasks[i-1]); err != nil {
					return err
				}
			}
			if s.tasks.byID[t.ID] != t || (t.Home() != name && !slices.Contains(t.places, n)) {
				return fmt.Errorf("task %s does not belong in the line of %s", t.ID, name)
			}
		}
	}
	return nil
}

// checkBlocked compares the lists of blocked tasks with the tasks.
func checkBlocked(s *State) error {
	want := map[string][]*TaskRecord{}
	for _, t := range s.live.where((*TaskRecord).Blocked) {
		if t.isDelayed() != (t.NotBefore > s.due()) {
			return fmt.Errorf("task %s does not wait for its time", t.ID)
		}
		for _, name := range t.Namespaces() {
			want[name] = append(want[name], t)
		}
	}
	for name, list := range want {
		if !slices.Equal(list, s.blocked.byNamespace[name]) {
			return fmt.Errorf("%d tasks wait for %s, %d are noted", len(list), name, len(s.blocked.byNamespace[name]))
		}
	}
	if len(want) != len(s.blocked.byNamespace) || len(s.blocked.changed)+len(s.blocked.handOvers)+len(s.commits)+len(s.extensible) > 0 {
		return fmt.Errorf("blocked tasks, changes or commits are left over")
	}
	return nil
}

// awaitedStamps has the stamps of the namespaces of each blocked task before a step.
type awaitedStamps map[*TaskRecord][]Stamp

func (s *State) blockedStamps() awaitedStamps {
	all := awaitedStamps{}
	for _, t := range s.live.where((*TaskRecord).Blocked) {
		all[t] = s.stamps(t.Namespaces())
	}
	return all
}

// check checks that the step has lost no wake-up. A task with a guard can stay blocked if another task
// with that guard is on its way.
func (all awaitedStamps) check(s *State) error {
	for t, was := range all {
		for _, stamp := range was {
			willWake := s.pending.changed.has(stamp.Namespace)
			if t.Blocked() && stamp != s.Stamp(stamp.Namespace) && !willWake && !hasScout(s, t, stamp.Namespace) {
				return fmt.Errorf("task %s is still blocked after a change", t.ID)
			}
		}
	}
	return nil
}

func hasScout(s *State, t *TaskRecord, name string) bool {
	guard := t.guardIn(name)
	return guard != 0 && len(s.live.where(func(o *TaskRecord) bool { return !o.Blocked() && o.condition().Guard == guard })) > 0
}

// ---- transcripts ----

// take is State.take. It also records what assigned transactions read, and checks the lines.
func (p *player) take() []string {
	for _, e := range p.s.effects {
		if e.Kind != Assigned {
			continue
		}
		delete(p.reads, e.Task.ID)
		if e.Task.IsTransaction() {
			p.reads[e.Task.ID] = p.s.stamps(e.Task.Namespaces())
		}
	}
	for _, check := range []func(*State) error{checkTasks, checkLines, checkBlocked, checkReady} {
		if err := check(p.s); err != nil {
			p.t.Errorf("%v: %v", p.f.words, err)
		}
	}
	return p.s.take()
}

func (p *player) access(id string) *Access {
	a := &Access{Reads: slices.Clone(p.reads[id])}
	for _, name := range p.f.list("lacks") {
		a.Reads = append(a.Reads, Stamp{Namespace: name})
	}
	writes, drops := p.f.list("writes"), p.f.list("drops")
	for _, name := range writes {
		a.Writes = append(a.Writes, Write{Namespace: name, Delta: Delta{Put: []Item{{Key: "by", Value: []byte(id)}}}, Drop: slices.Contains(drops, name)})
	}
	for _, name := range drops {
		if !slices.Contains(writes, name) {
			a.Writes = append(a.Writes, Write{Namespace: name, Drop: true})
		}
	}
	slices.SortFunc(a.Writes, func(a, b Write) int { return strings.Compare(a.Namespace, b.Namespace) })
	return a
}

func (p *player) addAccess(c *Complete) {
	if t := p.s.Task(c.Task); t != nil && t.InAdvance() {
		p.reads[t.ID] = stampsInSeries(p.s, t)
	}
	switch {
	case p.f.has("blocked"):
		c.Status = Blocked
	case p.f.has("incomplete") || p.f.list("lacks") != nil:
		c.Status = Incomplete
	}
	c.Condition = Condition{uint64(p.f.number("guard", 0)), p.f.text("in", ""), p.f.has("channel"), p.f.has("closes"), p.f.has("room"), p.f.has("sent")}
	if a := p.access(c.Task); len(a.Reads)+len(a.Writes) > 0 && !p.f.has("noaccess") {
		c.Access = a
	}
}

func (p *player) lines() (out []string) {
	for _, name := range p.f.words[1:] {
		text := name + ":"
		for _, t := range p.s.namespaces.getOrEmpty(name).tasks {
			text += " " + t.ID
			if t.State == Running {
				text += " (runs)"
			}
		}
		out = append(out, text)
	}
	return out
}
