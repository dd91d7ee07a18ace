package record

import (
	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// On the fast path, the leader and the workers run the rounds of a loop without tasks and without
// the log. The changes stay on the workers, as part of a store interval. The state still decides
// when such a run must end: the leader reads that in a [FastPathInfo], and reports its progress
// with [AdvanceFastPath].

// FastPathInfo tells the leader how a fast-path run must go on.
type FastPathInfo struct {
	Loop   string   // ID of the loop
	Number uint64   // identifies the run
	Group  []string // the loop's namespaces; do not change it
	Round  uint64   // as far as the log knows it
	Told   uint64   // AdvanceFastPath.Serial of the last accepted command
	Ended  bool     // the run is over, and its tasks report; Last and the fields after it are then zero

	Attached *Attachments // of its calls; can be nil

	// No round begins after Last, or from the log time Until on.
	Last  uint64
	Until int64

	Stops             bool   // a user has stopped the loop, and waits for the end of the round
	EndsWithRound     bool   // the run must end after the present round
	EndsWithSuperstep bool   // the farm would refuse or hold back the next calls
	Lost              string // the cause for which the store interval is lost, or empty
}

// AdvanceFastPath records the progress, the end or the loss of a fast-path run. It needs feature
// level 11.
type AdvanceFastPath struct {
	Loop     string
	FastPath uint64 // FastPathInfo.Number
	// Serial counts the commands of the fast-path run from 1. So the leader can repeat a command
	// whose fate it does not know.
	Serial uint64

	Round          uint64           // the newest that has begun
	DirectMessages uint64           // messages that were delivered since the last command
	Slowest        int64            // duration of the longest round that has ended since then
	Notes          []FastPathOutput // outcomes of calls, for the loop history

	End  *FastPathEnd // nil unless Round is the last one of the fast-path run
	Lost string       // the cause for which the store interval is lost, or empty
}

// FastPathOutput is the outcome of a member's calls in one superstep, as far as the loop history
// keeps it.
type FastPathOutput struct {
	Round, Position uint64 // Position is the index of the member in the group
	IsPart          bool   // false for a message
	Outcome         []byte
}

// FastPathEnd describes the last superstep of a fast-path run.
type FastPathEnd struct {
	Superstep uint64 // 0 for the parts
	// Unheard names the workers whose answers to this superstep the leader has not used. Their
	// outputs come with their reports instead, in Complete.Notes.
	Unheard []string
	Elapsed int64 // since the beginning of the round
	IsFull  bool  // the messages of the superstep exceed a limit of the leader or of a worker
}

// AppendTo implements Command.
func (c *AdvanceFastPath) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdAdvanceFastPath), c.Loop)
	b = wire.AppendUint(b, c.FastPath)
	b = wire.AppendUint(b, c.Serial)
	b = wire.AppendUint(b, c.Round)
	b = wire.AppendUint(b, c.DirectMessages)
	b = wire.AppendInt(b, c.Slowest)
	b = wire.AppendString(b, c.Lost)
	b = wire.AppendUint(b, uint64(len(c.Notes)))
	for _, output := range c.Notes {
		b = wire.AppendUint(wire.AppendUint(b, output.Round), output.Position)
		b = wire.AppendBytes(wire.AppendBool(b, output.IsPart), output.Outcome)
	}
	b = wire.AppendBool(b, c.End != nil)
	if end := c.End; end != nil {
		b = AppendStrings(wire.AppendUint(b, end.Superstep), end.Unheard)
		b = wire.AppendBool(wire.AppendInt(b, end.Elapsed), end.IsFull)
	}
	return b
}

func readAdvanceFastPath(r *wire.Reader) *AdvanceFastPath {
	c := &AdvanceFastPath{
		Loop: r.String(), FastPath: r.Uint(), Serial: r.Uint(), Round: r.Uint(),
		DirectMessages: r.Uint(), Slowest: r.Int(), Lost: r.String(),
	}
	for range r.Count() {
		c.Notes = append(c.Notes, FastPathOutput{Round: r.Uint(), Position: r.Uint(), IsPart: r.Bool(), Outcome: r.Bytes()})
	}
	if r.Bool() {
		c.End = &FastPathEnd{Superstep: r.Uint(), Unheard: ReadStrings(r), Elapsed: r.Int(), IsFull: r.Bool()}
	}
	return c
}

// KnowsFastPaths reports whether the release of a worker can take part in a fast-path run, if the
// farm's level can.
func (w *Worker) KnowsFastPaths() bool { return w.supportsLevel(since.FastPathRounds) }
