package tablefile

import (
	"regexp"
	"slices"
	"strings"

	"farm/internal/tables/records"
)

// A cell refers to a style by its number. The style tells the reader two things: its number format
// says whether a number is a date or time (display), and its name can carry a mark of farm.

// mark is the information that farm stores in the named style of a cell, so that it can restore the
// original record from a row. A spreadsheet keeps the style with its cell when the user sorts or
// edits the sheet.
type mark struct {
	isHeader bool
	shape    records.Shape // of the record in this row
	isJSON   bool          // a text is JSON, and an empty cell is absent from its record

	isDuration bool // a text such as 1m30s stands for its nanoseconds
}

// namedStyle is a style of farm's workbooks. Its name is part of the file format.
type namedStyle struct {
	name string
	mark mark
}

// namedStyles are the styles of farm's workbooks. The index is the number of the style.
var namedStyles = []namedStyle{
	{"Normal", mark{}},
	{"farm header", mark{isHeader: true}},
	{"farm JSON", mark{isJSON: true}},
	{"farm list", mark{shape: records.ListShape}},
	{"farm list JSON", mark{shape: records.ListShape, isJSON: true}},
	{"farm value", mark{shape: records.ValueShape}},
	{"farm value JSON", mark{shape: records.ValueShape, isJSON: true}},
	{"farm null", mark{shape: records.NullShape, isJSON: true}},
	{"farm duration", mark{isDuration: true}},
	{"farm list duration", mark{shape: records.ListShape, isDuration: true}},
	{"farm value duration", mark{shape: records.ValueShape, isDuration: true}},
}

// style returns the number of the style for a mark.
func (m mark) style() int {
	return slices.IndexFunc(namedStyles, func(s namedStyle) bool { return s.mark == m })
}

// display is what the number in a cell stands for.
type display uint8

const (
	asNumber   display = iota
	asDate             // days since the epoch of the workbook
	asDateTime         // the same, shown with the time of day
	asClock            // the same, shown without the date
	asDuration         // an elapsed time, in days
)

// cellStyle is what the reader needs of a style.
type cellStyle struct {
	mark    mark
	display display
	digits  *digitPattern // nil unless the format adds leading zeros
}

// styleList is what the reader needs of the part with the styles.
type styleList struct {
	Formats []struct {
		ID   int    `xml:"numFmtId,attr"`
		Code string `xml:"formatCode,attr"`
	} `xml:"numFmts>numFmt"`
	Cells []struct {
		Format *int `xml:"numFmtId,attr"`
		Base   *int `xml:"xfId,attr"` // that of the entry in Named on which the style builds
	} `xml:"cellXfs>xf"`
	Named []struct {
		Name string `xml:"name,attr"`
		Base int    `xml:"xfId,attr"`
	} `xml:"cellStyles>cellStyle"`
}

// cellStyles returns the styles of a workbook, by their number.
func (l *styleList) cellStyles() []cellStyle {
	marks, displays := map[int]mark{}, map[int]display{}
	for _, named := range l.Named {
		if i := slices.IndexFunc(namedStyles, func(s namedStyle) bool { return s.name == named.Name }); i >= 0 {
			marks[named.Base] = namedStyles[i].mark
		}
	}
	for kind, ids := range builtInDisplays {
		for _, id := range ids {
			displays[id] = kind
		}
	}
	patterns := map[int]*digitPattern{}
	for _, f := range l.Formats {
		displays[f.ID], patterns[f.ID] = displayOf(f.Code), digitPatternOf(f.Code)
	}
	styles := make([]cellStyle, len(l.Cells))
	for i, c := range l.Cells {
		if c.Base != nil {
			styles[i].mark = marks[*c.Base]
		}
		if c.Format != nil {
			styles[i].display, styles[i].digits = displays[*c.Format], patterns[*c.Format]
		}
	}
	return styles
}

// builtInDisplays lists the number formats for dates and times that a workbook need not define.
// Those from 27 to 36 and above 49 belong to East Asian languages and Thai.
var builtInDisplays = map[display][]int{
	asDate:     {14, 15, 16, 17, 27, 28, 29, 30, 31, 34, 35, 36, 50, 51, 52, 53, 54, 55, 56, 57, 58, 71, 72, 73, 74, 81},
	asDateTime: {22, 77},
	asClock:    {18, 19, 20, 21, 32, 33, 45, 47, 75, 76, 78, 80},
	asDuration: {46, 79},
}

var (
	// formatLiterals matches the parts of a number format whose letters mean no part of a date.
	formatLiterals = regexp.MustCompile(`"[^"]*"|[\\_*].|general|am/pm`)
	formatBrackets = regexp.MustCompile(`\[[^\]]*\]`) // a colour, a condition, a language or an elapsed time
	formatElapsed  = regexp.MustCompile(`\[(h+|m+|s+)\]`)
)

// displayOf returns what a number format shows.
func displayOf(code string) display {
	code = formatLiterals.ReplaceAllString(strings.ToLower(code), "")
	if formatElapsed.MatchString(code) {
		return asDuration
	}
	code = formatBrackets.ReplaceAllString(code, "")
	// An m means minutes next to hours or seconds, and otherwise months.
	date, clock := strings.ContainsAny(code, "yd"), strings.ContainsAny(code, "hs")
	switch {
	case date && clock:
		return asDateTime
	case clock:
		return asClock
	case date, strings.Contains(code, "m"):
		return asDate
	}
	return asNumber
}
