package manual

import (
	"cmp"
	"io"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
)

// These are numbers of columns.
const (
	defaultWidth  = 80  // of a pipe or file
	maxWidth      = 100 // longer lines are hard to read
	minAboutWidth = 30  // with less space, an explanation goes below its name
)

// screenLines is the number of lines that -h should not exceed, at defaultWidth.
const screenLines = 32

const (
	indent        = "  "
	hangingIndent = "      " // begins the further lines of a command line
)

// Print writes sections to standard output, in lines that fit the terminal.
func Print(streams *console.Streams, sections []Section) {
	_, _ = io.WriteString(streams.Out, layOut(streams, sections)) // the stream reports a failed write
}

func fitsScreen(sections []Section) bool {
	return strings.Count(layOut(&console.Streams{}, sections), "\n") <= screenLines
}

// layOut returns the text of sections for the terminal of streams.
func layOut(streams *console.Streams, sections []Section) string {
	t := terminal{width: min(cmp.Or(streams.Width, defaultWidth), maxWidth)}
	for _, s := range sections {
		margin := ""
		if s.Title != "" {
			t.text.WriteString(streams.Bold(strings.ToUpper(s.Title)) + "\n")
			margin = indent
		}
		for _, b := range s.Blocks {
			t.block(margin, b)
			t.text.WriteString("\n")
		}
	}
	return strings.TrimSuffix(t.text.String(), "\n")
}

// terminal collects lines of a limited width.
type terminal struct {
	text  strings.Builder
	width int
}

// block writes whichever field of b is set; the empty fields write nothing.
func (t *terminal) block(margin string, b Block) {
	t.wrap(margin, margin, "", strings.Fields(b.Text))
	for _, e := range b.Examples {
		t.wrap(margin, margin+"# ", "", strings.Fields(e.Comment))
		t.wrap(margin, hangingIndent, ` \`, commandParts(e.Line))
	}
	for _, form := range b.Usage {
		t.wrap(margin, hangingIndent, "", commandParts(form))
	}
	t.table(b.Items)
}

// table writes the names and their explanations in two columns, if the terminal is wide enough.
func (t *terminal) table(items []Item) {
	column := 0
	for _, item := range items {
		column = max(column, len(indent+item.Name+indent))
	}
	margin := strings.Repeat(" ", column)
	for _, item := range items {
		name, about := indent+item.Name, strings.Fields(item.About)
		if t.width-column < minAboutWidth {
			t.text.WriteString(name + "\n")
			t.wrap(hangingIndent, hangingIndent, "", about)
		} else {
			t.wrap(name+margin[len(name):], margin, "", about)
		}
	}
}

// wrap writes words in as many lines as they need. The first line begins with firstPrefix, and the
// others with nextPrefix. All lines but the last end with continuation.
func (t *terminal) wrap(firstPrefix, nextPrefix, continuation string, words []string) {
	if len(words) == 0 {
		return
	}
	line := firstPrefix + words[0]
	for i := 1; i < len(words); i++ {
		width := t.width
		if i < len(words)-1 {
			width -= len(continuation)
		}
		if longer := line + " " + words[i]; present.Columns(longer) <= width {
			line = longer
			continue
		}
		t.text.WriteString(line + continuation + "\n")
		line = nextPrefix + words[i]
	}
	t.text.WriteString(line + "\n")
}

// commandParts divides a command line where a line can end: neither in single quotes, nor between a
// flag and the word that can be its value.
func commandParts(line string) (parts []string) {
	quoted, afterFlag := false, false
	for word := range strings.SplitSeq(line, " ") {
		// A word that begins with -, [ or | is no value of the flag before it.
		isFlagValue := afterFlag && strings.IndexAny(word, "-[|") != 0
		if quoted || isFlagValue {
			parts[len(parts)-1] += " " + word
		} else {
			parts = append(parts, word)
		}
		if strings.Count(word, "'")%2 == 1 {
			quoted = !quoted
		}
		afterFlag = strings.HasPrefix(strings.TrimPrefix(word, "["), "-")
	}
	return parts
}
