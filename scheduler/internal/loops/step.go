package loops

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"farm/internal/base/wire"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// FirstEnding returns the oldest step whose tasks are being removed, or nil.
func (l *Store) FirstEnding() (first *Step) {
	for _, w := range l.byWake {
		if x := w.step; x.Ending && (first == nil || x.Serial < first.Serial) {
			first = x
		}
	}
	return first
}

// CreatesParts reports whether a loop will create further parts without another command.
func (x *Step) CreatesParts() bool {
	switch {
	case x.Undone || x.Ending || x.HasSucceeded():
		return false
	case x.ResumeFrom != 0, x.Round > x.Done && x.LacksParts() && !x.Refused:
		return true
	}
	return !x.NeedsRepair() && !x.StopsAfterRound() && x.Round < x.Rounds
}

// NeedsItsToken reports whether a loop runs, or can go on when its failed tasks are retried. A
// stopped loop continues only with an OpenStep, which gives it the token of that command.
func (x *Step) NeedsItsToken() bool {
	return !x.Undone && !x.Ending && !x.HasSucceeded() && !x.IsStopped()
}

// Plain returns the open steps that are no loops, the oldest first.
func (l *Store) Plain() []*Step { return slices.DeleteFunc(l.all(), (*Step).IsLoop) }

// Owners that are no tokens. No token has a space in its ID.
const (
	loopOwner = "loop " // followed by its ID
	noToken   = "no token"
)

// TurnsIn returns the turns of a live task in a side, which can be 0. j and x are its job and its
// step, and can be nil.
func TurnsIn(t *record.Task, side placement.Side, j *record.Job, x *Step, level uint64) placement.Turns {
	switch {
	case level < since.CommonTurns:
		return placement.Turns{OfSide: t.ShareIn(side)}
	case j.HasToken() && side == 0:
		return j.TurnsOf(t, level)
	case x.hasBegunWith(t):
		return placement.Turns{OfOwner: t.ShareOf(loopOwner + x.ID), Role: placement.OfLoop}
	}
	return placement.Turns{OfOwner: t.ShareOf(cmp.Or(t.By, noToken)), Role: placement.Single, OfSide: t.ShareIn(side)}
}

// hasBegunWith reports whether a live task of the step follows the first parts of a loop. The
// answer never changes, because the first round ends after its parts. x can be nil.
func (x *Step) hasBegunWith(t *record.Task) bool {
	isLoop := x != nil && x.IsLoop()
	return isLoop && (x.Done > 0 || !t.IsPart())
}

// IsSingle reports whether a step counts as a single task.
func (x *Step) IsSingle() bool { return len(x.Group) == 1 && !x.IsLoop() }

// RoundsAt returns the figures of a loop for the receipt at a position.
func (x *Step) RoundsAt(position int) ledger.Rounds {
	return ledger.Rounds{Done: x.Done, Place: uint64(position), Members: uint64(len(x.Group)), Agreed: x.Agreed,
		IsTorn: x.Round > x.Done && !x.StoreInterval.CanBeLost()}
}

func readStepTrace(r *wire.Reader) record.StepTrace {
	return record.StepTrace{HasSent: r.Bool(), Escaped: r.Bool(), RevivesOnly: r.Bool(), IsRestored: r.Bool()}
}

// Owns reports whether the receipt of a loop stands for the rounds in its record.
func (x *Step) Owns(r *ledger.Receipt) bool {
	return r.Order == x.Serial || (r.Rounds.Done == x.Done && x.Round == x.Done && !r.Rounds.IsTorn)
}

