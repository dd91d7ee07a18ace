package record

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// ReceiveFiles records that a client has written the files of a loop. It needs feature level 11.
type ReceiveFiles struct {
	Loop        string
	LoopHistory string // LoopHistorySpace.ID, because another loop may have taken the ID meanwhile
	NextBundle  uint64 // the client has all bundles below this number
}

// AppendTo implements Command.
func (c *ReceiveFiles) AppendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(append(b, cmdReceiveFiles), c.Loop), c.LoopHistory)
	return wire.AppendUint(b, c.NextBundle)
}

// FreeFiles lets received files of loops give way, until they have so many bytes or fill the log
// entry. It needs feature level 11.
type FreeFiles struct{ Bytes uint64 }

// AppendTo implements Command.
func (c *FreeFiles) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFreeFiles), c.Bytes)
}

// HasValueOrOutput reports whether a command prints something on standard output for a succeeded
// task.
func (t *Task) HasValueOrOutput() bool {
	o := ReadOutcome(t.Outcome)
	return t.LargeResult != nil || len(o.Value) > 0 || len(o.Stdout) > 0
}

// LoopHistorySpace describes the received files of a loop history.
type LoopHistorySpace struct {
	ID           string // for ReceiveFiles; empty below feature level 11
	Received     uint64 // the greatest ReceiveFiles.NextBundle so far
	GaveWayRound uint64 // files of the rounds up to this one have given way
	GaveWay      bool   // the query has asked for such files
	OutputBytes  uint64
}

// Limits of steps.
const (
	MaxGroup     = 10_000 // namespaces of a step
	MaxOpenSteps = 100_000
	MaxOpenLoops = 1000 // running, failed and stopped loops
	MaxRounds    = 1_000_000_000
	// ClientGracePeriod is the time for which an idle step expects more from its client.
	ClientGracePeriod = 60 * Second
)

// StepLink makes a task a part or a message of a step. The step of a live task is always open.
type StepLink struct {
	ID        string
	Serial    uint64
	Superstep uint64 // 0 for a part, and one more than its sender's for a message
	Sender    uint64 // position of the group's last namespace on its way; the own position of a part
	Sent      uint64 // Counters.Order when it joined the step; unlike the task's Order, it never changes
	Rank      uint64 // its first Order in a namespace queue, which follows the order of its superstep; 0 for a part
	Parent    uint64 // the rank of the task that has sent it
	Phase     linkPhase
	InLoop    bool

	createdFiles bool // see MarkCreatedFiles

	GateIndex heap.Position
	Dismissed bool // see dismissMessage; the link ends in the same entry, so this is not stored
	Void      bool // the task has stored a working copy, or its store interval was dropped; it ends without a record
}

// linkPhase is the progress of a live task on its way into a namespace queue.
type linkPhase byte

const (
	Arriving linkPhase = iota // it is new, or waits for its dependencies
	Buffered                  // it is in Step.Held
	Released                  // its step does not keep it from running
)

func (k *StepLink) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, k.ID), k.Serial)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, k.Superstep), k.Sender), k.Sent)
	b = wire.AppendUint(wire.AppendUint(b, k.Rank), k.Parent)
	b = wire.AppendBool(append(b, byte(k.Phase)), k.InLoop)
	if k.createdFiles { // only from level 12 on
		b = wire.AppendBool(b, true)
	}
	return b
}

func readStepLink(r *wire.Reader) *StepLink {
	k := &StepLink{ID: r.String(), Serial: r.Uint(), Superstep: r.Uint(), Sender: r.Uint(), Sent: r.Uint(),
		Rank: r.Uint(), Parent: r.Uint(), Phase: linkPhase(r.Byte()), InLoop: r.Bool()}
	k.createdFiles = len(r.Rest()) > 0 && r.Bool()
	return k
}

// Link returns nil unless the task, which can be nil, belongs to a step.
func (t *Task) Link() *StepLink {
	if t == nil || t.Options == nil {
		return nil
	}
	return t.Options.Step
}

func (t *Task) IsPart() bool                 { return t.Link() != nil && t.Link().Superstep == 0 }
func (t *Task) IsBuffered() bool             { return t.Link() != nil && t.Link().Phase == Buffered }
func (t *Task) IsVoid() bool                 { return t.Link() != nil && t.Link().Void }
func (t *Task) IsOfOtherStep(id string) bool { return t.Link() != nil && t.Link().ID != id }

