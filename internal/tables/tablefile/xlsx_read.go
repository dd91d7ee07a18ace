package tablefile

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"farm/internal/tables/records"
)

// This file opens a workbook, and finds its sheets. A workbook is a zip archive of XML files, which
// are called parts. Relations lead from the archive to the main part, and from there to the sheets,
// the styles and the shared texts. xlsx_sheet.go reads the rows of a sheet.

// Limits of a workbook that farm reads. They count unpacked bytes.
const (
	// MaxSharedText is the largest size of the XML with the texts that the cells of a workbook
	// share. The reader keeps these texts in memory.
	MaxSharedText = 512 << 20
	// maxOutlineBytes is the largest size of each part that describes sheets or styles.
	maxOutlineBytes = 16 << 20
	// maxDirectoryBytes is the largest size of the list of a workbook's parts.
	maxDirectoryBytes = 4 << 20
)

// workbook is an open .xlsx file.
type workbook struct {
	parts     map[string]*zip.File // by name in lower case
	outline   outline
	styles    styleList
	relations []relation

	names     []string             // of the sheets that farm may read
	sheets    map[string]*zip.File // by these names
	shared    sharedTexts
	maxRecord int
}

// outline is what the reader needs of the main part of a workbook.
type outline struct {
	Properties struct {
		Date1904 bool `xml:"date1904,attr"`
	} `xml:"workbookPr"`
	Calculation struct {
		OnLoad bool `xml:"fullCalcOnLoad,attr"`
	} `xml:"calcPr"`
	Sheets []struct {
		Name  string `xml:"name,attr"`
		State string `xml:"state,attr"`
		ID    string `xml:"id,attr"` // of a relation
	} `xml:"sheets>sheet"`
}

// relation is a reference from the main part of a workbook to another one.
type relation struct {
	ID     string `xml:"Id,attr"`
	Type   string `xml:"Type,attr"`
	Target string `xml:"Target,attr"`
}

// OpenXLSX opens a sheet of a workbook: the one that the options name, or the first visible one.
// Without a name, the source offers the other visible sheets too.
func OpenXLSX(file io.ReaderAt, size int64, o records.SourceOptions) (records.Source, error) {
	b, err := openWorkbook(file, size)
	if err != nil {
		return nil, err
	}
	if err := b.findSheets(o.Sheet); err != nil {
		return nil, err
	}
	b.maxRecord = o.MaxRecord
	if texts := b.relatedPart("sharedStrings"); texts != nil {
		if b.shared, err = readSharedTexts(texts); err != nil {
			return nil, err
		}
	}
	return b.OpenTable(b.names[0])
}

// choosingSheet is a records.ChoosingSource: an open sheet, and the workbook that offers the
// others.
type choosingSheet struct {
	*sheet
	*workbook
}

// Tables returns the names of the sheets among which farm may choose.
func (b *workbook) Tables() []string { return b.names }

// OpenTable opens one of these sheets.
func (b *workbook) OpenTable(name string) (records.Source, error) {
	s := &sheet{
		name: name, styles: b.styles.cellStyles(), shared: b.shared, maxRecord: b.maxRecord,
		date1904: b.outline.Properties.Date1904, uncalculated: b.outline.Calculation.OnLoad,
	}
	if err := s.open(b.sheets[name]); err != nil {
		return nil, err
	}
	return choosingSheet{s, b}, nil
}

func openWorkbook(file io.ReaderAt, size int64) (*workbook, error) {
	directory := &limitedReaderAt{r: file, left: maxDirectoryBytes}
	archive, err := zip.NewReader(directory, size)
	if errors.Is(err, records.ErrLimit) {
		return nil, err
	}
	if err != nil {
		return nil, errors.New("is not an .xlsx workbook: it has another format or a password, or it is not complete; save it as .xlsx without a password, or name its format with --format")
	}
	directory.left = 1 << 62 // no limit from now on: each part has its own
	b := &workbook{parts: map[string]*zip.File{}}
	for _, f := range archive.File {
		b.parts[partName(f.Name)] = f
	}
	rootRelations, err := b.readRelations("")
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(rootRelations, func(r relation) bool { return path.Base(r.Type) == "officeDocument" })
	if i < 0 || !strings.HasPrefix(path.Base(rootRelations[i].Target), "workbook") || path.Ext(rootRelations[i].Target) != ".xml" {
		return nil, errors.New("is a zip archive, but no .xlsx workbook; save the sheet as .xlsx or CSV, or unpack the archive")
	}
	if b.relations, err = b.readRelations(rootRelations[i].Target); err != nil {
		return nil, err
	}
	return b, b.readOutline(b.parts[rootRelations[i].Target], b.relatedPart("styles"))
}

