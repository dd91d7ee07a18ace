package record

import (
	"math"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// MaxParts is the number of parts into which one report can divide a task.
const MaxParts = 256

// Part is one of the tasks into which a task is divided. The first part is that task itself.
type Part struct {
	ID   string
	Body []byte
	Span Span
}

// appendParts appends the parts of a task before the Complete to which they belong.
func appendParts(b []byte, parts []Part) []byte {
	if len(parts) == 0 {
		return b
	}
	return appendPartList(append(b, cmdParts), parts)
}

func appendPartList(b []byte, parts []Part) []byte {
	b = wire.AppendUint(b, uint64(len(parts)))
	for _, p := range parts {
		b = wire.AppendBytes(wire.AppendString(b, p.ID), p.Body)
		b = wire.AppendUint(wire.AppendUint(b, p.Span.First), p.Span.Count)
	}
	return b
}

func readPartList(r *wire.Reader) (parts []Part) {
	for range r.Count() {
		parts = append(parts, Part{r.String(), r.Bytes(), Span{r.Uint(), r.Uint()}})
	}
	return parts
}

// decodeParts decodes the parts of a task and the Complete to which they belong.
func decodeParts(r *wire.Reader) (Command, error) {
	parts := readPartList(r)
	t := r.Byte()
	if len(parts) == 0 || t == cmdParts || t == cmdConditioned || t == CmdAs {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if err != nil {
		return nil, err
	}
	x, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	x.Parts = parts
	return x, nil
}

// Yield is the part of a report whose attempt has not started all inputs of its task.
type Yield struct {
	// Unstarted is the number of those inputs. The leader computes the other fields from it.
	Unstarted uint32
	// Parts begins with the task itself, which keeps the started inputs.
	Parts []Part
	// Hurries raises the priority of the new tasks below the level KeptPlaces. It is false when
	// such a task yields again, or a slow job would climb above all other work.
	Hurries bool
}

func (y *Yield) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(y.Unstarted))
	b = appendPartList(b, y.Parts)
	return wire.AppendBool(b, y.Hurries)
}

func readYield(r *wire.Reader) *Yield {
	return &Yield{Unstarted: uint32(r.Uint()), Parts: readPartList(r), Hurries: r.Bool()}
}

// farm decides by itself when a batch yields or is divided, so that must not change who runs next.
// The parts of a task therefore keep its priority, and wait for a worker in its place: behind all
// earlier tasks, ahead of all later ones, and among themselves in the order of their inputs. Tokens
// and keys take their turns as if the client had submitted the parts instead of the batch.
//
// For example, j.0 and j.100 have the Orders 7 and 8, and j.0 leaves its inputs to j.10 and j.50.
// These get the Orders 9 and 10, but the places (7, 10) and (7, 50). If j.10 yields too, its part
// j.11 gets (7, 11). So a concurrency of 1 runs j.11, j.50 and j.100 in this order, and idle slots
// get the slow inputs before they get j.100.
//
// Below the level KeptPlaces, a part waits with its own Order and a higher priority. It keeps both
// when the level rises, because no record has the earlier values, and passes them on to its parts.

// KeptPlace is the place of a live task that does not wait with its own Order.
type KeptPlace struct {
	Order    uint64 // of the undivided task
	Position uint64 // of the part's first input in its job; 0 in a fold, whose namespace queue has the order
}

func (p *KeptPlace) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, p.Order), p.Position)
}

func readKeptPlace(r *wire.Reader) *KeptPlace {
	return &KeptPlace{Order: r.Uint(), Position: r.Uint()}
}

// Place returns the position of a task among the candidates with its priority.
func (t *Task) Place() placement.Place {
	if t.Options == nil || t.Options.Place == nil {
		return placement.Place{Order: t.Order}
	}
	kept := t.Options.Place
	part := &placement.Part{Position: kept.Position, Serial: t.Order}
	return placement.Place{Order: kept.Order, Part: part}
}

// DropPlace ends the place of a finished task. A user's retry queues it behind all others.
func (t *Task) DropPlace() {
	if t.Options != nil {
		t.Options.Place = nil
	}
}

// HurriedPriority returns the priority for parts that must not wait behind the rest of their job.
func (t *Task) HurriedPriority(level uint64) int32 {
	if level >= since.KeptPlaces || t.Priority == math.MaxInt32 {
		return t.Priority
	}
	return t.Priority + 1
}

// HasToken reports whether a job takes turns for a token. j can be nil.
func (j *Job) HasToken() bool { return j != nil && j.By != "" }

// TurnsOf returns the turns that a task takes for the token of its job. j can be nil.
func (j *Job) TurnsOf(t *Task, level uint64) placement.Turns {
	if !j.HasToken() || level < since.FairTokens {
		return placement.Turns{}
	}
	s := placement.Share{Owner: j.By, Queue: t.Options.QueueName()}
	if o := t.Options; o != nil {
		s.Needs = strings.Join(o.Needs, "\x00")
		s.Counted = o.Requires != nil && len(o.Requires.Counted) > 0
	}
	return placement.Turns{OfOwner: s}
}

// ShareOf returns the share of a single task or a loop's task among the tasks of its owner.
func (t *Task) ShareOf(owner string) placement.Share {
	s := placement.Share{Owner: owner, Queue: t.Options.QueueName(), Needs: strings.Join(t.Needs(), "\x00")}
	if r := t.Requirements(); r != nil {
		s.Counted = len(r.Counted) > 0
	} else {
		s.Pool = t.DeployedPool().Name
	}
	return s
}

// MaxTallies is the number of workers for which a job has a Tally. Later workers have none.
const MaxTallies = 256

// TalliedVersion is the mark before the rest of the record of a job with Tallies.
const TalliedVersion = 69