// IsDropped reports whether the farm has cancelled a task together with its lost store interval.
func (t *Task) IsDropped() bool { return t.State == Cancelled && t.IsVoid() }

// hasFailedInStep reports whether a finished task leaves its step incomplete.
func (t *Task) hasFailedInStep() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	countsInStep := t.Link() != nil && !t.Link().Void
	return hasFailed && countsInStep && !t.Binding().Replied
}

// StallsLoop reports whether a loop waits for the repair of a finished task. Such a task stays.
func (t *Task) StallsLoop() bool { return t.hasFailedInStep() && t.Link().InLoop }

// FailuresOfStep begins the keys of the records with the IDs of a step's failed and cancelled
// tasks.
func FailuresOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gs/"), serial))
}

func StepFailureKey(serial, sent uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(FailuresOfStep(serial)), sent))
}

// SentUnordered reports whether a client's task outside a recorded step has sent a message to
// another namespace. If the task is a part of a step without a record, that message can overtake a
// part.
func (t *Task) SentUnordered() bool { return t.Options != nil && t.Options.SentUnordered }

// IsSpentMessage reports whether a finished task is a message of a loop that no user will ask for.
// A chosen ID must stay taken.
func (t *Task) IsSpentMessage() bool {
	k := t.Link()
	if k == nil || !k.InLoop || k.Superstep == 0 || t.hasFailedInStep() {
		return false
	}
	return t.Job == "" && strings.Contains(t.ID, "/") && t.Timing().Keep <= MinKeep
}

// MarkCreatedFiles decides whether a record lists a message within the group of a plain step, which
// has just succeeded.
func (t *Task) MarkCreatedFiles(level uint64) {
	if level >= since.LentToMessages {
		t.Link().createdFiles = t.OutputFiles() != nil || len(ReadOutcome(t.Outcome).discarded) > 0
	}
}

func FilesOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gf/"), serial))
}

func FilesOfReceiver(serial uint64, namespace string) string {
	return FilesOfStep(serial) + namespace + " "
}

func (t *Task) createdFilesKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(FilesOfReceiver(t.Link().Serial, t.Namespace)), t.Order))
}

// AsStepTask returns a copy of the code and the options of a submission, which can be nil. The
// copy always has Options.
func (c *Submit) AsStepTask() *Submit {
	if c == nil {
		return nil
	}
	return &Submit{Kind: c.Kind, Body: bytes.Clone(c.Body), Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority,
		Options: cmp.Or(c.Options, &TaskOptions{}).Clone()}
}

// AppendStepTask encodes a submission without an extension, or nil.
func AppendStepTask(b []byte, c *Submit) []byte {
	b = wire.AppendBool(b, c != nil)
	if c == nil {
		return b
	}
	plain := Submit{ID: c.ID, Namespace: c.Namespace, Job: c.Job, Kind: c.Kind, Body: c.Body,
		Timeout: c.Timeout, Retries: c.Retries, Priority: c.Priority, Delay: c.Delay, Options: c.Options}
	return plain.AppendTo(b)
}

func ReadStepTask(r *wire.Reader) (c *Submit, err error) {
	if r.Bool() {
		c, err = decodeSubmitOf(r, cmdSubmit, cmdSubmitWith)
	}
	return c, err
}

// OpenStep begins a step, or continues the step with the same ID. It needs feature level 9.
//
// If tasks without a step have the IDs of the parts, an earlier client or level has begun the step.
// The code is then Duplicate, and the step gets no record.
type OpenStep struct {
	ID      string
	Group   []string
	Watched bool   // the client waits for the messages of a plain step
	Resume  bool   // failed parts run again
	Rounds  uint64 // 0 for a plain step
	// Task is the part of a loop, without ID and namespace. With Resume, the failed messages run
	// again with its program and options. A plain step has it only for that purpose.
	Task *Submit
	// StoreEvery is the time in nanoseconds after which a loop stores its variables, see
	// scheduler/loop_interval.go. It needs feature level 10, unless it is 0. That means the
	// default, or ordinary rounds if the loop has begun below the level DefaultStoreIntervals.
	StoreEvery int64
}

// AppendTo implements Command.
func (c *OpenStep) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	b = AppendStrings(wire.AppendString(append(b, cmdOpenStep), c.ID), c.Group)
	b = wire.AppendBool(wire.AppendBool(b, c.Watched), c.Resume)
	return AppendStepTask(wire.AppendUint(b, c.Rounds), c.Task)
}

