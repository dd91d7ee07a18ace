package records

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"farm/internal/tables/npy"
	"farm/internal/tables/scan"
)

// This file reads the formats that are not text (workbooks, Parquet and NPY) through a Source from
// another package. Reader.openSource chooses the table and finds its header, and sourceRows passes
// its rows to a tableReader.

// MaxCopy is the largest size in bytes of a workbook or Parquet file that is compressed or
// comes through a pipe. These formats need random access, so the reader copies such a file to a
// temporary one.
const MaxCopy = 4 << 30

// Source delivers the rows of a table that is not text, such as a sheet of a workbook. The
// Reader finds the header, matches columns with fields and converts the cells, as it does for CSV.
type Source interface {
	// Columns returns the names of the columns if the format stores them apart from the rows.
	// It returns nil if the names are in one of the rows.
	Columns() []string
	// Next returns the next row and its number, from 1, or io.EOF after the last row. It may
	// omit empty rows, and empty cells at the end of a row. The caller keeps the cells.
	Next() (cells []Cell, number int, err error)
	// Layout describes the source in a few words.
	Layout() string
	// Notes returns all remarks for the user so far. The list only grows.
	Notes() []string
	// Close releases what the source holds. It does not close the file.
	Close() error
}

// RecordSource is a Source that can know the records from which farm wrote its rows.
type RecordSource interface {
	Source
	// Record returns the record of the latest row, or nil if another program wrote the file.
	Record() json.RawMessage
}

// RuleSource is a Source with remarks that are the same for all files of its format, which
// Reader.Rules returns.
type RuleSource interface {
	Source
	// Rules returns these remarks so far. The list only grows.
	Rules() []string
}

// ChoosingSource is a Source whose file can have several tables.
type ChoosingSource interface {
	Source
	// Tables returns the names of the tables among which farm may choose. The first is that of this
	// source.
	Tables() []string
	// OpenTable opens another one of these tables.
	OpenTable(name string) (Source, error)
}

// TypedSource is a Source whose file states a type for each column.
type TypedSource interface {
	Source
	// Schemas returns these types, by the names of the columns.
	Schemas() map[string]*Schema
}

// SourceOptions are the options that concern a Source.
type SourceOptions struct {
	Sheet     string // the sheet of a workbook; empty: the user has not chosen one
	MaxRecord int    // largest size of a row, in bytes
	Path      string // of the file
	Need      Need   // a Source may return null for values that the work does not need
}

// OpenSource opens a file of the given size as a Source.
type OpenSource func(file io.ReaderAt, size int64, o SourceOptions) (Source, error)

// Cell is a field of a table.
type Cell struct {
	Kind CellKind
	Text string
	// Shown is what a spreadsheet shows for the value, if a function that takes text gets that
	// instead: a number with leading zeros, or the time of day of a moment.
	Shown string
	// Nanoseconds reports whether the file says that the number counts nanoseconds.
	Nanoseconds bool

	quoted  bool // the text was in quotation marks
	trimmed bool // a Source had spaces around the text
}

// CellKind is the type that a file gives to a cell.
type CellKind uint8

// The kinds of cells, and what their Text holds.
const (
	TextCell   CellKind = iota // valid UTF-8; the zero Cell is an empty text
	NumberCell                 // a JSON number, or NaN, +Inf or -Inf
	BoolCell                   // true or false
	NullCell                   // nothing
	JSONCell                   // a JSON array or object
	BytesCell                  // any bytes
	TimeCell                   // a time without a zone: 2024-01-31 or 2024-01-31T18:00:00.5
)

