package taskopts

import (
	"math"
	"reflect"
)

// Option describes a field of Values: its limits, and its flag on the command line.
type Option struct {
	Name        string // field of Values. Other structs that describe tasks use the same name
	Flag        string // name of the flag
	Help        string // help text of the flag, with the name of the value in backquotes
	Least, Most int64  // limits of a number, or of a duration in nanoseconds
}

const ahead = int64(MaxAhead)

// Table lists the options that all ways to submit a task have in common. The command line
// takes its flags from here.
var Table = []Option{
	{"Delay", "delay", "start the task `TIME` after its submission, for example 1h30m", 0, ahead},
	{"Timeout", "timeout", "stop an attempt that takes longer than `TIME` (default: 10m)", 0, ahead},
	{"Retries", "retries", "retry a failed task up to `N` times (default: 0)", 0, MaxRetries},
	{"Backoff", "backoff", "wait `TIME` before the first retry, and twice as long before each further one; 0 means no wait (default: 1s)", math.MinInt64, math.MaxInt64},
	{"BackoffMax", "backoff-max", "wait at most `TIME` before a retry (default: 5m, or 16 times --backoff if that is longer)", 0, ahead},
	{"Priority", "priority", "set the priority to `N`. Among waiting tasks, the highest priority starts first (default: 0)", math.MinInt32, math.MaxInt32},
	{"Queue", "queue", "submit to `QUEUE` (default: the queue that is called default)", 0, 0},
	{"Key", "key", "submit with `KEY`, for example the name of a customer. Each key of a queue gets a fair share of the workers, and can have limits", 0, 0},
	{"Labels", "label", "run only on workers with the label `KEY=VALUE`; may be repeated", 0, 0},
	{"Keep", "keep", "keep finished tasks and their results for `TIME`, from 1s to 2160h (default: 168h)", 0, int64(MaxKeep)},
	{"Within", "deadline", "", 0, ahead},
}

// CheckLimits returns an *Error if a number or duration in a struct is outside the limits of the
// option with its name. task points to the struct, for example to a tasks.Task.
func CheckLimits(task any) error {
	v := reflect.ValueOf(task).Elem()
	return checkLimits(v, fieldsOf(v.Type()))
}

// optionsFields is computed once, because clients check the options of every task.
var optionsFields = fieldsOf(reflect.TypeFor[Values]())

// fieldsOf returns the index of the field for each option of Table, or -1.
func fieldsOf(t reflect.Type) []int {
	fields := make([]int, len(Table))
	for i, o := range Table {
		fields[i] = -1
		if f, ok := t.FieldByName(o.Name); ok {
			fields[i] = f.Index[0]
		}
	}
	return fields
}

func checkLimits(task reflect.Value, fields []int) error {
	for i := range Table {
		o := &Table[i]
		if fields[i] < 0 || !task.Field(fields[i]).CanInt() {
			continue
		}
		f := task.Field(fields[i])
		if n := f.Int(); n < o.Least || n > o.Most {
			least, most := reflect.ValueOf(o.Least).Convert(f.Type()), reflect.ValueOf(o.Most).Convert(f.Type())
			return optionError(o.Name, "%v is out of range: use %v to %v", f, least, most)
		}
	}
	return nil
}