func readOpenStep(r *wire.Reader) (Command, error) {
	c := &OpenStep{ID: r.String(), Group: ReadStrings(r), Watched: r.Bool(), Resume: r.Bool(), Rounds: r.Uint()}
	var err error
	if c.Task, err = ReadStepTask(r); err != nil {
		return nil, err
	}
	return c, r.Err()
}

// Check checks the command without the state.
func (c *OpenStep) Check(level uint64) Result {
	takesTask := c.Rounds > 0 || c.Resume
	switch {
	case !ValidID(c.ID, level):
		return Refuse(Invalid, "invalid step ID %.200q", c.ID)
	case len(c.Group) == 0 || len(c.Group) > MaxGroup:
		return Refuse(Invalid, "the step has %d namespaces, but needs 1 to %d", len(c.Group), MaxGroup)
	case c.Rounds > MaxRounds:
		return Refuse(Invalid, "the loop has %d rounds, the limit is %d", c.Rounds, MaxRounds)
	case c.Rounds > 0 && !c.Task.suitsLoop():
		return Refuse(Invalid, "a loop needs a cell or method without a job, unique key, start time, deadline or dependency")
	case c.Task != nil && !takesTask, c.Task != nil && c.Task.Kind != Run:
		return Refuse(Invalid, "only a loop or a resumed step has a task")
	}
	seen := make(map[string]bool, len(c.Group))
	for _, name := range c.Group {
		if !ValidName(name) || seen[name] {
			return Refuse(Invalid, "the namespace name %.200q is invalid, or occurs twice in the group", name)
		}
		seen[name] = true
	}
	return Result{Code: OK}
}

// suitsLoop reports whether a submission, which can be nil, can be repeated in each round.
func (c *Submit) suitsLoop() bool {
	if c == nil || c.Job != "" || c.Delay != 0 {
		return false
	}
	o := c.Options
	if o == nil {
		return true
	}
	hasTimes := o.At != 0 || o.Deadline != 0 || o.Within != 0
	return !hasTimes && len(o.After) == 0 && o.Unique == nil && o.Fingerprint == nil
}

// In returns a copy of a submission with an ID and a namespace.
func (c *Submit) In(id, namespace string) *Submit {
	x := *c
	x.ID, x.Namespace = id, namespace
	return &x
}

func (t *Token) CoversTasks(list []*Task) bool {
	return !slices.ContainsFunc(list, func(task *Task) bool { return t.CoversTask(task).Code != OK })
}

