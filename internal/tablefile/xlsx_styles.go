package tablefile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/xuri/excelize/v2"

	"farm/internal/records"
)

// mark is what the style of a cell tells farm about it. A spreadsheet keeps the style with its
// cell when the user sorts or edits the sheet.
type mark struct {
	header bool
	shape  records.Shape // of the record in this row
	json   bool          // a text is JSON, and an empty cell is absent from its record
}

// namedStyle is a style of farm's workbooks. Its name is part of the file format.
type namedStyle struct {
	name string
	mark mark
}

// namedStyles are the styles of farm's workbooks. The index is the number of the style.
var namedStyles = []namedStyle{
	{"Normal", mark{}},
	{"farm header", mark{header: true}},
	{"farm JSON", mark{json: true}},
	{"farm list", mark{shape: records.ListShape}},
	{"farm list JSON", mark{shape: records.ListShape, json: true}},
	{"farm value", mark{shape: records.ValueShape}},
	{"farm value JSON", mark{shape: records.ValueShape, json: true}},
	{"farm null", mark{shape: records.NullShape, json: true}},
}

// style returns the number of the style for a mark.
func (m mark) style() int {
	return slices.IndexFunc(namedStyles, func(s namedStyle) bool { return s.mark == m })
}

// styleSheet returns the part of a workbook that defines namedStyles. The header is bold.
func styleSheet() []byte {
	var bases, formats, names strings.Builder
	for i, s := range namedStyles {
		font, builtIn := 0, ""
		if s.mark.header {
			font = 1
		}
		if i == 0 {
			builtIn = ` builtinId="0"`
		}
		fmt.Fprintf(&bases, `<xf numFmtId="0" fontId="%d" fillId="0" borderId="0"/>`, font)
		fmt.Fprintf(&formats, `<xf numFmtId="0" fontId="%d" fillId="0" borderId="0" xfId="%d"/>`, font, i)
		fmt.Fprintf(&names, `<cellStyle name="%s" xfId="%d"%s/>`, s.name, i, builtIn)
	}
	return fmt.Appendf(nil, `%s<styleSheet xmlns="%s">`+
		`<fonts count="2"><font><sz val="11"/><name val="Calibri"/></font><font><b/><sz val="11"/><name val="Calibri"/></font></fonts>`+
		`<fills count="2"><fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>`+
		`<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>`+
		`<cellStyleXfs count="%[3]d">%[4]s</cellStyleXfs><cellXfs count="%[3]d">%[5]s</cellXfs><cellStyles count="%[3]d">%[6]s</cellStyles></styleSheet>`,
		xmlHeader, excelize.NameSpaceSpreadSheet.Value, len(namedStyles), &bases, &formats, &names)
}

// display is what the number in a cell stands for.
type display uint8

const (
	asNumber   display = iota
	asDate             // days since the epoch of the workbook
	asDateTime         // the same, shown with the time of day
	asDuration         // a time of day or an elapsed time, in days
)

// cellStyle is what the reader needs of a style.
type cellStyle struct {
	mark    mark
	display display
}

// cellStyles returns the styles of a workbook, by their number.
func cellStyles(book *excelize.File) []cellStyle {
	sheet := book.Styles
	if sheet == nil || sheet.CellXfs == nil {
		return nil
	}
	marks, displays := map[int]mark{}, map[int]display{}
	if sheet.CellStyles != nil {
		for _, named := range sheet.CellStyles.CellStyle {
			if i := slices.IndexFunc(namedStyles, func(s namedStyle) bool { return s.name == named.Name }); i >= 0 {
				marks[named.XfID] = namedStyles[i].mark
			}
		}
	}
	for kind, ids := range builtInDisplays {
		for _, id := range ids {
			displays[id] = kind
		}
	}
	if sheet.NumFmts != nil {
		for _, f := range sheet.NumFmts.NumFmt {
			displays[f.NumFmtID] = displayOf(f.FormatCode)
		}
	}
	styles := make([]cellStyle, len(sheet.CellXfs.Xf))
	for i, xf := range sheet.CellXfs.Xf {
		if xf.XfID != nil {
			styles[i].mark = marks[*xf.XfID]
		}
		if xf.NumFmtID != nil {
			styles[i].display = displays[*xf.NumFmtID]
		}
	}
	return styles
}

// builtInDisplays lists the number formats for dates and times that a workbook need not define.
// Those from 27 to 36 and above 49 belong to East Asian languages and Thai.
var builtInDisplays = map[display][]int{
	asDate:     {14, 15, 16, 17, 27, 28, 29, 30, 31, 34, 35, 36, 50, 51, 52, 53, 54, 55, 56, 57, 58, 71, 72, 73, 74, 81},
	asDateTime: {22, 77},
	asDuration: {18, 19, 20, 21, 32, 33, 45, 46, 47, 75, 76, 78, 79, 80},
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
	date, clock := strings.ContainsAny(code, "yd"), strings.ContainsAny(code, "hs")
	switch {
	case date && clock:
		return asDateTime
	case clock:
		return asDuration
	case date, strings.Contains(code, "m"):
		return asDate
	}
	return asNumber
}