// sourceFormat returns the format of a file that needs a Source, or Auto for text.
func sourceFormat(raw *bufio.Reader, path string, o *ReaderOptions) Format {
	switch format := cmp.Or(o.Format, FormatOf(path)); {
	case format == XLSX, format == Parquet, format == NPY:
		// Earlier releases wrote JSON Lines under these names.
		const firstBytesOfJSON = `{["-0123456789tfn`
		first, err := raw.Peek(1)
		if o.Format == Auto && err == nil && strings.IndexByte(firstBytesOfJSON, first[0]) >= 0 {
			return Auto
		}
		return format
	case format != Auto:
		return Auto
	case scan.Begins(raw, zipSignature):
		return XLSX
	case scan.Begins(raw, parquetSignature):
		return Parquet
	case scan.Begins(raw, npy.Signature):
		return NPY
	}
	return Auto
}

// regularFile returns in as a file with random access, if it is a regular file that has not
// been read yet.
func regularFile(in io.Reader) *io.SectionReader {
	f, ok := in.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	offset, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	return io.NewSectionReader(f, offset, info.Size()-offset)
}

// temporaryCopy copies at most limit bytes to a file that disappears when it is closed.
func temporaryCopy(in io.Reader, limit int64) (*os.File, int64, error) {
	f, err := os.CreateTemp("", "farm-input-")
	if err != nil {
		return nil, 0, err
	}
	os.Remove(f.Name()) // it stays readable through the open file
	size, err := io.Copy(f, io.LimitReader(in, limit+1))
	if err == nil && size > limit {
		err = fmt.Errorf("has more than %d bytes, the most that farm copies from a pipe or a compressed file; name the unpacked file instead: %w", limit, ErrLimit)
	}
	if err != nil {
		_ = f.Close() // the copy is of no use
		return nil, 0, err
	}
	return f, size, nil
}

// openSource reads a file through the Source of its format. If file is nil, it copies in.
func (r *Reader) openSource(in io.Reader, file *io.SectionReader, format Format, o *ReaderOptions) (scanner, error) {
	open := o.Sources[format]
	if open == nil {
		return nil, fmt.Errorf("has the format %s, which cannot be read here", format)
	}
	if file == nil {
		f, size, err := temporaryCopy(in, MaxCopy)
		if err != nil {
			return nil, err
		}
		r.closers = append(r.closers, f)
		file = io.NewSectionReader(f, 0, size)
	}
	source, err := open(file, file.Size(), SourceOptions{Sheet: o.Sheet, MaxRecord: o.MaxRecord, Path: r.name, Need: o.need()})
	if err != nil {
		return nil, err
	}
	r.closers = append(r.closers, source)
	r.hasRows = true
	chosen, err := r.chooseTable(source, o)
	if err != nil {
		return nil, err
	}
	source = chosen.rows.source
	chosen.rows.reader = r
	chosen.rows.forwardNotes() // the notes have waited until this table was chosen
	names, sample, err := chosen.readNames(format, o)
	if err != nil {
		return nil, err
	}
	table := chosen.table
	if err := table.prepare(names, sample, o); err != nil {
		return nil, err
	}
	if r.survey.collects() {
		r.survey.addStatedTypes(source, table.columns)
	}
	r.layout = source.Layout() + ", " + tableOf(len(names))
	if table.headerLine > 0 {
		r.layout += fmt.Sprintf(", header in row %d", table.headerLine)
	}
	return table, nil
}

// sourceTable is the beginning of a table of a Source.
type sourceTable struct {
	rows   *sourceRows
	table  *tableReader
	sample []row
	guess  layoutGuess
}

// beginTable reads the first rows of a Source, and looks for the header.
func (r *Reader) beginTable(source Source, o *ReaderOptions) (t sourceTable, err error) {
	t.rows = &sourceRows{source: source, maxRecord: o.MaxRecord, keepSpaces: o.KeepSpaces}
	t.table = r.newTable(t.rows, o)
	// A Source may omit the empty cells at the end of a row.
	t.table.ragged = true
	if t.sample, err = t.rows.sample(); err != nil {
		return t, err
	}
	rows := t.sample
	if names := source.Columns(); names != nil {
		// Score the stored names as if they were a header above the first row.
		header := row{cells: make([]Cell, len(names))}
		for i, name := range names {
			header.cells[i].Text = name
		}
		rows = append([]row{header}, rows[:min(len(rows), 1)]...)
	}
	t.guess = t.table.guessLayout(rows, o.Header)
	return t, nil
}

