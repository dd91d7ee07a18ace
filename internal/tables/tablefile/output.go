package tablefile

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"farm/internal/base/disk/atomicfile"
	"farm/internal/base/text/present"
	"farm/internal/tables/codecs"
	"farm/internal/tables/records"
)

// Output is a data file that is being written. Finish completes its content, and Commit then puts
// it in the place of the old file. The caller must call Discard.
type Output struct {
	replacement
	File       *os.File // for a format that is built in place, instead of Write
	content    records.Output
	buffered   *bufio.Writer
	compressor io.WriteCloser // nil without compression, and after WritePart has got compressed data
}

// replacement has the methods of an atomicfile.File that write nothing. Output must not inherit the
// others, such as WriteString, which would bypass the buffer and the compressor.
type replacement interface {
	Name() string
	Replaces() bool
	Commit() error
	Discard()
}

// CreateOutput begins a file with the content that its name promises.
func CreateOutput(path string, content records.Output) (*Output, error) {
	file, err := atomicfile.Create(path, 0o666)
	if err != nil {
		return nil, err
	}
	return NewOutput(file, content)
}

// NewOutput is CreateOutput for an open file, which it discards after an error.
func NewOutput(file *atomicfile.File, content records.Output) (o *Output, err error) {
	o = &Output{replacement: file, File: file.File, content: content, buffered: bufio.NewWriterSize(file, records.BufferBytes)}
	if o.compressor, err = codecs.Compress(o.buffered, content.Compression); err != nil {
		o.Discard()
		return nil, err
	}
	return o, nil
}

// Write adds bytes to the content.
func (o *Output) Write(b []byte) (n int, err error) {
	if o.content.Compression == "" {
		return o.buffered.Write(b)
	}
	if o.compressor == nil {
		if o.compressor, err = codecs.Compress(o.buffered, o.content.Compression); err != nil {
			return 0, err
		}
	}
	return o.compressor.Write(b)
}

// WritePart is like Write for the whole output of a command. If the output already has the
// compression of the file, it is not compressed again: streams of gzip or zstd can be concatenated.
func (o *Output) WritePart(b []byte) (int, error) {
	if !o.content.HasCompression(b) {
		return o.Write(b)
	}
	if o.compressor != nil {
		if err := o.compressor.Close(); err != nil {
			return 0, err
		}
		o.compressor = nil
	}
	return o.buffered.Write(b)
}

// Finish writes the end of the content.
func (o *Output) Finish() error {
	if o.compressor != nil {
		if err := o.compressor.Close(); err != nil {
			return err
		}
	}
	return o.buffered.Flush()
}

// WriteTable writes a table as the content. The notes tell the user about the values that it
// changed. With rawCSV, texts that look like formulas stay as they are.
func (o *Output) WriteTable(t *records.Table, rawCSV bool) (notes []string, err error) {
	switch o.content.Format {
	case records.Parquet:
		changes, err := WriteParquet(o, t)
		return changeNotes(changes, "microseconds"), err
	case records.XLSX:
		changes, err := WriteXLSX(o, t)
		return changeNotes(changes, "milliseconds"), err
	default:
		n, err := t.WriteText(o, o.content.Format, rawCSV)
		return appendCountNote(nil, n, "text", "farm put ' into %s that a spreadsheet would evaluate as a formula, and removes it when it reads the file; "+
			"for other programs, --raw-csv and .xlsx keep texts unchanged"), err
	}
}

// changeNotes describes the changes for the user. unit names the precision of the file's times.
func changeNotes(c Changes, unit string) (notes []string) {
	notes = appendColumnNote(notes, c.LongNumbers, "number", "farm wrote %s as text, because a spreadsheet would lose digits")
	notes = appendColumnNote(notes, c.TextTimes, "time", "farm wrote %s as text, because a spreadsheet has only the dates from March 1900 to 9999")
	notes = appendColumnNote(notes, c.ZonedTimes, "time", "farm converted %s to UTC, because the format stores no zone; .jsonl and .csv keep the offset")
	notes = appendColumnNote(notes, c.CutTimes, "time", "farm cut %s to whole "+unit+"; .jsonl and .csv keep all digits")
	for _, column := range c.Misfits {
		notes = append(notes, fmt.Sprintf("the column %q holds JSON, because one of its values does not fit its declared type", column))
	}
	notes = appendCountNote(notes, c.LastZeros, "output", "farm wrote %s as text, which a spreadsheet does not add up, because a number would lose the last zero, as 3.10 does; "+
		"for numbers, print them without such zeros")
	if c.Printed != nil {
		notes = append(notes, printedNote(c.Printed))
	}
	for _, column := range c.OnlyWhole {
		notes = append(notes, fmt.Sprintf("the lists or maps are only in the column %q, because a column for each element or key would make the file too large", column))
	}
	for _, r := range c.Renamed {
		notes = append(notes, fmt.Sprintf("two columns would have the name %q, so farm calls one of them %q", r.From, r.To))
	}
	return notes
}

// printedNote explains the type of a column with the outputs of a command.
func printedNote(p *PrintedType) string {
	if p.Numbers {
		return fmt.Sprintf("the column %q holds numbers, because every output is a number; with other outputs it would hold text", p.Column)
	}
	return fmt.Sprintf("the column %q holds text and no numbers, because only text keeps the output %.40q as it is", p.Column, p.Text)
}

// appendCountNote appends a note about n things, unless n is 0. The %s in format becomes a text
// such as "3 outputs".
func appendCountNote(notes []string, n int, thing, format string) []string {
	if n == 0 {
		return notes
	}
	return append(notes, fmt.Sprintf(format, fmt.Sprintf("%d %s", n, present.Noun(n, thing))))
}

// appendColumnNote is like appendCountNote, and also names the columns.
func appendColumnNote(notes []string, c Count, thing, format string) []string {
	if c.Values == 0 {
		return notes
	}
	var names []string
	for _, column := range c.Columns {
		names = append(names, strconv.Quote(column))
	}
	if c.More {
		names = append(names, "…")
	}
	things := fmt.Sprintf("%d %s in %s", c.Values, present.Noun(c.Values, thing), strings.Join(names, ", "))
	return append(notes, fmt.Sprintf(format, things))
}
