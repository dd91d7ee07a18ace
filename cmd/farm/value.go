package main

import (
	"fmt"
	"strings"

	"farm/tasks"
)

// maxShown is the largest number of bytes that a terminal shows of a value. Files and pipes
// receive the whole value.
const maxShown = 64 << 10

// valueText returns the text for a value. A terminal shows the form for people if there is one. Files
// and pipes always receive the JSON.
func (a *app) valueText(json []byte, shown string) string {
	if !a.io.outTerm || shown == "" || json == nil {
		return string(json)
	}
	return shown
}

// printValue prints a value after a prefix. On a terminal it cuts a long value, and reports
// the cut.
func (a *app) printValue(prefix, text string) {
	if !a.io.outTerm || len(text) <= maxShown {
		fmt.Fprintf(a.io.out, "%s%s\n", prefix, a.io.jsonText([]byte(text)))
		return
	}
	fmt.Fprintf(a.io.out, "%s%s…\n", prefix, a.io.jsonText([]byte(strings.ToValidUTF8(text[:maxShown], ""))))
	if strings.HasSuffix(text, "…") {
		a.io.message("this is the beginning; a cell can print other parts")
		return
	}
	a.io.message("this is the beginning, %d of %d bytes; a file or pipe receives the whole value", maxShown, len(text))
}

// showTaskValue prints the value of a successful task. If the value could not be returned
// as JSON, a terminal shows the existing part, and other outputs cause an error.
func (a *app) showTaskValue(info *tasks.Info, prefix string) error {
	switch {
	case info.Missing == "" && info.Value != nil:
		a.printValue(prefix, a.valueText(info.Value, info.Shown))
	case info.Missing != "" && a.io.outTerm:
		fmt.Fprintf(a.io.out, "%s%s…\n", prefix, a.io.jsonText([]byte(info.Shown)))
		a.io.message("the value is not complete: %s", info.Missing)
	case info.Missing != "":
		return fmt.Errorf("the task succeeded, but its value cannot be printed: %s", info.Missing)
	}
	return nil
}
