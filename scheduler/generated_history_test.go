package scheduler_test

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"runtime/debug"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/released"
	"farm/replica/taskindex"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// releasedLevel is the feature level of the last release.
var releasedLevel = uint64(released.Last.Level)

// history is a farm that plays a plan.
type history struct {
	plan  *plan
	level uint64 // the highest that its nodes support
	dice         // of the current action

	// The first replica leads, and keeps running. The second one restarts, and must stay equal.
	replicas []*replica
	isAlone  bool   // there is no second replica, which saves time
	s        *State // of the leader
	index    *taskindex.Index
	now      int64
	crowded  bool // few finished tasks are kept

	// What the clients and workers know.
	actor           string            // token of the current action, or empty
	tokens          map[string]string // the newest ID for each name
	maps            map[string]dice   // chooses the options of a map's tasks, by job
	reads           map[AttemptRef][]ContentVersion
	workingCopies   map[AttemptRef]WorkingCopy
	incarnation     uint64   // the newest
	lastRefused     uint64   // the newest incarnation from before a restore
	recent          [][]byte // encoded commands
	lastStep        string
	fastPathMembers map[uint64]*fastPathLeader // by the number of their fast-path run
	model           modelLoop

	edit func(Command) // changes each command before it is applied, or is nil

	promises       []promise
	orderAtUpgrade uint64
	faults         []fault         // the first of each kind
	answers        []Code          // to the commands of the current action
	used           []string        // features in the next command
	tookEffect     map[string]bool // by action and feature
	tracing        bool
	trace          []string
}

type replica struct {
	state   *State
	records *records
}

// event is a command with its consequences. The beginning of a log entry is an event too.
type event struct {
	command Command // without its token
	result  Result
	effects []Effect
}

var entryBegins Command = &Tick{}

// promise is a model of something that farm guarantees. It calls history.fail if an event breaks
// it.
type promise interface{ follow(*history, *event) }

func newPromises() []promise {
	return []promise{
		newLedger(), newMail(), inputOrder{}, newAllocationWatch(), bookings{}, foldedResults{}, newStoreIntervalWatch(),
		jobFailures{}, exactModel{}, newCautionWatch(),
		newSteeringWatch(), leftovers{},
	}
}

type faultKind string

// A history ends at one of these faults. It continues after a broken promise.
const (
	panicked     faultKind = "the scheduler panics"
	diverged     faultKind = "the replicas differ"
	inconsistent faultKind = "the state contradicts itself"
	endless      faultKind = "the farm never comes to rest"
)

type fault struct {
	kind   faultKind
	detail string
}

func newHistory(p *plan, level uint64) *history {
	return &history{plan: p, level: level, dice: dice(p.seed), now: 1e18, tokens: map[string]string{},
		maps: map[string]dice{}, reads: map[AttemptRef][]ContentVersion{}, workingCopies: map[AttemptRef]WorkingCopy{}, tookEffect: map[string]bool{},
		fastPathMembers: map[uint64]*fastPathLeader{}, model: modelLoop{workingCopies: map[modelWorkingCopy]uint64{}}}
}

func (h *history) play() *history {
	h.guard(func() {
		if h.plan.script != nil {
			h.plan.script(h)
			return
		}
		h.begin()
		for _, m := range h.plan.moves {
			h.act(m)
		}
		h.end()
	})
	return h
}

// guard turns a panic into a fault.
func (h *history) guard(do func()) {
	defer func() {
		if p := recover(); p != nil && p != any(h) {
			h.fail(panicked, "%v\n%s", p, debug.Stack())
		}
	}()
	do()
}

