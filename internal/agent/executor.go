package agent

import (
	"context"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/work/kinds"
)

// Executor runs the attempts of one kind of work. It can also implement Service, Interrupter and
// Attacher.
type Executor interface {
	// Kind returns the kind of its attempts.
	Kind() kinds.Name
	// Capabilities returns what the worker announces for it, as in api.Hello.Has.
	Capabilities() []string
	// Prepare returns the execution of an attempt for which a slot and its resources are free. It
	// returns nil if the executor cannot start attempts now; each later Dispatch asks again. The
	// agent holds the lock.
	Prepare(*attempts.Attempt) Execution
}

// Execution is one attempt in an executor. The agent holds the lock when it calls a method, so none
// of them may wait.
type Execution interface {
	// Start begins the attempt, directly after Prepare. The attempt occupies a slot until the
	// executor calls Finish, Return or Unstart, also after Cancel and Discard. The executor must
	// not call these from within a method of the execution.
	Start(*attempts.Attempt)
	attempts.Execution
}

// Service is an executor with resources of its own. The agent calls its methods without the lock.
type Service interface {
	// Run maintains the resources. When the agent has drained, ctx ends, and Run releases them and
	// returns.
	Run(ctx context.Context)
	// Tick is called regularly: every TickInterval, or less often on an idle worker and in a large
	// farm.
	Tick(now time.Time)
}

// Interrupter is an executor that can give up running attempts, so that other workers repeat them.
// If an executor is no Interrupter, its attempts continue until they end or the agent discards
// them. At the end of a drain the agent gives these attempts back to the leader, so their Discard
// must end them at once.
type Interrupter interface {
	// Interrupt asks all running attempts to end within Config.Grace. The agent holds the lock.
	Interrupt(Reason)
}

// Reason is the reason for an interruption.
type Reason int

// Reasons for an interruption.
const (
	LeaderLost Reason = iota // the farm may have given the attempts to other workers
	DrainOver                // the agent stops, and Config.DrainTimeout is over
)
