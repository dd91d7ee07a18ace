package problem

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
)

// The farm keeps failed messages, timers and subtasks until somebody retries or removes them. Their
// number is limited for each destination, and at the limit the farm holds back the work that sends
// more. This file reports these limits, and failed tasks that were removed early.

// keptFailureUnits has the units of the limits of kept failures, by the names of these limits.
var keptFailureUnits = map[string]string{"kept_failures": "failed tasks", "kept_failure_bytes": "bytes of failed tasks"}

// endKeptFailures is the only remedy that advises changing many tasks at once, because nothing else
// lets the held work go on. Its command still only lists the tasks: the filter can match further
// failures, and farm cannot know which ones are wanted.
const endKeptFailures = `Use these flags with "farm task retry" or "farm task remove"`

// keptFailures adds a problem if a destination of messages, timers or subtasks nears its limit of
// failed ones. The object of that limit has the conditions that select them, as in
// "method=Mail.Send ns=mail-*".
func (f *finder) keptFailures(limit *api.LimitUsage, unit string) {
	list := listFailed
	for condition := range strings.FieldsSeq(limit.Object) {
		flag, value, _ := strings.Cut(condition, "=")
		// "*" stands for several destinations, and only --ns takes a pattern.
		if value != "*" || flag == "ns" {
			list += fmt.Sprintf(" --%s '%s'", flag, value)
		}
	}
	subject := limit.Name + " of " + limit.Object
	switch {
	case limit.Used >= limit.Max:
		f.add(Limit, subject, remedy{endKeptFailures, list}, "%s has %d %s (limit %d), so work that sends more is held back", limit.Object, limit.Used, unit, limit.Max)
	case Near(limit.Used, limit.Max):
		f.add(Limit, subject, see(list), "%s has %d %s, and at %d farm holds back the work that sends more", limit.Object, limit.Used, unit, limit.Max)
	}
}

// lostFailures adds a problem for each queue that has lost failed tasks which should still be
// there.
func (f *finder) lostFailures() {
	retention := f.Status.GetRetention()
	for _, q := range retention.GetQueues() {
		whose, list := "queue "+q.Queue, listFailed+" --queue "+q.Queue
		if q.Queue == "" {
			whose, list = "several queues", listFailed
		}
		f.add(Lost, q.Queue, see(list), "farm has removed failed tasks of %s early, because there are too many: they stay for %s instead of %s",
			whose, FormatRetention(time.Duration(q.Failed)), FormatRetention(time.Duration(retention.Usual)))
	}
}

// ExpiredFailures are failed tasks that a short retention period has removed.
type ExpiredFailures struct {
	Count uint64
	Last  string // ID of the last one
}

// expiredFailures adds a problem for each queue that has ExpiredFailures.
func (f *finder) expiredFailures() {
	for _, queue := range slices.Sorted(maps.Keys(f.ExpiredFailures)) {
		expired := f.ExpiredFailures[queue]
		f.add(Failed, "expired in "+queue, see("farm queue show "+queue),
			"in queue %s, %s failed within the last 7 days and expired because of a short --keep, and the last one was %s",
			queue, tasksThat(expired.Count, "has", "have"), expired.Last)
	}
}

// FormatRetention describes the time for which tasks stay. It rounds down, so that the text never
// promises too much.
func FormatRetention(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return fmt.Sprintf("%d s", d/time.Second)
}
