package scheduler_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	. "farm/scheduler"
	. "farm/scheduler/record"
)

// faultMark begins the line of a trace at which a fault has shown.
const faultMark = "FAULT: "

func (h *history) log(format string, args ...any) {
	if h.tracing {
		h.trace = append(h.trace, fmt.Sprintf(format, args...))
	}
}

func (h *history) logCommand(c Command) {
	if h.tracing {
		h.log("  %s", describe(c))
	}
}

func (h *history) logEffects(effects []Effect) {
	if !h.tracing {
		return
	}
	for _, e := range effects {
		switch {
		case e.Kind == TaskEnded && e.Task.State != Succeeded:
			h.log("      %s %q", DescribeEffect(e), e.Task.Causes)
		case e.Kind != ReportAccepted:
			h.log("      %s", DescribeEffect(e))
		}
	}
}

func describeEffects(effects []Effect) (list []string) {
	for _, e := range effects {
		list = append(list, DescribeEffect(e))
	}
	return list
}

func describeTime(nanoseconds int64) string { return time.Duration(nanoseconds).String() }

// dullFields would only make a trace longer.
var dullFields = []string{"Body", "Bytes", "Outcome", "Value", "Hash", "Chunks", "Sum", "Has", "Work", "Program",
	"Incarnation", "Epoch", "BaseVersion", "Duration", "Authority", "Members", "Admin"}

// describe returns a command with those of its fields that are set.
func describe(c Command) string { return describeValue(reflect.ValueOf(&c).Elem()) }

func describeValue(v reflect.Value) string {
	var parts []string
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if v.IsNil() {
			return "nil"
		}
		if v.Type() == reflect.TypeFor[Command]() {
			return v.Elem().Type().Elem().Name() + describeValue(v.Elem())
		}
		return describeValue(v.Elem())
	case reflect.Array: // a key or a hash
		return "…"
	case reflect.Int64:
		if v.Int()%(second/10_000) == 0 { // the others are amounts
			return describeTime(v.Int())
		}
	case reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, describeValue(v.Index(i)))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !value.IsZero() && !slices.Contains(dullFields, field.Name) {
				parts = append(parts, field.Name+":"+describeValue(value))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(v)
}
