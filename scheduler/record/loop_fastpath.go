package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// FastPathPhase is a state in the list above.
type FastPathPhase uint64

const (
	NoFastPath FastPathPhase = iota
	OpeningFastPath
	OnFastPath
	ReportingFastPath
)

// FastPath has the stored facts about the fast-path run of a loop. It is zero while there is none.
type FastPath struct {
	Phase  FastPathPhase
	Number uint64 // no other fast-path run of the farm has it
	First  uint64 // round
	Told   uint64 // accepted commands of the leader

	// These fields are as in FastPathEnd.
	Superstep uint64
	Unheard   []string
}

func (p *FastPath) Append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(p.Phase)), p.Number), p.First)
	b = wire.AppendUint(wire.AppendUint(b, p.Told), p.Superstep)
	return AppendStrings(b, p.Unheard)
}

// IsIn reports whether a store interval that goes on has a fast-path run in the given phase.
func (h *StoreIntervals) IsIn(phase FastPathPhase) bool {
	return h.Phase == Computing && h.FastPath.Phase == phase
}

const (
	// LongCall is the duration from which a call makes the cost of its task negligible.
	LongCall = Second
	// paidRounds is the number of rounds from which a fast-path run has saved time.
	paidRounds = 3
	// maxFastPathMisses limits the doublings of the rounds between two short fast-path runs.
	maxFastPathMisses = 8
)

// FastPathBackoff keeps the rounds of a loop in the log for a while.
type FastPathBackoff struct {
	Until  uint64 // no round up to this one opens a fast-path run
	Misses uint64 // successive fast-path runs that have not paid
}

func (r *FastPathBackoff) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, r.Until), r.Misses)
}

// Skip keeps the rounds up to the given one in the log.
func (r *FastPathBackoff) Skip(round uint64) { r.Until = max(r.Until, round) }

// FollowFastPath records that a fast-path run has ended after the rounds from first to last. After
// a short fast-path run, the loop runs some rounds as tasks. Each further short fast-path run
// doubles their number.
func (r *FastPathBackoff) FollowFastPath(first, last uint64) {
	if last-first+1 >= paidRounds {
		r.Misses = 0
		return
	}
	r.Skip(last + 1<<r.Misses)
	r.Misses = min(r.Misses+1, maxFastPathMisses)
}

// KnowsFastPaths reports whether the release of a worker can take part in a fast-path run, if the
// farm's level can.
func (w *Worker) KnowsFastPaths() bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.FastPathRounds))
}

// AdvanceFastPath records the progress, the end or the loss of a fast-path run. It needs feature
// level 11.
type AdvanceFastPath struct {
	Loop     string
	FastPath uint64
	// Serial counts the commands of the fast-path run from 1. So the leader can repeat a command
	// whose fate it does not know.
	Serial uint64

	Round          uint64 // the newest that has begun
	DirectMessages uint64 // messages that were delivered since the last command
	Slowest        int64  // duration of the longest round that has ended since then
	Notes          []FastPathOutput

	End  *FastPathEnd // nil unless Round is the last one of the fast-path run
	Lost string       // the cause for which the store interval is lost, or empty
}

// FastPathOutput is the outcome of a member's calls in one superstep, as far as the loop history
// keeps it.
type FastPathOutput struct {
	Round, Position uint64
	IsPart          bool
	Outcome         []byte
}

// FastPathEnd describes the last superstep of a fast-path run.
type FastPathEnd struct {
	Superstep uint64   // 0 for the parts
	Unheard   []string // workers whose notes of this superstep come with their reports, in Complete.Notes
	Elapsed   int64    // since the beginning of the round
	IsFull    bool     // the messages of the superstep exceed a limit of the leader or of a worker
}

// AppendTo implements Command.
func (c *AdvanceFastPath) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdAdvanceFastPath), c.Loop)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.FastPath), c.Serial), c.Round)
	b = wire.AppendString(wire.AppendInt(wire.AppendUint(b, c.DirectMessages), c.Slowest), c.Lost)
	b = wire.AppendUint(b, uint64(len(c.Notes)))
	for _, n := range c.Notes {
		b = wire.AppendUint(wire.AppendUint(b, n.Round), n.Position)
		b = wire.AppendBytes(wire.AppendBool(b, n.IsPart), n.Outcome)
	}
	b = wire.AppendBool(b, c.End != nil)
	if e := c.End; e != nil {
		b = AppendStrings(wire.AppendUint(b, e.Superstep), e.Unheard)
		b = wire.AppendBool(wire.AppendInt(b, e.Elapsed), e.IsFull)
	}
	return b
}

func readAdvanceFastPath(r *wire.Reader) *AdvanceFastPath {
	c := &AdvanceFastPath{Loop: r.String(), FastPath: r.Uint(), Serial: r.Uint(), Round: r.Uint(), DirectMessages: r.Uint(), Slowest: r.Int(), Lost: r.String()}
	for range r.Count() {
		c.Notes = append(c.Notes, FastPathOutput{Round: r.Uint(), Position: r.Uint(), IsPart: r.Bool(), Outcome: r.Bytes()})
	}
	if r.Bool() {
		c.End = &FastPathEnd{Superstep: r.Uint(), Unheard: ReadStrings(r), Elapsed: r.Int(), IsFull: r.Bool()}
	}
	return c
}
