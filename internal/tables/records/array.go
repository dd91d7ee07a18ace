package records

import (
	"bufio"
	"errors"
)

// errArray is the error of a Reader for a file of the format NPY, which has no records.
var errArray = errors.New("is an array of NumPy, which only set, scatter and %load read, and not together with other formats. " +
	"For a pipe, give them --format npy; for other commands, save a table, as with pandas.DataFrame(a).to_parquet")

// IsArray reports whether the format of a file is NPY. It looks at the first bytes of the unpacked
// content.
func (o *ReaderOptions) IsArray(content *bufio.Reader, path string) bool {
	return sourceFormat(content, path, o) == NPY
}
