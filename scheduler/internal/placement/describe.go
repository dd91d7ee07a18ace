package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/work/warning/waiting"
)

// Obstacle is the reason why a task that has joined cannot start.
type Obstacle uint8

// The obstacles. If several apply, the first one counts.
const (
	JobHeld    Obstacle = iota + 1 // its job is held
	Paused                         // its queue is paused
	KeyLimit                       // its key is at a limit
	QueueLimit                     // its queue is at a limit
	JobAtLimit                     // its job is at its limit
	NoWorker                       // no worker with its needs has capacity
)

// Obstacle returns the reason why a task waits. It may be outdated unless the task is a candidate.
func (p *Placement) Obstacle(t *Task) Obstacle {
	switch q, k := t.bucket.subqueue.queue, t.bucket.key; {
	case t.bucket.subqueue.job.isHeld():
		return JobHeld
	case q.settings.Paused:
		return Paused
	case k != nil && k.limiter.isStillBlocked(p.now):
		return KeyLimit
	case q.limiter.isStillBlocked(p.now):
		return QueueLimit
	case t.bucket.subqueue.heldByJob():
		return JobAtLimit
	}
	return NoWorker
}

// Describer explains why tasks wait. It remembers what it has found, so it is valid until the
// Placement changes.
type Describer struct {
	p       *Placement
	reasons map[subqueueKey]waiting.Reason // without the queue
	largest map[lack]*Worker
}

// Describer returns a Describer for the present state.
func (p *Placement) Describer() Describer {
	return Describer{p, map[subqueueKey]waiting.Reason{}, map[lack]*Worker{}}
}

// WaitsFor describes for people which limit or worker a task that has joined waits for.
func (d Describer) WaitsFor(t *Task) string {
	p, sub := d.p, t.bucket.subqueue
	if sub.job.isHeld() {
		return "job " + sub.job.name + ", it is held"
	}
	if k := t.bucket.key; k != nil && k.limiter.isStillBlocked(p.now) {
		return "key " + k.name + " of queue " + k.limiter.queue.name + k.limiter.reason(p.now)
	}
	if l := &t.bucket.subqueue.queue.limiter; l.isStillBlocked(p.now) {
		return "queue " + l.queue.name + l.reason(p.now)
	}
	if sub.heldByJob() {
		return "the limit of job " + sub.job.name + " (-j)" + sub.job.limiter.reason(p.now)
	}
	return d.Shortage(t).Text
}

// Shortage returns the reason why no worker takes a task that has joined, apart from limits.
func (d Describer) Shortage(t *Task) waiting.Reason {
	p, sub := d.p, t.bucket.subqueue
	at := subqueueKey{needs: sub.needs, requirement: sub.requirement}
	r, known := d.reasons[at]
	switch {
	case known:
		return r
	case slices.ContainsFunc(sub.needs.group.workers, func(w *Worker) bool { return w.keptFrom(sub.requirement, p.now) }):
		r = waiting.Reason{Code: waiting.Busy, Text: "a worker; the free slots are on one whose task runs alone after lost workers"}
	// served means that some worker with the needs takes tasks. A pool has the slots of a
	// deployment.
	case !sub.pool().IsOrdinary() && sub.needs.served:
		r = waiting.Reason{Code: waiting.Busy, Text: fmt.Sprintf("a slot of its deployment, all are busy (--slots %d)", sub.pool().Slots)}
	case sub.requirement == nil || len(sub.needs.group.workers) == 0:
		r.Text = sub.needs.missing(p.workers)
		r.Code, r.Remedy = sub.needs.cause(p.workers)
		if sub.needs.served && slices.ContainsFunc(p.asking, func(o *subqueue) bool { return o.server != nil && sub.needs.group.has(o.server) }) {
			r.Text += ", or reserved for larger tasks"
		}
	default:
		r = d.missingFor(sub)
	}
	r.Text += sub.needs.describeAvoided(p.workers)
	d.reasons[at] = r
	return r
}

// keptFrom reports whether the worker has a free slot and is large enough for a requirement, which
// can be nil, but has a task that runs alone.
func (w *Worker) keptFrom(r *requirement, now int64) bool {
	if !w.Exclusive || w.capacity.Drain || w.freeSlots() <= 0 {
		return false
	}
	return r == nil || w.offer.Covers(r.Amounts) && w.outlives(r, now)
}

// isStillBlocked is false once a rate allows the next attempt. The field blocked can be outdated,
// because a limiter without candidates has no timer.
func (l *limiter) isStillBlocked(now int64) bool { return l.blocked && (l.until == 0 || l.until > now) }

// reason describes why the limiter is blocked.
func (l *limiter) reason(now int64) string {
	switch b := l.limits(); {
	case l.paused():
		return ", it is paused"
	case b.Concurrency > 0 && l.running >= int(b.Concurrency):
		return fmt.Sprintf(", %d of at most %d run", l.running, b.Concurrency)
	// Only transactions have claims, which hold a start within the limit.
	case l.claimed > 0 && l.until == 0:
		return ", a transaction is next, which waits for its namespaces or a worker"
	}
	return fmt.Sprintf(", its rate allows the next task in %d ms", (l.until-now+999_999)/1_000_000)
}

