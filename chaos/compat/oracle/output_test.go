package oracle

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// mask replaces a kind of text that differs between two runs of the same version.
type mask struct {
	pattern *regexp.Regexp
	name    string
}

// masks apply to all output and files. The data of the cases has no times from 2026 on, so those
// are times of the run.
var masks = []mask{
	{regexp.MustCompile(`\b127\.0\.0\.1:\d+`), "<address>"},
	{regexp.MustCompile(`\b20(2[6-9]|[3-9]\d)-\d\d-\d\d([T ])\d\d:\d\d(:\d\d(\.\d+)?)?`), "<date>$2<time>"},
	{regexp.MustCompile(`\b(farm1-[a-z]+-)[\w.=-]{20,}`), "$1<token>"},
	{regexp.MustCompile(`\b([a-z]+\.)[0-9a-f]{8}\b`), "$1<token>"},
	{regexp.MustCompile(`\bc-[0-9a-f]{16}\b`), "<farm>"},
	{regexp.MustCompile(`\b(age1|AGE-SECRET-KEY-1)\w{50,}`), "$1<key>"},
	{regexp.MustCompile(`^(\|ok  \t\S+\t)(\d+\.\d+s|\(cached\))`), "$1<duration>"}, // of go test
	{regexp.MustCompile(`,"(` + strings.Join(measured, "|") + `)":[\d.e+-]+`), ""}, // in an answer of farm that a script has saved
}

var generatedID = regexp.MustCompile(`\b[0-7][0-9a-hjkmnp-tv-z]{25}\b`)

// maskAll applies the masks to some lines. Generated IDs get numbers, so that equal IDs stay equal.
func maskAll(lines []string) []string {
	var ids, masked []string
	for _, line := range lines {
		line = generatedID.ReplaceAllStringFunc(line, func(id string) string {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
			return fmt.Sprintf("<id%d>", slices.Index(ids, id)+1)
		})
		masked = append(masked, apply(masks, line))
	}
	return masked
}

func apply(masks []mask, text string) string {
	for _, m := range masks {
		text = m.pattern.ReplaceAllString(text, m.name)
	}
	return text
}

var (
	printsJSON   = regexp.MustCompile(`^(http |farm .*--json( |$))[^|]*$`)
	printsReport = regexp.MustCompile(`^farm (status|example$|verify|backup|restore|rotate|secret|login|\w+ (show|list|history|failures|authority))\b[^|]*$`)
	mayGrow      = regexp.MustCompile(`^farm (status|example$|\w+ show)\b`)
)

// compareOutput returns the differences between the standard outputs of a command.
func compareOutput(code, old, other string) []string {
	switch {
	case printsJSON.MatchString(code):
		oldLines, otherLines := jsonLines(old, other)
		return diff(maskAll(oldLines), maskAll(otherLines))
	case printsReport.MatchString(code) && !strings.Contains(code, " -o "):
		lines := diff(reportLines(old), reportLines(withoutNewColumns(other, old)))
		if mayGrow.MatchString(code) && !slices.ContainsFunc(lines, isRemoval) {
			return nil
		}
		return lines
	}
	return diff(maskAll(textLines(old)), maskAll(textLines(other)))
}

// reportMasks apply only to the tables and reports that farm prints for people.
var reportMasks = []mask{
	{regexp.MustCompile(`(?m)^(used|stored) .*\n`), ""},
	{regexp.MustCompile(` {2,}`), "  "}, // the width of a column depends on what the other masks hide
	{regexp.MustCompile(`\b(\d+m)?\d+(\.\d+)?(ns|µs|ms|s)\b`), "<duration>"},
	{regexp.MustCompile(`\b\d+(\.\d+)?([KMG]i)?B\b`), "<size>"},
	{regexp.MustCompile(`\b(state|entry) [0-9a-f]+\b`), "$1 <log>"},
	{regexp.MustCompile(`\bterm \d+, level \d+`), "term <n>, level <n>"},
	{regexp.MustCompile(`(:\d+)\t\d+\t\d+\t[0-9a-f]*\t`), "$1\t<pid>\t<applied>\t<hash>\t"},
	{regexp.MustCompile(`(BEGIN CERTIFICATE-+\n)[^-]+`), "$1"},
}

// withoutNewColumns cuts each row of a table after as many columns as the same row of the old
// output has.
func withoutNewColumns(output, old string) string {
	rows, oldRows := strings.Split(output, "\n"), strings.Split(old, "\n")
	for i := range min(len(rows), len(oldRows)) {
		columns, known := strings.Split(rows[i], "\t"), strings.Count(oldRows[i], "\t")+1
		if known > 1 && len(columns) > known {
			rows[i] = strings.Join(columns[:known], "\t")
		}
	}
	return strings.Join(rows, "\n")
}

func reportLines(output string) []string {
	return maskAll(textLines(apply(reportMasks, output)))
}

// userData lists the fields of farm's JSON that contain values of the user.
var userData = []string{"value", "result", "input"}

// measured lists the fields of farm's JSON that differ between two runs, and can be absent after a
// short task.
var measured = []string{"cpu_seconds", "peak_memory", "stored_bytes", "mean_seconds", "remaining_seconds"}

// jsonLines returns a line for each value in two outputs with JSON in their lines. It leaves out
// the fields that only the second output has. Other lines stay text.
func jsonLines(old, other string) (oldLines, otherLines []string) {
	var known []any
	for i, line := range slices.Collect(strings.Lines(old)) {
		value := decode(line)
		known = append(known, value)
		oldLines = flatten(oldLines, fmt.Sprint("line ", i+1, " "), value, value)
	}
	for i, line := range slices.Collect(strings.Lines(other)) {
		otherLines = flatten(otherLines, fmt.Sprint("line ", i+1, " "), decode(line), element(known, i))
	}
	return oldLines, otherLines
}

// plainLine is a line that is no JSON.
type plainLine struct{ Text string }

func decode(line string) any {
	if !json.Valid([]byte(line)) {
		return plainLine{line}
	}
	decoder := json.NewDecoder(strings.NewReader(line))
	decoder.UseNumber()
	var value any
	decoder.Decode(&value) // the line is valid
	return value
}

func element(list []any, i int) any {
	if i < len(list) {
		return list[i]
	}
	return nil
}

// flatten appends a line for each part of a value. Where known has an object, only its fields
// count.
func flatten(lines []string, path string, value, known any) []string {
	switch v := value.(type) {
	case map[string]any:
		knownFields, isObject := known.(map[string]any)
		lines = append(lines, path+" is an object")
		for _, name := range slices.Sorted(maps.Keys(v)) {
			_, isKnown := knownFields[name]
			switch {
			case slices.Contains(userData, name):
				lines = append(lines, path+"."+name+" = "+encode(v[name]))
			case isObject && !isKnown, slices.Contains(measured, name):
			default:
				lines = flatten(lines, path+"."+name, v[name], knownFields[name])
			}
		}
		return lines
	case []any:
		knownElements, _ := known.([]any)
		lines = append(lines, fmt.Sprintf("%s is a list of %d", path, len(v)))
		for i, e := range v {
			lines = flatten(lines, fmt.Sprintf("%s[%d]", path, i), e, element(knownElements, i))
		}
		return lines
	}
	return append(lines, path+" = "+encode(value))
}

func encode(value any) string {
	text, _ := json.Marshal(value) // the value has come from JSON
	return string(text)
}
