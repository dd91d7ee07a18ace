package leases

import (
	"farm/internal/work/feature"
	"farm/scheduler"
)

// maxYieldingAttempts is the number of attempts after which a batch runs all its inputs. A batch whose
// yields the scheduler has to discard, for example because of a taken ID, would otherwise never end.
const maxYieldingAttempts = 20

// mayYield returns api.Assign.MayYield for an attempt.
func mayYield(s *scheduler.State, t *scheduler.TaskRecord) bool {
	isPrivateBatch := t.Job != "" && t.Namespace == "" && t.InputSpan().Count > 1
	return isPrivateBatch && feature.Yields.In(s.Level) && t.Attempt <= maxYieldingAttempts
}