// A step runs one task in each namespace of a group. That task is the step's part in the namespace:
// a cell, or the call of a method. Released names such as StepInfo.Cells say "cell" for both. The
// namespaces of the group are its members. The step's messages are all descendants of its parts,
// except for timers.
//
// The method State.Step in scheduler/apply.go is unrelated. A job could not serve as the record of
// a step, because a job has one program, takes no methods, and keeps all its tasks.
//
// The client of a plain step submits the parts, because each can have its own code, and because the
// farm may lack space for all at once. A loop is a step whose parts the farm creates, once a round.
//
//	scheduler/step_open.go    OpenStep begins, repeats or resumes a step
//	scheduler/step_open.go  a plain step meets its command again
//	scheduler/step.go   tasks join and leave their step
//	scheduler/step_order.go   messages are held until they may run
//	step.go messages get the arguments of their step, and it keeps their files
//	scheduler/loop.go    rounds
//	scheduler/loop_interval.go rounds whose variables are stored together
//	reservation.go the slots that a running loop keeps
//	steering.go   other work in the group of a running loop
//	scheduler/step_open.go  failed tasks run again with other code
//	scheduler/step_undo.go     ChangeStep stops, undoes or removes a step
//	loop.go    a stopping loop gives up a round that cannot end
//	step_undo.go    an undo keeps the messages of senders that it does not restore
//	namespaces/step_undo.go   namespaces keep their content from before the last steps
//	step_undo.go  an undo takes back the repairs of a loop too
//	markers.go   the rules of earlier levels for a script that starts again; receipts/ledger.go has the present ones
//	step_table.go   the records
//
// A step is open, and in memory, while it has live tasks or expects some. An event only changes
// numbers and calls Store.Changed. Before the command ends, advanceStep draws the consequences,
// or a portion of them.

// MemberFlags records what a step has done in one namespace of its group.
type MemberFlags = byte

const (
	partExpected  MemberFlags = 1 << iota // the client has yet to submit the part
	PartSucceeded                         // only in a plain step
	PartOvertaken                         // a message has succeeded before the part
	MemberChanged                         // the step has changed it, and no undo has restored it
	MemberReset                           // it was set, restored or removed after such a change
	memberVoted                           // it wants the loop to end after this round
	MemberRemoved                         // a method of the step has removed it
	MemberReceipt                         // the step has left a receipt there, see receipts/ledger.go
)

// Step is a plain step or a loop.
type Step struct {
	// These fields rarely change, and have a record of their own.
	ID    string
	Group []string       // assignments share it, so it is replaced and never changed
	Task  *record.Submit // the part of a loop, or the code and options of a resumption; can be nil
	Loan  loan           // of a plain step

	Progress
	Members         []MemberFlags // by position
	StoreInterval   storeIntervals
	SlotReservation slotReservation
	exit            exitPlan
	cut             cut
	steering        steering
	Trace           record.StepTrace

	// The other fields exist only in an open step, and follow from the records.
	Positions     map[string]int
	expected      int            // members with partExpected
	Live, Parts   int            // live tasks, and the parts among them
	lateParts     int            // parts that are deferred tasks
	Released      int            // live tasks in the phase admitted
	inSuperstep   map[uint64]int // live tasks of a loop by their superstep
	buffered      map[int]*heap.Heap[bufferedMessage]
	counted       uint64 // its bytes in the memory budget
	fastPathShows bool   // in Worker.FastPathMembers
	wakeIndex     heap.Position
	dirty         bool

	// Work for advanceStep.
	pending bool     // it is in Store.Pending
	Gates   []int    // positions whose parts may admit messages now
	Stalled []string // namespaces in which a message of the loop has just failed
}

// StepProgress has the stored numbers of a step.
type Progress struct {
	Serial     uint64 // distinguishes steps that have had the same ID
	By         string // token that has opened or resumed it
	Began      int64  // log times, like wake
	Active     int64  // of the last event
	Wake       int64  // open: when advanceStep must look again, or 0; closed: when it expires
	lastChange uint64 // Counters.Order when it last set MemberChanged

	Alone   bool   // the step has begun in one namespace, whose part has the ID of the step itself
	AloneAt uint64 // the position of that part, see WithMovedPart

	Sealed bool // the client submits no more parts for now
	Holds  bool // it holds the attachments of task
	Ending bool // its live and failed tasks are being removed
	Shared bool // it can have tasks of other tokens than by

	Interrupted   bool   // the client of a plain step has cancelled its parts
	Repaired      bool   // the undo logs of a loop include a repair
	HadStoreEvery bool   // a command has taken OpenStep.StoreEvery from a loop
	Continued     uint64 // Counters.Order at the last command that has continued a loop

	Undone   bool
	TookBack bool   // the undo has taken back more than failed parts, so the ID cannot run again
	UndoneBy string // token of the last undo of a plain step
	Removed  uint64 // waiting and failed messages that undoes have removed, from the level KeptMessages
	Kept     uint64 // the same for the messages that they have kept

	Resumed    uint64 // Counters.Order at the last resumption
	ResumeFrom uint64 // StepLink.Sent of the next failed task to resume or remove; 0: none

	Rounds    uint64 // 0 in a plain step
	Round     uint64 // the newest that has begun, from 1
	Done      uint64 // completed rounds
	Created   uint64 // parts of the newest round so far
	Superstep uint64 // see scheduler/step_order.go
	Failed    uint64 // failed and cancelled tasks of a loop
	Stopping  bool   // no further round begins
	Agreed    bool   // all namespaces have voted to stop
	Refusal   string // the reason why the next part cannot be created, or empty
	Refused   bool   // that reason does not pass by itself
}

