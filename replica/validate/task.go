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

// This file checks the submission of a task with all its options. Each function returns the first
// mistake, or nil. A parameter noun or subject has the words with which a message names the value.

// checkSubtask checks a subtask. parent is the ID of the task that submits it.
func checkSubtask(parent string, cmd *record.Submit, now Clock) *Refusal {
	// An ID that farm has derived from the parent's has the form "root/...". It need not follow the
	// rules for users' IDs.
	root, _, _ := strings.Cut(parent, "/")
	if strings.HasPrefix(cmd.ID, root+"/") {
		return checkTask(cmd, now)
	}
	return Command(cmd, now)
}

// checkTask checks a submission, except for its ID.
func checkTask(cmd *record.Submit, now Clock) *Refusal {
	switch {
	case cmd.Timeout < 0:
		return invalid("the timeout %v is negative: use a positive time, or 0 for the default", time.Duration(cmd.Timeout))
	case cmd.Namespace == "" && cmd.Kind != record.Run && cmd.Kind != record.Commit:
		// Only a task that runs code and the commit of a transaction can do without a namespace.
		// For all others, return the error for an empty name.
		return checkName(names.Name, "namespace name", "")
	}
	return cmp.Or(
		checkOptionalName("namespace name", cmd.Namespace),
		checkDuration("delay", cmd.Delay, 0, int64(taskopts.MaxHorizon)),
		checkCount("number of retries", cmd.Retries, 0, record.MaxRetries),
		checkBody("task", cmd.Body),
		checkReference("job", cmd.Job),
		checkOptions(cmd, now))
}

func checkBody(noun string, b []byte) *Refusal {
	if len(b) > record.MaxBodyBytes {
		return overLimit("the %s has %d bytes of code, inputs, arguments and files; the limit is %d", noun, len(b), record.MaxBodyBytes)
	}
	return nil
}

func checkOptions(cmd *record.Submit, now Clock) *Refusal {
	opts := cmd.Options
	switch {
	case opts == nil:
		return nil
	case len(opts.Key) > record.MaxKeyBytes:
		return overLimit("the key %s has %d bytes; the limit is %d", names.Quote(opts.Key), len(opts.Key), record.MaxKeyBytes)
	case opts.Unique != nil && cmd.Job != "":
		return invalid("the task has the unique key %s, but a task of a job cannot have one: give the job an ID instead", names.Quote(opts.Unique.Key))
	}
	return cmp.Or(
		checkKind(opts),
		checkAttachments(opts.Attached),
		checkRequirements(opts.Requires, cmd.Timeout),
		checkLossLimit(opts.FailAfterLosses),
		checkOptionalName("queue name", opts.Queue),
		checkUniqueKey(opts.Unique),
		checkTiming(&opts.Timing, now),
		checkDependencies(cmd.ID, &opts.Timing),
		checkCapabilities("the task requires", opts.Needs, record.MaxNeeds),
		checkImports(cmd.Namespace, opts.Sharing))
}

