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

// This file explains to people why a task waits. Describer.WaitsFor first looks for a limit of the
// task's job, key or queue. Without one, the task waits for a worker, and Describer.Shortage says
// what the workers lack:
//
//	describeShortage      the text for a task that only has needs, such as labels
//	shortageCause         the code and the remedy that belong to this text
//	requirementShortage   all three for a task that also asks for resources or a duration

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
func (p *Placement) Obstacle(task *Task) Obstacle {
	sub, k := task.bucket.subqueue, task.bucket.key
	switch {
	case sub.job.isHeld():
		return JobHeld
	case sub.queue.settings.Paused:
		return Paused
	case k != nil && k.limiter.isStillBlocked(p.now):
		return KeyLimit
	case sub.queue.limiter.isStillBlocked(p.now):
		return QueueLimit
	case sub.isBlockedByJob():
		return JobAtLimit
	}
	return NoWorker
}

// Describer explains why tasks wait. It remembers what it has found, so it is valid until the
// Placement changes.
type Describer struct {
	placement *Placement
	reasons   map[subqueueKey]waiting.Reason // results of Shortage, by needs and requirement
	largest   map[groupResource]*Worker      // results of largestIn
}

// Describer returns a Describer for the present state.
func (p *Placement) Describer() Describer {
	return Describer{placement: p, reasons: map[subqueueKey]waiting.Reason{}, largest: map[groupResource]*Worker{}}
}

// WaitsFor describes for people which limit or worker a task that has joined waits for.
func (d Describer) WaitsFor(task *Task) string {
	now := d.placement.now
	sub := task.bucket.subqueue
	if sub.job.isHeld() {
		return "job " + sub.job.name + ", it is held"
	}
	if k := task.bucket.key; k != nil && k.limiter.isStillBlocked(now) {
		return "key " + k.name + " of queue " + k.limiter.queue.name + k.limiter.reason(now)
	}
	if l := &sub.queue.limiter; l.isStillBlocked(now) {
		return "queue " + l.queue.name + l.reason(now)
	}
	if sub.isBlockedByJob() {
		return "the limit of job " + sub.job.name + " (-j)" + sub.job.limiter.reason(now)
	}
	return d.Shortage(task).Text
}

// isStillBlocked reports whether the limiter is blocked at the given time. The field blocked alone
// can be outdated, because no timer unblocks a limiter without candidates.
func (l *limiter) isStillBlocked(now int64) bool {
	return l.blocked && (l.blockedUntil == waitsForEvent || l.blockedUntil > now)
}

// reason describes why the limiter is blocked.
func (l *limiter) reason(now int64) string {
	switch limits := l.limits(); {
	case l.paused():
		return ", it is paused"
	case limits.Concurrency > 0 && l.running >= int(limits.Concurrency):
		return fmt.Sprintf(", %d of at most %d run", l.running, limits.Concurrency)
	// Only transactions have claims, which hold a start within the limit.
	case l.claimed > 0 && l.blockedUntil == waitsForEvent:
		return ", a transaction is next, which waits for its namespaces or a worker"
	}
	return fmt.Sprintf(", its rate allows the next task in %d ms", divideRoundingUp(l.blockedUntil-now, nanosPerMillisecond))
}

// Shortage returns the reason why no worker takes a task that has joined, apart from limits.
func (d Describer) Shortage(task *Task) waiting.Reason {
	p, sub := d.placement, task.bucket.subqueue
	set := sub.needsSet
	cacheKey := subqueueKey{needsSet: set, requirement: sub.requirement}
	reason, isCached := d.reasons[cacheKey]
	if isCached {
		return reason
	}
	isBlockedByExclusive := func(w *Worker) bool { return w.isBlockedByExclusive(sub.requirement, p.now) }
	switch {
	case slices.ContainsFunc(set.group.workers, isBlockedByExclusive):
		reason = waiting.Reason{Code: waiting.Busy, Text: "a worker; the free slots are on one whose task runs alone after lost workers"}
	// Some worker with the needs is in service, but the task needs a slot in its deployment's pool.
	case !sub.pool().IsOrdinary() && set.served:
		reason = waiting.Reason{Code: waiting.Busy, Text: fmt.Sprintf("a slot of its deployment, all are busy (--slots %d)", sub.pool().Slots)}
	case sub.requirement == nil || len(set.group.workers) == 0:
		reason.Text = set.describeShortage(p.workers)
		reason.Code, reason.Remedy = set.shortageCause(p.workers)
		mayReserveInGroup := func(large *subqueue) bool { return large.server != nil && set.group.has(large.server) }
		if set.served && slices.ContainsFunc(p.requirementSubqueues, mayReserveInGroup) {
			reason.Text += ", or reserved for larger tasks"
		}
	default:
		reason = d.requirementShortage(sub)
	}
	reason.Text += set.describeAvoided(p.workers)
	d.reasons[cacheKey] = reason
	return reason
}

