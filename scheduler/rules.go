package scheduler

import "farm/scheduler/record"

// Each command has one command spec, which answers all questions that the shared parts of Step ask
// about it: who may request it, whether it needs space, and what follows its success. A spec stands
// beside the rules of its subject, and commandSpecOf finds it.
//
// Commands with the same answers share a command spec. No field has a default, so the author of a
// command decides each question. TestEachCommandHasASpec fails for a command without a spec, and
// for an empty field.

// rules is the command spec for commands of the type C.
type rules[C record.Command] struct {
	// needsRight returns the rights of which a token needs one, or noRight if no token may request
	// the command.
	needsRight func(C) record.Right
	// checkPatterns checks that the patterns of a token match everything that the command uses.
	checkPatterns func(*State, *record.Token, C) record.Result
	// startsWork returns the work that the command makes run, now or later.
	startsWork func(*State, C) startedWork
	// lendsRights is yes if that work can have the rights of another token than the client's.
	lendsRights decision

	// needsDisk reports whether the command adds new tasks or data, which full disks forbid.
	needsDisk func(*State, C) bool
	// needsMemory reports whether the command must wait while the memory budget is full.
	needsMemory func(*State, C) bool
	// holdsFiles returns the options whose programs and files the command will hold, so that Step
	// checks them before anything changes. It returns nil for a command that is refused or repeats
	// another one. Clients upload only after the answer Missing, and such a command needs no
	// upload.
	holdsFiles func(*State, C) *record.TaskOptions

	// audit adds the event of a command that has succeeded in a secured farm.
	audit func(*State, C)
	// reviewStranded moves the transactions that a successful command has stranded or freed. A
	// transaction is stranded while no worker could run it, and then leaves its namespace queues.
	reviewStranded func(*State, C)
	// continuesLater reports whether later log entries will cancel, remove or resume more tasks
	// because of the command.
	continuesLater func(*State, C) bool

	// inPause returns what a paused farm does with the command.
	inPause func(*State, C) pauseRule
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

// commandSpec hides the type parameter of rules, so that Step can use the spec of any command. Each
// method calls one field of rules, and panics for a command of another spec.
type commandSpec interface {
	rightFor(record.Command) record.Right
	coversCommand(*State, *record.Token, record.Command) record.Result
	workStarted(*State, record.Command) startedWork
	canLend() bool
	addsData(*State, record.Command) bool
	waitsForMemory(*State, record.Command) bool
	heldOptions(*State, record.Command) *record.TaskOptions
	auditCommand(*State, record.Command)
	reviewAfter(*State, record.Command)
	stillContinues(*State, record.Command) bool
	duringPause(*State, record.Command) pauseRule
}

// commandSpecOf returns the command spec of a command. A command that another package has declared
// gets nodeRules, so no token may request it.
func commandSpecOf(cmd record.Command) commandSpec {
	switch cmd.(type) {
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

func (r *rules[C]) rightFor(cmd record.Command) record.Right { return r.needsRight(cmd.(C)) }

func (r *rules[C]) coversCommand(s *State, token *record.Token, cmd record.Command) record.Result {
	return r.checkPatterns(s, token, cmd.(C))
}

func (r *rules[C]) workStarted(s *State, cmd record.Command) startedWork {
	return r.startsWork(s, cmd.(C))
}

func (r *rules[C]) canLend() bool { return r.lendsRights == yes }

func (r *rules[C]) addsData(s *State, cmd record.Command) bool { return r.needsDisk(s, cmd.(C)) }

func (r *rules[C]) waitsForMemory(s *State, cmd record.Command) bool {
	return r.needsMemory(s, cmd.(C))
}

func (r *rules[C]) heldOptions(s *State, cmd record.Command) *record.TaskOptions {
	return r.holdsFiles(s, cmd.(C))
}

func (r *rules[C]) auditCommand(s *State, cmd record.Command) { r.audit(s, cmd.(C)) }

func (r *rules[C]) reviewAfter(s *State, cmd record.Command) { r.reviewStranded(s, cmd.(C)) }

func (r *rules[C]) stillContinues(s *State, cmd record.Command) bool {
	return r.continuesLater(s, cmd.(C))
}

func (r *rules[C]) duringPause(s *State, cmd record.Command) pauseRule { return r.inPause(s, cmd.(C)) }

// noRight is the right of a command that no token may request.
const noRight record.Right = 0

// Many command specs use the following functions for their fields.

func onlyNodes[C record.Command](C) record.Right { return noRight }
func mayRun[C record.Command](C) record.Right    { return record.MayRun }
func mayManage[C record.Command](C) record.Right { return record.MayManage }

// allowPatterns is the checkPatterns of a command that uses no names.
func allowPatterns[C record.Command](*State, *record.Token, C) record.Result {
	return record.Result{Code: record.OK}
}

// refusePatterns is the checkPatterns of a command that concerns the whole farm. It always refuses,
// because Step calls checkPatterns only for tokens with patterns.
func refusePatterns[C record.Command](_ *State, token *record.Token, _ C) record.Result {
	return record.Refuse(record.Denied, "token %s is limited by patterns, so it cannot request this command", token.ID)
}

// ruleChecksFiles is the holdsFiles of a command whose own rule checks the programs and files that
// it then holds. Missing is one of several answers of that rule. Released levels fix the order of
// these answers, so Step must not check earlier.
func ruleChecksFiles[C record.Command](*State, C) *record.TaskOptions { return nil }

func holdsNoFiles[C record.Command](*State, C) *record.TaskOptions { return nil }
func startsNothing[C record.Command](*State, C) startedWork        { return startedWork{} }
func never[C record.Command](*State, C) bool                       { return false }
func doNothing[C record.Command](*State, C)                        {}

// nodeRules is the command spec of the commands that only nodes request, and that pass in a full
// farm. The tasks of FireSchedule are checked one by one, and the command inside an As has its own
// spec.
var nodeRules = rules[record.Command]{
	needsRight:     onlyNodes[record.Command],
	checkPatterns:  refusePatterns[record.Command],
	startsWork:     startsNothing[record.Command],
	lendsRights:    no,
	needsDisk:      never[record.Command],
	needsMemory:    never[record.Command],
	holdsFiles:     holdsNoFiles[record.Command],
	audit:          doNothing[record.Command],
	reviewStranded: doNothing[record.Command],
	continuesLater: never[record.Command],
	inPause:        pauseAccepts[record.Command],
}

var raiseLevelRules = rules[*record.RaiseLevel]{
	needsRight:     onlyNodes[*record.RaiseLevel],
	checkPatterns:  refusePatterns[*record.RaiseLevel],
	startsWork:     startsNothing[*record.RaiseLevel],
	lendsRights:    no,
	needsDisk:      never[*record.RaiseLevel],
	needsMemory:    never[*record.RaiseLevel],
	holdsFiles:     holdsNoFiles[*record.RaiseLevel],
	audit:          doNothing[*record.RaiseLevel],
	reviewStranded: (*State).reviewAtNewLevel,
	continuesLater: never[*record.RaiseLevel],
	inPause:        pauseAccepts[*record.RaiseLevel],
}

var uploadRules = rules[*record.Upload]{
	needsRight:     onlyNodes[*record.Upload],
	checkPatterns:  refusePatterns[*record.Upload],
	startsWork:     startsNothing[*record.Upload],
	lendsRights:    no,
	needsDisk:      (*State).uploadAdds,
	needsMemory:    never[*record.Upload], // chunks are on disk
	holdsFiles:     holdsNoFiles[*record.Upload],
	audit:          doNothing[*record.Upload],
	reviewStranded: doNothing[*record.Upload],
	continuesLater: never[*record.Upload],
	inPause:        pauseRefuses[*record.Upload],
}

// uploadAdds reports whether full disks refuse an upload. They do not if the chunk exists, or if a
// running attempt needs it for its report.
func (s *State) uploadAdds(cmd *record.Upload) bool {
	_, exists := s.blobs.Chunks.Count(cmd.Hash)
	return !exists && !s.blobs.AcceptsUploadWhenFull(cmd.Owner, &s.workers, s.Level)
}
