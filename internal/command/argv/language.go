package argv

import "strings"

// Shell is the program that runs the scripts of --shell.
const Shell = "/bin/sh"

// Language puts values into the scripts of a shell. A script is texts[0], values[0], texts[1] and
// so on.
type Language interface {
	// Args returns the arguments that run a script.
	Args(texts []string, values []Value) ([]string, error)
	// Preview returns the script for people to read, with each value quoted in its place.
	Preview(texts []string, values []Value) (string, error)
}

// Quoter quotes values for a line that farm starts without a shell, but that starts one itself, as
// in sh -c 'wc {}'. It returns the values, with quotes for those inside such a script. texts and
// values alternate as for a Language, and the texts have Separator between the arguments of the
// line.
type Quoter func(texts []string, values []Value) ([]Value, error)

// Separator is a text that no argument can contain.
const Separator = "\x00"

// Value is what an input has for a placeholder.
type Value struct {
	Placeholder string
	Texts       []string // several for {} and an input with columns
}

// Script returns the script that the arguments of a command line form.
func Script(args []string) string { return strings.TrimSpace(strings.Join(args, " ")) }

// divide splits a filled line into its values and the fixed texts around them, as a Language or a
// Quoter needs it.
func divide(line [][]word) (texts []string, values []Value) {
	var text strings.Builder
	for i, arg := range line {
		if i > 0 {
			text.WriteString(Separator)
		}
		for _, w := range arg {
			if !w.isValue {
				text.WriteString(w.text)
				continue
			}
			texts = append(texts, text.String())
			values = append(values, Value{Placeholder: w.text, Texts: w.values})
			text.Reset()
		}
	}
	return append(texts, text.String()), values
}

// apply replaces the values of a line by their quoted forms.
func (quote Quoter) apply(line [][]word) error {
	values, err := quote(divide(line))
	if err != nil {
		return err
	}
	for _, arg := range line {
		for i := range arg {
			if arg[i].isValue {
				arg[i].values = values[0].Texts
				values = values[1:]
			}
		}
	}
	return nil
}
