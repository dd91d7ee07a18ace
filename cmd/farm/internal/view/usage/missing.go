package usage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// MissingFile returns the usage error for a file that cannot be opened. If the file does
// not exist, the error suggests a file with a similar name.
func MissingFile(err error) error {
	var path *fs.PathError
	if !errors.As(err, &path) || !errors.Is(err, fs.ErrNotExist) {
		return Errorf("%v", err)
	}
	dir, name := filepath.Split(path.Path)
	list, _ := os.ReadDir(filepath.Clean(dir + ".")) // without the list there is no suggestion
	best, maxDistance := "", 1+len(name)/4           // more differences make a different name
	for _, e := range list {
		if d := EditDistance(strings.ToLower(name), strings.ToLower(e.Name())); !e.IsDir() && d <= maxDistance {
			best = e.Name()
			maxDistance = d - 1 // only a closer name can replace this one
		}
	}
	if best != "" {
		return Errorf("%v; did you mean %s?", err, dir+best)
	}
	return Errorf("%v", err)
}

// EditDistance returns the Levenshtein distance of two texts: the number of letters that must be
// added, removed or replaced to turn one into the other.
func EditDistance(a, b string) int {
	from, to := []rune(a), []rune(b)
	// After step i, row[j] is the distance between from[:i+1] and to[:j].
	row := make([]int, len(to)+1)
	for j := range row {
		row[j] = j
	}
	for i := range from {
		diagonal := row[0] // row[j] of the previous step
		row[0] = i + 1
		for j := range to {
			replaced := diagonal
			if from[i] != to[j] {
				replaced++
			}
			added, removed := row[j]+1, row[j+1]+1
			diagonal = row[j+1]
			row[j+1] = min(replaced, added, removed)
		}
	}
	return row[len(to)]
}
