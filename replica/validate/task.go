package validate

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/resources"
	"farm/internal/work/taskopts"
	"farm/scheduler/record"
)

// child checks a subtask. parent is the ID of the task that submits it.
func child(parent string, c *record.Submit, now Clock) *Refusal {
	// An ID that farm has derived from the parent's need not follow the rules for users' IDs.
	if root, _, _ := strings.Cut(parent, "/"); strings.HasPrefix(c.ID, root+"/") {
		return task(c, now)
	}
	return Command(c, now)
}

// task checks a submission, except for its ID.
func task(c *record.Submit, now Clock) *Refusal {
	switch {
	case c.Timeout < 0:
		return invalid("the timeout %v is negative: use a positive time, or 0 for the default", time.Duration(c.Timeout))
	case c.Namespace == "" && c.Kind != record.Run && c.Kind != record.Commit:
		// This kind of task needs a namespace, so return the error for an empty name.
		return name(names.Name, "namespace name", "")
	}
	return cmp.Or(
		optionalName("namespace name", c.Namespace),
		duration("delay", c.Delay, 0, int64(taskopts.MaxHorizon)),
		count("number of retries", c.Retries, 0, record.MaxRetries),
		body("task", c.Body),
		reference("job", c.Job),
		options(c, now))
}

func body(noun string, b []byte) *Refusal {
	if len(b) > record.MaxBodyBytes {
		return overLimit("the %s has %d bytes of code, inputs, arguments and files; the limit is %d", noun, len(b), record.MaxBodyBytes)
	}
	return nil
}

func options(c *record.Submit, now Clock) *Refusal {
	o := c.Options
	switch {
	case o == nil:
		return nil
	case len(o.Key) > record.MaxKeyBytes:
		return overLimit("the key %s has %d bytes; the limit is %d", names.Quote(o.Key), len(o.Key), record.MaxKeyBytes)
	case o.Unique != nil && c.Job != "":
		return invalid("the task has the unique key %s, but a task of a job cannot have one: give the job an ID instead", names.Quote(o.Unique.Key))
	}
	return cmp.Or(
		kind(o),
		attachments(o.Attached),
		requirements(o.Requires, c.Timeout),
		lossLimit(o.FailAfterLosses),
		optionalName("queue name", o.Queue),
		uniqueKey(o.Unique),
		times(&o.Timing, now),
		dependencies(c.ID, &o.Timing),
		capabilities("the task requires", o.Needs, record.MaxNeeds),
		imports(c.Namespace, o.Sharing))
}

