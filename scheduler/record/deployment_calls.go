package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// CallsMethod reports whether a task or submission with these fields runs a program in its
// namespace. o can be nil.
func CallsMethod(namespace, job string, o *TaskOptions) bool {
	if o == nil || o.Work == "" { // a cell or a handler
		return false
	}
	return kinds.CallsMethod(kinds.Target{Kind: kinds.Name(o.Work), InNamespace: namespace != "", InJob: job != ""})
}

// CallsMethod reports whether the submission runs a program in its namespace.
func (c *Submit) CallsMethod() bool { return CallsMethod(c.Namespace, c.Job, c.Options) }

// CallsMethod reports whether the task runs a program in its namespace.
func (t *Task) CallsMethod() bool { return CallsMethod(t.Namespace, t.Job, t.Options) }

// HasProgram reports whether options bring their own program. o can be nil.
func (o *TaskOptions) HasProgram() bool { return o.AttachedOrNil().Parts()&kinds.Executables != 0 }

// Deployment returns the version that runs a live task, or nil.
func (t *Task) Deployment() *Deployment {
	if t.Options == nil {
		return nil
	}
	return t.Options.Deployment
}

// BelongsToCode reports whether a need comes with a program: its architecture, or a grant of access
// to the network or a folder. For a deployed call, the deployment decides such needs.
func BelongsToCode(need string) bool {
	_, isArch := kinds.ArchOf(need)
	return isArch || kinds.IsGrant(need)
}

// Needs returns the labels, handlers and grants that the worker of a live task must have. The
// caller must not change them.
func (t *Task) Needs() []string {
	d := t.Deployment()
	switch {
	case t.Options == nil:
		return nil
	case d == nil:
		return t.Options.Needs
	}
	// Add the call's other needs to the needs of the deployment, and keep the list sorted.
	needs := d.Needs
	for _, need := range t.Options.Needs {
		if i, found := slices.BinarySearch(needs, need); !found && !BelongsToCode(need) {
			needs = slices.Insert(slices.Clone(needs), i, need)
		}
	}
	return needs
}

// DifferenceTo compares the options of a call with the version. It returns "other code", "other
// files" or "further grants" if the call brings something that the version lacks, and otherwise "".
func (d *Deployment) DifferenceTo(o *TaskOptions) string {
	switch own := o.Attached; {
	case o.HasProgram() && !IsSameProgram(own.Program, d.Attached.Program):
		return "other code"
	case own != nil && own.Shared != nil && !SameAttachments(&Attachments{Shared: own.Shared}, &Attachments{Shared: d.Attached.Shared}):
		return "other files"
	case LackedGrant(d.Needs, o.Needs) != "":
		return "further grants"
	}
	return ""
}

// IsSameProgram reports whether two programs have a common architecture, and are equal for all
// common ones.
func IsSameProgram(a, b []Executable) (common bool) {
	for i := range a {
		j := slices.IndexFunc(b, func(x Executable) bool { return x.Arch == a[i].Arch })
		if j < 0 {
			continue
		}
		if !slices.Equal(a[i].Content.Chunks, b[j].Content.Chunks) {
			return false
		}
		common = true
	}
	return common
}

// OnlyInput returns the attached arguments of a call, or nil. a can be nil.
func (a *Attachments) OnlyInput() *Attachments {
	if a == nil || a.Input == nil {
		return nil
	}
	return &Attachments{Input: a.Input}
}

// SubtaskToken returns the token whose rights the subtasks of a live task have.
func (t *Task) SubtaskToken() string {
	if d := t.Deployment(); d != nil {
		return d.By
	}
	return t.By
}

// RemainingRights returns a stand-in for the deploying token after its revocation. It applies only
// to the version's pattern, so that the messages and timers within the service go on.
func (d *Deployment) RemainingRights() *Token {
	return &Token{ID: d.By, Grant: Grant{Role: RoleRun, Namespaces: []string{d.Pattern}, Queues: []string{"*"}}}
}

// CoversMethod checks that a token with the role call applies to a method.
func (t *Token) CoversMethod(method string) Result {
	return t.covers("method", t.Handlers, method)
}

// A deployment with Slots has a pool in the placement, so its calls neither take the ordinary slots
// of a worker nor wait for them. A pool is a separate set of slots on each worker.
//
// A worker has an average duration for each pool. With a common average, calls that wait for a
// server would end the work in advance for all other tasks, and quick tasks would let those calls
// pile up on one worker.

// PoolAverage is like Worker.Average for the calls of a deployment with slots.
type PoolAverage struct {
	Pool    string
	Average int64
}

// PooledVersion precedes the format of a worker's record, and is followed by its averages.
const PooledVersion = 191

// NewPool returns the slots for the calls of a version. The patterns of a service share them. The
// name has the number of the version, because the first pattern can leave its service. It has the
// number of slots, because a rollback can give the patterns different numbers. In a shared pool,
// the calls with the higher number could take all slots.
func (d *Deployment) NewPool() placement.Pool {
	if d.Slots == 0 {
		return placement.Pool{}
	}
	first := d.Pattern
	if len(d.Together) > 0 {
		first = d.Together[0]
	}
	return placement.Pool{Name: fmt.Sprint(first, " ", d.Version, " ", d.Slots), Slots: d.Slots}
}

