package taskopts

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/work/kinds"
	"farm/internal/work/resources"
)

// Line is an option as people read it.
type Line struct{ Name, Text string }

// lineNames has the names of lines that differ from the noun of their option.
var lineNames = map[string]string{"unique key": "unique", "keep": "kept for"}

// conditionTexts has, for each value of AfterWhen, the words that follow the list of tasks.
var conditionTexts = map[string]string{"all": " succeeded", "any": ", any of them, succeeded", "finished": " ended"}

// Lines returns the options that are set, except for those with the given nouns.
func (v *Values) Lines(except ...string) (lines []Line) {
	for i := range Table {
		row, field := v.field(i)
		if field.IsZero() || slices.Contains(except, row.Noun) {
			continue
		}
		name, text := cmp.Or(lineNames[row.Noun], row.Noun), textOf(field)
		if row.Name == "FailAfterLosses" && v.FailAfterLosses == NeverFail {
			text = "none"
		}
		if last := len(lines) - 1; last >= 0 && lines[last].Name == name {
			lines[last].Text += continuationText(row, text)
		} else if text != "" {
			lines = append(lines, Line{Name: name, Text: text})
		}
	}
	return lines
}

// continuationText returns the text of an option that shares a line with the one before it.
func continuationText(row *Option, text string) string {
	switch row.Name {
	case "AfterWhen":
		return conditionTexts[text]
	case "BackoffMax":
		return ", doubling up to " + text
	case "Within":
		return ", within " + text
	}
	return ", " + text
}

// textOf returns the value of an option as text.
func textOf(field reflect.Value) string {
	switch v := field.Interface().(type) {
	case time.Duration:
		return max(v, 0).String() // a negative Backoff means no wait
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case []string:
		return strings.Join(v, ", ")
	case map[string]string:
		return strings.Join(kinds.FormatLabels(v), ",")
	case map[string]int:
		return strings.Join(resources.FormatCounted(Counts[uint32](v)), ",")
	case int64: // Memory is the only int64
		return resources.FormatSize(v)
	}
	return fmt.Sprint(field)
}

// String returns the key and the time for which a task holds it.
func (u UniqueKey) String() string {
	switch {
	case u.For > 0:
		return fmt.Sprintf("%s, for %v", u.Key, u.For)
	case u.While != "":
		return u.Key + ", while " + u.While
	}
	return u.Key
}

// JSON returns the options as commands print them with --json.
func (v *Values) JSON() (j JSON) {
	out := reflect.ValueOf(&j).Elem()
	for i := range Table {
		row, field := v.field(i)
		if row.About == "" || field.IsZero() { // an option without About has no field in JSON
			continue
		}
		if to := out.FieldByName(row.Name); to.Type() == field.Type() {
			to.Set(field)
		} else {
			to.SetString(textOf(field))
		}
	}
	j.Deadline = cmp.Or(j.Deadline, j.Within) // a schedule shows its Within as the deadline too
	// The unique key has two fields in JSON.
	j.Unique, j.UniqueWhile = v.Unique.Key, v.Unique.While
	if v.Unique.For > 0 {
		j.UniqueWhile = v.Unique.For.String()
	}
	return j
}
