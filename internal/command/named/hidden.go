package named

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
)

// Each word of a command line can be a name, so "tool --key $KEY $DATA/a" names two files whose
// paths contain the values of variables. A reader who must not learn these values gets the paths
// ${KEY} and ${DATA}/a instead. If that reader continues the job, it has the same variables, and
// its Finder puts the values back. A name can also have only a piece of a value, such as the
// password of a URL. No file has such a name, so the reader does not need it.

// hiddenPath replaces a name that has a piece of a value.
const hiddenPath = "[hidden by farm]"

// HideValues removes the values of the variables of a command from the paths of its named files.
func HideValues(work *api.Work) {
	line := strings.Join(work.Argv, " ")
	references := map[string]string{} // by value
	var pieces []string
	for _, text := range work.Env {
		name, value, _ := strings.Cut(text, "=")
		isExpanded := strings.Contains(line, "$"+name) || strings.Contains(line, "${"+name)
		if isExpanded && value != "" {
			references[cleanPath(value)] = reference(name)
			pieces = append(pieces, strings.FieldsFunc(value, func(r rune) bool { return r == '/' || isSeparator(r) })...)
		}
	}
	values := slices.Collect(maps.Keys(references))
	// The paths of existing files lose only whole values, and other names also pieces of values.
	inExisting, inMissing := replacer(values, references), replacer(slices.Concat(values, pieces), references)
	for _, file := range work.Named {
		isWithinPiece := func(piece string) bool { return piece != file.Path && strings.Contains(piece, file.Path) }
		if strings.Contains(line, file.Path) {
			continue // nothing to hide: the reader sees the command line
		}
		switch replaced := inMissing.Replace(file.Path); {
		case file.State != missingState():
			file.Path = inExisting.Replace(file.Path)
		case strings.Contains(replaced, hiddenPath), slices.ContainsFunc(pieces, isWithinPiece):
			file.Path = hiddenPath
		default:
			file.Path = replaced
		}
	}
}

// replacer replaces each of the texts by its reference, or by hiddenPath if it has none. It prefers
// long texts, so that SEED=1 does not take the 1 out of a key and leave the rest.
func replacer(texts []string, references map[string]string) *strings.Replacer {
	slices.SortFunc(texts, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, text := range texts {
		pairs = append(pairs, text, cmp.Or(references[text], hiddenPath))
	}
	return strings.NewReplacer(pairs...)
}

func reference(name string) string { return "${" + name + "}" }

// restoreValues is the reverse of HideValues.
func (f *Finder) restoreValues(files []*api.NamedFile) {
	for _, file := range files {
		if !strings.Contains(file.Path, "${") {
			continue
		}
		for name, value := range f.variables {
			file.Path = strings.ReplaceAll(file.Path, reference(name), cleanPath(value))
		}
	}
}
