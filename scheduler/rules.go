package scheduler

// Each command has one row, which answers all questions that the shared parts of Step ask about it:
// who may request it, whether it needs space, and what follows its success. A row stands in the file
// SUBJECT_rules.go, and a method of the command returns it:
//
//	func (c *SetQueue) row() row { return setQueueRules.of(c) }
//
// Commands with the same answers share a row. No column has a default, so the author of a command
// decides each question. TestEachCommandHasARow fails for a command without a row, and for an empty column.

// rules is the row for commands of the type C.
type rules[C Command] struct {
	// right returns the rights of which a token needs one, or 0 if no token may request the command.
	right func(C) Right
	// covers checks that the patterns of a token match everything that the command uses.
	covers func(*State, *Token, C) Result
	// starts returns the work that the command makes run, now or later.
	starts func(*State, C) startedWork
	// lends is yes if that work can have the rights of another token than the client's.
	lends decision

	// adds reports whether the command adds new tasks or data, which full disks forbid.
	adds func(*State, C) bool
	// backlog reports whether the command must wait while the account of memory is full.
	backlog func(*State, C) bool
	// holds returns the options whose programs and files the command will hold, so that Step checks
	// them before anything changes. It returns nil for a command that is refused or repeats another
	// one, because clients upload only after the answer Missing. See blob_held.go.
	holds func(*State, C) *TaskOptions

	// audit adds the event of a command that has succeeded in a secured farm.
	audit func(*State, C)
	// review moves the transactions that a successful command has stranded or freed.
	review func(*State, C)
	// continues reports whether later log entries will cancel more tasks because of the command.
	continues func(*State, C) bool

	// paused returns what a paused farm does with the command.
	paused func(*State, C) pauseRule
}

// decision is a bool whose zero value means that nobody has decided.
type decision uint8

const (
	no decision = iota + 1
	yes
)

// startedWork describes the task that a command makes run. It is zero if there is none.
type startedWork struct {
	options *TaskOptions // can be nil
	owner   string       // token whose rights existing work has; empty for new work
	exempt  bool         // the client needs no allowance for it, as for the call of a deployed method
}

// row is a rules value of any type. Its methods take only the commands of that row.
type row interface {
	rightFor(Command) Right
	coversCommand(*State, *Token, Command) Result
	workStarted(*State, Command) startedWork
	canLend() bool
	addsData(*State, Command) bool
	waitsForMemory(*State, Command) bool
	heldOptions(*State, Command) *TaskOptions
	auditCommand(*State, Command)
	reviewPlaces(*State, Command)
	stillCancels(*State, Command) bool
	duringPause(*State, Command) pauseRule
}

// rowOf returns the row of a command. The released interface Command cannot get another method. No
// token may request a type of another package, and Step does not apply it.
func rowOf(c Command) row {
	if own, ok := c.(interface{ row() row }); ok {
		return own.row()
	}
	return &nodeRules
}

// of returns the row. Its argument lets the compiler check that the row suits the command.
func (r *rules[C]) of(C) row { return r }

func (r *rules[C]) rightFor(c Command) Right { return r.right(c.(C)) }

func (r *rules[C]) coversCommand(s *State, t *Token, c Command) Result { return r.covers(s, t, c.(C)) }

func (r *rules[C]) workStarted(s *State, c Command) startedWork { return r.starts(s, c.(C)) }

func (r *rules[C]) canLend() bool { return r.lends == yes }

func (r *rules[C]) addsData(s *State, c Command) bool { return r.adds(s, c.(C)) }

func (r *rules[C]) waitsForMemory(s *State, c Command) bool { return r.backlog(s, c.(C)) }

func (r *rules[C]) heldOptions(s *State, c Command) *TaskOptions { return r.holds(s, c.(C)) }

func (r *rules[C]) auditCommand(s *State, c Command) { r.audit(s, c.(C)) }

func (r *rules[C]) reviewPlaces(s *State, c Command) { r.review(s, c.(C)) }

func (r *rules[C]) stillCancels(s *State, c Command) bool { return r.continues(s, c.(C)) }

func (r *rules[C]) duringPause(s *State, c Command) pauseRule { return r.paused(s, c.(C)) }

