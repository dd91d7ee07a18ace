package job

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/command/argv"
	"farm/internal/tables/grid"
	"farm/internal/tables/records"
)

// sweep has the inputs that --files and --grid describe: each file with each combination of values.
// Each --grid is one axis of a grid, and the files are a further axis.
type sweep struct {
	patterns []string
	axes     []*grid.Axis
	asText   bool // the values stay as the user has typed them
	inPlace  bool // --here sends no file, so the paths stay as the patterns give them

	// open sets these fields if there are patterns. They become tasks.Map.InputDir and InputFiles.
	dir     string
	filesOf func(json.RawMessage) ([]string, error)
}

// flags returns the flags that fill s.
func (s *sweep) flags() []cli.Flag {
	return []cli.Flag{
		&cli.GenericFlag{Name: "grid", Usage: "make an input for each value in `NAME=VALUES`: a list such as a,b, or a range such as 1..100 or 0..1..0.25. Several --grid give all combinations",
			Value: cmdline.Setter(func(text string) error {
				a, err := grid.Parse(text)
				s.axes = append(s.axes, a)
				return err
			})},
		&cli.GenericFlag{Name: "files", Usage: "make an input for each file that matches `PATTERN`, such as 'photos/**/*.jpg', or for each folder " +
			"if it ends with a slash, as in 'cases/*/'; may be repeated. The input is the relative path, and the content travels with it",
			Value: cmdline.Setter(func(text string) error {
				s.patterns = append(s.patterns, text)
				if text == "" {
					return errors.New("is not a pattern")
				}
				return nil
			})},
	}
}

func (s *sweep) given() bool { return len(s.patterns)+len(s.axes) > 0 }

// flagName returns the flag for messages.
func (s *sweep) flagName() string {
	if len(s.axes) == 0 {
		return "--files"
	}
	return "--grid"
}

// open finds the files, and returns all combinations as inputs. It checks the values against
// opts.Type, the type of the inputs, which can be nil.
func (s *sweep) open(streams *console.Streams, opts *records.ReaderOptions) (in datafile.Inputs, err error) {
	const pathColumn = 0 // the files are the first axis
	inputType := opts.Type
	var names []string
	for _, axis := range s.axes {
		names = append(names, axis.Name)
	}
	axes := s.axes
	if len(s.patterns) > 0 {
		paths, err := s.selectFiles(streams)
		if err != nil {
			return in, err
		}
		if len(axes) == 0 && (inputType == nil || inputType.Kind == records.Any) { // the input is the bare path
			inputType = &records.Type{Kind: records.String}
		}
		axes = slices.Insert(slices.Clone(axes), 0, grid.Texts(nameOfPath(inputType, names), paths))
		names = slices.Insert(names, 0, axes[0].Name)
		if columns, err := records.NewColumns(names, inputType, nil); err == nil {
			if pathType := columns.Type(pathColumn); pathType.Kind != records.String && pathType.Kind != records.Any {
				return in, usage.Errorf("--files: the function gets the path of each file, so it must take a string and not %s; os.ReadFile reads the file", pathType.Name)
			}
		}
	}
	combinations, err := grid.New(axes, grid.Options{Type: inputType, AsText: s.asText, Missing: opts.Missing, DurationUnit: opts.DurationUnit})
	if errors.Is(err, records.ErrLimit) {
		return in, asLimitError(err)
	}
	if err == nil {
		err = inputType.RequireValues(names, opts.Zero)
	}
	if err != nil {
		return in, usage.Errorf("%s: %v", s.flagName(), err)
	}
	if len(s.patterns) > 0 {
		s.filesOf = func(input json.RawMessage) ([]string, error) {
			path := records.CellOf(combinations.Columns.Value(input, pathColumn)).Text
			return []string{strings.TrimPrefix(path, "./")}, nil
		}
	}
	return datafile.Inputs{Lines: combinations.Inputs, Total: combinations.Len()}, nil
}

// selectFiles returns the paths that match the patterns, and sets s.dir if the files are sent.
func (s *sweep) selectFiles(streams *console.Streams) (paths []string, err error) {
	if s.inPlace {
		paths, err = datafile.SelectInPlace(streams, s.patterns)
	} else {
		s.dir, paths, err = datafile.Select(streams, s.patterns)
	}
	if err != nil {
		return nil, err
	}
	for i, path := range paths {
		if path[0] == '-' { // a command would take it for an option
			paths[i] = "./" + path
		}
	}
	return paths, nil
}

// nameOfPath returns the name of the parameter or field that gets the path of a file. others has
// the names that --grid fills. If exactly one string field of t is not among them, that field gets
// the path. Otherwise the name is argv.FileColumn.
func nameOfPath(t *records.Type, others []string) string {
	if t == nil {
		return argv.FileColumn
	}
	free := slices.DeleteFunc(t.Unfilled(others), func(f records.Field) bool { return f.Type.Kind != records.String })
	if len(free) != 1 {
		return argv.FileColumn
	}
	return free[0].Name
}