// isBlockedByExclusive reports whether the worker has a free slot and is large enough for a
// requirement, which can be nil, but has a task that runs alone.
func (w *Worker) isBlockedByExclusive(req *requirement, now int64) bool {
	if !w.Exclusive || w.capacity.Drain || w.freeSlots() <= 0 {
		return false
	}
	return req == nil || (w.offer.Covers(req.Amounts) && w.outlives(req, now))
}

// ---- tasks that lack a worker with their needs ----

// describeShortage describes which worker the tasks with these needs wait for.
func (set *needsSet) describeShortage(workers []*Worker) string {
	needs := withoutBars(set.needs)
	shownNeeds := withoutCommonLevels(needs, workers)
	needsText := describeNeeds(shownNeeds)
	if len(set.group.workers) > 0 {
		if needsText == "" {
			return "a worker, all are busy or draining"
		}
		return fmt.Sprintf("a worker with %s, all are busy or draining", needsText)
	}
	accessText := cmp.Or(missingPermission(needs, workers), missingFolder(needs, workers))
	switch {
	// Even in a farm without workers, a program or a command gets accessText, which names --allow.
	case len(workers) == 0 && accessText == "":
		return "a worker, there is none"
	// Some worker has the stated needs, so only a bar against its token excludes it.
	case anyFits(workers, needs):
		return "a worker whose token applies to it, there is none"
	case accessText != "":
		return accessText
	case needsText == "":
		return "a worker without handlers, there is none"
	case len(shownNeeds) > 1:
		return needsText + ", no worker has all of them"
	}
	return needsText + ", no worker has it"
}

// anyFits reports whether one of the workers meets all the needs.
func anyFits(workers []*Worker, needs []string) bool {
	return slices.ContainsFunc(workers, func(w *Worker) bool { return w.fits(needs) })
}

// withoutCommonLevels leaves out each need for a feature level that all otherwise fitting workers
// have, because no task waits for such a level.
func withoutCommonLevels(needs []string, workers []*Worker) []string {
	otherNeeds := slices.DeleteFunc(slices.Clone(needs), kinds.IsLevel)
	return slices.DeleteFunc(slices.Clone(needs), func(need string) bool {
		isExcluded := func(w *Worker) bool { return w.fits(otherNeeds) && !slices.Contains(w.Has, need) }
		return kinds.IsLevel(need) && !slices.ContainsFunc(workers, isExcluded)
	})
}

// remedyForDraining is the remedy for tasks whose workers all drain.
const remedyForDraining = "start another worker, or end the draining of one"

// shortageCause returns the code and the remedy for the text of describeShortage.
func (set *needsSet) shortageCause(workers []*Worker) (cause waiting.Cause, remedy string) {
	needs := withoutBars(set.needs)
	switch {
	case set.served:
		return waiting.Busy, ""
	case len(set.group.workers) > 0:
		return waiting.Draining, remedyForDraining
	case anyFits(workers, needs): // only a bar excludes that worker
		return waiting.Token, "start a worker with a token that applies to this work"
	case missingFolder(needs, workers) != "": // also if workers without its labels may see the folder
		return waiting.Folder, "start a worker that sees the folder, or run the command without --here"
	}
	// kindNeeds name the kind of work or the handler. Any need counts as missing unless one worker
	// has it together with kindNeeds.
	kindNeeds := slices.DeleteFunc(slices.Clone(needs), func(need string) bool {
		return kindToAllow(need) == "" && !kinds.HasHandlers([]string{need})
	})
	kind := ""
	for _, need := range kindNeeds {
		kind = cmp.Or(kind, kindToAllow(need))
	}
	isOffered := func(need string) bool { return anyFits(workers, append(kindNeeds, need)) }
	shownNeeds := withoutCommonLevels(needs, workers) // an upgrade helps only if some worker is too old
	return waiting.Lacking(slices.DeleteFunc(shownNeeds, isOffered), kind)
}