// readNames returns the names of the columns, which are in a header or stored apart, and the rows
// of the sample below them.
func (t *sourceTable) readNames(format Format, o *ReaderOptions) (names []Cell, sample []row, err error) {
	table := t.table
	if columns := t.rows.source.Columns(); columns != nil {
		if o.Header != 0 {
			return nil, nil, fmt.Errorf("has the format %s, which stores the names of its columns: remove --header", format)
		}
		table.hasStoredNames = true
		table.mayBeFromFarm = true // so that even an empty name is taken literally
		for _, stored := range columns {
			name := t.rows.name(stored)
			names = append(names, Cell{Text: name, quoted: true, trimmed: name != stored})
		}
		return names, t.sample, nil
	}
	names, err = table.readHeader(&t.guess, o.Header)
	sample = table.dataRows(t.sample)
	for _, r := range sample { // a sheet does not store empty cells at the end of its header
		names = append(names, make([]Cell, max(len(r.cells)-len(names), 0))...)
	}
	if table.headerLine > 0 {
		table.headerRow.cells = names
	}
	if err == nil && o.Header == 0 {
		err = table.checkHeader(&t.guess)
	}
	return names, sample, err
}

// The ranks of a sheet as the table for the work, from the worst to the best.
const (
	rankEmpty = iota
	rankAnyRows
	rankDataColumns // several rows, which look like a table and not like a title or notes
	rankSomeNames   // the header has some of the names that the work needs
	rankAllNames
)

// rank rates a sheet as the table for the work.
func (t *sourceTable) rank() int {
	guess := &t.guess
	switch {
	case len(guess.rows) == 0:
		return rankEmpty
	case guess.score.isComplete:
		return rankAllNames
	case guess.score.matchedNames > 0:
		return rankSomeNames
	}
	header, below := &guess.rows[guess.header], guess.rows[guess.header+1:]
	if len(below) > 0 && (header.countFilled() > 1 || header.hasNumber() || header.standsAboveValues(below)) {
		return rankDataColumns
	}
	return rankAnyRows
}

// chooseTable returns the table of a source. Of several sheets it takes the one with the best rank,
// and returns an error if they tie.
func (r *Reader) chooseTable(source Source, o *ReaderOptions) (sourceTable, error) {
	best, firstErr := r.beginTable(source, o)
	book, ok := source.(ChoosingSource)
	if !ok || len(book.Tables()) < 2 {
		return best, firstErr
	}
	names := book.Tables()
	bestNames := []string{names[0]}
	for _, name := range names[1:] {
		other, err := book.OpenTable(name)
		if err != nil {
			return best, err
		}
		candidate, err := r.beginTable(other, o)
		switch {
		case err == nil && candidate.rank() > best.rank():
			r.closers = append(r.closers, other)
			best, bestNames = candidate, []string{name}
			continue
		case err == nil && candidate.rank() == best.rank() && candidate.rank() > rankEmpty:
			bestNames = append(bestNames, name)
		}
		if err = errors.Join(err, other.Close()); err != nil && firstErr == nil {
			firstErr = fmt.Errorf("sheet %s %w", quote(name), err)
		}
	}
	switch {
	case firstErr != nil && !best.guess.score.isComplete: // the sheet that cannot be read may be the right one
		return best, fmt.Errorf("%w; --sheet chooses one of %s", firstErr, columnList(names))
	case len(bestNames) > 1 && o.Type.Kind == Struct && !best.guess.score.isComplete:
		return best, fmt.Errorf("has no sheet with the columns %s; --sheet chooses one of %s", columnList(o.Type.missingFields(nil)), columnList(names))
	case len(bestNames) > 1:
		return best, fmt.Errorf("has several sheets that fit: --sheet chooses one of %s", columnList(bestNames))
	}
	r.note("farm reads the sheet %s", quote(bestNames[0]))
	return best, nil
}

