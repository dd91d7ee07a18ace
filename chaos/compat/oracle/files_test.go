package oracle

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
)

// private matches the files and folders whose content belongs to one version or one run: the data
// of a farm, backups, exported namespaces and the checksums of modules. Package compat tests that
// farm reads the old formats.
var private = regexp.MustCompile(`(^|/)(\.farm|data|copy|backups|go\.work\.sum|[^/]+\.(backup|farm))$`)

// hereFolder has the marks and locks of "farm run --here", which workers remove in their own time.
const hereFolder = ".farm-here"

// describeFolder returns lines for each file below a folder: its mode, and its content in a form
// that people can read.
func describeFolder(dir string, places *strings.Replacer) (map[string][]string, error) {
	files := map[string][]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		if entry.Name() == hereFolder {
			return fs.SkipDir
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, dir+"/")
		files[name] = []string{"mode " + info.Mode().String()}
		var content []string
		switch {
		case private.MatchString(name) && entry.IsDir():
			return fs.SkipDir
		case private.MatchString(name):
			content = []string{fmt.Sprint("is empty: ", info.Size() == 0)}
		case info.Mode()&fs.ModeSymlink != 0:
			var target string
			target, err = os.Readlink(path)
			content = []string{"link to " + target}
		case info.Mode().IsRegular():
			content, err = describeFile(path)
		}
		for _, line := range content {
			files[name] = append(files[name], places.Replace(line))
		}
		return err
	})
	return files, err
}

func describeFile(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var magic [4]byte
	if _, err := f.ReadAt(magic[:], 0); err == nil && string(magic[:]) == "\x7fELF" {
		return []string{"an executable"}, nil
	}
	content, err := io.ReadAll(f)
	return describeContent(content), err
}

// maxText is the size of the largest text that is compared line by line, in bytes.
const maxText = 64 << 10

// describeContent recognizes a format by its first bytes. A damaged file is a result like any
// other.
func describeContent(content []byte) []string {
	var lines []string
	var err error
	switch {
	case bytes.HasPrefix(content, []byte("\x1f\x8b")):
		lines, err = describeGzip(content)
	case bytes.HasPrefix(content, []byte("PAR1")):
		lines, err = describeParquet(content)
	case bytes.HasPrefix(content, []byte("PK\x03\x04")):
		lines, err = describeWorkbook(content)
	case len(content) <= maxText && utf8.Valid(content):
		lines = textLines(string(content))
	default:
		lines = []string{fmt.Sprint(len(content), " bytes with the digest ", digest(string(content)))}
	}
	if err != nil {
		lines = append(lines, "damaged: "+err.Error())
	}
	return lines
}

// textLines returns the lines of a text between bars, which show spaces at their ends. A last line
// without a newline lacks the second bar.
func textLines(text string) []string {
	var lines []string
	for line := range strings.Lines(strings.ReplaceAll(text, "\r", `\r`)) {
		lines = append(lines, "|"+strings.Replace(line, "\n", "|", 1))
	}
	return lines
}

func describeGzip(content []byte) ([]string, error) {
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(r)
	return append([]string{"gzip of"}, describeContent(plain)...), err
}

// describeParquet returns a line for each column, with its types and values.
func describeParquet(content []byte) ([]string, error) {
	file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		return nil, err
	}
	paths := file.Schema().Columns()
	values := make([][]string, len(paths))
	reader := parquet.NewReader(file)
	defer reader.Close()
	for rows := make([]parquet.Row, 1); err == nil; {
		var n int
		n, err = reader.ReadRows(rows)
		if n == 0 {
			continue
		}
		for _, value := range rows[0] {
			values[value.Column()] = append(values[value.Column()], parquetText(value))
		}
	}
	var lines []string
	for i, path := range paths {
		leaf, _ := file.Schema().Lookup(path...)
		kind := leaf.Node.Type()
		lines = append(lines, fmt.Sprintf("column %s, %s as %s: %s", strings.Join(path, "."), kind, kind.Kind(), strings.Join(values[i], " ")))
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return lines, err
}

func parquetText(value parquet.Value) string {
	switch {
	case value.IsNull():
		return "null"
	case value.Kind() == parquet.Double: // the method String rounds it
		return fmt.Sprint(value.Double())
	case value.Kind() == parquet.ByteArray, value.Kind() == parquet.FixedLenByteArray:
		return fmt.Sprintf("%q", value.ByteArray())
	}
	return value.String()
}

var cellTypes = map[excelize.CellType]string{
	excelize.CellTypeUnset: "number", excelize.CellTypeNumber: "number", excelize.CellTypeBool: "bool", excelize.CellTypeDate: "date",
	excelize.CellTypeError: "error", excelize.CellTypeFormula: "formula", excelize.CellTypeInlineString: "text", excelize.CellTypeSharedString: "text",
}

// describeWorkbook returns a line for each cell, with its type, its stored value and the text that
// a spreadsheet shows.
func describeWorkbook(content []byte) ([]string, error) {
	book, err := excelize.OpenReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	defer book.Close()
	var lines []string
	for _, sheet := range book.GetSheetList() {
		lines = append(lines, "sheet "+sheet)
		rows, err := book.GetRows(sheet, excelize.Options{RawCellValue: true})
		if err != nil {
			return lines, err
		}
		for y, row := range rows {
			for x, stored := range row {
				if stored == "" {
					continue
				}
				cell, nameErr := excelize.CoordinatesToCellName(x+1, y+1)
				kind, typeErr := book.GetCellType(sheet, cell)
				shown, valueErr := book.GetCellValue(sheet, cell)
				if err := errors.Join(nameErr, typeErr, valueErr); err != nil {
					return lines, err
				}
				line := fmt.Sprintf("%s %s %q", cell, cellTypes[kind], stored)
				if shown != stored {
					line += fmt.Sprintf(" shown as %q", shown)
				}
				lines = append(lines, line)
			}
		}
	}
	return lines, nil
}
