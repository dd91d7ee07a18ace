package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// numbers returns fields in the order of the record.
func (h *stretches) numbers() []*uint64 {
	return []*uint64{
		(*uint64)(&h.phase), &h.number, &h.cursor, (*uint64)(&h.wanted), (*uint64)(&h.cause), &h.streak,
		&h.count, &h.inRow, &h.halvings, &h.failedRound, &h.retriedRound, &h.retries, &h.renamedAfter, &h.suffix, &h.keptSuffix,
	}
}

// isUsed reports whether a loop has or has had stretches. Otherwise it stores nothing about them.
func (h *stretches) isUsed() bool { return h.every != 0 || h.number != 0 || h.cadence.hasDefault }

func (h *stretches) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.every), h.storedAt), h.began)
	b = wire.AppendString(wire.AppendBool(b, h.proven), h.lastLoss)
	for _, n := range h.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, uint64(len(h.drafts)))
	for _, count := range h.drafts {
		b = wire.AppendUint(b, count)
	}
	return b
}

func (h *stretches) read(r *wire.Reader) {
	h.every, h.storedAt, h.began = r.Int(), r.Int(), r.Int()
	h.proven, h.lastLoss = r.Bool(), r.String()
	for _, n := range h.numbers() {
		*n = r.Uint()
	}
	for range r.Count() {
		h.drafts = append(h.drafts, r.Uint())
	}
}

// Draft tells a worker on which variables a task of a loop runs, or how another task shares it with loops.
type Draft struct {
	Stretch   uint64  // 0 if the task starts from the committed items, and reports its changes
	Count     uint64  // tasks of the stretch that run in the namespace before this one
	Stores    bool    // the task runs no code, and reports the changes of the whole stretch
	Cell      *Submit // the part of the loop, if its rounds may repeat and the task runs in its group; do not change it
	Lent      []byte  // fields of an api.Work that a message gets from its step or loop, unless it has its own
	FallsBack bool    // the loop heeds Complete.Undraftable
	IsDefault bool    // only with FallsBack: no command has set its interval

	// A task that opens or reports a sprint runs no code. These fields have the number of the sprint.
	OpensSprint, ReportsSprint uint64
	LastWave                   uint64 // of the reported sprint
	Unheard                    bool   // the task's worker is in SprintEnd.Unheard

	// If GuestSlots is not 0, a task outside a stretch starts only while fewer tasks outside loops run. It also
	// leaves StretchSlots to stretches.
	GuestSlots, StretchSlots int
}

// DraftOf returns the draft of a running task. It is zero for most tasks.
func (s *State) DraftOf(t *TaskRecord) (d Draft) {
	d.GuestSlots, d.StretchSlots = s.holders.allowance(t)
	x := s.steps.of(t)
	if x == nil || !x.has(t.Namespace) {
		return d
	}
	d.Lent = x.lentTo(t, s.tasks, s.Level)
	h := &x.stretch
	w := s.workers.get(t.Worker)
	mayActOutside := h.cadence.isDefault && w != nil && t.canActOutside(w)
	if (h.every != 0 && !mayActOutside) || h.isOpen() {
		d.Cell, d.FallsBack, d.IsDefault = x.task, s.Level >= defaultStretches, h.cadence.isDefault
	}
	if h.isOpen() {
		ahead := slices.Index(s.namespaces.getOrEmpty(t.Namespace).tasks, t) // these were assigned before it
		d.Stretch, d.Stores = h.number, x.isStoreTask(t)
		d.Count = h.drafts[x.positions[t.Namespace]] + uint64(max(ahead, 0))
	}
	if x.opensSprint(t) {
		d.OpensSprint = h.sprint.number
	}
	if x.reportsSprint(t) {
		d.ReportsSprint, d.LastWave = h.sprint.number, h.sprint.wave
		d.Unheard = slices.Contains(h.sprint.unheard, t.Worker)
	}
	return d
}

// DraftHolder returns the worker whose draft of a namespace belongs to a stretch. It returns "" if that
// stretch is not open.
func (s *State) DraftHolder(namespace string, stretch uint64) string {
	x := s.steps.members[namespace]
	if x == nil || x.stretch.number != stretch {
		return ""
	}
	return s.namespaces.getOrEmpty(namespace).Worker
}

// StretchInfo describes the stores of a loop.
type StretchInfo struct {
	StoreEvery   int64  // the interval; 0 if all rounds are ordinary
	IsDefault    bool   // no command has set it
	StoredAt     int64  // log time at which Done has last grown; only with StoreEvery
	RunningRound uint64 // the newest that has begun; it falls after a loss
	Storing      bool

	Losses, LossesInRow uint64 // the second counts from the last store
	LastLoss            string
	FailedRound         uint64 // a task has failed in this round of a stretch, which was dropped; or 0
	CatchesUp           bool   // the loop repeats the rounds before FailedRound, and will fail afterwards
	StoresBecause       string // the reason why the last rounds were all stored, or empty
}

// explainedStreak is the number of successive stored rounds from which the user learns their cause.
const explainedStreak = 3

var storeCauses = map[storeCause]string{
	byOtherWork:    "other tasks use its namespaces",
	byMessage:      "its messages leave the group, or need other code or resources than its cells",
	byFiles:        "its rounds create files",
	byDeployment:   "one of its namespaces has a deployment",
	byEndingWorker: "a worker is near the end of its lifetime",
	byFullMemory:   "the memory of a node is full",

	byDrainingWorker: "its workers are drained or stop",
	bySpareWorker:    "further workers can take its namespaces",
	byLimit:          "its queue has limits",
	bySlowRound:      "a round takes about as long as a worker's --drain-timeout, or longer",
	byTurn:           "other work has its turn on its workers",

	byEffect:        "its code sets timers, sends requests or chooses IDs, or can wait, save checkpoints or import namespaces",
	byRepeatedRound: "a task has failed, or has done what only a stored round can do",
	byEarlyWorker:   "a worker runs an earlier release",
	byOpenWorker:    "a worker has no sandbox, so its methods could act outside the farm",
}

func (x *stepRecord) describeStretches() StretchInfo {
	h := &x.stretch
	v := StretchInfo{StoreEvery: h.every, StoredAt: h.storedAt, RunningRound: x.round, Storing: h.phase == storing || h.phase == committing,
		Losses: h.count, LossesInRow: h.inRow, LastLoss: h.lastLoss}
	if x.failed > 0 {
		v.FailedRound, v.CatchesUp = h.failedRound, x.defersFailure()
	}
	v.IsDefault = h.cadence.isDefault
	if h.every != 0 && h.streak >= explainedStreak {
		v.StoresBecause = storeCauses[h.cause]
	}
	// The first reports of a round have the sizes of only some members, so the text waits for its end.
	if h.every != 0 && h.shortage.lasts() && h.cause == byShortage {
		v.StoresBecause = h.shortage.text
	}
	return v
}