func (x *Step) IsLoop() bool { return x.Rounds > 0 }

// IsIdle reports whether no live part can explain the silence of the client. A deferred task does
// not count: two steps whose clients have died could otherwise wait for each other for ever.
func (x *Step) IsIdle() bool { return x.Parts == x.lateParts }

// IsUndoneForGood reports whether a repeated step would skip parts whose work an undo has taken
// back.
func (x *Step) IsUndoneForGood() bool { return x.Undone && (x.TookBack || x.Ending) }

// PartID returns the ID of the part for a position. In a loop, that part belongs to the given
// round. Its ID is never used again, because a late report must not pass for one of a later round.
func (x *Step) PartID(round uint64, position int) string {
	switch {
	case x.IsLoop():
		return x.ID + "/r" + strconv.FormatUint(round, 10) + "-" + strconv.Itoa(position) + "-" + strconv.FormatUint(x.suffixOf(round), 36)
	case x.Alone && position == int(x.AloneAt):
		return x.ID
	}
	return group.TaskID(x.ID, position)
}

// Expect sets or clears the flag partExpected.
func (x *Step) Expect(position int, expected bool) {
	switch was := x.Members[position]&partExpected != 0; {
	case expected && !was:
		x.Members[position] |= partExpected
		x.expected++
	case was && !expected:
		x.Members[position] &^= partExpected
		x.expected--
	}
}

// PositionsWith returns the positions of the members that have a flag.
func (x *Step) PositionsWith(flag MemberFlags) (list []int) {
	for i, flags := range x.Members {
		if flags&flag != 0 {
			list = append(list, i)
		}
	}
	return list
}

// IsOver reports whether a step can leave the memory.
func (x *Step) IsOver(now int64) bool {
	switch {
	case x.Live > 0 || x.Ending || x.ResumeFrom != 0:
		return false
	case x.Undone: // each restore would load it again
		return x.Sealed || !x.hasChangedMember()
	case x.IsLoop():
		return x.HasSucceeded() || (x.IsStopped() && x.Active+record.Retention <= now)
	}
	return x.Sealed || x.expected == 0
}

// NextTimeout returns the log time at which an open step changes without an event, or 0.
func (x *Step) NextTimeout(now int64) int64 {
	awaitsClient := x.Undone || (x.expected > 0 && x.IsIdle())
	switch {
	case awaitsClient && !x.Sealed:
		return x.Active + record.ClientGracePeriod
	case x.IsStopped():
		return x.Active + record.Retention
	case x.cut.at > now:
		return x.cut.at
	case x.Refusal != "" && !x.Refused:
		return now + record.Second
	}
	return x.nextReview(now)
}

// ReleaseCode releases the program and the files of a step that needs them no more.
func (x *Step) ReleaseCode(blobs *blobs.Store, now int64) {
	if x.Holds {
		blobs.Release(x.Task.Options.AttachedOrNil(), now)
		x.Holds = false
	}
}

// Of returns the step of a live task, or nil.
func (l *Store) StepOf(t *record.Task) *Step {
	if t.Link() == nil {
		return nil
	}
	return l.open[t.Link().ID]
}

