package jsonfields

import "strings"

// nameSeparators removes the signs between the words of a name.
var nameSeparators = strings.NewReplacer("_", "", "-", "", ".", "", "(", "", ")", "", " ", "", "\u00a0", "", "\t", "", "\r", "", "\n", "")

// HaveSameWords reports whether two names differ only in case and in the signs between their words,
// as duration_min and DurationMin do. Inputs and folds match such names, although encoding/json
// does not.
func HaveSameWords(a, b string) bool {
	words := nameSeparators.Replace(a)
	return words != "" && strings.EqualFold(nameSeparators.Replace(b), words)
}
