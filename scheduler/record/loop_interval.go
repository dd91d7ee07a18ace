package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// storeIntervalPhase is a state in the figure above.
type storeIntervalPhase uint64

const (
	Closed     storeIntervalPhase = iota
	Computing                     // rounds run
	Storing                       // one task in each member reports its working copy
	Committing                    // the store is decided, and its deltas are being applied
	Lost                          // only within a command: the running tasks are yet to be revoked
	Discarding                    // the tasks and deltas of a lost store interval are being removed
)

// StoreCause is a reason to store before the interval is over.
type StoreCause uint64

const (
	NoCause StoreCause = iota
	ByOtherWork
	ByMessage
	ByFiles
	ByDeployment
	ByEndingWorker
	ByFullMemory
	ByShortage
	ByDrainingWorker
	BySpareWorker

	ByTurn StoreCause = 15

	ByEffect        StoreCause = 20
	ByLongRound     StoreCause = 21
	ByRepeatedRound StoreCause = 22
	ByEarlyWorker   StoreCause = 23
	ByOpenWorker    StoreCause = 24
	ByRequest       StoreCause = 50
	BySlowRound     StoreCause = 51
	ByLimit         StoreCause = 52
)

// Limits of store intervals.
const (
	MaxStoreEvery = 24 * 3600 * Second
	MaxHalvings   = 30
)

// StoreIntervals has the stored facts about the store intervals of one loop. It is zero for a loop
// that never had any.
type StoreIntervals struct {
	Every    int64 // the interval; 0 if all rounds are ordinary
	StoredAt int64 // log time at which done has last grown
	Proven   bool  // a round has succeeded since the start, the last loss and the last resumption

	// These fields describe the open store interval.
	Phase         storeIntervalPhase
	Number        uint64     // no other store interval of the farm has it
	Began         int64      // log time
	WorkingCopies []uint64   // accepted tasks, by position
	Cursor        uint64     // members that the phase has dealt with
	Wanted        StoreCause // a reason that a task has given; from the level DefaultStoreIntervals on, also in an ordinary round
	Buffered      BufferedEffects

	// These fields explain a slow loop to its user.
	Cause  StoreCause // of the last early store or ordinary round
	Streak uint64     // successive rounds that were stored for some cause

	Shortage shortage

	FastPath FastPath
	Rest     FastPathBackoff

	Pace    LoopPace
	Cadence Cadence
	CatchUp Recovery
	losses
}

// IsOpen reports whether the members may have working copies.
func (h *StoreIntervals) IsOpen() bool { return h.Phase != Closed && h.Phase != Discarding }

// CanBeLost reports whether a store interval is open, and its store is not decided.
func (h *StoreIntervals) CanBeLost() bool { return h.Phase == Computing || h.Phase == Storing }

func (h *StoreIntervals) Enter(phase storeIntervalPhase) { h.Phase, h.Cursor = phase, 0 }

// DueAt returns the log time from which the open store interval begins no further round.
func (h *StoreIntervals) DueAt() int64 { return h.Began + h.Every>>h.Halvings }

// ForgetCode follows a command that may have changed the code of a loop.
func (h *StoreIntervals) ForgetCode() {
	h.Proven = false
	h.CatchUp.OrdinaryUntil = min(h.CatchUp.OrdinaryUntil, h.CatchUp.Last+1)
}

// Explain records the cause for which a round was stored, or that it had none.
func (h *StoreIntervals) Explain(cause StoreCause) {
	h.Cause = cause
	h.Streak++
	if cause == NoCause {
		h.Streak = 0
	}
}

// numbers returns fields in the order of the record.
func (h *StoreIntervals) numbers() []*uint64 {
	return []*uint64{
		(*uint64)(&h.Phase), &h.Number, &h.Cursor, (*uint64)(&h.Wanted), (*uint64)(&h.Cause), &h.Streak,
		&h.Count, &h.InRow, &h.Halvings, &h.FailedRound, &h.RetriedRound, &h.Retries, &h.RenamedAfter, &h.Suffix, &h.KeptSuffix,
	}
}

// IsUsed reports whether a loop has or has had store intervals. Otherwise it stores nothing about
// them.
func (h *StoreIntervals) IsUsed() bool { return h.Every != 0 || h.Number != 0 || h.Cadence.HasDefault }

func (h *StoreIntervals) Append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.Every), h.StoredAt), h.Began)
	b = wire.AppendString(wire.AppendBool(b, h.Proven), h.LastLoss)
	for _, n := range h.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, uint64(len(h.WorkingCopies)))
	for _, count := range h.WorkingCopies {
		b = wire.AppendUint(b, count)
	}
	return b
}

