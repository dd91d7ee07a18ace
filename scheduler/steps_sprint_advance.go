package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// AdvanceSprint records the progress, the end or the loss of a sprint. It needs feature level 11.
type AdvanceSprint struct {
	Loop   string
	Sprint uint64
	// Serial counts the commands of the sprint from 1. So the leader can repeat a command whose fate it does not know.
	Serial uint64

	Round   uint64 // the newest that has begun
	Letters uint64 // messages that were delivered since the last command
	Slowest int64  // duration of the longest round that has ended since then
	Notes   []SprintNote

	End  *SprintEnd // nil unless Round is the last one of the sprint
	Lost string     // the cause for which the stretch is lost, or empty
}

// SprintNote is the outcome of a member's calls in one wave, as far as the journal keeps it.
type SprintNote struct {
	Round, Position uint64
	IsPart          bool
	Outcome         []byte
}

// SprintEnd describes the last wave of a sprint.
type SprintEnd struct {
	Wave    uint64   // 0 for the parts
	Unheard []string // workers whose notes of this wave come with their reports, in Complete.Notes
	Elapsed int64    // since the beginning of the round
	IsFull  bool     // the messages of the wave exceed a limit of the leader or of a worker
}

func (c *AdvanceSprint) row() row { return nodeRules.of(c) }

// AppendTo implements Command.
func (c *AdvanceSprint) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdAdvanceSprint), c.Loop)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.Sprint), c.Serial), c.Round)
	b = wire.AppendString(wire.AppendInt(wire.AppendUint(b, c.Letters), c.Slowest), c.Lost)
	b = wire.AppendUint(b, uint64(len(c.Notes)))
	for _, n := range c.Notes {
		b = wire.AppendUint(wire.AppendUint(b, n.Round), n.Position)
		b = wire.AppendBytes(wire.AppendBool(b, n.IsPart), n.Outcome)
	}
	b = wire.AppendBool(b, c.End != nil)
	if e := c.End; e != nil {
		b = appendStrings(wire.AppendUint(b, e.Wave), e.Unheard)
		b = wire.AppendBool(wire.AppendInt(b, e.Elapsed), e.IsFull)
	}
	return b
}

func readAdvanceSprint(r *wire.Reader) *AdvanceSprint {
	c := &AdvanceSprint{Loop: r.String(), Sprint: r.Uint(), Serial: r.Uint(), Round: r.Uint(), Letters: r.Uint(), Slowest: r.Int(), Lost: r.String()}
	for range r.Count() {
		c.Notes = append(c.Notes, SprintNote{Round: r.Uint(), Position: r.Uint(), IsPart: r.Bool(), Outcome: r.Bytes()})
	}
	if r.Bool() {
		c.End = &SprintEnd{Wave: r.Uint(), Unheard: readStrings(r), Elapsed: r.Int(), IsFull: r.Bool()}
	}
	return c
}

// fits reports whether the numbers of a command are possible in the sprint of a loop.
func (c *AdvanceSprint) fits(x *stepRecord) bool {
	isMisplaced := func(n SprintNote) bool {
		return n.Round < x.stretch.sprint.first || n.Round > c.Round || n.Position >= uint64(len(x.group))
	}
	if c.End != nil && (c.End.Wave >= MaxMessageDepth || c.End.Elapsed < 0) {
		return false
	}
	return c.Round >= x.round && !slices.ContainsFunc(c.Notes, isMisplaced)
}

