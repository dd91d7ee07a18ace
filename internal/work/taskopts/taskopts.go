// Package taskopts defines the options of a task: when and where it runs, and how often.
// Clients, handlers and cells use the same options. Table has a row for each. This package
// checks, copies, compares and shows the options by these rows, and fills in the defaults.
// Each struct that carries an option has a field with the name of its row.
//
// Some options travel in the context of a request instead, because only farm's own interfaces set
// them: that the caller waits, the default engine, and that the code has been checked.
//
// The package never contacts the farm. Only the farm can check options that depend on its
// state, for example whether a dependency exists.
package taskopts

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// Defaults for the wait before a retry.
const (
	DefaultBackoff = time.Second
	// DefaultBackoffMax is the default of the longest wait. If Backoff is more than a
	// sixteenth of it, the longest wait is 16 times Backoff instead, up to MaxBackoff.
	DefaultBackoffMax = 5 * time.Minute
	defaultDoublings  = 4 // the factor 16, as a power of two
)

// noBackoff is a value of the option Backoff that means no wait. Zero would mean the default.
const noBackoff = -1

// Limits of the tasks that one task submits. They are checked at the time of the
// submission.
const (
	MaxSubmissions     = 500     // number of tasks
	MaxSubmissionBytes = 1 << 20 // total size of the tasks with their options
	// MaxMessages replaces MaxSubmissions for the messages of a task outside a job, so that a
	// broadcast reaches a large group.
	MaxMessages = 2000
)

// Limits of options. The farm enforces them too.
const (
	MaxRetries = 1000
	MaxAhead   = 366 * 24 * time.Hour // timeout and expected duration
	MaxHorizon = 100 * MaxAhead       // from now to a start time or deadline
	MaxBackoff = 24 * time.Hour       // wait before a retry
	MaxKeep    = 90 * 24 * time.Hour  // retention of a finished task
)

// Error is an invalid option.
type Error struct{ Option, Reason string }

func (e *Error) Error() string { return e.Option + ": " + e.Reason }

func optionError(option, format string, args ...any) error {
	return &Error{Option: option, Reason: fmt.Sprintf(format, args...)}
}

// Check returns an *Error if an option is invalid. It does not contact the farm.
func (v *Values) Check() error {
	if err := v.checkLimits(); err != nil {
		return err
	}
	switch {
	case v.Within > 0 && !v.Deadline.IsZero():
		return optionError("Within", "set either Within or Deadline")
	case v.Delay > 0 && !v.At.IsZero():
		return optionError("At", "set either At or Delay")
	case v.AfterWhen != "" && len(v.After) == 0:
		return optionError("AfterWhen", "it needs at least one task in After")
	case v.AfterWhen != "" && v.AfterWhen != "all" && v.AfterWhen != "any" && v.AfterWhen != "finished":
		return optionError("AfterWhen", "%q is unknown: use all, any or finished", v.AfterWhen)
	}
	for key, value := range v.Labels {
		if err := kinds.CheckLabel(key, value); err != nil {
			return optionError("Labels", "%v", err)
		}
	}
	return cmp.Or(checkDate("At", v.At), checkDate("Deadline", v.Deadline), v.Unique.check())
}

// SubtaskDelay returns the delay that a subtask gets. A negative delay, as time.Until returns it
// after an outage, means "now". It becomes the shortest delay instead of none, so that a message
// stays a timer: only a chain of timers may be endless.
func SubtaskDelay(asked time.Duration) time.Duration {
	if asked < 0 {
		return time.Nanosecond
	}
	return asked
}

// CheckLimits returns an *Error if a number or duration is outside the limits of its option. The
// argument points to a struct with options, as for Of.
func CheckLimits(task any) error { return Of(task).checkLimits() }

func (v *Values) checkLimits() error {
	for i := range Table {
		row, field := v.field(i)
		if field.CanInt() && (field.Int() < row.Least || field.Int() > row.Most) {
			inFieldType := func(n int64) reflect.Value { return reflect.ValueOf(n).Convert(field.Type()) }
			return optionError(row.Name, "%v is out of range: use %v to %v", inFieldType(field.Int()), inFieldType(row.Least), inFieldType(row.Most))
		}
	}
	return v.checkResources()
}

// CheckSchedule returns an *Error if an option is set that the task of a schedule cannot have.
func (v *Values) CheckSchedule() error {
	for i := range Table {
		row, field := v.field(i)
		isEmptyList := field.Kind() == reflect.Slice && field.Len() == 0
		if row.NoSchedule && !field.IsZero() && !isEmptyList {
			return optionError(row.Name, "the task of a schedule cannot have this option")
		}
	}
	return nil
}