// missingPermission describes the first of these that no worker offers for a program or a command:
// the kind of work, the architecture, and each grant. It adds the remedy. It returns "" if none is
// missing.
func missingPermission(needs []string, workers []*Worker) string {
	i := slices.IndexFunc(needs, func(need string) bool { return kindToAllow(need) != "" })
	if i < 0 {
		return ""
	}
	kind := kindToAllow(needs[i])
	allowing := slices.DeleteFunc(slices.Clone(workers), func(w *Worker) bool { return !w.fits([]string{needs[i]}) })
	if len(allowing) == 0 {
		return fmt.Sprintf(`a worker that allows %s, there is none: start a node or a worker with "--allow %[1]s"`, kind)
	}
	for _, need := range needs {
		if anyFits(allowing, []string{need}) {
			continue
		}
		if arch, ok := kinds.ArchOf(need); ok {
			return fmt.Sprintf("a worker that runs %s for %s, there is none: start one, or build the program for the architecture of the workers", kind, arch)
		}
		if grant, ok := kinds.GrantOf(need); ok {
			flag := grant.String()
			if grant.Folder != "" {
				flag += "=DIR"
			}
			return fmt.Sprintf(`a worker that grants %s, there is none: start one with "--allow %s --grant %s"`, grant, kind, flag)
		}
	}
	return ""
}

// kindToAllow returns the argument of --allow, such as "programs", if a need names a kind of work
// that workers must allow. Otherwise it returns "".
func kindToAllow(need string) string {
	if name, ok := kinds.NameOf(need); ok && kinds.Of(string(name), "").Right == kinds.ByAllowance {
		return name.Plural()
	}
	return ""
}

// describeNeeds formats needs for people, for example "label gpu=1, handler resize".
func describeNeeds(needs []string) string {
	out := make([]string, len(needs))
	for i, need := range needs {
		out[i] = strings.Replace(need, ":", " ", 1)
		if kindToAllow(need) != "" {
			out[i] = "--allow " + kindToAllow(need)
		} else if kinds.IsFolderNeed(need) {
			out[i] = "the folder of --here"
		}
	}
	return strings.Join(out, ", ")
}

// ---- tasks that lack a worker for their requirement ----

// requirementShortage describes which worker the tasks of a subqueue with a requirement wait for.
// Some workers must meet the needs of these tasks.
func (d Describer) requirementShortage(sub *subqueue) waiting.Reason {
	group, req := sub.needsSet.group, sub.requirement
	workerWith, noWorker := "a worker with ", "no worker"
	shownNeeds := withoutCommonLevels(withoutBars(sub.needsSet.needs), d.placement.workers)
	if needsText := describeNeeds(shownNeeds); needsText != "" {
		workerWith += needsText + " and "
		noWorker = "none of these"
	}
	// A server is a worker that could run the tasks if it were empty. The text lacks the amounts, so
	// that tasks of all sizes have the same reason.
	if sub.server != nil {
		return waiting.Reason{Code: waiting.Busy, Text: workerWith + "enough room, all that are large enough are busy"}
	}
	wanted := workerWith + req.describe()

	// One resource alone may exceed the offer of every worker.
	var largestInScarcest *Worker
	for _, resource := range askedResources(group, req.Amounts) {
		largest := d.largestIn(resource)
		if resource.amount(largest.offer.Amounts) < resource.amount(req.Amounts) {
			text := wanted + ", " + noWorker + " has that much: the largest offer is " + largest.offer.String()
			return waiting.Reason{Code: resource.cause(), Text: text, Remedy: resource.remedy(req.Amounts)}
		}
		largestInScarcest = cmp.Or(largestInScarcest, largest)
	}
	isLargeEnough := func(w *Worker) bool { return w.offer.Covers(req.Amounts) }
	isLargeAndLasting := func(w *Worker) bool { return isLargeEnough(w) && w.outlives(req, d.placement.now) }
	switch {
	case slices.ContainsFunc(group.workers, isLargeAndLasting):
		return waiting.Reason{Code: waiting.Draining, Text: wanted + ", all are draining", Remedy: remedyForDraining}
	case slices.ContainsFunc(group.workers, isLargeEnough):
		return waiting.Reason{Code: waiting.Lifetime, Text: wanted + ", all that are large enough end sooner", Remedy: "start a worker that lives longer"}
	}
	text := wanted + ", " + noWorker + " has all of that: the largest offer is " + largestInScarcest.offer.String()
	return waiting.Reason{Code: waiting.NoWorker, Text: text, Remedy: remedyForSize}
}