// partName normalizes the name of a part, which programs spell in different ways.
func partName(name string) string {
	return strings.ToLower(strings.TrimPrefix(strings.ReplaceAll(name, `\`, "/"), "/"))
}

// readRelations returns the references of a part, or those of the archive if from is empty.
func (b *workbook) readRelations(from string) ([]relation, error) {
	folder, name := path.Split(from)
	part := b.parts[folder+"_rels/"+name+".rels"]
	if part == nil {
		return nil, nil
	}
	var list struct{ Relationship []relation }
	if err := decodePart(part, &list); err != nil {
		return nil, err
	}
	for i, r := range list.Relationship {
		if !strings.HasPrefix(r.Target, "/") {
			r.Target = path.Join(folder, r.Target)
		}
		list.Relationship[i].Target = partName(r.Target)
	}
	return list.Relationship, nil
}

// relatedPart returns the first part whose relation has a type such as "styles", or nil.
func (b *workbook) relatedPart(kind string) *zip.File {
	if i := slices.IndexFunc(b.relations, func(r relation) bool { return path.Base(r.Type) == kind }); i >= 0 {
		return b.parts[b.relations[i].Target]
	}
	return nil
}

// readOutline reads the list of sheets and the styles.
func (b *workbook) readOutline(main, styles *zip.File) error {
	if main == nil {
		return damaged(errors.New("the list of sheets is missing"))
	}
	if err := decodePart(main, &b.outline); err != nil || styles == nil {
		return err
	}
	return decodePart(styles, &b.styles)
}

// findSheets finds the sheet with the wanted name, or all visible ones if that is empty.
func (b *workbook) findSheets(wanted string) error {
	byID := map[string]relation{}
	for _, r := range b.relations {
		byID[r.ID] = r
	}
	b.sheets = map[string]*zip.File{}
	var allNames []string
	for _, entry := range b.outline.Sheets {
		r := byID[entry.ID]
		if path.Base(r.Type) != "worksheet" || b.parts[r.Target] == nil { // such as a chart
			continue
		}
		allNames = append(allNames, entry.Name)
		visible := entry.State == "" || entry.State == "visible"
		if (wanted == "" && visible) || strings.EqualFold(entry.Name, wanted) {
			b.names = append(b.names, entry.Name)
			b.sheets[entry.Name] = b.parts[r.Target]
		}
	}
	const maxListed = 20
	list := fmt.Sprintf("%.40q", allNames[:min(len(allNames), maxListed)])
	switch {
	case len(b.names) > 0:
		return nil
	case wanted != "":
		return fmt.Errorf("has no sheet %q; --sheet accepts %s", wanted, list)
	}
	return fmt.Errorf("has no visible sheet with cells; --sheet accepts %s", list)
}

// openPart opens a part of at most limit bytes. The archive's reader fails if a part is larger
// than it claims.
func openPart(part *zip.File, limit uint64) (io.ReadCloser, error) {
	if part.UncompressedSize64 > limit {
		return nil, fmt.Errorf("has a part of %d unpacked bytes, %.80q, and the limit is %d; save the sheet as CSV: %w", part.UncompressedSize64, part.Name, limit, records.ErrLimit)
	}
	r, err := part.Open()
	return r, damaged(err)
}

// decodePart decodes the whole XML of a small part: the main part, relations or styles.
func decodePart(part *zip.File, into any) error {
	r, err := openPart(part, maxOutlineBytes)
	if err != nil {
		return err
	}
	defer r.Close()
	content, err := io.ReadAll(r)
	if elements := bytes.Count(content, []byte("<")); elements > maxOutlineTags {
		return fmt.Errorf("has %d tags in its part %.80q, and the limit is %d; save the sheet as CSV: %w", elements, part.Name, maxOutlineTags, records.ErrLimit)
	}
	if err == nil {
		err = xml.Unmarshal(content, into)
	}
	return damaged(err)
}

// maxOutlineTags limits the memory for decodePart, where a short tag becomes a large
// struct.
const maxOutlineTags = 500_000

// damaged describes an error in the content of a file. It returns nil and errors about a limit
// unchanged.
func damaged(err error) error {
	if err == nil || errors.Is(err, records.ErrLimit) {
		return err
	}
	if errors.Is(err, io.EOF) { // callers would take it for the end of the rows
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("is damaged or not complete: %w", err)
}

// limitedReaderAt fails when the directory of an archive is too long.
type limitedReaderAt struct {
	r    io.ReaderAt
	left int64
}

func (l *limitedReaderAt) ReadAt(b []byte, offset int64) (int, error) {
	l.left -= int64(len(b))
	if l.left < 0 {
		return 0, fmt.Errorf("has a list of parts of more than %d bytes: %w", maxDirectoryBytes, records.ErrLimit)
	}
	return l.r.ReadAt(b, offset)
}