// missing describes which worker the tasks with these needs wait for.
func (set *needsSet) missing(workers []*Worker) string {
	needs := withoutBars(set.needs)
	named := withoutCommonLevels(needs, workers)
	what, notAllowed := describeNeeds(named), ""
	if len(set.group.workers) == 0 {
		notAllowed = cmp.Or(missingPermission(needs, workers), missingFolder(needs, workers))
	}
	switch {
	case len(workers) == 0 && notAllowed == "":
		return "a worker, there is none"
	// Some worker has the stated needs, so only a bar, which stands for its token, excludes it.
	case len(set.group.workers) == 0 && slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(needs) }):
		return "a worker whose token applies to it, there is none"
	case len(set.group.workers) == 0 && notAllowed != "":
		return notAllowed
	case len(set.group.workers) == 0 && what == "":
		return "a worker without handlers, there is none"
	case len(set.group.workers) == 0 && len(named) > 1:
		return what + ", no worker has all of them"
	case len(set.group.workers) == 0:
		return what + ", no worker has it"
	case what == "":
		return "a worker, all are busy or draining"
	}
	return fmt.Sprintf("a worker with %s, all are busy or draining", what)
}

// withoutCommonLevels leaves out each feature level that excludes none of the workers, because no
// task waits for such a level.
func withoutCommonLevels(needs []string, workers []*Worker) []string {
	others := slices.DeleteFunc(slices.Clone(needs), kinds.IsLevel)
	return slices.DeleteFunc(slices.Clone(needs), func(need string) bool {
		isExcluded := func(w *Worker) bool { return w.fits(others) && !slices.Contains(w.Has, need) }
		return kinds.IsLevel(need) && !slices.ContainsFunc(workers, isExcluded)
	})
}

// endDraining is the remedy for tasks whose workers all drain.
const endDraining = "start another worker, or end the draining of one"

// cause returns the code and the remedy for the result of missing.
func (set *needsSet) cause(workers []*Worker) (cause waiting.Cause, remedy string) {
	needs := withoutBars(set.needs)
	offered := func(needs ...string) bool {
		return slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(needs) })
	}
	switch {
	case set.served:
		return waiting.Busy, ""
	case len(set.group.workers) > 0:
		return waiting.Draining, endDraining
	case offered(needs...):
		return waiting.Token, "start a worker with a token that applies to this work"
	case missingFolder(needs, workers) != "": // also if workers without its labels may see the folder
		return waiting.Folder, "start a worker that sees the folder, or run the command without --here"
	}
	// A need counts as missing unless a worker has it together with the kind of work or the
	// handler.
	kind := slices.DeleteFunc(slices.Clone(needs), func(n string) bool { return allowedKind(n) == "" && !kinds.Hosted([]string{n}) })
	allowed := ""
	for _, n := range kind {
		allowed = cmp.Or(allowed, allowedKind(n))
	}
	named := withoutCommonLevels(needs, workers) // an upgrade helps only if some worker is too old
	return waiting.Lacking(slices.DeleteFunc(named, func(n string) bool { return offered(append(kind, n)...) }), allowed)
}

// missingPermission describes the first of these that no worker offers for a program or a command:
// the kind of work, the architecture, and each grant. It adds the remedy. It returns "" if none is
// missing.
func missingPermission(needs []string, workers []*Worker) string {
	i := slices.IndexFunc(needs, func(n string) bool { return allowedKind(n) != "" })
	if i < 0 {
		return ""
	}
	kind := allowedKind(needs[i])
	workers = slices.DeleteFunc(slices.Clone(workers), func(w *Worker) bool { return !w.fits(needs[i : i+1]) })
	if len(workers) == 0 {
		return fmt.Sprintf(`a worker that allows %s, there is none: start a node or a worker with "--allow %[1]s"`, kind)
	}
	for i, need := range needs {
		if slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(needs[i : i+1]) }) {
			continue
		}
		if arch, ok := kinds.ArchOf(need); ok {
			return fmt.Sprintf("a worker that runs %s for %s, there is none: start one, or build the program for the architecture of the workers", kind, arch)
		}
		if g, ok := kinds.GrantOf(need); ok {
			flag := g.String()
			if g.Folder != "" {
				flag += "=DIR"
			}
			return fmt.Sprintf(`a worker that grants %s, there is none: start one with "--allow %s --grant %s"`, g, kind, flag)
		}
	}
	return ""
}

// allowedKind returns a word such as "programs" if a need names a kind of work that workers must
// allow.
func allowedKind(need string) string {
	if name, ok := kinds.NameOf(need); ok && kinds.Of(string(name), "").Right == kinds.ByAllowance {
		return name.Plural()
	}
	return ""
}

