package scheduler

// ScaleRetention divides the greatest numbers of finished tasks. A state that is loaded has the usual limits again.
func (s *State) ScaleRetention(divisor uint64) {
	s.retention.limits = usualRetentionLimits()
	s.retention.limits.class.count /= divisor
	s.retention.limits.failures.count = s.retention.limits.class.count * (MaxFailed / MaxFinished)
	s.retention.limits.keep.count = s.retention.limits.class.count * (MaxWithKeep / MaxFinished)
}

// These helpers serve the generated histories.
var (
	DeployCommand = deployCommand
	KeyOf         = testKey
	ManifestOf    = manifestOf
	MethodCall    = methodCall
	ProgramOf     = programOf
	SecureAtOnce  = secureAtOnce
	UploadOf      = uploadOf
	WorkOptions   = workOptions

	DescribeEffect    = Effect.describe
	HasPendingChanges = (*State).hasPendingChanges
	IsWithheld        = (*TaskRecord).isWithheld
	UseUpPortions     = (*State).useUpPortions
)

// StepOf returns the ID of the step or loop to which a task belongs, or "".
func StepOf(t *TaskRecord) string {
	if t.link() == nil {
		return ""
	}
	return t.link().id
}

// MemoryForSmallPortions is the greatest limit with which each portion has one task.
const MemoryForSmallPortions = portionPart * (taskMemory - 1)

// CheckInvariants compares all redundant data of a state.
func CheckInvariants(s *State) error {
	checks := []func(*State) error{checkLive, checkLines, checkSchedules, checkJobs, checkParkedCounts,
		checkBodies, checkHistories, checkAccount, checkBacklogs, checkDoomed}
	if !s.hasPendingChanges() {
		checks = append(checks, checkTasks, checkClaims, checkBlocked, checkReady, checkDue, checkOrdered)
	}
	for _, check := range checks {
		if err := check(s); err != nil {
			return err
		}
	}
	return s.CheckRecords(neverStop)
}

// WantSpread lets a loop store its stretch after the present round and spread its members, at any level.
func WantSpread(s *State, loop string) {
	if h := &s.steps.open[loop].stretch; h.phase == drafting {
		h.wanted = bySpareWorker
	}
}

// ForgetMarks removes the marks of a loop, so that no change of its variables refuses it.
func ForgetMarks(s *State, loop string) { s.steps.removeMarks(s.steps.find(loop)) }