// FailedIDs is like FailedInStep, but returns only the IDs.
func FailedIDs(l active.Tasks, x *Step, from uint64, limit int) (ids []string) {
	l.Records().Scan(record.FailuresOfStep(x.Serial), record.StepFailureKey(x.Serial, from), func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	return ids
}

// PartAllowed checks a client's submission that names a step.
func (l *Store) PartAllowed(c *record.Submit) record.Result {
	if c.Step == "" {
		return record.Result{Code: record.OK}
	}
	x := l.Find(c.Step)
	if x == nil {
		return record.Refuse(record.NotFound, "there is no step %.200s", c.Step)
	}
	position, inGroup := x.Positions[c.Namespace]
	if x.Positions == nil { // the step is closed
		position = slices.Index(x.Group, c.Namespace)
		inGroup = position >= 0
	}
	isOrdinary := c.Kind == record.Run && c.Options.FingerprintOrNil() == nil
	switch {
	case x.Undone:
		return record.Refuse(record.Conflict, "step %s was undone", x.ID)
	case x.IsLoop() || !inGroup || !isOrdinary || c.ID != x.PartID(0, position):
		return record.Refuse(record.Invalid, "task %.200s is not a cell of step %s", c.ID, x.ID)
	}
	return record.Result{Code: record.OK}
}

func (x *Step) NewLink(superstep, sender, sent uint64) *record.StepLink {
	return &record.StepLink{ID: x.ID, Serial: x.Serial, Superstep: superstep, Sender: sender, Sent: sent, InLoop: x.IsLoop()}
}

// LinkFrom returns the link for a message of one of the step's tasks.
func (x *Step) LinkFrom(parent *record.Task, sent uint64) *record.StepLink {
	sender := parent.Link().Sender
	if position, inGroup := x.Positions[parent.Namespace]; inGroup {
		sender = uint64(position)
	}
	k := x.NewLink(parent.Link().Superstep+1, sender, sent)
	k.Parent = parent.Link().Rank
	return k
}

// Count adds a live task to the numbers of its step (by is 1), or subtracts it (-1).
func (l *Store) CountLive(t *record.Task, by int) {
	x, k := l.StepOf(t), t.Link()
	x.Live += by
	if k.Superstep == 0 {
		x.Parts += by
	}
	if k.Phase == record.Released {
		x.Released += by
	}
	switch {
	case k.InLoop:
		record.AddToCount(x.inSuperstep, k.Superstep, by)
	case k.Superstep == 0:
		record.AddToCount(l.partsIn, t.Namespace, by)
	}
}

// AllowsRetry checks that the step of a finished task still wants it.
func (l *Store) AllowsRetry(t *record.Task) record.Result {
	if x := l.StepOf(t); x != nil && x.Ending {
		return record.Refuse(record.Conflict, "step %s was undone or removed, so task %s must not run", x.ID, t.ID)
	}
	return record.Result{Code: record.OK}
}

// RejoinStep opens the step of a failed task that runs again. If that step has expired or was
// undone, the task has none.
func (l *Store) RejoinStep(t *record.Task, now int64) {
	k := t.Link()
	if k == nil {
		return
	}
	x := l.Find(k.ID)
	if x == nil || x.Serial != k.Serial || x.Undone {
		t.Options.Step = nil
		return
	}
	l.Reopen(x, now)
	if x.IsLoop() {
		x.Failed--
	}
}

// EnterStep counts a task that becomes live.
func (l *Store) EnterStep(t *record.Task, now int64) {
	x := l.StepOf(t)
	if x == nil {
		return
	}
	l.CountLive(t, 1)
	x.Shared = x.Shared || t.By != x.By
	if t.IsPart() {
		x.Expect(x.Positions[t.Namespace], false)
	}
	l.StepEvent(t, now)
}

// StepEvent lets the step of a task look at it again, if there is a step.
func (l *Store) StepEvent(t *record.Task, now int64) {
	x := l.StepOf(t)
	if x == nil {
		return
	}
	if len(x.buffered) > 0 && t.IsPart() && !x.IsLoop() {
		x.Gates = append(x.Gates, x.Positions[t.Namespace])
	}
	l.Changed(x, now)
}

// MarkIfOvertaken follows the success of a plain step's message in the namespace at a position.
func (x *Step) MarkIfOvertaken(position int, message *record.Task, tasks active.Tasks) {
	if x.Members[position]&PartSucceeded != 0 {
		return
	}
	if part := tasks.Live(x.PartID(0, position)); part == nil || part.Order > message.Order { // an older part has waited for it
		x.Members[position] |= PartOvertaken
	}
}

// The receivers of a step are the same program as its parts. So a message within the group gets the
// arguments of the step, and its files are kept if those of the parts are. Both are fields of the
// body, an api.Work. No message stores a copy: the leader puts the lent fields before the body of
// each assignment. A decoder merges two encodings that follow each other, so the message's own
// fields prevail.
//
// A loop lends the fields of its task, and its history takes the files. A plain step has no task,
// and its parts can expire before its messages. So it records their fields as its loan. Its
// messages hold their files themselves, and records list them for the client:
//
//	gf/<serial of the step><receiver> <order>    the ID of a message that has kept or discarded files

// Numbers of the lent fields of an api.Work.
const (
	FieldArgs            = 4
	fieldKeepFiles       = 502
	fieldKeepFailedFiles = 800
	fieldLeftovers       = 2461 // 0 or 1 for a program
)

// lentFields returns the arguments in a body and the request to keep files, each as an encoded
// api.Work. Equal arguments give equal bytes. The default for files is no request, so it comes with
// the arguments.
func lentFields(body []byte) (arguments, files []byte) {
	var entries [][]byte
	isValid := record.ReadFields(body, func(field uint64, content []byte, isSet bool) {
		switch {
		case field == FieldArgs:
			entries = append(entries, content)
		case isSet && field == fieldLeftovers:
			arguments = wire.AppendUint(wire.AppendUint(nil, field<<3|record.VarintField), 1)
		case isSet && (field == fieldKeepFiles || field == fieldKeepFailedFiles):
			files = wire.AppendUint(wire.AppendUint(files, field<<3|record.VarintField), 1)
		}
	})
	if !isValid { // the part fails
		return nil, nil
	}
	slices.SortStableFunc(entries, bytes.Compare)
	for _, entry := range entries {
		arguments = wire.AppendBytes(wire.AppendUint(arguments, FieldArgs<<3|record.BytesField), entry)
	}
	return arguments, files
}

func lentWork(body []byte) []byte {
	arguments, files := lentFields(body)
	return append(arguments, files...)
}

// loan has the fields that a plain step lends to its messages.
type loan struct {
	work   []byte // from lentWork
	varies bool   // the parts differ, so each message gets the fields of its receiver's part
}

func (l *loan) append(b []byte) []byte {
	if len(l.work) == 0 && !l.varies {
		return b
	}
	return wire.AppendBool(wire.AppendBytes(b, l.work), l.varies)
}

func readLoan(r *wire.Reader) loan {
	if len(r.Rest()) == 0 {
		return loan{}
	}
	return loan{work: bytes.Clone(r.Bytes()), varies: r.Bool()}
}

// Follow takes the fields of a resumption.
func (l *loan) Follow(task *record.Submit, level uint64) {
	if level >= since.LentToMessages {
		l.work = lentWork(task.Body)
	}
}

// RecordLoan follows the submission of a part, before the step counts it.
func (l *Store) recordLoan(x *Step, part *record.Submit, level uint64) {
	if level < since.LentToMessages || x.IsLoop() || x.Loan.varies {
		return
	}
	switch work := lentWork(part.Body); {
	case bytes.Equal(work, x.Loan.work):
		return
	case x.expected == len(x.Group): // the step has no other part
		x.Loan.work = work
	default:
		x.Loan.varies = true
	}
	l.Define(x)
}

// LentTo returns WorkingCopy.Lent for a task of the step in its group.
func (x *Step) lentTo(t *record.Task, tasks active.Tasks, level uint64) []byte {
	switch {
	case t.IsPart():
		return nil
	case x.IsLoop() && level < since.LentToMessages: // the loop history would not take the files
		arguments, _ := lentFields(x.Task.Body)
		return arguments
	case x.IsLoop():
		return lentWork(x.Task.Body)
	case !x.Loan.varies:
		return x.Loan.work
	}
	if part := tasks.Find(x.PartID(0, x.Positions[t.Namespace])); part.IsPart() {
		return lentWork(part.ReadBody())
	}
	return x.Loan.work
}

// MayLoseDirectMessageFiles reports whether a loop keeps files, and could use a worker whose
// release discards the files of the messages on the fast path.
func (x *Step) MayLoseDirectMessageFiles(workers []*record.Worker, level uint64) bool {
	if _, files := lentFields(x.Task.Body); level < since.LentToMessages || files == nil {
		return false
	}
	return slices.ContainsFunc(workers, func(w *record.Worker) bool {
		return w.Node == "" && !slices.Contains(w.Has, kinds.LevelCapability(since.LentToMessages)) && x.couldUse(w)
	})
}

// DescribeSuperstepBlock returns a text if all tasks of a superstep are in farm.Wait while the loop
// buffers messages, and otherwise "". Only a task outside the loop could end that wait.
func (l *Store) DescribeSuperstepBlock(x *Step, blockedIn *active.BlockedTasks) string {
	if !x.IsLoop() || len(x.buffered) == 0 {
		return ""
	}
	var blocked []*record.Task
	for _, name := range x.Group {
		for _, t := range blockedIn.In(name) {
			if l.StepOf(t) == x && t.Namespace == name && !t.IsDelayed() {
				blocked = append(blocked, t)
			}
		}
	}
	if len(blocked) == 0 || len(blocked) < x.Released {
		return ""
	}
	return fmt.Sprintf("task %s waits in farm.Wait, and the later messages of the round wait for it; "+
		"if it needs them, cancel the waiting tasks, and move their work into the receiver", blocked[0].ID)
}

// AwaitsWorkOutside reports whether a task depends on a live task outside its step, whose end can
// let it start.
func (l *Store) AwaitsWorkOutside(t *record.Task, tasks active.Tasks) bool {
	return slices.ContainsFunc(t.Options.After, func(id string) bool {
		other := tasks.Live(id)
		return other != nil && l.StepOf(other) != l.StepOf(t)
	})
}

// JudgeFastPath adds the consequences of the workers to the description of an active fast-path run.
func (d *WorkingCopyHomes) JudgeFastPath(x *Step, v *record.FastPathInfo, at record.Moment) {
	homeWorkers, areAll := d.homeWorkersOf(x)
	if !areAll {
		name := x.Group[slices.IndexFunc(x.Group, func(name string) bool { return d.HomeOf(name) == nil })]
		v.Lost = DescribeLostHomeWorker(name)
		return
	}
	if x.StoreInterval.Wanted == bySlowRound || slices.ContainsFunc(homeWorkers, func(w *record.Worker) bool { return x.EndsTooSoon(w, at) }) {
		v.EndsWithRound = true
	}
}

// CountFastPathMembers follows each change of a step. A fast-path run has no tasks, so Worker.Busy
// needs the number of its members on each worker. No rule reads these numbers.
func (d *WorkingCopyHomes) CountFastPathMembers(x *Step) {
	if x.fastPathShows == x.StoreInterval.IsIn(OnFastPath) {
		return
	}
	x.fastPathShows = !x.fastPathShows
	if !x.fastPathShows {
		for _, w := range d.workers.All() {
			w.FastPathMembers = slices.DeleteFunc(w.FastPathMembers, func(id string) bool { return id == x.ID })
		}
		return
	}
	for _, name := range x.Group {
		if w := d.HomeOf(name); w != nil {
			w.FastPathMembers = append(w.FastPathMembers, x.ID)
		}
	}
}

// CountReturnedFastPathMembers follows the registration of a worker. A lost worker that returns
// before the leader has given up its fast-path runs still holds their members.
func (d *WorkingCopyHomes) CountReturnedFastPathMembers(w *record.Worker) {
	for _, x := range d.steps.loops {
		if !x.fastPathShows {
			continue
		}
		for _, name := range x.Group {
			if d.HomeOf(name) == w {
				w.FastPathMembers = append(w.FastPathMembers, x.ID)
			}
		}
	}
}

// RecordRoute marks a new subtask outside all steps, if it may have to follow a message of its
// sender.
func (f *DeferredTasks) RecordRoute(t, parent *record.Task) {
	r := record.Route{From: parent.Namespace, To: t.Namespace}
	hasBuffered := len(f.ofSteps[r])+len(f.ofLoops[r]) > 0
	if hasBuffered && t.Link() == nil && !t.StartsLate() && !t.Source().Bound() {
		t.EnsureOptions().Sending = &record.Sending{From: r.From}
	}
}

// FailedInStep returns at most limit failed tasks of a step, in the order of StepLink.Sent.
func FailedInStep(l active.Tasks, x *Step, from uint64, limit int) (list []*record.Task) {
	for _, id := range FailedIDs(l, x, from, limit) {
		list = append(list, l.Find(id))
	}
	return list
}