func (t *Token) CoversGroup(names []string) Result {
	for _, name := range names {
		if r := t.CoversNamespace(name); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}

// ResumedRequirements returns the requirements of a task that runs again with those of a
// resumption, which can be nil. A message keeps what its sender has asked for, such as the only
// licence. But it loses what the loop or an earlier resumption has lent it, which may be more than
// any worker has.
func (t *Task) ResumedRequirements(given *Requirements, level uint64) *Requirements {
	own := t.Sending().Requires
	if !t.Sending().KnowsSender() && !t.Link().InLoop { // only a loop can have lent them
		own = t.Options.Requires
	}
	if level < since.KeptResources || own == nil || given == nil {
		return cmp.Or(given, t.Options.Requires)
	}
	return own.atLeast(given)
}

// HasMissedPart reports whether a message has failed because of MissesPart.
func (t *Task) HasMissedPart() bool {
	return t.State == Failed && t.Failure().Kind == source.Dependency && len(t.Timing().After) == 0
}

// Route names the namespaces of a message's sender and of its receiver.
type Route struct{ From, To string }

func (t *Task) IsDeferredTask() bool { return t.Sending().Place != 0 }

// OrderedLines returns the namespaces in which a task has its turn by the order of submission.
func (t *Task) OrderedNamespaces() (names []string) {
	if t.Namespace != "" {
		names = append(names, t.Namespace)
	}
	for _, im := range t.Options.Imports() {
		if im.Written {
			names = append(names, im.Name)
		}
	}
	return names
}

// StepInfo describes a step. The caller must not change its lists.
type StepInfo struct {
	ID            string
	Group         []string
	Task          *Submit // the part of a loop
	Began, Active int64   // log times
	Cells         int     // live parts; Messages counts the live messages
	Messages      int
	Undone        bool   // its ID cannot run again
	Removed, Kept uint64 // waiting and failed messages that an undo has removed, or has kept

	// These fields describe a loop.
	State            TaskState // Running, Succeeded, Failed, or Cancelled if it is stopped or undone
	Rounds, Done     uint64
	Stopping, Agreed bool
	Cutting          bool   // it gives up its present round
	RoundTime        int64  // duration of its recent rounds; 0 if it is unknown
	Failures         uint64 // failed and cancelled tasks
	Refusal          string // the reason why its next part cannot be created, or empty
	Blocked          string // the reason why its round cannot end although nothing has failed, or empty
	Steerable        bool   // it runs, and other work in its group waits for the end of a round
	StoreIntervalInfo
}

// StepDetails adds the facts about single namespaces and tasks. The numbers are positions in the
// group.
type StepDetails struct {
	StepInfo
	CellIDs   []string // of the parts; in a loop, of the newest round
	Succeeded []int    // the part of a plain step has succeeded
	Overtaken []int    // a message has succeeded before the part
	Changed   []int    // an undo must restore the namespace
	Obstacles []string // by position: the reason against an undo, or empty
	Failed    []*Task  // the first failed and cancelled tasks; at most one of a plain step
	Repaired  bool     // an undo of the loop takes back its repairs too
	RanAt     int64    // log time of its receipt in the first namespace, or 0
}

// LoopCounts has the rounds and messages that loops have run, including those of lost store
// intervals.
type LoopCounts struct {
	Rounds, Messages                 uint64 // as tasks
	FastPathRounds, FastPathMessages uint64
}

// Hides reports whether a task is beyond the patterns of a token, which can be nil.
func (t *Token) Hides(task *Task) bool {
	return t != nil && !t.Unrestricted() && t.CoversTask(task).Code != OK
}

// FastPathInfo tells the leader how a fast-path run must go on.
type FastPathInfo struct {
	Loop   string
	Number uint64
	Group  []string // do not change it
	Round  uint64   // as far as the log knows it
	Told   uint64   // AdvanceFastPath.Serial of the last accepted command
	Ended  bool     // its parts report; Last and the fields after it are then zero

	Attached *Attachments // of its calls; can be nil

	// No round begins after Last, or from the log time Until on.
	Last  uint64
	Until int64

	Stops             bool // a user has stopped the loop, and waits for the end of the round
	EndsWithRound     bool
	EndsWithSuperstep bool   // the farm would refuse or hold back the next calls
	Lost              string // the cause for which the store interval is lost, or empty
}

// IsCutOff reports whether the cut of its round must cancel a live task. The buffered messages wait
// for the repair, as after any failure.
func (t *Task) IsCutOff() bool { return !t.IsBuffered() && !t.Cancelling }

// RefuseReplacement returns the answer to a command that would take a member of a running loop to
// another time.
func RefuseReplacement(loop, name string) Result {
	return Refuse(Conflict, `loop %s runs in namespace %s, which would no longer fit its rounds: `+
		`first stop the loop with "farm task cancel %[1]s", and wait for it with "farm task wait %[1]s"`, loop, name)
}

func (t *Task) IsSet() bool { return t.Kind == Patch || t.Kind == PatchChunks }

// Rendezvous returns the submission of a reservation that holds no namespace. Other tasks can
// depend on it. They all get their turn when its client commits it, and fail if that client is
// gone.
func Rendezvous(id, namespace string) *Submit {
	var t Task
	t.AddImports(&Access{Reads: []ContentVersion{{Namespace: namespace}}})
	t.EnsureOptions().Within = ReservationLease
	return &Submit{ID: id, Kind: Commit, Options: t.Options}
}

// FollowRendezvous lets a set wait for the task of Rendezvous.
func (c *Submit) FollowRendezvous(id string) {
	c.Options = &TaskOptions{Timing: Timing{After: []string{id}, AfterWhen: AllSucceeded}}
}

// Rendezvous returns the argument of FollowRendezvous, or "". The task must be one that sets or
// removes a variable.
func (t *Task) Rendezvous() string {
	if after := t.Timing().After; len(after) > 0 {
		return after[0]
	}
	return ""
}

// EntryChanged is the kind of these entries. Their Round is the last complete one, so no loss drops
// them.
const EntryChanged = "changed"

// Tenant returns the loop of a task, which can be nil.
func (t *Task) Tenant() placement.Loop {
	if k := t.Link(); k != nil && k.InLoop {
		return placement.Loop(k.Serial)
	}
	return 0
}

// dividesSlots reports whether the release of a worker follows WorkingCopy.NonLoopSlots, if the
// farm's level does.
func (w *Worker) dividesSlots() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.FirmAnchors))
}
