package dashboard

import (
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"farm/internal/base/text/present"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file formats values for pages. The templates call most of these functions, under the names
// that templateOf gives them.

// Sizes at which pages cut text, in bytes. Each cut is visible.
const (
	maxLine    = 160      // a cell of a table
	maxMessage = 4 << 10  // an error, or the preview of a value
	maxText    = 64 << 10 // output, source or a value
)

// address adds pairs of names and values to the query of an address. It omits empty values.
func address(page string, pairs ...any) string {
	for pair := range slices.Chunk(pairs, 2) {
		separator := "?"
		if strings.Contains(page, "?") {
			separator = "&"
		}
		if value := fmt.Sprint(pair[1]); value != "" {
			page += fmt.Sprint(separator, pair[0], "=", url.QueryEscape(value))
		}
	}
	return page
}

// command returns a command line of farm. It quotes the arguments for a shell.
func command(verb string, args ...string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,:/=@+"
	words := []string{"farm", verb}
	for _, arg := range args {
		if arg == "" || strings.Trim(arg, plain) != "" {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

// count formats an integer of any type with commas.
func count(n any) string { return present.Count(n) }

// plural returns an integer with a regular noun: "1 task", "2 tasks".
func plural(n any, noun string) string { return present.Plural(n, noun) }

// shortNumber formats a number with four significant digits, or as a whole number with commas from
// a thousand to a billion.
func shortNumber(v float64) string {
	if size := math.Abs(v); size >= 1000 && size < 1e9 {
		return count(int64(math.Round(v)))
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}

func byteSize(n int64) string {
	size, units := float64(n), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for size >= 1024 && len(units) > 1 {
		size, units = size/1024, units[1:]
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0") + " " + units[0]
}

func duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Millisecond:
		return "<1 ms"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", d.Seconds()), ".0") + " s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/day)
}

// processorTime formats seconds, which can exceed the range of time.Duration.
func processorTime(seconds float64) string {
	if hours := seconds / time.Hour.Seconds(); hours >= 10 {
		return count(int64(hours)) + " h"
	}
	return duration(time.Duration(seconds * float64(time.Second)))
}

// cpuCount formats a number of busy processors.
func cpuCount(n float64) string {
	if n >= 100 {
		return count(int64(n))
	}
	return fmt.Sprintf("%.1f", n)
}

// ago describes a time in the past or future by its distance from now.
func ago(t time.Time) string {
	d := time.Since(t).Truncate(time.Second)
	switch {
	case d > 0:
		return duration(d) + " ago"
	case d < 0:
		return "in " + duration(-d)
	}
	return "now"
}

// stamp formats a time as RFC 3339 in UTC, with milliseconds.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// clip cuts text after at most limit bytes, and marks the cut.
func clip(text string, limit int) string { return present.Clip(text, limit) }

func firstLine(text string) string {
	line, _, more := strings.Cut(strings.TrimSpace(text), "\n")
	if more {
		line += " …"
	}
	return clip(line, maxLine)
}

// failureLine is like firstLine for the whole text of a failure. For a program or command it adds
// the last line of its standard error, which usually has the cause.
func failureLine(failure string) string {
	cause, last := warning.SplitStandardError(failure)
	if last == "" {
		return firstLine(failure)
	}
	return firstLine(cause) + ": " + clip(last, maxLine)
}

// labelTexts returns sorted texts of the form KEY=VALUE.
func labelTexts(labels map[string]string) (texts []string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		texts = append(texts, clip(key+"="+labels[key], maxLine))
	}
	return texts
}

// optionLines returns the options of a task, which can be nil, as rows with capitalised names. It
// leaves out the options that except names.
func optionLines(t *tasks.Task, except ...string) []taskopts.Line {
	lines := taskopts.Of(t).Lines(except...)
	for i, l := range lines {
		lines[i] = taskopts.Line{Name: strings.ToUpper(l.Name[:1]) + l.Name[1:], Text: clip(l.Text, maxLine)}
	}
	return lines
}

// sentence turns a message of farm into a sentence.
func sentence(message string) string {
	_, size := utf8.DecodeRuneInString(message)
	return strings.ToUpper(message[:size]) + message[size:] + "."
}

func last(list []string) string { return list[len(list)-1] }
