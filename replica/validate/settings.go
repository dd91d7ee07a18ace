package validate

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/record"
)

// This file checks the commands that configure a farm: queues, schedules, workers and tokens. Each
// function returns the first mistake, or nil.

func checkQueue(cmd *record.SetQueue) *Refusal {
	return cmp.Or(
		checkName(names.Name, "queue name", cmd.Name),
		checkConcurrency("concurrency", cmd.Concurrency),
		checkConcurrency("concurrency of a key", cmd.KeyConcurrency),
		checkRate(cmd.Rate),
		checkRate(cmd.KeyRate))
}

// checkConcurrency checks a limit of running tasks. n is nil if the command does not set it.
func checkConcurrency(noun string, n *uint32) *Refusal {
	if n == nil {
		return nil
	}
	return checkCount(noun, *n, 0, record.MaxLive)
}

func checkRate(r *record.Rate) *Refusal {
	if r == nil || *r == (record.Rate{}) {
		return nil
	}
	if refusal := cmp.Or(
		checkCount("number of attempts in the rate", r.Count, 1, record.MaxRateCount),
		checkDuration("rate's period", r.Period, int64(time.Millisecond), record.MaxRatePeriod),
	); refusal != nil {
		return refusal
	}
	// interval is the time between two attempts in nanoseconds, rounded up.
	interval := (r.Period + int64(r.Count) - 1) / int64(r.Count)
	if interval < int64(time.Microsecond) {
		return invalid("the rate %d/%v is too high; the limit is 1000000/s", r.Count, time.Duration(r.Period))
	}
	// The rate must be able to earn a whole burst within the longest period.
	return checkCount("burst", r.Burst, 0, uint32(min(record.MaxRateCount, record.MaxRatePeriod/interval)))
}

func checkSchedule(cmd *record.PutSchedule, now Clock) *Refusal {
	t := cmd.Task
	switch {
	case len(cmd.Spec) > record.MaxSpec:
		return invalid("the times %s have %d bytes; the limit is %d", names.Quote(cmd.Spec), len(cmd.Spec), record.MaxSpec)
	case len(cmd.Zone) > record.MaxSpec:
		return invalid("the time zone %s has %d bytes; the limit is %d", names.Quote(cmd.Zone), len(cmd.Zone), record.MaxSpec)
	case t.ID != "" || t.Job != "":
		return invalid("the task of a schedule cannot have an ID or a job, but it has %s", names.Quote(cmp.Or(t.ID, t.Job)))
	case t.Options != nil && (t.Options.At != 0 || t.Options.Deadline != 0 || len(t.Options.After) > 0):
		return invalid("the task of schedule %s cannot have a start time, a date as its deadline, or dependencies", names.Quote(cmd.Name))
	}
	return cmp.Or(checkName(names.Name.UpTo(record.MaxScheduleName), "schedule name", cmd.Name), checkTask(t, now))
}

func checkWorker(cmd *record.WorkerUp) *Refusal {
	return cmp.Or(
		checkName(names.Name, "worker name", cmd.Worker),
		checkCount("number of slots", cmd.Slots, 1, record.MaxSlots),
		checkAmounts("the worker offers", cmd.Offer.Amounts),
		checkCapabilities("the worker has", cmd.Has, record.MaxHas))
}

var roles = []record.Role{record.RoleRead, record.RoleCall, record.RoleRun, record.RoleWork, record.RoleWorker, record.RoleAdmin, record.RoleNode}

func checkToken(cmd *record.CreateToken) *Refusal {
	patterns := slices.Concat(cmd.Namespaces, cmd.Queues, cmd.Handlers)
	longestList := max(len(cmd.Namespaces), len(cmd.Queues), len(cmd.Handlers))
	switch {
	case !slices.Contains(roles, cmd.Role):
		return invalid("there is no role %s: use read, call, run, work, worker, admin or node", names.Quote(string(cmd.Role)))
	case cmd.Once && cmd.Role != record.RoleNode:
		return invalid("the token has the role %s, but only a token for nodes can be limited to one use", cmd.Role)
	case cmd.Role == record.RoleNode && len(patterns) > 0:
		return invalid("a token for nodes cannot have patterns such as %s, because each node has all data", names.Quote(patterns[0]))
	case cmd.Role == record.RoleWork && !slices.Contains(cmd.Queues, "*"):
		return invalid("a token with the role work can only have patterns of handlers and namespaces, because a worker serves its handlers in all queues")
	case cmd.Role == record.RoleWorker && len(cmd.Namespaces) == 0:
		return invalid("a token with the role worker needs a pattern of namespaces, such as '*', because its workers run cells")
	case longestList > record.MaxPatterns:
		return overLimit("the token has %d patterns of one kind; the limit is %d", longestList, record.MaxPatterns)
	}
	for _, p := range patterns {
		// The pattern must be a valid name if "*" counts as a letter.
		if !names.Name.Valid(strings.ReplaceAll(p, "*", "x")) {
			return invalid("%s is not a valid pattern: use 1 to %d ASCII letters, digits, '_', '.' and '-', with '*' for any text, and do not begin with '.' or '-'",
				names.Quote(p), names.MaxBytes)
		}
	}
	return cmp.Or(
		checkCallerGrant(&cmd.Grant),
		checkAllowances(&cmd.Grant),
		checkName(names.Name.UpTo(record.MaxTokenName), "token name", cmd.Name),
		checkDuration("lifetime", cmd.Lifetime, 0, record.MaxTokenLifetime))
}

// checkCallerGrant checks the settings of a token if it has the role call.
func checkCallerGrant(g *record.Grant) *Refusal {
	switch {
	case g.Role != record.RoleCall:
		return nil
	case len(g.Allow) > 0:
		return invalid("a token with the role call brings no code, so it needs no allowance")
	}
	for _, method := range g.Handlers { // for this role, Handlers has patterns of methods
		if !strings.ContainsAny(method, ".*") {
			return invalid("%s matches no method: write the type too, as in Account.Pay or Account.*", names.Quote(method))
		}
	}
	return nil
}

// checkAllowances checks the kinds of work that a token may start only by an allowance: commands
// and programs.
func checkAllowances(g *record.Grant) *Refusal {
	for i, kind := range g.Allow {
		outOfOrder := i > 0 && g.Allow[i-1] >= kind
		switch {
		case kinds.Of(kind, "").Right != kinds.ByAllowance || outOfOrder:
			return invalid("the token cannot allow %s: use command and program, sorted, each once", names.Quote(kind))
		case g.Role == record.RoleWorker:
			return invalid(`a token for workers needs no allowance: start the workers with "--allow %s"`, kinds.Name(kind).Plural())
		case g.Role == record.RoleRead || g.Role == record.RoleNode:
			return invalid("a token with the role %s starts no work, so it cannot allow %s: use the role run", g.Role, kinds.Name(kind).Plural())
		}
	}
	return nil
}