// ---- functions that many rows have in a column ----

func onlyNodes[C Command](C) Right { return 0 }
func mayRun[C Command](C) Right    { return MayRun }
func mayManage[C Command](C) Right { return MayManage }

// anyPatterns fills the column "covers" for a command that uses no names.
func anyPatterns[C Command](*State, *Token, C) Result { return Result{Code: OK} }

// noPatterns fills the column "covers" for a command that concerns the whole farm.
func noPatterns[C Command](_ *State, t *Token, _ C) Result {
	return refuse(Denied, "token %s is limited by patterns, so it cannot request this command", t.ID)
}

// admitsItsValues fills the column "holds" for a command whose own rule checks the very values that it
// then holds. Missing is one of several answers there, and their order is released.
func admitsItsValues[C Command](*State, C) *TaskOptions { return nil }

func holdsNothing[C Command](*State, C) *TaskOptions { return nil }
func startsNothing[C Command](*State, C) startedWork { return startedWork{} }
func never[C Command](*State, C) bool                { return false }
func nothing[C Command](*State, C)                   {}

// ---- commands of the nodes ----

// nodeRules is the row of the commands that only nodes request, and that pass in a full farm. The
// tasks of FireSchedule are checked one by one, and the command inside an As has its own row.
var nodeRules = rules[Command]{
	right:     onlyNodes[Command],
	covers:    noPatterns[Command],
	starts:    startsNothing[Command],
	lends:     no,
	adds:      never[Command],
	backlog:   never[Command],
	holds:     holdsNothing[Command],
	audit:     nothing[Command],
	review:    nothing[Command],
	continues: never[Command],
	paused:    pauseAccepts[Command],
}

func (c *As) row() row           { return nodeRules.of(c) }
func (c *Tick) row() row         { return nodeRules.of(c) }
func (c *FoundCluster) row() row { return nodeRules.of(c) }
func (c *NodeStarted) row() row  { return nodeRules.of(c) }
func (c *SetShift) row() row     { return nodeRules.of(c) }
func (c *SetFull) row() row      { return nodeRules.of(c) }
func (c *SetMemory) row() row    { return nodeRules.of(c) }
func (c *EndUploads) row() row   { return nodeRules.of(c) }
func (c *FenceUploads) row() row { return nodeRules.of(c) }
func (c *FireSchedule) row() row { return nodeRules.of(c) }
func (c *Speculate) row() row    { return nodeRules.of(c) }
func (c *WorkerHost) row() row   { return nodeRules.of(c) }

var raiseLevelRules = rules[*RaiseLevel]{
	right:     onlyNodes[*RaiseLevel],
	covers:    noPatterns[*RaiseLevel],
	starts:    startsNothing[*RaiseLevel],
	lends:     no,
	adds:      never[*RaiseLevel],
	backlog:   never[*RaiseLevel],
	holds:     holdsNothing[*RaiseLevel],
	audit:     nothing[*RaiseLevel],
	review:    (*State).reviewAtNewLevel,
	continues: never[*RaiseLevel],
	paused:    pauseAccepts[*RaiseLevel],
}

func (c *RaiseLevel) row() row { return raiseLevelRules.of(c) }

func (s *State) reviewAtNewLevel(*RaiseLevel) {
	s.reviewPlaces()
	s.reviewClaims(func(*TaskRecord) bool { return true })
}

var uploadRules = rules[*Upload]{
	right:     onlyNodes[*Upload],
	covers:    noPatterns[*Upload],
	starts:    startsNothing[*Upload],
	lends:     no,
	adds:      (*State).uploadAdds,
	backlog:   never[*Upload], // chunks are on disk
	holds:     holdsNothing[*Upload],
	audit:     nothing[*Upload],
	review:    nothing[*Upload],
	continues: never[*Upload],
	paused:    pauseRefuses[*Upload],
}

func (c *Upload) row() row { return uploadRules.of(c) }

func (s *State) uploadAdds(c *Upload) bool {
	_, there := s.blobs.chunks.count(c.Hash)
	return !there && !s.blobs.uploadsWhenFull(c.Owner, &s.workers, s.Level)
}
