package records

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Output is what the name of a file says about its content.
type Output struct {
	Format      Format // Auto if the name promises no format
	Compression string // "gzip", "zstd" or empty
	// Markup is the extension of a text format, such as .html, that only a template can produce.
	Markup string
}

// compressions are the compressions that farm writes, by extension.
var compressions = map[string]string{".gz": "gzip", ".gzip": "gzip", ".zst": "zstd", ".zstd": "zstd"}

// markupExtensions name text formats that farm does not write by itself.
var markupExtensions = strings.Fields(".html .htm .xml .svg .yaml .yml .toml .sql .psv .ssv .arff .fods .rtf")

// foreignExtensions name formats that farm does not write. Extensions that promise no format, such
// as .txt, .out, .log and .dat, are not in the list.
var foreignExtensions = []struct{ extensions, remedy string }{
	{".xls .xlsm .xlsb .xlt .xltx .xltm .ods .numbers .gnumeric", "spreadsheets open .xlsx and .csv"},
	{".pq .parq .arrow .arrows .feather .ipc .orc .avro .h5 .hdf5 .hdf .nc .npy .npz .pkl .pickle .rds .rdata .rda .mat .sav .dta .sas7bdat " +
		".sqlite .sqlite3 .db .duckdb .dbf .mdb .accdb .msgpack .cbor .bson", "use .parquet, .csv or .jsonl"},
	{".bz2 .bzip2 .xz .lzma .lz .lz4 .lzo .br .sz .snappy .z .zip .7z .rar .tar .tgz .tbz2 .txz", "farm compresses with .gz and .zst"},
	{".pdf .doc .docx .odt .ppt .pptx .png .jpg .jpeg .gif .webp .tif .tiff .bmp", "use .jsonl, .csv, .xlsx or .parquet"},
}

// OutputOf returns the content that the name of a file promises. It returns an error if farm
// cannot write such a file.
func OutputOf(path string) (Output, error) { return outputOf(path, false /* allowsArray */) }

// VariableOutputOf is OutputOf for a file with variables, which can be an array of NumPy, but never
// comes from a template.
func VariableOutputOf(path string) (Output, error) {
	o, err := outputOf(path, true /* allowsArray */)
	if err == nil && o.Markup != "" {
		err = fmt.Errorf("farm does not write %s files; use .jsonl, .csv, .xlsx or .parquet", o.Markup)
	}
	return o, err
}

func outputOf(path string, allowsArray bool) (Output, error) {
	name := strings.ToLower(path)
	o := Output{Compression: compressions[filepath.Ext(name)]}
	if o.Compression != "" {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	ext := filepath.Ext(name)
	o.Format = FormatOf(name)
	if o.Format == NPY && allowsArray {
		return o, nil
	}
	for _, f := range foreignExtensions {
		if slices.Contains(strings.Fields(f.extensions), ext) {
			return o, fmt.Errorf("farm does not write %s files; %s", ext, f.remedy)
		}
	}
	if slices.Contains(markupExtensions, ext) {
		o.Markup = ext
	}
	switch {
	case compressions[ext] != "":
		return o, fmt.Errorf("the name has two compressions; remove %s", ext)
	case o.Compression != "" && (o.Format == XLSX || o.Format == Parquet):
		return o, fmt.Errorf("%s files are compressed inside; remove %s from the name", ext, filepath.Ext(path))
	}
	return o, nil
}

// IsTable reports whether the file has rows and columns.
func (o Output) IsTable() bool {
	return slices.Contains([]Format{CSV, TSV, XLSX, Parquet}, o.Format)
}

// HasCompression reports whether data already has the compression of the file.
func (o Output) HasCompression(data []byte) bool {
	const gzipSignature, zstdSignature = "\x1f\x8b\x08", "\x28\xb5\x2f\xfd"
	return (o.Compression == "gzip" && bytes.HasPrefix(data, []byte(gzipSignature))) ||
		(o.Compression == "zstd" && bytes.HasPrefix(data, []byte(zstdSignature)))
}
