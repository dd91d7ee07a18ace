package console

import (
	"encoding/json"
	"fmt"
	"strings"

	"farm/tasks"
)

// MaxShown is the largest number of bytes that a terminal shows of a value. Files and pipes
// receive the whole value.
const MaxShown = 64 << 10

// ValueText returns the text for a value. A terminal gets shown, which is the form for people,
// unless that is empty. Files and pipes always receive the JSON.
func (s *Streams) ValueText(json []byte, shown string) string {
	if !s.OutTerm || shown == "" || json == nil {
		return string(json)
	}
	return shown
}

// PrintValue prints a value after a prefix. On a terminal it cuts a long value, and reports
// the cut.
func (s *Streams) PrintValue(prefix, text string) {
	if !s.OutTerm || len(text) <= MaxShown {
		fmt.Fprintf(s.Out, "%s%s\n", prefix, s.JSONText([]byte(text)))
		return
	}
	fmt.Fprintf(s.Out, "%s%s…\n", prefix, s.JSONText([]byte(strings.ToValidUTF8(text[:MaxShown], ""))))
	if strings.HasSuffix(text, "…") { // the text was cut before, so the full size is unknown
		s.Message("this is the beginning; a cell can print other parts")
		return
	}
	s.Message("this is the beginning, %d of %d bytes; a file or pipe receives the whole value", MaxShown, len(text))
}

// ShowTaskValue prints the value of a successful task. If the value could not be returned
// as JSON, a terminal shows the existing part, and other outputs cause an error.
func (s *Streams) ShowTaskValue(info *tasks.Info, prefix string) error {
	switch {
	case info.Missing == "" && info.Value != nil:
		s.PrintValue(prefix, s.ValueText(info.Value, info.Shown))
	case info.Missing != "" && s.OutTerm:
		fmt.Fprintf(s.Out, "%s%s…\n", prefix, s.JSONText([]byte(info.Shown)))
		s.Message("the value is not complete: %s", info.Missing)
	case info.Missing != "":
		return fmt.Errorf("the task succeeded, but its value cannot be printed: %s", info.Missing)
	}
	return nil
}

// PrintObject prints object as JSON if asJSON is set. Otherwise it calls text.
func (s *Streams) PrintObject(asJSON bool, object any, text func()) error {
	if asJSON {
		return s.PrintJSON(object)
	}
	text()
	return nil
}

// PrintJSON writes an object as one line of JSON, or through the template of -o.
func (s *Streams) PrintJSON(v any) error {
	if s.Template != nil {
		return Execute(s.Out, s.Template, v)
	}
	e := json.NewEncoder(s.JSONOut())
	e.SetEscapeHTML(false)
	return e.Encode(v)
}