// Tally is what one worker has done for a job, in all its retries. Folds and the tasks that other
// tasks have submitted do not count.
type Tally struct {
	Worker   string
	Done     uint64 // inputs that have got their results there
	Attempts uint64 // attempts that have given these results
	Micros   uint64 // their durations together, in microseconds
	Failures uint64 // attempts that have failed, or could not start
}

// Mean returns the mean time for one input in nanoseconds, or 0.
func (x Tally) Mean() int64 {
	const exact = math.MaxInt64 / 1000 // microseconds that fit into nanoseconds
	return int64(min(x.Micros, exact) * 1000 / max(x.Done, 1))
}

// Tallies has a Tally for each worker that has got a task of a job from the level RestingWorkers
// on, by name.
type Tallies []Tally

func (l Tallies) Index(worker string) (int, bool) {
	return slices.BinarySearchFunc(l, worker, func(x Tally, worker string) int { return strings.Compare(x.Worker, worker) })
}

// Sum returns the Tally of all workers together.
func (l Tallies) Sum() (sum Tally) {
	for _, x := range l {
		sum.Done += x.Done
		sum.Attempts += x.Attempts
		sum.Micros = min(sum.Micros+x.Micros, math.MaxInt64)
		sum.Failures += x.Failures
	}
	return sum
}

// HasResults reports whether a worker is known to have results.
func (l Tallies) HasResults(worker string) bool {
	i, found := l.Index(worker)
	return found && l[i].Done > 0
}

// LacksResults reports whether a worker is known to have no results.
func (l Tallies) LacksResults(worker string) bool {
	i, found := l.Index(worker)
	if !found {
		return len(l) < MaxTallies
	}
	return l[i].Done == 0
}

// EndsWith reports whether a running task fails for good if its attempt ends with a status.
func (t *Task) EndsWith(status Status) bool {
	isLast := t.Failures >= t.Retries || t.Cancelling
	return status == Permanent || (status == Failure && isLast)
}

func (l Tallies) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(l)))
	for _, x := range l {
		b = wire.AppendString(b, x.Worker)
		for _, n := range [...]uint64{x.Done, x.Attempts, x.Micros, x.Failures} {
			b = wire.AppendUint(b, n)
		}
	}
	return b
}

// Pace is the recent speed of a job. It counts only the time in which an attempt of the job ran, so
// a wait for workers does not lower it. The zero value means that the speed is not known.
type Pace struct {
	Inputs uint64 // that have ended within Time
	Time   int64  // nanoseconds
	Until  int64  // log time up to which Time has been counted
}

// PacedVersion is the mark before the rest of the record of a job with a Pace.
const PacedVersion = 39

// A Pace forgets half of its past when it has exceeded all of these. One superstep of long tasks
// thus counts as a whole.
const (
	paceTime     = 300 * Second
	paceInputs   = 64
	paceAttempts = 8 // times the duration of the last attempt
)

// Add counts a task that has just ended.
func (p *Pace) Add(t *Task) {
	if t.State == Cancelled || t.Attempt == 0 || t.FoldOf != "" {
		return
	}
	if p.Time > paceTime && p.Inputs > paceInputs && p.Time/paceAttempts > t.Finished-t.Started {
		p.Time, p.Inputs = p.Time/2, p.Inputs/2
	}
	p.Time += max(t.Finished-max(t.Started, p.Until), 0)
	p.Until = t.Finished
	if t.Parent == "" { // tasks from other tasks have no inputs of the job
		p.Inputs += max(t.InputsDone, 1)
	}
}

func (p *Pace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.Inputs), p.Time), p.Until)
}

// TimedVersion is the mark before the rest of the record of a job with RecentDurations.
const TimedVersion = 72

// TimedTasks is the number of successful tasks from which a job takes its typical duration.
const TimedTasks = 15

// RecentDurations has the time for one input in each of the last successful tasks of a job, in
// nanoseconds.
type RecentDurations struct {
	List  [TimedTasks]int64 // the oldest first
	Count int
}

// Add counts a task of the job that has just ended.
func (d *RecentDurations) Add(t *Task) {
	if t.State != Succeeded || t.Attempt == 0 || !t.HasInputsOfJob() {
		return
	}
	if d.Count == TimedTasks {
		d.Count = copy(d.List[:], d.List[1:])
	}
	d.List[d.Count] = max((t.Finished-t.Began())/t.inputCount(), 1)
	d.Count++
}

func (d *RecentDurations) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(d.Count))
	for _, took := range d.List[:d.Count] {
		b = wire.AppendInt(b, took)
	}
	return b
}

// HasInputsOfJob reports whether a client has submitted the task to a job. The other tasks of a job
// run other code.
func (t *Task) HasInputsOfJob() bool { return t.Job != "" && t.FoldOf == "" && t.Parent == "" }

// inputCount returns the number of inputs in a task of a job.
func (t *Task) inputCount() int64 { return int64(max(t.InputSpan().Count, 1)) }

// TypicalInput returns the median time for one input in the job's last successful tasks, in
// nanoseconds. It returns 0 until a task has succeeded at the level Speculation.
func (j *Job) TypicalInput() int64 {
	if j.Durations.Count == 0 {
		return 0
	}
	list := j.Durations.List
	slices.Sort(list[:j.Durations.Count])
	return list[(j.Durations.Count-1)/2]
}

// TypicalTask returns the time that TypicalInput predicts for all inputs of a task, up to MaxAhead.
// It returns 0 if that is unknown, as for folds and subtasks.
func (j *Job) TypicalTask(t *Task) int64 {
	if !t.HasInputsOfJob() {
		return 0
	}
	inputs := t.inputCount()
	return min(j.TypicalInput(), MaxAhead/inputs) * inputs
}
