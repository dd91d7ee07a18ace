package valuejson

import (
	"fmt"
	"strings"
)

// This file has the notes that tell a user about the losses of an export: what the data file lacks,
// and what it shows in another form than farm displays.

// lossFormat is the note about a kind of loss. The %s in its format stands for the places.
type lossFormat struct {
	kind   LossKind
	format string
}

// dataLosses are the kinds in which the file lacks data.
var dataLosses = []lossFormat{
	{LostPrivate, "the file lacks %s, which is not exported; copy the data into an exported field, or give the field the tag `json:\"-\"`"},
	{LostSameName, "the file lacks fields with the name %s, because several have that name; " +
		"copy the values into a struct that has a field with a name of its own for each, or give the fields different json tags"},
	{LostEmbedded, "the file lacks %s, because of an embedded value such as a time; give the embedded field a name"},
	{LostContent, "the file has {} for values of %s; convert them to texts or lists first"},
	{LostBytes, "texts in %s are not valid UTF-8, and the file has U+FFFD for the invalid bytes; use []byte, or convert the texts"},
	{LostKey, "several keys of a map have the same text in %s, so the file or its readers keep only one of their values"},
}

// otherForms are the kinds in which the file has all data, but in another form than people see.
var otherForms = []lossFormat{
	{LostText, "the file has the values of %s, and not the texts of their methods String or Error; use a string field for the text"},
	{LostDuration, "the durations in %s are numbers of nanoseconds"},
}

// DataLosses returns a note for each kind of data that a file lacks.
func DataLosses(losses []Loss) []string { return describeLosses(losses, dataLosses) }

// OtherForms returns a note for each kind of data that a file has in another form than people see.
func OtherForms(losses []Loss) []string { return describeLosses(losses, otherForms) }

// describeLosses returns a note for each of the given kinds that occurs.
func describeLosses(losses []Loss, formats []lossFormat) (notes []string) {
	for _, f := range formats {
		if places := PlacesOf(losses, f.kind); places != nil {
			notes = append(notes, fmt.Sprintf(f.format, strings.Join(places, ", ")))
		}
	}
	return notes
}

// PlacesOf returns the places of the losses of a kind.
func PlacesOf(losses []Loss, kind LossKind) (places []string) {
	for _, loss := range losses {
		if loss.Kind == kind {
			places = append(places, loss.Place)
		}
	}
	return places
}