// begin founds the farm.
func (h *history) begin() {
	h.crowded = h.happens("few kept tasks", 3)
	h.start(newRecords())
	h.do(&FoundCluster{Cluster: "first"})
	if h.level > releasedLevel && h.uses("earlier level", 2) {
		// The unfinished work of a still earlier release goes on after an upgrade too.
		h.do(&RaiseLevel{Level: releasedLevel - uint64(h.roll("age of the data", 2))})
	} else {
		h.upgrade()
	}
	if h.uses("secured farm", 1) {
		h.secure()
	}
	h.startWorker("w0")
	h.startWorker("h")
	if h.uses("objects", 1) && h.uses("early deployment", 1) {
		h.deploy()
	}
	if h.uses("prepared namespaces", 1) {
		for _, name := range allNamespaces {
			h.request(h.patch("set-"+name, name))
		}
	}
	if h.uses("small portions", 2) {
		h.do(&SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n1"})
	}
}

// upgrade raises the level. The promises hold for the work that begins from then on.
func (h *history) upgrade() bool {
	if h.promises != nil {
		return false
	}
	h.do(&RaiseLevel{Level: h.level})
	h.promises, h.orderAtUpgrade = newPromises(), h.s.Order
	return true
}

func (h *history) act(m move) {
	h.dice, h.answers, h.used = m.dice, nil, nil
	if slices.Contains(h.plan.off, m.name) {
		return
	}
	h.actor = h.chooseActor()
	h.log("%s", m.name)
	h.noteEffect(m.name, m.do(h))
}

// start loads both replicas from the same records.
func (h *history) start(records *records) {
	h.replicas = []*replica{h.load(records)}
	if !h.isAlone {
		h.replicas = append(h.replicas, h.load(records))
	}
	h.s = h.replicas[0].state
	h.index = taskindex.New(func(read func(*State)) { read(h.s) })
	h.index.Applied(h.s)
	h.index.Build(context.Background())
	h.nextEntry()
}

func (h *history) load(records *records) *replica {
	r := &replica{records: records.clone()}
	var err error
	if r.state, err = Load(r.records); err != nil {
		h.abort(inconsistent, "%v", err)
	}
	if h.crowded {
		r.state.ScaleRetention(MaxFinished / 5)
	}
	return r
}

// restartReplica compares the records of the replicas, and loads the second one again.
func (h *history) restartReplica() bool {
	h.nextEntry()
	if h.isAlone {
		return false
	}
	for _, r := range h.replicas {
		r.state.Settle()
	}
	a, b := h.replicas[0].records, h.replicas[1].records
	for _, key := range slices.Concat(a.keys, b.keys) {
		if x, y := a.Get(key), b.Get(key); !bytes.Equal(x, y) || (x == nil) != (y == nil) {
			h.abort(diverged, "record %q is %q, and after a restart %q", key, x, y)
		}
	}
	if err := CheckInvariants(h.s); err != nil {
		h.abort(inconsistent, "%v", err)
	}
	h.replicas[1] = h.load(b)
	h.nextEntry()
	return true
}

// nextEntry ends a log entry, and begins another.
func (h *history) nextEntry() {
	h.index.Applied(h.s)
	h.s.TakeLost()
	h.now += second / 10_000
	isBusy := h.happens("busy entry", 4)
	for _, r := range h.replicas {
		r.state.Advance(h.now)
		if isBusy {
			UseUpWorkBudgets(r.state)
		}
	}
	h.follow(entryBegins, Result{Code: OK})
}

// do applies a command without a token, or an As.
func (h *history) do(c Command) Result {
	if h.edit != nil {
		h.edit(WithoutToken(c))
	}
	encoded := c.AppendTo(nil)
	h.remember(encoded)
	var results []Result
	for _, r := range h.replicas {
		in := wire.NewReader(encoded)
		decoded, err := DecodeCommand(in)
		if err != nil || in.Done() != nil {
			h.abort(inconsistent, "cannot decode %s: %v", describe(c), err)
		}
		if len(results) == 0 {
			h.logCommand(c)
		}
		results = append(results, r.state.Step(decoded))
		if !h.plan.has(fastPaths) {
			KeepInLog(r.state, c)
		}
	}
	r := results[0]
	if other := results[len(results)-1]; r != other {
		h.abort(diverged, "the answer is %+v, and after a restart %+v", r, other)
	}
	if isSeenByUsers(c, r) {
		h.answers = append(h.answers, r.Code)
	}
	if r.Code == OK {
		for _, feature := range h.used {
			h.noteEffect(feature, true)
		}
	} else {
		h.log("      %v %s", r.Code, r.Detail)
	}
	h.used = nil
	h.follow(WithoutToken(c), r)
	if !h.happens("shared entry", 3) {
		h.nextEntry()
	}
	return r
}

// isSeenByUsers is false if an answer only says whether a chunk was still stored, or that a report
// must come again.
func isSeenByUsers(c Command, r Result) bool {
	_, isUpload := WithoutToken(c).(*Upload)
	isStored := isUpload && (r.Code == OK || r.Code == Duplicate)
	return r.Code != Missing && !isStored
}

// send is do for a client or worker, which supplies missing chunks and repeats its command.
func (h *history) send(token string, c Command) bool {
	r := h.do(WithToken(token, c))
	if r.Code == Missing && !h.happens("abandoned upload", 4) {
		if !r.Passing {
			for _, text := range chunkTexts {
				h.do(UploadOf(text))
			}
		}
		h.nextEntry()
		r = h.do(WithToken(token, c))
	}
	return r.Code == OK
}

// request sends a command of the action's user, and reports whether the farm has accepted it.
func (h *history) request(c Command) bool { return h.send(h.actor, c) }

// follow passes the effects of a command to the workers and the promises.
func (h *history) follow(c Command, r Result) {
	e := &event{command: c, result: r, effects: h.s.Effects()}
	for _, r := range h.replicas[1:] {
		if other := r.state.Effects(); !slices.EqualFunc(e.effects, other, sameEffect) {
			h.abort(diverged, "the effects are %q, and after a restart %q", describeEffects(e.effects), describeEffects(other))
		}
		if a, b := h.s.NextDeadline(), r.state.NextDeadline(); max(a, h.now) != max(b, h.now) || (a == 0) != (b == 0) {
			h.abort(diverged, "the next deadline is %d, and after a restart %d", a, b)
		}
	}
	h.logEffects(e.effects)
	h.receiveAssignments(e.effects)
	for _, p := range h.promises {
		p.follow(h, e)
	}
}

func sameEffect(a, b Effect) bool {
	if a.Kind != b.Kind || a.Worker != b.Worker || a.Attempt != b.Attempt || a.Version != b.Version {
		return false
	}
	return a.Task == nil || a.Task.ID == b.Task.ID
}

// maxTicks is the number of deadlines for which the leader proposes an entry during one wait.
const maxTicks = 12

// wait lets time pass.
func (h *history) wait(nanoseconds int64) bool {
	h.log("  %s later", describeTime(nanoseconds))
	end := h.now + nanoseconds
	for i := 0; i < maxTicks && !h.happens("outage", 3); i++ {
		if at := h.s.NextDeadline(); at != 0 && at < end {
			h.now = max(h.now, at)
			h.nextEntry()
		}
	}
	h.now = max(h.now, end)
	h.nextEntry()
	return true
}

func (h *history) isPortionDue() bool {
	at := h.s.NextDeadline()
	return at != 0 && at <= h.s.Clock
}

// catchUp adds entries until no portion is pending.
func (h *history) catchUp() {
	const maxEntries = 2000
	for i := 0; h.isPortionDue(); i++ {
		if i == maxEntries {
			h.abort(endless, "it still asks for entries")
		}
		h.nextEntry()
	}
}

func (h *history) live() []*Task     { return h.s.Live("", "", math.MaxInt) }
func (h *history) finished() []*Task { return h.s.Finished("", "", math.MaxInt) }

// failed returns the failed and cancelled tasks.
func (h *history) failed() []*Task {
	return slices.DeleteFunc(h.finished(), func(t *Task) bool { return t.State == Succeeded })
}

// pickTask returns one of the tasks, or nil.
func (h *history) pickTask(list []*Task) *Task {
	return h.s.Task(h.pick("task", idsOf(list)))
}

func idsOf(list []*Task) (ids []string) {
	for _, t := range list {
		ids = append(ids, t.ID)
	}
	return ids
}

// fail records a fault, unless the history has one of that kind.
func (h *history) fail(kind faultKind, format string, args ...any) {
	if h.fault(kind) == "" {
		h.faults = append(h.faults, fault{kind, fmt.Sprintf(format, args...)})
		h.log("%s%s", faultMark, kind)
	}
}

// abort is like fail, but ends the history.
func (h *history) abort(kind faultKind, format string, args ...any) {
	h.fail(kind, format, args...)
	panic(h)
}

// fault returns the details of a fault, or "".
func (h *history) fault(kind faultKind) string {
	for _, f := range h.faults {
		if f.kind == kind {
			return f.detail
		}
	}
	return ""
}