// describe formats a requirement for people, for example "8 CPUs, 1h of its lifetime left".
func (r *requirement) describe() string {
	var parts []string
	if !r.None() {
		parts = append(parts, r.Amounts.String())
	}
	if r.Duration > 0 {
		parts = append(parts, formatDuration(r.Duration)+" of its lifetime left")
	}
	return strings.Join(parts, ", ")
}

// remedyForSize is the remedy for a requirement that no worker covers.
const remedyForSize = "start a larger worker, or cancel the work and ask for less"

// groupResource is a resource of which the workers of a group may have too little.
type groupResource struct {
	group *workerGroup
	axis  int    // cpuAxis, memoryAxis or countedAxis
	name  string // of a counted resource
}

// askedResources returns the resources that a requirement asks for, the usually scarce ones first.
func askedResources(group *workerGroup, asked resources.Amounts) (list []groupResource) {
	for _, name := range asked.Names() {
		list = append(list, groupResource{group: group, axis: countedAxis, name: name})
	}
	list = append(list, groupResource{group: group, axis: memoryAxis}, groupResource{group: group, axis: cpuAxis})
	return slices.DeleteFunc(list, func(r groupResource) bool { return r.amount(asked) == 0 })
}

// remedy says how to get enough of the resource. For a counted resource it names the flag, because
// even a large worker offers none by itself.
func (r groupResource) remedy(asked resources.Amounts) string {
	if r.axis != countedAxis {
		return remedyForSize
	}
	return `start a worker with "--resource ` + r.name + "=" + strconv.FormatInt(r.amount(asked), 10) + `", or cancel the work and ask for less`
}

func (r groupResource) cause() waiting.Cause {
	switch r.axis {
	case cpuAxis:
		return waiting.CPUs
	case memoryAxis:
		return waiting.Memory
	}
	return waiting.Resource
}

func (r groupResource) amount(a resources.Amounts) int64 {
	switch r.axis {
	case cpuAxis:
		return int64(a.CPUs)
	case memoryAxis:
		return a.Memory
	}
	return int64(a.Counted[r.name])
}

// largestIn returns the worker that offers the most of a resource, and among equals the most CPUs.
func (d Describer) largestIn(resource groupResource) *Worker {
	if d.largest[resource] == nil {
		d.largest[resource] = slices.MaxFunc(resource.group.workers, func(a, b *Worker) int {
			byAmount := cmp.Compare(resource.amount(a.offer.Amounts), resource.amount(b.offer.Amounts))
			return cmp.Or(byAmount, cmp.Compare(a.offer.CPUs, b.offer.CPUs))
		})
	}
	return d.largest[resource]
}

// formatDuration returns nanoseconds in a form such as 1h30m, rounded up to seconds.
func formatDuration(nanoseconds int64) (text string) {
	seconds := divideRoundingUp(nanoseconds, nanosPerSecond)
	units := [...]string{"h", "m", "s"}
	for i, count := range [...]int64{seconds / 3600, seconds / 60 % 60, seconds % 60} {
		if count > 0 {
			text += strconv.FormatInt(count, 10) + units[i]
		}
	}
	return text
}
