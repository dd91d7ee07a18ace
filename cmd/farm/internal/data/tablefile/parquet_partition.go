package tablefile

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"farm/cmd/farm/internal/data/records"
)

// nullPartition is the value in the name of a folder whose rows have no value.
const nullPartition = "__HIVE_DEFAULT_PARTITION__"

// addPartitions adds a column of text for each folder KEY=VALUE in a path. A column of the file
// beats a folder, and an inner folder beats an outer one.
func (p *parquetFile) addPartitions(path string) {
	stored := len(p.names)
	for folder := range strings.SplitSeq(filepath.ToSlash(filepath.Dir(path)), "/") {
		key, value, ok := strings.Cut(folder, "=")
		if !ok || key == "" || !utf8.ValidString(folder) {
			continue
		}
		key = unescapeFolder(key)
		cell := records.Cell{Text: unescapeFolder(value)}
		if value == nullPartition {
			cell = null
		}
		switch i := slices.IndexFunc(p.names, func(name string) bool { return strings.EqualFold(name, key) }); {
		case i < 0:
			p.names, p.partitions = append(p.names, key), append(p.partitions, cell)
		case i >= stored:
			p.partitions[i-stored] = cell
		}
	}
}

// unescapeFolder replaces escapes such as %2F. A text with invalid escapes stays as it is.
func unescapeFolder(text string) string {
	if plain, err := url.PathUnescape(text); err == nil && utf8.ValidString(plain) {
		return plain
	}
	return text
}