func checkKind(opts *record.TaskOptions) *Refusal {
	if opts.Work == "" {
		return nil
	}
	if err := kinds.OfNeeds(opts.Work, opts.Needs).CheckKnown(); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func checkAttachments(a *record.Attachments) *Refusal {
	if a == nil {
		return nil
	}
	for i := range a.Program {
		executable := &a.Program[i]
		outOfOrder := i > 0 && a.Program[i-1].Arch >= executable.Arch
		if !slices.Contains(kinds.Architectures, executable.Arch) || outOfOrder {
			return invalid("the program is for the architecture %s: use amd64 and arm64, sorted, each once", names.Quote(executable.Arch))
		}
		if r := checkAttachedSize("the program has", &executable.Content, record.MaxAttachedBytes); r != nil {
			return r
		}
	}
	return cmp.Or(
		checkAttachedSize("the shared files have", a.Shared, bundle.MaxSize),
		checkAttachedSize("the input files have", a.Input, bundle.MaxSize))
}

// checkAttachedSize checks the size of a program or a bundle. subject begins the messages.
func checkAttachedSize(subject string, m *chunk.Manifest, limit uint64) *Refusal {
	switch {
	case m == nil:
		return nil
	case m.Size > limit:
		return overLimit("%s %d bytes; the limit is %d: put large data into a folder that the workers grant", subject, m.Size, limit)
	case len(m.Chunks) == 0 || uint64(len(m.Chunks)) > chunk.MostChunks(m.Size):
		return invalid("%s %d bytes in %d chunks, but each chunk except the last needs %d bytes", subject, m.Size, len(m.Chunks), chunk.MinBytes)
	}
	return nil
}

func checkRequirements(r *record.Requirements, timeout int64) *Refusal {
	if r == nil {
		return nil
	}
	if timeout > 0 && r.Duration > timeout {
		return invalid("the duration %v is longer than the timeout of %v: raise the timeout", time.Duration(r.Duration), time.Duration(timeout))
	}
	return cmp.Or(checkAmounts("the task asks for", r.Amounts), checkDuration("duration", r.Duration, 0, record.MaxAhead))
}

func checkLossLimit(n int32) *Refusal {
	if n < taskopts.NeverFail || n > taskopts.MaxLossLimit {
		return invalid("the loss limit %d is out of range: use 1 to %d, 0 for the default, or %d for none", n, taskopts.MaxLossLimit, taskopts.NeverFail)
	}
	return nil
}

func checkAmounts(what string, a resources.Amounts) *Refusal {
	if err := a.Check(); err != nil {
		return invalid("%s invalid amounts: %v", what, err)
	}
	return nil
}

func checkUniqueKey(u *record.UniqueKey) *Refusal {
	switch {
	case u == nil:
		return nil
	case u.Key == "" || len(u.Key) > record.MaxKeyBytes:
		return invalid("the unique key %s has %d bytes: use 1 to %d", names.Quote(u.Key), len(u.Key), record.MaxKeyBytes)
	case u.While == record.WhilePeriod:
		return checkDuration("period of the unique key", u.Period, 1, record.MaxUniqueFor)
	case (u.While != record.WhileQueued && u.While != record.WhileRunning) || u.Period > 0:
		return invalid("the unique key %s needs exactly one scope: use queued, running or a period", names.Quote(u.Key))
	}
	return nil
}

func checkTiming(t *record.Timing, now Clock) *Refusal {
	return cmp.Or(
		checkDuration("backoff", t.Backoff, 0, record.MaxBackoff),
		checkDuration("longest backoff", t.BackoffMax, t.Backoff, record.MaxBackoff),
		checkDuration("deadline", t.Within, 0, int64(taskopts.MaxHorizon)),
		// 0 stands for the default, and is valid.
		checkDuration("retention", cmp.Or(t.Keep, record.MinKeep), record.MinKeep, record.MaxKeep),
		checkDate("deadline", t.Deadline, now),
		checkDate("start time", t.At, now))
}

// checkDate checks a calendar time. 0 means none.
func checkDate(noun string, at int64, now Clock) *Refusal {
	if at == 0 {
		return nil
	}
	if at < 0 || at-now() > int64(taskopts.MaxHorizon) {
		return invalid("the %s %s is out of range: use a time after 1970 and at most %d days ahead",
			noun, time.Unix(0, at).UTC().Format(time.RFC3339), taskopts.MaxHorizon/(24*time.Hour))
	}
	return nil
}

func checkDependencies(id string, t *record.Timing) *Refusal {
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
		if r := checkReference("task", other); r != nil {
			return r
		}
	}
	return nil
}

// checkCapabilities checks a list of labels and handlers. subject begins the messages.
func checkCapabilities(subject string, list []string, limit int) *Refusal {
	if len(list) > limit {
		noun := "labels"
		if kinds.HasHandlers(list) {
			noun = "labels and handlers"
		}
		return overLimit("%s %d %s; the limit is %d", subject, len(list), noun, limit)
	}
	for i, capability := range list {
		switch {
		case capability == "" || len(capability) > record.MaxNeedsBytes:
			return invalid("%s %s, which has %d bytes: use 1 to %d", subject, names.Quote(capability), len(capability), record.MaxNeedsBytes)
		case i > 0 && list[i-1] >= capability:
			return invalid("%s %s after %s: sort the labels, and name each once", subject, names.Quote(capability), names.Quote(list[i-1]))
		}
	}
	return nil
}

// checkImports checks the namespaces that a transaction imports. home is the namespace in which it
// runs.
func checkImports(home string, sharing *record.Sharing) *Refusal {
	if sharing == nil {
		return nil
	}
	if len(sharing.Imports) > record.MaxImports {
		return overLimit("the task uses %d namespaces; the limit is %d", len(sharing.Imports), record.MaxImports)
	}
	for _, imported := range sharing.Imports {
		if r := checkName(names.Name, "name of the imported namespace", imported.Name); r != nil {
			return r
		}
		if imported.Name == home {
			return invalid("the task runs in namespace %s, so it cannot import it: use its variables without a prefix", home)
		}
	}
	return nil
}
