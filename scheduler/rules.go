package scheduler

import "farm/scheduler/record"

// Each command has one command spec, which answers all questions that the shared parts of Step ask
// about it: who may request it, whether it needs space, and what follows its success. A spec stands
// beside the rules of its subject, and commandSpecOf finds it.
//
// Commands with the same answers share a command spec. No column has a default, so the author of a
// command decides each question. TestEachCommandHasASpec fails for a command without a spec, and
// for an empty column.

// rules is the command spec for commands of the type C.
type rules[C record.Command] struct {
	// right returns the rights of which a token needs one, or 0 if no token may request the
	// command.
	right func(C) record.Right
	// covers checks that the patterns of a token match everything that the command uses.
	covers func(*State, *record.Token, C) record.Result
	// starts returns the work that the command makes run, now or later.
	starts func(*State, C) startedWork
	// lends is yes if that work can have the rights of another token than the client's.
	lends decision

	// adds reports whether the command adds new tasks or data, which full disks forbid.
	adds func(*State, C) bool
	// backlog reports whether the command must wait while the memory budget is full.
	backlog func(*State, C) bool
	// holds returns the options whose programs and files the command will hold, so that Step checks
	// them before anything changes. It returns nil for a command that is refused or repeats another
	// one. Clients upload only after the answer Missing, and such a command needs no upload.
	holds func(*State, C) *record.TaskOptions

	// audit adds the event of a command that has succeeded in a secured farm.
	audit func(*State, C)
	// review moves the transactions that a successful command has stranded or freed. A transaction
	// is stranded while no worker could run it, and then leaves its namespace queues.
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
	options *record.TaskOptions // can be nil
	owner   string              // token whose rights existing work has; empty for new work
	exempt  bool                // the client needs no allowance for it, as for the call of a deployed method
}

// commandSpec is a rules value of any type. Its methods take only the commands of that command
// spec.
type commandSpec interface {
	rightFor(record.Command) record.Right
	coversCommand(*State, *record.Token, record.Command) record.Result
	workStarted(*State, record.Command) startedWork
	canLend() bool
	addsData(*State, record.Command) bool
	waitsForMemory(*State, record.Command) bool
	heldOptions(*State, record.Command) *record.TaskOptions
	auditCommand(*State, record.Command)
	reviewPlaces(*State, record.Command)
	stillCancels(*State, record.Command) bool
	duringPause(*State, record.Command) pauseRule
}

// commandSpecOf returns the command spec of a command. No token may request a type of another
// package, and Step does not apply it.
func commandSpecOf(c record.Command) commandSpec {
	switch c.(type) {
	case *record.ChangeMember, *record.ConfirmBackup, *record.CreateToken, *record.HandOverToken,
		*record.RemoveToken, *record.RenewToken, *record.Rotate, *record.Secure:
		return &adminRules
	case *record.Enroll:
		return &enrollRules
	case *record.Deploy:
		return &deployRules
	case *record.RemoveDeployment:
		return &removeDeploymentRules
	case *record.OpenJob:
		return &openJobRules
	case *record.AttendJob, *record.LimitFailures, *record.LimitJob, *record.RaiseRetries,
		*record.SealJob, *record.SpeculateJob:
		return &jobRules
	case *record.CancelJob:
		return &cancelJobRules
	case *record.RemoveJob:
		return &removeJobRules
	case *record.Replace:
		return &replaceRules
	case *record.AdoptWork, *record.As, *record.Tick, *record.FoundCluster,
		*record.NodeStarted, *record.SetShift, *record.SetFull, *record.SetMemory,
		*record.EndUploads, *record.FenceUploads, *record.FireSchedule, *record.Speculate,
		*record.WorkerHost, *record.FreeFiles, *record.AdvanceFastPath, *record.StoreLoops:
		return &nodeRules
	case *record.EndPause:
		return &endPauseRules
	case *record.RaiseLevel:
		return &raiseLevelRules
	case *record.Upload:
		return &uploadRules
	case *record.PutSchedule:
		return &putScheduleRules
	case *record.ChangeSchedule:
		return &changeScheduleRules
	case *record.OpenStep:
		return &openStepRules
	case *record.ChangeStep:
		return &changeStepRules
	case *record.ReceiveFiles:
		return &receiveFilesRules
	case *record.Submit:
		return &submitRules
	case *record.Retry:
		return &retryRules
	case *record.Cancel, *record.Hear, *record.PurgeTask, *record.RemoveTask:
		return &taskRules
	case *record.Detach:
		return &detachRules
	case *record.KeepReceipt:
		return &keepReceiptRules
	case *record.SetQueue:
		return &setQueueRules
	case *record.Complete, *record.SaveCheckpoint:
		return &reportRules
	case *record.WorkerUp:
		return &workerUpRules
	case *record.Return, *record.WorkerHeard, *record.WorkerLost, *record.WorkerOffers,
		*record.WorkerSilent, *record.WorkerSlots:
		return &workerRules
	case *record.DrainWorker:
		return &drainWorkerRules
	case *record.OrderWorker:
		return &orderWorkerRules
	}
	return &nodeRules
}