// checkDate refuses a time that does not fit into a request, which has Unix nanoseconds. Only the
// farm checks MaxHorizon, with its own clock.
func checkDate(option string, t time.Time) error {
	fits := !t.Before(time.Unix(0, 0)) && t.Before(time.Unix(0, math.MaxInt64))
	if t.IsZero() || fits {
		return nil
	}
	return optionError(option, "%s is out of range: use a time after 1970 and at most %d days ahead", t.Format(time.RFC3339), MaxHorizon/(24*time.Hour))
}

func (u *UniqueKey) check() error {
	hasBoth := u.For > 0 && u.While != ""
	hasKnownWhile := u.While == "" || u.While == "queued" || u.While == "running"
	switch {
	case u.Key == "" && *u != (UniqueKey{}):
		return optionError("Unique", "the key is missing")
	case u.For < 0 || hasBoth || !hasKnownWhile:
		return optionError("Unique", "set either While to queued or running, or For to a positive duration")
	}
	return nil
}

// The copiers leave out Unique and Resources, which have other types in a request. A request has no
// field Labels: its Needs contain the labels.
var (
	toRequest   = NewCopier[api.Submit, Values]("Unique", "Resources")
	fromRequest = NewCopier[Values, api.Submit]("Unique", "Resources")
)

// FillRequest checks the options and writes them to a request, with the defaults filled in.
// It returns the error of Check.
func (v *Values) FillRequest(submit *api.Submit) error {
	if err := v.Check(); err != nil {
		return err
	}
	toRequest.Copy(submit, v)
	first, longest := v.backoffRange()
	submit.Backoff, submit.BackoffMax = int64(first), int64(longest)
	submit.Timeout = int64(v.timeout())
	submit.Needs = kinds.LabelCapabilities(v.Labels)
	submit.Resources = Counts[uint32](v.Resources)
	if u := v.Unique; u.Key != "" {
		submit.Unique = &api.Unique{Key: u.Key, While: u.While, Period: int64(u.For)}
		if u.For == 0 {
			submit.Unique.While = cmp.Or(u.While, "running")
		}
	}
	return nil
}

// backoffRange returns the wait before the first retry and the longest wait.
func (v *Values) backoffRange() (first, longest time.Duration) {
	if v.Retries == 0 || v.Backoff < 0 {
		return 0, 0
	}
	first = cmp.Or(v.Backoff, DefaultBackoff)
	if v.BackoffMax > 0 || first >= MaxBackoff {
		return first, max(first, v.BackoffMax)
	}
	return first, max(DefaultBackoffMax, min(first<<defaultDoublings, MaxBackoff))
}

// FromRequest returns the options in a request. It is the inverse of FillRequest.
func FromRequest(submit *api.Submit) (values Values) {
	if submit == nil {
		return values
	}
	fromRequest.Copy(&values, submit)
	values.Resources = Counts[int](submit.Resources)
	if labels, _ := kinds.SplitCapabilities(submit.Needs); len(labels) > 0 {
		values.Labels = labels
	}
	if u := submit.GetUnique(); u != nil {
		values.Unique = UniqueKey{Key: u.Key, While: u.While, For: time.Duration(u.Period)}
	}
	if values.Retries > 0 && values.Backoff == 0 {
		values.Backoff = noBackoff // a request has the default filled in, so its 0 means no wait
	}
	return values
}

// maxDerivedBytes is the maximum length of a child ID after the ID of the first ancestor.
const maxDerivedBytes = 40

// ChildID returns the default ID of the nth task that a task submits. Each attempt of the
// parent gets the same IDs. They contain a '/', which client IDs cannot contain. They begin
// with the ID of the first ancestor. If the rest becomes too long, a hash replaces it.
func ChildID(parent string, n int) string {
	root, rest, _ := strings.Cut(parent, "/")
	if rest != "" {
		rest += "/"
	}
	rest += strconv.Itoa(n)
	if len(rest) > maxDerivedBytes {
		const hashBytes = 15 // a multiple of 5, so that base32 adds no padding
		sum := sha256.Sum256([]byte(parent + "/" + strconv.Itoa(n)))
		rest = strings.ToLower(base32.StdEncoding.EncodeToString(sum[:hashBytes]))
	}
	return root + "/" + rest
}

// ChildPrefix lets a caller predict the results of ChildID. Each child with a number up to count
// has the prefix and that number as its ID. Later children can have a hash in their IDs.
func ChildPrefix(parent string) (prefix string, count int) {
	const enoughDigits = 9
	root, rest, _ := strings.Cut(parent, "/")
	if rest != "" {
		rest += "/"
	}
	// count is the greatest number whose digits still fit: 9, 99, 999 and so on.
	for range min(maxDerivedBytes-len(rest), enoughDigits) {
		count = 10*count + 9
	}
	return root + "/" + rest, count
}