// describeNeeds formats needs for people, for example "label gpu=1, handler resize".
func describeNeeds(needs []string) string {
	out := make([]string, len(needs))
	for i, n := range needs {
		out[i] = strings.Replace(n, ":", " ", 1)
		if allowedKind(n) != "" {
			out[i] = "--allow " + allowedKind(n)
		} else if kinds.IsFolderNeed(n) {
			out[i] = "the folder of --here"
		}
	}
	return strings.Join(out, ", ")
}

// missingFor describes which worker the tasks of a subqueue with a requirement wait for. Its group
// has workers.
func (d Describer) missingFor(sub *subqueue) waiting.Reason {
	g, r := sub.needs.group, sub.requirement
	worker, them := "a worker with ", "no worker"
	if needs := describeNeeds(withoutCommonLevels(withoutBars(sub.needs.needs), d.p.workers)); needs != "" {
		worker, them = worker+needs+" and ", "none of these"
	}
	// A server is a worker that could run the tasks if it were empty.
	if sub.server != nil { // without the amounts, so that tasks of all sizes have the same reason
		return waiting.Reason{Code: waiting.Busy, Text: worker + "enough room, all that are large enough are busy"}
	}
	var asked []string
	if !r.None() {
		asked = append(asked, r.Amounts.String())
	}
	if r.Duration > 0 {
		asked = append(asked, formatDuration(r.Duration)+" of its lifetime left")
	}
	what := worker + strings.Join(asked, ", ")
	var largest *Worker
	for _, l := range lacks(g, r.Amounts) {
		w := d.largestIn(l)
		if l.amount(w.offer.Amounts) < l.amount(r.Amounts) {
			return waiting.Reason{Code: l.cause(), Text: what + ", " + them + " has that much: the largest offer is " + w.offer.String(), Remedy: l.remedy(r.Amounts)}
		}
		largest = cmp.Or(largest, w)
	}
	switch {
	case slices.ContainsFunc(g.workers, func(w *Worker) bool { return w.offer.Covers(r.Amounts) && w.outlives(r, d.p.now) }):
		return waiting.Reason{Code: waiting.Draining, Text: what + ", all are draining", Remedy: endDraining}
	case slices.ContainsFunc(g.workers, func(w *Worker) bool { return w.offer.Covers(r.Amounts) }):
		return waiting.Reason{Code: waiting.Lifetime, Text: what + ", all that are large enough end sooner", Remedy: "start a worker that lives longer"}
	}
	return waiting.Reason{Code: waiting.NoWorker, Text: what + ", " + them + " has all of that: the largest offer is " + largest.offer.String(), Remedy: askForLess}
}

// askForLess is the remedy for a requirement that no worker covers.
const askForLess = "start a larger worker, or cancel the work and ask for less"

// lack is a resource of which the workers of a group may have too little.
type lack struct {
	group *workerGroup
	axis  int
	name  string // of a counted resource
}

// lacks returns the resources that a requirement asks for, the usually scarce ones first.
func lacks(g *workerGroup, asked resources.Amounts) (list []lack) {
	for _, name := range asked.Names() {
		list = append(list, lack{g, countedAxis, name})
	}
	list = append(list, lack{g, memoryAxis, ""}, lack{g, cpuAxis, ""})
	return slices.DeleteFunc(list, func(l lack) bool { return l.amount(asked) == 0 })
}

// remedy names the flag for a counted resource, because even a large worker offers none by itself.
func (l lack) remedy(asked resources.Amounts) string {
	if l.axis != countedAxis {
		return askForLess
	}
	return `start a worker with "--resource ` + l.name + "=" + strconv.FormatInt(l.amount(asked), 10) + `", or cancel the work and ask for less`
}

func (l lack) cause() waiting.Cause {
	switch l.axis {
	case cpuAxis:
		return waiting.CPUs
	case memoryAxis:
		return waiting.Memory
	}
	return waiting.Resource
}

func (l lack) amount(a resources.Amounts) int64 {
	switch l.axis {
	case cpuAxis:
		return int64(a.CPUs)
	case memoryAxis:
		return a.Memory
	}
	return int64(a.Counted[l.name])
}

// largestIn returns the worker that offers the most of a resource, and among equals the most CPUs.
func (d Describer) largestIn(l lack) *Worker {
	if d.largest[l] == nil {
		d.largest[l] = slices.MaxFunc(l.group.workers, func(a, b *Worker) int {
			return cmp.Or(cmp.Compare(l.amount(a.offer.Amounts), l.amount(b.offer.Amounts)), cmp.Compare(a.offer.CPUs, b.offer.CPUs))
		})
	}
	return d.largest[l]
}

// formatDuration returns nanoseconds in a form such as 1h30m, rounded up to seconds.
func formatDuration(d int64) (text string) {
	seconds := (d + 999_999_999) / 1e9
	for i, n := range []int64{seconds / 3600, seconds / 60 % 60, seconds % 60} {
		if n > 0 {
			text += fmt.Sprintf("%d%c", n, "hms"[i])
		}
	}
	return text
}
