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

func queue(c *record.SetQueue) *Refusal {
	return cmp.Or(
		name(names.Name, "queue name", c.Name),
		concurrency("concurrency", c.Concurrency),
		concurrency("concurrency of a key", c.KeyConcurrency),
		rate(c.Rate),
		rate(c.KeyRate))
}

func concurrency(noun string, n *uint32) *Refusal {
	if n == nil {
		return nil
	}
	return count(noun, *n, 0, record.MaxLive)
}

func rate(r *record.Rate) *Refusal {
	if r == nil || *r == (record.Rate{}) {
		return nil
	}
	if refusal := cmp.Or(
		count("number of attempts in the rate", r.Count, 1, record.MaxRateCount),
		duration("rate's period", r.Period, int64(time.Millisecond), record.MaxRatePeriod),
	); refusal != nil {
		return refusal
	}
	// interval is the time between two attempts in nanoseconds, rounded up.
	interval := (r.Period + int64(r.Count) - 1) / int64(r.Count)
	if interval < int64(time.Microsecond) {
		return invalid("the rate %d/%v is too high; the limit is 1000000/s", r.Count, time.Duration(r.Period))
	}
	return count("burst", r.Burst, 0, uint32(min(record.MaxRateCount, record.MaxRatePeriod/interval)))
}

func schedule(c *record.PutSchedule, now Clock) *Refusal {
	t := c.Task
	switch {
	case len(c.Spec) > record.MaxSpec:
		return invalid("the times %s have %d bytes; the limit is %d", names.Quote(c.Spec), len(c.Spec), record.MaxSpec)
	case len(c.Zone) > record.MaxSpec:
		return invalid("the time zone %s has %d bytes; the limit is %d", names.Quote(c.Zone), len(c.Zone), record.MaxSpec)
	case t.ID != "" || t.Job != "":
		return invalid("the task of a schedule cannot have an ID or a job, but it has %s", names.Quote(cmp.Or(t.ID, t.Job)))
	case t.Options != nil && (t.Options.At != 0 || t.Options.Deadline != 0 || len(t.Options.After) > 0):
		return invalid("the task of schedule %s cannot have a start time, a date as its deadline, or dependencies", names.Quote(c.Name))
	}
	return cmp.Or(name(names.Name.UpTo(record.MaxScheduleName), "schedule name", c.Name), task(t, now))
}

func worker(c *record.WorkerUp) *Refusal {
	return cmp.Or(
		name(names.Name, "worker name", c.Worker),
		count("number of slots", c.Slots, 1, record.MaxSlots),
		amounts("the worker offers", c.Offer.Amounts),
		capabilities("the worker has", c.Has, record.MaxHas))
}

var roles = []record.Role{record.RoleRead, record.RoleCall, record.RoleRun, record.RoleWork, record.RoleWorker, record.RoleAdmin, record.RoleNode}

func token(c *record.CreateToken) *Refusal {
	patterns := slices.Concat(c.Namespaces, c.Queues, c.Handlers)
	switch most := max(len(c.Namespaces), len(c.Queues), len(c.Handlers)); {
	case !slices.Contains(roles, c.Role):
		return invalid("there is no role %s: use read, call, run, work, worker, admin or node", names.Quote(string(c.Role)))
	case c.Once && c.Role != record.RoleNode:
		return invalid("the token has the role %s, but only a token for nodes can be limited to one use", c.Role)
	case c.Role == record.RoleNode && len(patterns) > 0:
		return invalid("a token for nodes cannot have patterns such as %s, because each node has all data", names.Quote(patterns[0]))
	case c.Role == record.RoleWork && !slices.Contains(c.Queues, "*"):
		return invalid("a token with the role work can only have patterns of handlers and namespaces, because a worker serves its handlers in all queues")
	case c.Role == record.RoleWorker && len(c.Namespaces) == 0:
		return invalid("a token with the role worker needs a pattern of namespaces, such as '*', because its workers run cells")
	case most > record.MaxPatterns:
		return overLimit("the token has %d patterns of one kind; the limit is %d", most, record.MaxPatterns)
	}
	for _, p := range patterns {
		// The pattern must be a valid name if "*" counts as a letter.
		if !names.Name.Valid(strings.ReplaceAll(p, "*", "x")) {
			return invalid("%s is not a valid pattern: use 1 to %d ASCII letters, digits, '_', '.' and '-', with '*' for any text, and do not begin with '.' or '-'",
				names.Quote(p), names.MaxBytes)
		}
	}
	return cmp.Or(
		callerGrant(&c.Grant),
		allowances(&c.Grant),
		name(names.Name.UpTo(record.MaxTokenName), "token name", c.Name),
		duration("lifetime", c.Lifetime, 0, record.MaxTokenLifetime))
}

// callerGrant checks the settings of a token if it has the role call.
func callerGrant(g *record.Grant) *Refusal {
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

func allowances(g *record.Grant) *Refusal {
	for i, kind := range g.Allow {
		switch {
		// The kinds must be sorted and distinct.
		case kinds.Of(kind, "").Right != kinds.ByAllowance || i > 0 && g.Allow[i-1] >= kind:
			return invalid("the token cannot allow %s: use command and program, sorted, each once", names.Quote(kind))
		case g.Role == record.RoleWorker:
			return invalid(`a token for workers needs no allowance: start the workers with "--allow %s"`, kinds.Name(kind).Plural())
		case g.Role == record.RoleRead || g.Role == record.RoleNode:
			return invalid("a token with the role %s starts no work, so it cannot allow %s: use the role run", g.Role, kinds.Name(kind).Plural())
		}
	}
	return nil
}