// sourceRows reads the rows of a Source.
type sourceRows struct {
	source         Source
	reader         *Reader // for its notes; nil until farm has chosen this table
	maxRecord      int
	ahead          []row // rows of the sample that next has not returned yet
	ended          bool
	forwardedNotes int // number of the source's notes that reader has

	keepSpaces bool
	isFromFarm bool // farm wrote the file
}

// sample returns the first rows without consuming them. It pads them with empty cells to the same
// length. sampleBytes limits both the size of the rows and the number of cells after that padding.
func (s *sourceRows) sample() ([]row, error) {
	widest := 0
	for size := 0; size < sampleBytes && len(s.ahead)*widest < sampleBytes; {
		r, err := s.read()
		if err != nil {
			return nil, err
		}
		if r.cells == nil {
			break
		}
		s.ahead = append(s.ahead, r)
		size += r.size
		widest = max(widest, len(r.cells))
	}
	rows := slices.Clone(s.ahead)
	for i := range rows {
		rows[i].pad(widest)
	}
	return rows, nil
}

func (s *sourceRows) next() (row, error) {
	if len(s.ahead) == 0 {
		return s.read()
	}
	r := s.ahead[0]
	s.ahead = s.ahead[1:]
	return r, nil
}

// read returns the next row of the source, or a row with nil cells after the last row.
func (s *sourceRows) read() (row, error) {
	if s.ended {
		return row{}, nil
	}
	cells, number, err := s.source.Next()
	s.forwardNotes()
	s.ended = errors.Is(err, io.EOF)
	if s.ended {
		return row{}, nil
	}
	if err != nil {
		return row{}, err
	}
	r := row{cells: cells, line: number, size: len(cells)}
	r.pad(1) // a row without cells would mean the end
	if source, ok := s.source.(RecordSource); ok {
		r.original = slices.Clone(source.Record())
	}
	if source, ok := s.source.(MarkingSource); ok {
		r.marks = source.Marks()
	}
	// Only a file that farm wrote has the original record of each row.
	s.isFromFarm = s.isFromFarm || r.original != nil
	if r.original == nil && !s.keepSpaces {
		trimTexts(cells)
	}
	for _, c := range cells {
		r.size += len(c.Text)
	}
	switch {
	case len(cells) > MaxColumns:
		return row{}, tooWide(number)
	case r.size > s.maxRecord:
		return row{}, scan.TooLong(number, s.maxRecord)
	}
	return r, nil
}

// trimTexts removes the spaces around texts, as they are removed in a CSV file. A text with a line
// end keeps them, because it would have quotation marks in a CSV file.
func trimTexts(cells []Cell) {
	for i, c := range cells {
		if text := strings.TrimSpace(c.Text); c.Kind == TextCell && text != c.Text && !strings.ContainsAny(c.Text, "\r\n") {
			cells[i].Text, cells[i].trimmed = text, true
		}
	}
}

// name returns the name of a column without the spaces around it. The spaces stay if farm wrote the
// file, and with --keep-spaces.
func (s *sourceRows) name(stored string) string {
	if s.isFromFarm || s.keepSpaces {
		return stored
	}
	return strings.TrimSpace(stored)
}

// forwardNotes passes new notes of the source to the reader.
func (s *sourceRows) forwardNotes() {
	if s.reader == nil {
		return
	}
	notes := s.source.Notes()
	s.reader.notes = append(s.reader.notes, notes[s.forwardedNotes:]...)
	s.forwardedNotes = len(notes)
	if source, ok := s.source.(RuleSource); ok {
		s.reader.formatNotes = source.Rules()
	}
}