func kind(o *record.TaskOptions) *Refusal {
	if o.Work == "" {
		return nil
	}
	if err := kinds.OfNeeds(o.Work, o.Needs).CheckKnown(); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func attachments(a *record.Attachments) *Refusal {
	if a == nil {
		return nil
	}
	for i := range a.Program {
		x := &a.Program[i]
		if !slices.Contains(kinds.Architectures, x.Arch) || i > 0 && a.Program[i-1].Arch >= x.Arch {
			return invalid("the program is for the architecture %s: use amd64 and arm64, sorted, each once", names.Quote(x.Arch))
		}
		if r := attachedValue("the program has", &x.Content, record.MaxAttachedBytes); r != nil {
			return r
		}
	}
	return cmp.Or(
		attachedValue("the shared files have", a.Shared, bundle.MaxSize),
		attachedValue("the input files have", a.Input, bundle.MaxSize),
		attachedValue("the shared files have", a.PlainShared, bundle.MaxSmallSize),
		attachedValue("the input files have", a.PlainInput, bundle.MaxSmallSize))
}

// attachedValue checks the size of a program or a bundle. subject begins the messages.
func attachedValue(subject string, m *chunk.Manifest, limit uint64) *Refusal {
	switch {
	case m == nil:
	case m.Size > limit:
		return overLimit("%s %d bytes; the limit is %d: put large data into a folder that the workers grant", subject, m.Size, limit)
	case len(m.Chunks) == 0 || uint64(len(m.Chunks)) > chunk.MostChunks(m.Size):
		return invalid("%s %d bytes in %d chunks, but each chunk except the last needs %d bytes", subject, m.Size, len(m.Chunks), chunk.MinBytes)
	}
	return nil
}

func requirements(r *record.Requirements, timeout int64) *Refusal {
	if r == nil {
		return nil
	}
	if timeout > 0 && r.Duration > timeout {
		return invalid("the duration %v is longer than the timeout of %v: raise the timeout", time.Duration(r.Duration), time.Duration(timeout))
	}
	return cmp.Or(amounts("the task asks for", r.Amounts), duration("duration", r.Duration, 0, record.MaxAhead))
}

func lossLimit(n int32) *Refusal {
	if n < taskopts.NeverFail || n > taskopts.MaxLossLimit {
		return invalid("the loss limit %d is out of range: use 1 to %d, 0 for the default, or %d for none", n, taskopts.MaxLossLimit, taskopts.NeverFail)
	}
	return nil
}

func amounts(what string, a resources.Amounts) *Refusal {
	if err := a.Check(); err != nil {
		return invalid("%s invalid amounts: %v", what, err)
	}
	return nil
}

func uniqueKey(u *record.UniqueKey) *Refusal {
	switch {
	case u == nil:
		return nil
	case u.Key == "" || len(u.Key) > record.MaxKeyBytes:
		return invalid("the unique key %s has %d bytes: use 1 to %d", names.Quote(u.Key), len(u.Key), record.MaxKeyBytes)
	case u.While == record.WhilePeriod:
		return duration("period of the unique key", u.Period, 1, record.MaxUniqueFor)
	case (u.While != record.WhileQueued && u.While != record.WhileRunning) || u.Period > 0:
		return invalid("the unique key %s needs exactly one scope: use queued, running or a period", names.Quote(u.Key))
	}
	return nil
}

func times(t *record.Timing, now Clock) *Refusal {
	return cmp.Or(
		duration("backoff", t.Backoff, 0, record.MaxBackoff),
		duration("longest backoff", t.BackoffMax, t.Backoff, record.MaxBackoff),
		duration("deadline", t.Within, 0, int64(taskopts.MaxHorizon)),
		// 0 stands for the default, and is valid.
		duration("retention", cmp.Or(t.Keep, record.MinKeep), record.MinKeep, record.MaxKeep),
		date("deadline", t.Deadline, now),
		date("start time", t.At, now))
}

// date checks a calendar time. 0 means none.
func date(noun string, at int64, now Clock) *Refusal {
	if at == 0 {
		return nil
	}
	if at < 0 || at-now() > int64(taskopts.MaxHorizon) {
		return invalid("the %s %s is out of range: use a time after 1970 and at most %d days ahead",
			noun, time.Unix(0, at).UTC().Format(time.RFC3339), taskopts.MaxHorizon/(24*time.Hour))
	}
	return nil
}

func dependencies(id string, t *record.Timing) *Refusal {
	switch n := len(t.After); {
	case n == 0 && t.AfterWhen != 0:
		return invalid("the task has a condition for its dependencies, but depends on no task")
	case n > record.MaxAfter:
		return overLimit("the task depends on %d tasks; the limit is %d: let one task wait for each group of up to %[2]d, and wait for those tasks", n, record.MaxAfter)
	}
	for i, other := range t.After {
		switch {
		case other == id && id != "":
			return invalid("task %s would wait for itself: a cycle", names.Quote(id))
		case slices.Contains(t.After[:i], other):
			return invalid("the task depends on %s twice: name each task once", names.Quote(other))
		}
		if r := reference("task", other); r != nil {
			return r
		}
	}
	return nil
}

// capabilities checks a list of labels and handlers. subject begins the messages.
func capabilities(subject string, list []string, most int) *Refusal {
	if len(list) > most {
		noun := "labels"
		if kinds.Hosted(list) {
			noun = "labels and handlers"
		}
		return overLimit("%s %d %s; the limit is %d", subject, len(list), noun, most)
	}
	for i, x := range list {
		switch {
		case x == "" || len(x) > record.MaxNeedsBytes:
			return invalid("%s %s, which has %d bytes: use 1 to %d", subject, names.Quote(x), len(x), record.MaxNeedsBytes)
		case i > 0 && list[i-1] >= x:
			return invalid("%s %s after %s: sort the labels, and name each once", subject, names.Quote(x), names.Quote(list[i-1]))
		}
	}
	return nil
}

func imports(home string, s *record.Sharing) *Refusal {
	if s == nil {
		return nil
	}
	if len(s.Imports) > record.MaxImports {
		return overLimit("the task uses %d namespaces; the limit is %d", len(s.Imports), record.MaxImports)
	}
	for _, x := range s.Imports {
		if r := name(names.Name, "name of the imported namespace", x.Name); r != nil {
			return r
		}
		if x.Name == home {
			return invalid("the task runs in namespace %s, so it cannot import it: use its variables without a prefix", home)
		}
	}
	return nil
}