func (h *StoreIntervals) Read(r *wire.Reader) {
	h.Every, h.StoredAt, h.Began = r.Int(), r.Int(), r.Int()
	h.Proven, h.LastLoss = r.Bool(), r.String()
	for _, n := range h.numbers() {
		*n = r.Uint()
	}
	for range r.Count() {
		h.WorkingCopies = append(h.WorkingCopies, r.Uint())
	}
}

// WorkingCopy tells a worker on which variables a task of a loop runs, or how another task shares
// it with loops.
type WorkingCopy struct {
	StoreInterval uint64  // 0 if the task starts from the committed items, and reports its changes
	Count         uint64  // tasks of the store interval that run in the namespace before this one
	Stores        bool    // the task runs no code, and reports the changes of the whole store interval
	Cell          *Submit // the part of the loop, if its rounds may repeat and the task runs in its group; do not change it
	Lent          []byte  // fields of an api.Work that a message gets from its step or loop, unless it has its own
	FallsBack     bool    // the loop heeds Complete.Undraftable
	IsDefault     bool    // only with FallsBack: no command has set its interval

	// A task that opens or reports a fast-path run runs no code. These fields have the number of
	// the fast-path run.
	OpensFastPath, ReportsFastPath uint64
	LastSuperstep                  uint64 // of the reported fast-path run
	Unheard                        bool   // the task's worker is in FastPathEnd.Unheard

	// If NonLoopSlots is not 0, a task outside a store interval starts only while fewer tasks
	// outside loops run. It also leaves StoreIntervalSlots to store intervals.
	NonLoopSlots, StoreIntervalSlots int
}

// StoreIntervalInfo describes the stores of a loop.
type StoreIntervalInfo struct {
	StoreEvery   int64  // the interval; 0 if all rounds are ordinary
	IsDefault    bool   // no command has set it
	StoredAt     int64  // log time at which Done has last grown; only with StoreEvery
	RunningRound uint64 // the newest that has begun; it falls after a loss
	Storing      bool

	Losses, LossesInRow uint64 // the second counts from the last store
	LastLoss            string
	FailedRound         uint64 // a task has failed in this round of a store interval, which was dropped; or 0
	CatchesUp           bool   // the loop repeats the rounds before FailedRound, and will fail afterwards
	StoresBecause       string // the reason why the last rounds were all stored, or empty
}

const (
	DefaultStoreEvery = 5 * Second
	// storeShare is the ratio of the default interval to the time of a store.
	storeShare = 10
	// maxStoreEveryGrowth limits the factor between two default intervals, because an outage can
	// delay a store for hours.
	maxStoreEveryGrowth = 8
	// ShortestRound is the least time that a round counts with. So a tiny interval stores each
	// round.
	ShortestRound = Second / 1000

	// Changed variables are stored at about UsualStoreRate bytes a second, and at no less than
	// WorstStoreRate.
	UsualStoreRate = 70 << 20
	WorstStoreRate = 10 << 20

	// A loop names the setting that prevents its store intervals when successive rounds have wasted
	// NoticedWaste. One round counts with at most MaxWasteOfRound, because an outage could be its
	// cause.
	NoticedWaste    = Second
	MaxWasteOfRound = NoticedWaste / 3
)

// Cadence has the facts from which a loop chooses its interval. It is zero below the level
// DefaultStoreIntervals.
type Cadence struct {
	HasDefault bool // the loop has begun at that level
	IsDefault  bool // its last command had no OpenStep.StoreEvery
	Wasted     int64
	HasNoticed bool

	// These fields describe the tasks of the present ordinary round.
	Changed       uint64 // bytes
	Busy, Longest int64
}

func (c *Cadence) Append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.HasDefault), c.IsDefault), c.HasNoticed)
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(wire.AppendInt(b, c.Wasted), c.Changed), c.Busy), c.Longest)
}

// SetStoreEvery follows the command that begins or continues a loop with the given part.
func (h *StoreIntervals) SetStoreEvery(stated int64, part *Submit, level uint64) {
	wasDefault := h.Cadence.IsDefault && h.Every != 0
	h.Cadence.IsDefault = stated == 0 && h.Cadence.HasDefault
	switch {
	case level >= since.DefaultStoreIntervals && !part.mayRepeat():
		h.Every = 0
	case !h.Cadence.IsDefault:
		h.Every = stated
	case !wasDefault:
		h.Every = DefaultStoreEvery
	}
	if !h.IsUsed() {
		*h = StoreIntervals{} // as after decoding
	}
}

// StatedStoreEvery returns the OpenStep.StoreEvery that keeps the interval of a loop.
func (h *StoreIntervals) StatedStoreEvery() int64 {
	if h.Cadence.IsDefault {
		return 0
	}
	return h.Every
}

// mayRepeat reports whether the rounds of a loop with this part can run in store intervals.
func (c *Submit) mayRepeat() bool {
	o := c.Options
	return o == nil || (!ActsOutside(o.Needs) && len(o.Imports()) == 0 && o.FailAfterLosses == 0)
}