// DeployedPool returns the pool of a live task's deployment, or the ordinary slots.
func (t *Task) DeployedPool() placement.Pool {
	if d := t.Deployment(); d != nil {
		return d.Pool
	}
	return placement.Pool{}
}

// OwnSlots returns the name and the number of its deployment's slots if a live task uses one of
// them, and otherwise zeros.
func (t *Task) OwnSlots() (pool string, slots uint32) {
	o := t.Placing.Pool()
	return o.Name, o.Slots
}

// FindAverage returns the index that a pool has or would get in Averages, and whether it is there.
func (w *Worker) FindAverage(pool string) (int, bool) {
	return slices.BinarySearchFunc(w.Averages, pool, func(a PoolAverage, pool string) int { return strings.Compare(a.Pool, pool) })
}

// AverageIn returns the smoothed duration of an attempt in a pool. Before the first report, it
// allows no work in advance.
func (w *Worker) AverageIn(o placement.Pool) int64 {
	if o.IsOrdinary() {
		return w.Average
	}
	if i, found := w.FindAverage(o.Name); found {
		return w.Averages[i].Average
	}
	return Lookahead
}

// AheadFor returns the number of attempts that the worker gets in advance for each of the slots
// that a task uses.
func (w *Worker) AheadFor(t *Task) int {
	return max(AheadAt(w.AverageIn(t.Placing.Pool())), w.aheadAsNonLoopTask(t))
}

func (w *Worker) appendAverages(b []byte) []byte {
	if len(w.Averages) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, PooledVersion), uint64(len(w.Averages)))
	for _, a := range w.Averages {
		b = wire.AppendInt(wire.AppendString(b, a.Pool), a.Average)
	}
	return b
}

// Thresholds of SlotHolders, in nanoseconds.
const (
	slowCall = int64(5e6) // shorter calls queue for the nodes rather than for slots
	LongWait = 2 * Second // a worker reports its use of processors only once a second
)

// SlotHolders returns one running call of each deployment whose slow calls have slots of the worker
// for which other calls have waited for some time. now is a log time.
func (w *Worker) SlotHolders(now int64) (occupants []*Task) {
	hasWaited := func(candidate *placement.Task) bool {
		t := candidate.Owner.(*Task)
		return t.Deployment() != nil && now-max(t.Submitted, t.NotBefore) >= LongWait
	}
	examined := map[*Deployment]bool{}
	for _, t := range w.Tasks {
		d, o := t.Deployment(), t.Placing.Pool()
		if d == nil || examined[d] || t.Requirements() != nil {
			continue
		}
		if w.AverageIn(o) < slowCall && now-t.Began() < LongWait {
			continue
		}
		examined[d] = true
		if w.Place.LoadIn(o) >= w.Place.SlotsIn(o) && slices.ContainsFunc(w.Place.WaitingFor(o), hasWaited) {
			occupants = append(occupants, t)
		}
	}
	return occupants
}

// OwnSide returns the side with which a deployed call takes turns: Awaited if a client waits for
// it, and otherwise Background. It returns 0 for other tasks. It ignores that the task may have the
// side Pulled, see ToPull.
func (t *Task) OwnSide(level uint64) placement.Side {
	switch {
	case level < since.ServedCallers || t.Deployment() == nil:
		return 0
	case t.Source() == source.Call && t.isAwaited():
		return placement.Awaited
	}
	return placement.Background
}

// ShareIn returns the share of a task without a job in a side. A share is a set of tasks that take
// turns together. All queues have the same share, because their tasks compete for the same slots.
func (t *Task) ShareIn(side placement.Side) placement.Share {
	if side == 0 {
		return placement.Share{}
	}
	share := placement.Share{Side: side, Needs: strings.Join(t.Needs(), "\x00")}
	if t.Requirements() == nil { // otherwise it has an ordinary slot
		share.Pool = t.DeployedPool().Name
	}
	return share
}

// CountAwaited adds by, which is 1 or -1, to the awaited calls of the namespace queue, if the task
// is such a call.
func (n *Namespace) CountAwaited(t *Task, by int32) {
	if t.Placing.Side() == placement.Awaited && t.Namespace == n.Name {
		n.awaited += by
	}
}

// ToPull returns the first task of the namespace queue if a call for which a client waits stands
// behind it. That task then gets the side Pulled, so that the call need not wait for a whole
// backlog. Otherwise ToPull returns nil. It never returns the task of a job, which takes turns for
// the job's token, or a transaction, which belongs to several namespace queues.
func (n *Namespace) ToPull() *Task {
	if n.awaited == 0 {
		return nil
	}
	switch t := n.Tasks[0]; {
	case t.Kind != Run, t.Job != "", t.IsTransaction(), t.Placing.Side() == placement.Awaited:
		return nil
	default:
		return t
	}
}