func (r *rules[C]) rightFor(c record.Command) record.Right { return r.right(c.(C)) }

func (r *rules[C]) coversCommand(s *State, t *record.Token, c record.Command) record.Result {
	return r.covers(s, t, c.(C))
}

func (r *rules[C]) workStarted(s *State, c record.Command) startedWork { return r.starts(s, c.(C)) }

func (r *rules[C]) canLend() bool { return r.lends == yes }

func (r *rules[C]) addsData(s *State, c record.Command) bool { return r.adds(s, c.(C)) }

func (r *rules[C]) waitsForMemory(s *State, c record.Command) bool { return r.backlog(s, c.(C)) }

func (r *rules[C]) heldOptions(s *State, c record.Command) *record.TaskOptions {
	return r.holds(s, c.(C))
}

func (r *rules[C]) auditCommand(s *State, c record.Command) { r.audit(s, c.(C)) }

func (r *rules[C]) reviewPlaces(s *State, c record.Command) { r.review(s, c.(C)) }

func (r *rules[C]) stillCancels(s *State, c record.Command) bool { return r.continues(s, c.(C)) }

func (r *rules[C]) duringPause(s *State, c record.Command) pauseRule { return r.paused(s, c.(C)) }

// ---- functions that many command specs have in a column ----

func onlyNodes[C record.Command](C) record.Right { return 0 }
func mayRun[C record.Command](C) record.Right    { return record.MayRun }
func mayManage[C record.Command](C) record.Right { return record.MayManage }

// anyPatterns fills the column "covers" for a command that uses no names.
func anyPatterns[C record.Command](*State, *record.Token, C) record.Result {
	return record.Result{Code: record.OK}
}

// noPatterns fills the column "covers" for a command that concerns the whole farm. It always
// refuses, because Step asks that column only about tokens with patterns.
func noPatterns[C record.Command](_ *State, t *record.Token, _ C) record.Result {
	return record.Refuse(record.Denied, "token %s is limited by patterns, so it cannot request this command", t.ID)
}

// admitsItsValues fills the column "holds" for a command whose own rule checks the programs and
// files that it then holds. Missing is one of several answers of that rule. Released levels fix the
// order of these answers, so Step must not check earlier.
func admitsItsValues[C record.Command](*State, C) *record.TaskOptions { return nil }

func holdsNothing[C record.Command](*State, C) *record.TaskOptions { return nil }
func startsNothing[C record.Command](*State, C) startedWork        { return startedWork{} }
func never[C record.Command](*State, C) bool                       { return false }
func nothing[C record.Command](*State, C)                          {}

// ---- commands of the nodes ----

// nodeRules is the command spec of the commands that only nodes request, and that pass in a full
// farm. The tasks of FireSchedule are checked one by one, and the command inside an As has its own
// spec.
var nodeRules = rules[record.Command]{
	right:     onlyNodes[record.Command],
	covers:    noPatterns[record.Command],
	starts:    startsNothing[record.Command],
	lends:     no,
	adds:      never[record.Command],
	backlog:   never[record.Command],
	holds:     holdsNothing[record.Command],
	audit:     nothing[record.Command],
	review:    nothing[record.Command],
	continues: never[record.Command],
	paused:    pauseAccepts[record.Command],
}

var raiseLevelRules = rules[*record.RaiseLevel]{
	right:     onlyNodes[*record.RaiseLevel],
	covers:    noPatterns[*record.RaiseLevel],
	starts:    startsNothing[*record.RaiseLevel],
	lends:     no,
	adds:      never[*record.RaiseLevel],
	backlog:   never[*record.RaiseLevel],
	holds:     holdsNothing[*record.RaiseLevel],
	audit:     nothing[*record.RaiseLevel],
	review:    (*State).reviewAtNewLevel,
	continues: never[*record.RaiseLevel],
	paused:    pauseAccepts[*record.RaiseLevel],
}

var uploadRules = rules[*record.Upload]{
	right:     onlyNodes[*record.Upload],
	covers:    noPatterns[*record.Upload],
	starts:    startsNothing[*record.Upload],
	lends:     no,
	adds:      (*State).uploadAdds,
	backlog:   never[*record.Upload], // chunks are on disk
	holds:     holdsNothing[*record.Upload],
	audit:     nothing[*record.Upload],
	review:    nothing[*record.Upload],
	continues: never[*record.Upload],
	paused:    pauseRefuses[*record.Upload],
}

// uploadAdds reports whether full disks refuse an upload. They do not if the chunk exists, or if a
// running attempt needs it for its report.
func (s *State) uploadAdds(c *record.Upload) bool {
	_, there := s.blobs.Chunks.Count(c.Hash)
	return !there && !s.blobs.UploadsWhenFull(c.Owner, &s.workers, s.Level)
}