// AdaptStoreEvery follows the measurement of a store. It rounds the interval up to whole seconds.
func (h *StoreIntervals) AdaptStoreEvery(store int64) {
	if h.Cadence.IsDefault && h.Every != 0 {
		affordable := (storeShare*store + Second - 1) / Second * Second
		h.Every = max(DefaultStoreEvery, min(affordable, maxStoreEveryGrowth*h.Every, MaxStoreEvery))
	}
}

// Want records the first reason to store after the present round.
func (h *StoreIntervals) Want(cause StoreCause) {
	if h.Wanted == NoCause {
		h.Wanted = cause
	}
}

// TimeToStore returns the time for the changes of the present round at a rate in bytes a second.
func (c *Cadence) TimeToStore(rate uint64) int64 { return int64(c.Changed*1000/rate) * (Second / 1000) }

// KnowsFallbacks reports whether the release of a worker sets Complete.Undraftable, if the farm's
// level does.
func (w *Worker) KnowsFallbacks() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.DefaultStoreIntervals))
}

// ActsOutside reports whether needs include a grant to change something outside the farm.
func ActsOutside(needs []string) bool {
	return kinds.MayWrite(needs) || slices.Contains(needs, kinds.Grant{Access: kinds.Network}.Capability())
}

// BufferedEffects counts the records of a store interval.
type BufferedEffects struct{ Count, Bytes uint64 }

func (e *BufferedEffects) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, e.Count), e.Bytes)
}

// losses has the facts about a loop's dropped store intervals.
type losses struct {
	Count    uint64
	InRow    uint64 // since the last store
	Halvings uint64 // of the interval
	LastLoss string

	FailedRound  uint64 // the failed tasks of the loop belong to this dropped round; otherwise 0
	RetriedRound uint64 // below the level DefaultStoreIntervals: the round of the last failure that has used a retry
	Retries      uint64 // used in that round

	// A repeated round has new task IDs. The parts after RenamedAfter have suffix in place of the
	// step's serial, and the parts of that round have KeptSuffix. Both are 0 before the first loss.
	RenamedAfter, Suffix, KeptSuffix uint64
}

// Recovery has the facts about the last store interval that a task has spoilt. It is zero below the
// level DefaultStoreIntervals.
type Recovery struct {
	Last           uint64 // the loop catches up until it has stored this round
	FailedAttempts uint64 // each store takes one back
	OrdinaryUntil  uint64 // no later round up to this one is in a store interval

	// The repeated round has new tasks. These fields let one of them continue the task that has
	// failed.
	Round, Position uint64
	InPart          bool // otherwise a message has failed
	UsesRetry       bool // the next failure there counts twice
	IsSkipped       bool // the next failure there does not stall the loop, see SkipMessage
}

func (c *Recovery) Append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.Last), c.FailedAttempts), c.OrdinaryUntil)
	b = wire.AppendUint(wire.AppendUint(b, c.Round), c.Position)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.InPart), c.UsesRetry), c.IsSkipped)
}

// RestUntil keeps the rounds up to the given one out of store intervals.
func (c *Recovery) RestUntil(round uint64) { c.OrdinaryUntil = max(c.OrdinaryUntil, round) }

// Only a worker knows whether working copies fit into its memory. If they do not, its reports name
// a shortage. The loop then stores after the present round, and runs some ordinary rounds. The
// worker measures those too, so the loop stays ordinary for as long as its variables are too large.
//
// Some shortages show only in a store interval, and can cost that interval. So each loss in a row
// doubles the number of ordinary rounds before the next try.

const (
	// RoundsAfterShortage is the number of ordinary rounds that follow a shortage.
	RoundsAfterShortage = 10
	// maxShortageDoublings limits the doublings of that number.
	maxShortageDoublings = 6
)

// shortage is the reason why a loop runs no store intervals at present. It is zero if there is
// none.
type shortage struct {
	Text   string
	rounds uint64 // ordinary rounds that are left
}

// BeginShortage makes the next rounds ordinary ones. The user sees the reason.
func (h *StoreIntervals) BeginShortage(reason string) {
	h.Shortage = shortage{Text: reason, rounds: RoundsAfterShortage << min(h.InRow, maxShortageDoublings)}
}

func (m *shortage) Lasts() bool { return m.rounds > 0 }

// CountRound follows the end of an ordinary round.
func (m *shortage) CountRound() {
	if m.rounds <= 1 {
		*m = shortage{}
		return
	}
	m.rounds--
}

func (m *shortage) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(b, m.Text), m.rounds)
}

func (m *shortage) Read(r *wire.Reader) { m.Text, m.rounds = r.String(), r.Uint() }