func (l *stepStore) advanceSprint(c *AdvanceSprint, at moment) Result {
	x := l.open[c.Loop]
	if x == nil || !x.stretch.isIn(sprinting) || x.stretch.sprint.number != c.Sprint {
		return refuse(Stale, "loop %.200s is not in that sprint", c.Loop)
	}
	h := &x.stretch
	lost, isNext := c.Lost, c.Serial == h.sprint.told+1
	switch {
	case !isNext && lost != "": // a new leader need not know the last command of its predecessor
	case c.Serial <= h.sprint.told:
		return Result{Code: Duplicate}
	case !isNext || !c.fits(x):
		lost = "the leader has miscounted the rounds since the last store"
	case c.Round > x.rounds: // the state has not known this round when it accepted the new number, and no draft can go back
		lost = "a command has lowered its rounds below the round that it had reached"
	default:
		l.recordProgress(x, c, at)
	}
	if lost != "" {
		l.loseStretch(x, lost, at.now)
	} else if c.End != nil {
		l.endSprint(x, c.End, at)
	}
	return Result{Code: OK}
}

func (l *stepStore) recordProgress(x *stepRecord, c *AdvanceSprint, at moment) {
	h := &x.stretch
	h.sprint.told++
	if c.Round > x.round {
		h.explain(noCause) // a round has ended without a store
		h.pace.round = recentPeak(h.pace.round, c.Slowest)
	}
	l.counts.SprintedRounds += c.Round - x.round
	l.counts.SprintedMessages += c.Letters
	x.round = c.Round
	l.journalNotes(x, c.Notes, at.level)
	l.changed(x, at.now)
}

// fullWaveNotice is the warning of a loop whose sprint has ended with SprintEnd.IsFull.
const fullWaveNotice = "the messages of a round are too many or too large to stay in memory, so they pass through the log, which is much slower: " +
	"send fewer or smaller messages in each round"

// endSprint lets createParts create the parts that report the present round.
func (l *stepStore) endSprint(x *stepRecord, end *SprintEnd, at moment) {
	h := &x.stretch
	h.sprint.phase, h.sprint.wave, h.sprint.unheard = reportingSprint, end.Wave, end.Unheard
	h.rest.followSprint(h.sprint.first, x.round)
	h.pace.since = max(at.now-end.Elapsed, 1)
	x.resetRound()
	if end.IsFull {
		l.journalNotice(x, fullWaveNotice, at.level)
	}
}

// journalNotice gives the user of a loop a warning of farm.
func (l *stepStore) journalNotice(x *stepRecord, text string, level uint64) {
	j := l.journals.of(x, level)
	j.addWarnings([]JournalEntry{{Round: x.round, Kind: entryNotice, Text: text, Scope: x.scopeOfCall(0, true)}})
	j.save()
}

// scopeOfCall returns the scope that a call of a sprint would have as a task.
func (x *stepRecord) scopeOfCall(position uint64, isPart bool) Scope {
	return scopeOf(x.by, Run, x.group[position], x.callOptions(isPart))
}

// journalNotes is like journalReport for the calls of a sprint.
func (l *stepStore) journalNotes(x *stepRecord, notes []SprintNote, level uint64) {
	if len(notes) == 0 {
		return
	}
	j := l.journals.of(x, level)
	valueScope := string(x.scopeOfCall(0, true).AppendKey(nil))
	for _, n := range notes {
		o := readOutcome(n.Outcome)
		if o.hasText() {
			from := JournalEntry{Round: n.Round, Scope: x.scopeOfCall(n.Position, n.IsPart)}
			j.addOutput(from, &o)
			j.addWarnings(o.warnings(from, n.IsPart))
		}
		if n.IsPart && n.Position == 0 && len(o.value) > 0 {
			j.addValue(n.Round, o.value, valueScope)
		}
	}
	j.save()
}

// unheardNotes returns the notes in the report of a sprint, unless the leader has told them already.
func (x *stepRecord) unheardNotes(t *TaskRecord, c *Complete) (notes []SprintNote) {
	p := &x.stretch.sprint
	if !slices.Contains(p.unheard, t.Worker) {
		return nil
	}
	for _, outcome := range c.Notes {
		notes = append(notes, SprintNote{Round: x.round, Position: t.link().sender, IsPart: p.wave == 0, Outcome: outcome})
	}
	return notes
}
